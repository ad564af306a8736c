"""Say how much disk and memory the project's missing results need; every long stage begins with this."""

import os
import tempfile
from pathlib import Path

from crossfade.config.schema import read_params
from crossfade.data.room import MIN_ANNOUNCED, existing_parent
from crossfade.pipeline.needs import LIBRARIES, Needs, computes_on_cpu
from crossfade.pipeline.workspace import Workspace


def check_needs(output: Path, device: str | None = None) -> None:
    """Print the needs if they are large, and raise a UserError if they cannot fit; `output` is that of this stage.

    It reads all of params.yaml, which changes no result. A stage that was started by hand checks nothing.
    """
    if "DVC_STAGE" not in os.environ or os.environ.get("RANK", "0") != "0":
        return
    needs = Needs.of(Workspace(), read_params(), folder_of_copies(), computes_on_cpu(device))
    if max([needs.disk.total(), *(each - LIBRARIES for each in needs.memory.values())]) >= MIN_ANNOUNCED:
        print(needs, flush=True)
    needs.check(output, "CROSSFADE_JOB" in os.environ)  # on a cluster, each stage has memory of its own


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
