"""Atomic file I/O, checks of the output paths that users give, and locks on folders."""
