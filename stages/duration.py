"""Say how long the project's missing results will take; the stages that train begin with this."""

import os
from pathlib import Path

from crossfade.core.device import choose_device
from crossfade.core.files import read_note, write_json
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.durations import missing_work
from crossfade.pipeline.workspace import Workspace
from stages.needs import speaks_for_stage

LAST_WORK = Path(".dvc/tmp/work.json")
"""The missing results whose time has been estimated."""
MIN_MINUTES = 2
"""A shorter time is not worth a line."""


def announce_time(device: str | None = None) -> None:
    """Print how long the missing results take on this stage's device, unless an earlier stage has covered them all.

    A job on a cluster says nothing, because it cannot know where the others run, or when.
    """
    if not speaks_for_stage() or "CROSSFADE_JOB" in os.environ:
        return
    work = missing_work(Workspace(), read_params(), chosen := choose_device(device))
    known = (read_note(LAST_WORK) or {}).get("missing", [])
    write_json(LAST_WORK, {"missing": [*map(str, work)]})
    if {*map(str, work)} - {*known} and (minutes := sum(each() for each in work.values()) / 60) >= MIN_MINUTES:
        about = f"{minutes:.0f} minutes" if minutes < 120 else f"{minutes / 60:.0f} hours"
        where = "CPU" if chosen.type == "cpu" else "GPU"
        print(f"one after another, the project's missing results take roughly {about} on this {where}", flush=True)
