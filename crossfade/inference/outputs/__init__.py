"""What `crossfade predict` writes. Each output is a context that yields a function, which takes one frame at a time."""
