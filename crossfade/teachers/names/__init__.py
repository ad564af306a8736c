"""Class names as a teacher.

`phrases` turns the classes into text, and `siglip` scores patches against it. `reading` makes probabilities of these
scores, `weighing` joins them with what labels have taught, and `findings` tells the user what came of it.
"""
