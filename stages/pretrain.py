"""Train a network on the labeled source of a pair.

    python -m stages.pretrain --pair NAME --network NAME --seed N

Reads: the pair's source
Writes: artifacts/pretrained/<pair>/seed-<n>/<network>/
"""

from crossfade.cli.stages import pretrain

if __name__ == "__main__":
    pretrain()
