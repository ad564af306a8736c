"""Models: frame models, temporal modules, and the video networks that combine one of each."""
