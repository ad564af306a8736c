"""`crossfade review`: estimates which of two models is better from a few points that a person labels."""
