"""Copies the files of a data set into its folder below artifacts/, as one archive per video.

A data set that lies on the user's disk is otherwise only indexed. DVC copies what is below artifacts/ to machines that
do not have the data set (`crossfade run --no-shared-disk`).
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path, PurePosixPath

from crossfade.core.files import write_zip
from crossfade.core.progress import ProgressBar
from crossfade.data.manifest import Frame, Manifest
from crossfade.media.images import read_original, split_ref

PACKED = "packed"
"""The folder of the archives."""


def pack(manifest: Manifest, folder: Path, workers: int = 1) -> Manifest:
    """Copy all frames and labels that lie outside of `folder` into it, using `workers` threads.

    The manifest of the copies, which is returned, replaces the former one in `folder`.
    """
    labels = {manifest.ego_mask, *(frame.label for video in manifest.videos for frame in video.frames)}
    files = manifest.files or {}
    # Such a data set is only indexed, so all of its files lie outside.
    indexed = manifest.root.resolve() != folder.resolve()

    def key(ref: str) -> str:
        """Return a frame's content hash, so that duplicates share one copy and leaks between splits are still found."""
        return str(files[ref]["sha256"]) if ref in files and ref not in labels else ref

    copies: dict[str, str] = {}
    archives: dict[str, dict[str, str]] = {}
    groups = {f"{k:05d}": [r for f in v.frames for r in (f.image, f.label)] for k, v in enumerate(manifest.videos)}
    for name, refs in (groups | {"ego_mask": [manifest.ego_mask]}).items():
        outside = {key(ref): ref for ref in refs if ref and (indexed or ref.startswith("/"))}
        new = {known: ref for known, ref in outside.items() if known not in copies}
        archive = f"{PACKED}/{name}.zip"
        copies |= {known: f"{archive}!{k:06d}-{_file_name(ref)}" for k, (known, ref) in enumerate(new.items())}
        archives |= {archive: new} if new else {}

    def write(archive: str) -> None:
        members = (
            (str(split_ref(copies[known])[1]), read_original(manifest.root, ref, ref in labels))
            for known, ref in archives[archive].items()
        )
        write_zip(folder / archive, members)

    with ProgressBar(f"copying {folder.name}", len(archives)) as bar, ThreadPoolExecutor(max(1, workers)) as pool:
        for _ in pool.map(write, archives):
            bar.advance()

    def copy(ref: str | None) -> str | None:
        return ref and copies.get(key(ref), ref)

    def copied(frame: Frame) -> Frame:
        return replace(frame, image=str(copy(frame.image)), label=copy(frame.label))

    videos = tuple(replace(video, frames=tuple(map(copied, video.frames))) for video in manifest.videos)
    packed = replace(manifest, root=folder, videos=videos, ego_mask=copy(manifest.ego_mask), files=None, bases={})
    return packed.save(folder)


def _file_name(ref: str) -> str:
    """Return the name of the original file, which the copy keeps for error messages."""
    file, member = split_ref(ref)
    return PurePosixPath(member or file).name
