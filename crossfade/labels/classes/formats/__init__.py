"""Parsers for the files that list classes, which `crossfade.labels.classes.class_list.read_classes` chooses from.

None of them drops a number that may be an id: where a file can be read in two ways, they raise a UserError.
"""
