"""Store the probabilities of all who vote on the pseudo-labels, after training any further students.

    python -m stages.candidates --pair NAME --teacher NAME --network NAME --seed N

Reads: the pair, the fitted teacher, the pretrained network
Writes: artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.candidates/
"""

from crossfade.cli.stages import candidates

if __name__ == "__main__":
    candidates()
