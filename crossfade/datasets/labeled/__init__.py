"""Reads the user's labels for `evaluate`, `init`, `adapt` and the data sets `folder` and `footage`.

`assigning` finds the label of each frame, by its name and by the picture that it was drawn on. `reader` turns it into
ids, `table` says what these mean, and `overview` tells the user what was understood.
"""
