"""Estimate the optical flow of a data set.

    python -m stages.optical_flow --data-set NAME

Reads: artifacts/data/<data set>/
Writes: artifacts/optical_flow/<data set>/
"""

from crossfade.cli.stages import optical_flow

if __name__ == "__main__":
    optical_flow()
