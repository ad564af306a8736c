"""Optical flow between two frames: fields with validity, warping, estimators, file formats and archives."""
