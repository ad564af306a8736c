"""Tells which files below a folder are frames, labels or neither; `kinds` decides with the help of the others."""
