"""The user's classes: the files that list them, and what the ids and colors of labels mean."""
