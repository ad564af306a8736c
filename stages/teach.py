"""Fit a teacher to the source and the target of a pair.

    python -m stages.teach --pair NAME --teacher NAME --seed N

Reads: the pair
Writes: artifacts/pretrained/<pair>/seed-<n>/<teacher>.teacher/
"""

from crossfade.cli.stages import teach

if __name__ == "__main__":
    teach()
