"""Run `stages.optical_flow` under its former name."""

from crossfade.legacy.renamed import warn_once
from stages import run
from stages.optical_flow import main

if __name__ == "__main__":
    warn_once("python -m stages.motion keeps working; its present name is python -m stages.optical_flow")
    run(main)
