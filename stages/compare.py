"""Compare all recipes of a pair.

    python -m stages.compare --pair NAME

Reads: their metrics and evaluations
Writes: artifacts/reports/<pair>/, artifacts/plots/<pair>.csv
"""

from crossfade.cli.stages import compare

if __name__ == "__main__":
    compare()
