"""Write pseudo-labels: a teacher labels some frames, and optical flow warps the labels onto their neighbors.

The labels are PNGs, named by the position of their frame among all frames of the domain. They hold the positions of
the classes, whatever ids the user's own labels have. An interrupted call finds those that it has written.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from pathlib import Path

import numpy as np
import torch
from numpy.typing import NDArray

from crossfade.core.files import write_png
from crossfade.core.progress import ProgressBar
from crossfade.core.versions import RENUMBERING
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.label_space import IGNORE, POSITIONS, LabelSpace
from crossfade.data.manifest import Video
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp_labels
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import Teacher
from crossfade.teachers.config import RefinementConfig
from crossfade.teachers.images import with_label_images
from crossfade.teachers.refine import Refiner
from crossfade.teachers.select import labeled_frames
from crossfade.teachers.tracks import tracks

MIN_TRACKED_SHARE = 0.7
"""Share of a frame's pixels that optical flow has to reach. With less, frames are too far apart for it to be right."""
MIN_TRUST = 0.5
"""The trust in its track that a pixel needs to get a label."""


def write_pseudo_labels(
    teacher: Teacher,
    start: VideoNetwork | None,
    domain: Domain,
    places: Sequence[Place],
    config: RefinementConfig,
    folder: Path,
    title: str = "",
) -> Domain:
    """Label some frames of a domain, and return the domain with these labels in place of its own.

    Args:
        start: the source model with the domain's classes, in eval mode, if there is one; see `RefinementConfig`.
        places: the frames.
        folder: gets a label image for each of them; images that it has already are kept.
        title: of the progress bar; empty: none is drawn.
    """

    def label_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        return Refiner(teacher, start, domain, places, config).label_all(missing)

    return write_labels(label_all, domain, places, folder, title)


def write_labels(
    label_all: Callable[[Iterable[Place]], Iterator[NDArray[np.uint8]]],
    domain: Domain,
    places: Sequence[Place],
    folder: Path,
    title: str = "",
) -> Domain:
    """Do the same with the labels (H, W) that a function yields for the frames which the folder lacks."""
    files = label_files(domain, folder)
    wanted = {video.frames[k].image: (video, k) for video, k in places}
    missing = {image: place for image, place in wanted.items() if not files[image].is_file()}
    if missing:
        refined = label_all(missing.values())
        with ProgressBar(title, len(wanted), completed=len(wanted) - len(missing), shown=bool(title)) as bar:
            for (image, (video, _)), labels in zip(missing.items(), refined, strict=True):
                _write(files[image], labels, domain, video)
                bar.advance()
    return with_label_images(domain, {image: files[image] for image in wanted}, POSITIONS)


def overrule_labels(domain: Domain, truth: Domain, folder: Path) -> Domain:
    """Write the true labels of a few frames over the pseudo-labels in a folder, and return the domain with both."""
    files = label_files(domain, folder)
    for video, k in labeled_frames(truth):
        _write(files[video.frames[k].image], truth.label_of(video, k), domain, video)
    return read_pseudo_labels(domain, folder)


def propagate_labels(labeled: Domain, reach: int | None, folder: Path) -> int:
    """Warp the labels of a domain onto unlabeled frames, up to `reach` frames away; returns how many got labels.

    Each frame gets those of the nearest labeled one, and 255 where its pixels cannot be tracked there. They are written
    into the folder of `write_pseudo_labels`. Without a `reach`, they go as far as the optical flow carries them.
    """
    files, written = label_files(labeled, folder), 0
    for video in labeled.videos:
        for k, labels in _warped(labeled, video, reach):
            _write(files[video.frames[k].image], labels, labeled, video)
            written += 1
    return written


def read_pseudo_labels(domain: Domain, folder: Path) -> Domain:
    """Return the domain with the pseudo-labels in a folder in place of its own labels."""
    images = {image: file for image, file in label_files(domain, folder).items() if file.is_file()}
    return with_label_images(domain, images, POSITIONS)


def reading_version(space: LabelSpace) -> dict[str, int]:
    """Return what belongs among the inputs of a result that reads pseudo-labels of these classes."""
    return {"renumbering": RENUMBERING} if space.renumbers else {}


def _warped(domain: Domain, video: Video, reach: int | None) -> Iterator[tuple[int, NDArray[np.uint8]]]:
    """Yield each frame of a video that its labels can be warped onto, with the warped labels."""
    keys = [k for k, frame in enumerate(video.frames) if frame.label is not None] if reach != 0 else []
    most = len(video.frames) if reach is None else reach
    middles = [(before + after) // 2 for before, after in pairwise(keys)]
    nearest = zip(keys, [0, *(k + 1 for k in middles)], [*middles, len(video.frames) - 1], strict=False)
    for key, first, last in nearest:
        labels = torch.tensor(domain.label_of(video, key))[None]
        for stop in (max(first, key - most), min(last, key + most)):
            for track in tracks(domain, video, key, stop):
                if (trusted := track.trust >= MIN_TRUST).float().mean() < MIN_TRACKED_SHARE:
                    break
                yield track.frame, warp_labels(labels, OpticalFlow(track.flow, trusted[None, None]))[0].numpy()


def label_files(domain: Domain, folder: Path) -> dict[str, Path]:
    """Map the image reference of every frame of a domain to the file of its pseudo-labels."""
    frames = (frame for video in domain.videos for frame in video.frames)
    return {frame.image: folder.absolute() / f"{k:06d}.png" for k, frame in enumerate(frames)}


def _write(file: Path, labels: NDArray[np.uint8], domain: Domain, video: Video) -> None:
    """Write labels, padded by the bottom rows that are cropped whenever this domain is read."""
    if rows := domain.manifest.reading.crop_bottom:
        labels = np.pad(resize_labels(labels, video.size), ((0, rows), (0, 0)), constant_values=IGNORE)
    write_png(file, labels)
