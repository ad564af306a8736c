"""Race the default recipe against other methods on a panel of pairs, and switch off each of its parts.

    python -m benchmarks.panel --domains SETS --camvid CAMVID --work FOLDER --workers 16

Each pair is one project, whose recipes are the rows, so they share the source model and the pseudo-labels. Settings are
chosen by the scores on the target's first half, and reported on the second. A repeated command resumes.
"""
