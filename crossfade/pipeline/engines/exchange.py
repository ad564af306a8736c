"""Exchange files between machines that share no disk.

Small files travel in the flow's messages: dvc.yaml, params.yaml, entries of dvc.lock, and outputs marked `cache:
false`. All other outputs go through the DVC remote.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from crossfade.core.files import atomic_path
from crossfade.pipeline.engines.graph import DVC, Stage, read_lock, write_lock

SETTINGS = ("dvc.yaml", "params.yaml", "paths.yaml", "artifacts/versions.json")


@dataclass(frozen=True)
class Parcel:
    """The small files and dvc.lock entries that one machine sends to another.

    Attributes:
        files: path → content; None for a folder.
        recorded: stage → its entry of dvc.lock.
    """

    files: dict[str, bytes | None]
    recorded: dict[str, Any]


def pack(paths: Iterable[str], stages: Sequence[str]) -> Parcel:
    """Pack the given files and folders, and the dvc.lock entries of `stages`; missing ones are skipped."""
    found = [file for path in paths for file in (Path(path), *Path(path).rglob("*")) if file.exists()]
    return Parcel({str(file): file.read_bytes() if file.is_file() else None for file in found}, read_lock(stages))


def pack_inputs(stage: Stage, stages: Sequence[Stage]) -> Parcel:
    """Pack what another machine needs to run `stage`; `stages` is the whole pipeline."""
    inputs = [other for other in stages if other.name in stage.reads]
    small = (path for each in (stage, *inputs) for path in each.small)
    return pack((*SETTINGS, *small), [other.name for other in inputs])


def unpack(parcel: Parcel) -> None:
    """Write a parcel's changed files and its dvc.lock entries; `pull` can then fetch the large outputs."""
    for name, content in parcel.files.items():
        path = Path(name)
        if content is None:
            path.mkdir(parents=True, exist_ok=True)
        elif not path.is_file() or path.read_bytes() != content:
            with atomic_path(path) as temporary:
                temporary.write_bytes(content)
    write_lock(parcel.recorded)


def pull(stages: Iterable[str]) -> list[str]:
    """Return the command that fetches the outputs of these stages from the DVC remote."""
    return [*DVC, "pull", *stages]


def push(stages: Iterable[str] = ()) -> list[str]:
    """Return the command that uploads the outputs of these stages (default: all) to the DVC remote."""
    return [*DVC, "push", *stages]
