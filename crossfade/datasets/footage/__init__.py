"""The user's own footage as a data set; `crossfade.labels` reads its labels."""
