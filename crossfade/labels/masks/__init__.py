"""Turns a label into an array of ids at the size of its frame; `reader` does so with the help of the others."""
