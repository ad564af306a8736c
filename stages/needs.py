"""Say how much disk and memory the project's missing results need; every long stage begins with this."""

import os
import tempfile
from pathlib import Path

from crossfade.core.files import read_note, write_json
from crossfade.core.room import MIN_ANNOUNCED, existing_parent
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.needs import LIBRARIES, Needs, computes_on_cpu
from crossfade.pipeline.workspace import Workspace

LAST_NEEDS = Path(".dvc/tmp/needs.json")
"""What the previous stage has found, so that not every stage of a run repeats it."""


def check_needs(output: Path, device: str | None = None) -> None:
    """Print large needs if they have grown, and raise a UserError if they cannot fit; `output` is this stage's.

    It reads all of params.yaml, which changes no result. A stage that was started by hand checks nothing.
    """
    if not speaks_for_stage():
        return
    needs = Needs.of(Workspace(), read_params(), folder_of_copies(), computes_on_cpu(device))
    now = {"disk": needs.disk.total(), "memory": max(needs.memory.values(), default=LIBRARIES) - LIBRARIES}
    before = read_note(LAST_NEEDS) or {}
    if any(size >= MIN_ANNOUNCED and size > before.get(kind, 0) for kind, size in now.items()):
        print(needs, flush=True)
    needs.check(output, "CROSSFADE_JOB" in os.environ)  # on a cluster, each stage has memory of its own
    write_json(LAST_NEEDS, now)


def speaks_for_stage() -> bool:
    """Tell whether DVC or a flow has started this process, and it speaks for its stage."""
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
