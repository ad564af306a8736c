"""Regions give a teacher's labels their outlines.

`sam` finds the regions of a frame, and `masks` lets probabilities vote in them. `outlines` knows where that helps, by
the `similarity` of patches. `catalog` cuts regions out for the image-text model, and `clutter` finds those that the
source never shows.
"""
