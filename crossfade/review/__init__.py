"""`crossfade review`: a person names the classes of a few points, which tells which of two models is better."""
