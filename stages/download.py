"""Render a data set, or download, extract and index it.

    python -m stages.download --data-set NAME

Reads: the place that paths.yaml names
Writes: artifacts/data/<data set>/
"""

from crossfade.cli.stages import download

if __name__ == "__main__":
    download()
