"""Say how much disk, memory and time the project's missing results need; every long stage begins with this."""

import os
import tempfile
from pathlib import Path

from crossfade.config.schema import read_params
from crossfade.data.room import MIN_ANNOUNCED, existing_parent
from crossfade.device import choose_device
from crossfade.io.files import read_note, write_json
from crossfade.pipeline.durations import missing_work
from crossfade.pipeline.needs import LIBRARIES, Needs, computes_on_cpu
from crossfade.pipeline.workspace import Workspace

LAST_NEEDS = Path(".dvc/tmp/needs.json")
"""What the previous stage has found, so that not every stage of a run repeats it."""
LAST_WORK = Path(".dvc/tmp/work.json")
"""The missing results whose time has been estimated."""
MIN_MINUTES = 2
"""A shorter time is not worth a line."""


def check_needs(output: Path, device: str | None = None) -> None:
    """Print large needs if they have grown, and raise a UserError if they cannot fit; `output` is this stage's.

    It reads all of params.yaml, which changes no result. A stage that was started by hand checks nothing.
    """
    if not _is_first_process_of_stage():
        return
    needs = Needs.of(Workspace(), read_params(), folder_of_copies(), computes_on_cpu(device))
    now = {"disk": needs.disk.total(), "memory": max(needs.memory.values(), default=LIBRARIES) - LIBRARIES}
    before = read_note(LAST_NEEDS) or {}
    if any(size >= MIN_ANNOUNCED and size > before.get(kind, 0) for kind, size in now.items()):
        print(needs, flush=True)
    needs.check(output, "CROSSFADE_JOB" in os.environ)  # on a cluster, each stage has memory of its own
    write_json(LAST_NEEDS, now)


def announce_time(device: str | None = None) -> None:
    """Print how long the missing results take on this stage's device, unless an earlier stage has covered them all.

    A job on a cluster says nothing, because it cannot know where the others run, or when.
    """
    if not _is_first_process_of_stage() or "CROSSFADE_JOB" in os.environ:
        return
    work = missing_work(Workspace(), read_params(), chosen := choose_device(device))
    known = (read_note(LAST_WORK) or {}).get("missing", [])
    write_json(LAST_WORK, {"missing": [*map(str, work)]})
    if {*map(str, work)} - {*known} and (minutes := sum(each() for each in work.values()) / 60) >= MIN_MINUTES:
        about = f"{minutes:.0f} minutes" if minutes < 120 else f"{minutes / 60:.0f} hours"
        where = "CPU" if chosen.type == "cpu" else "GPU"
        print(f"one after another, the project's missing results take roughly {about} on this {where}", flush=True)


def _is_first_process_of_stage() -> bool:
    return "DVC_STAGE" in os.environ and os.environ.get("RANK", "0") == "0"


def folder_of_copies() -> Path | None:
    """Return DVC's cache, or None if it shares the bytes of the outputs by links."""
    from dvc.repo import Repo

    with Repo() as repo:
        cache, kinds = Path(repo.cache.local.path), repo.cache.local.cache_types
        if existing_parent(cache).stat().st_dev != Path(repo.root_dir).stat().st_dev:
            return None if "symlink" in kinds else cache
        if {"hardlink", "symlink"} & {*kinds}:
            return None
        try:
            with tempfile.TemporaryDirectory(dir=repo.tmp_dir) as trial:
                repo.fs.reflink("dvc.yaml", f"{trial}/link")
        except OSError:
            return cache
        return None if "reflink" in kinds else cache
