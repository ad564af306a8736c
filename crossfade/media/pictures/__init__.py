"""What the names, formats and pixels of pictures say about them.

The readers of frames in `crossfade.data` use these modules too, so they import nothing of crossfade but `errors`.
"""
