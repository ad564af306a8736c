"""Check both domains of a pair, and record their content.

    python -m stages.index --pair NAME

Reads: the data and the optical flow of its source and target
Writes: artifacts/pairs/<pair>/{source,target}.json
"""

from crossfade.cli.stages import index

if __name__ == "__main__":
    index()
