"""Any folder of images or videos, with or without label images, as a data set; `crossfade.labels` reads the labels."""
