"""Building blocks that several methods share: teachers, pseudo-labels, mixing, alignment and discriminators."""
