"""Score a recipe's model on the target's evaluation split.

    python -m stages.evaluate --pair NAME --recipe NAME --seed N

Reads: the pair, the model, the pretrained network
Writes: artifacts/{evaluations,metrics,scores}/<pair>/<recipe>/seed-<n>
"""

from crossfade.cli.stages import evaluate

if __name__ == "__main__":
    evaluate()
