"""Checks of a data set before it is used; each raises an error for the first problem it finds."""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE, OWN, LabelSpace
from crossfade.data.manifest import Manifest, Video, optical_flow_file
from crossfade.data.manifest_io import hash_files
from crossfade.data.scans import scan
from crossfade.media.images import Palette, split_ref
from crossfade.media.optical_flow.archive import OpticalFlowArchive, check_fits


def check_files(manifest: Manifest) -> None:
    """Raise a UserError if a file of the manifest is missing or has another size than when it was indexed."""
    manifest.check_present()
    for file, known in (manifest.files or {}).items():
        path = manifest.root / file
        size = path.stat().st_size if path.is_file() else None
        if size != known["size"]:
            change = "is missing" if size is None else f"has {size} bytes, but had {known['size']} when it was indexed"
            raise UserError(
                f"{path} of data set '{manifest.data_set}' {change}: restore it, or run its download stage again "
                f"(dvc repro --force download@{manifest.data_set})"
            )


def check_hashes(manifest: Manifest) -> None:
    """Raise a UserError if a file of the manifest has another content than when it was indexed; reads all of them."""
    known = manifest.files or {}
    now = hash_files({file: str(manifest.root / file) for file in known}, None)
    changed = [file for file in known if now[file]["sha256"] != known[file]["sha256"]]
    if changed:
        files, have = ("1 file", "has") if len(changed) == 1 else (f"{len(changed)} files", "have")
        raise UserError(
            f"{files} of data set '{manifest.data_set}' {have} changed since it was indexed, "
            f"first {manifest.root / changed[0]}: restore the original content, or run the download stage again "
            f"(dvc repro --force download@{manifest.data_set})"
        )


def check_videos(manifest: Manifest, splits: tuple[str, ...]) -> None:
    """Read all frames of some splits, for the errors of `read_frames`."""
    deque(read_frames(manifest, manifest.split(*splits), np.ndim), maxlen=0)


def read_frames(manifest: Manifest, videos: Sequence[Video], measure: Callable[[np.ndarray], Any]) -> Iterator[Any]:
    """Yield a thread-safe function of each frame of some videos.

    Raises:
        UserError: a video is empty, its times do not increase, or a frame is damaged or of another size.
    """
    for video in videos:
        if not video.frames:
            raise UserError(
                f"video {video.split}/{video.name} of data set '{manifest.data_set}' has no frames: remove the video"
            )
        check_times(manifest, video)

    def read(place: tuple[Video, str]) -> Any:
        video, ref = place
        if (size := (image := manifest.image(ref)).shape[:2]) != tuple(video.size):
            raise UserError(
                f"{manifest.root / split_ref(ref)[0]} ({ref}) is {size[1]}x{size[0]}, but frames "
                f"of video {video.split}/{video.name} are {video.size[1]}x{video.size[0]}: resize them to one size"
            )
        return measure(image)

    return scan(read, ((video, frame.image) for video in videos for frame in video.frames))


def check_times(manifest: Manifest, video: Video) -> None:
    """Raise a UserError if the times of a video's frames do not increase."""
    for before, after in pairwise(video.frames):
        if after.time <= before.time:
            raise UserError(
                f"the timestamps of video {video.split}/{video.name} of '{manifest.data_set}' do not increase: "
                f"{after.image} is at {after.time} s, after {before.image} at {before.time} s; is a frame listed twice?"
            )


def count_classes(manifest: Manifest, splits: tuple[str, ...], space: LabelSpace) -> np.ndarray:
    """Count the pixels of each class over all labeled frames of the splits, as (K,) int64.

    This also validates every label image. It raises a UserError if one is truncated, differs in size from its frame,
    has an id without a mapping, or has a palette that contradicts the other labels or the user's class colors.
    """
    counts, palette = np.zeros(256, np.int64), Palette()
    labeled = [(video, frame.label) for video in manifest.split(*splits) for frame in video.frames if frame.label]
    for (video, ref), raw in zip(labeled, scan(manifest.label, [ref for _, ref in labeled]), strict=True):
        if raw.shape != tuple(video.size):
            raise UserError(
                f"label image {ref} of '{manifest.data_set}' is {raw.shape[1]}x{raw.shape[0]}, its frame "
                f"{video.size[1]}x{video.size[0]}: resize the label to the frame's size"
            )
        if manifest.reading.labels == "palette":
            palette.check(manifest.root, ref, raw)
        mapped = space.map(raw, manifest.labels, str(manifest.root / ref))
        counts += np.bincount(mapped.ravel(), minlength=256)
    if manifest.labels == OWN:
        check_colors(palette.colors, space, f"label images of '{manifest.data_set}'")
    return counts[: len(space.classes)]


def check_colors(colors: Mapping[int, tuple[int, ...]], space: LabelSpace, subject: str) -> None:
    """Raise a UserError if a palette, {index: color}, gives an id the color of a different class of the label space.

    This happens when an image optimizer reorders the palette. `subject` names the images in the message.
    """
    by_id, by_color = space.table(OWN), {k: space.names.get(bytes(color).hex()) for k, color in colors.items()}
    if any(by_color[k] is None and any(color) and by_id[k] != IGNORE for k, color in colors.items()):
        return
    for k, found in by_color.items():
        if found is not None and found != by_id[k]:
            name = "an ignored class" if found == IGNORE else f"'{space.classes[found]}'"
            raise UserError(
                f"{subject} show id {k} in the color of {name}, {colors[k]}, which has "
                "another id: save them as RGB without a palette, or correct the ids or colors of the classes"
            )


def check_optical_flow(manifest: Manifest, splits: tuple[str, ...], folder: Path) -> None:
    """Raise a UserError if the optical flow archive of a video is missing, damaged or of another video."""
    for video in manifest.split(*splits):
        with OpticalFlowArchive(optical_flow_file(folder, video)) as archive:
            check_fits(archive, video)
