"""Train the students that vote beside a teacher, and store the probabilities of all who vote.

    python -m stages.candidates --pair NAME --teacher NAME --network NAME --seed N

Reads: the pair, the fitted teacher, the pretrained network
Writes: artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.candidates/
"""

from crossfade.cli.stages import candidates

if __name__ == "__main__":
    candidates()
