"""Write a teacher's pseudo-labels of the target, by a vote if it has candidates.

    python -m stages.label --pair NAME --teacher NAME --network NAME --seed N

Reads: the pair, the fitted teacher, the pretrained network, the candidates
Writes: artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.labels/
"""

from crossfade.cli.stages import label

if __name__ == "__main__":
    label()
