"""Reads the user's labels for `evaluate`, `init`, `adapt` and the data sets `folder` and `footage`.

`matching` finds the label of each frame, `reader` turns it into ids, `table` says what these mean, and `overview` tells
the user what was understood.
"""
