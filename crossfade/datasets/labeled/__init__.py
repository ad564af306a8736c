"""Reads the user's labels for `evaluate`, `init`, `adapt` and the data sets `folder` and `footage`.

`matching` finds the label of each frame, `reader` decodes it, `table` says what its ids mean, and `overview` tells the
user what was understood.
"""
