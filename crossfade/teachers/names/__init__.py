"""Class names as a teacher.

`phrases` turns the classes into text, and `siglip` scores patches against it. `reading` makes probabilities of these
scores, after their `propagation` between frames. `weighing` joins them with what labels have taught, and `findings`
tells the user of things that no name matches.
"""
