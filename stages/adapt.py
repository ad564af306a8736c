"""Train a recipe of `recipes` (the stage `adapt`) or of `continued` (the stage `continue`).

    python -m stages.adapt --pair NAME --recipe NAME --seed N

Reads: the pair, the pretrained network or the model of `start`, any pseudo-labels
Writes: artifacts/models/<pair>/<recipe>/seed-<n>/
"""

from crossfade.cli.stages import adapt

if __name__ == "__main__":
    adapt()
