"""Label images that any program wrote, as the labels of the target's frames."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path, PurePosixPath

from crossfade.core.errors import UserError
from crossfade.data.dataset import Domain, stretch
from crossfade.data.manifest import Frame, Reading
from crossfade.media.folders import is_hidden
from crossfade.media.images import image_size

ROUNDED = 1.05
"""Value of `stretch` up to which two sizes may be the same aspect ratio, rounded to whole pixels."""


def find_label_images(domain: Domain, folder: Path) -> dict[str, Path]:
    """Match label images to frames by name, as docs/methods/self-training.md says: {image reference: label file}."""
    files = {
        path.relative_to(folder).with_suffix("").as_posix(): path
        for path in sorted(folder.rglob("*.png"))
        if not is_hidden(path.name)
    }
    frames: dict[str, str] = {}
    for video, frame in ((each, frame) for each in domain.videos for frame in each.frames):
        name = next((name for name in _names(frame) if name in files), None)
        whole = video.size[0] + domain.manifest.reading.crop_bottom, video.size[1]
        if name is not None and stretch(image_size(files[name]), whole) > ROUNDED:
            raise UserError(f"{files[name]} has another aspect ratio than its frame: save labels of the whole frame")
        if name is not None and frames.setdefault(name, frame.image) != frame.image:
            raise UserError(
                f"{files[name]} has the name of several frames of '{domain.manifest.data_set}': put it into a folder "
                "that is named like that of its frame"
            )
    if not frames:
        *_, example = _names(domain.videos[0].frames[0])
        raise UserError(
            f"no PNG in {folder} has the name of a frame of '{domain.manifest.data_set}', such as {example}.png: "
            "name label images like their frames"
        )
    return {image: files[name] for name, image in frames.items()}


def _names(frame: Frame) -> Iterator[str]:
    """List the names that a frame's label may have: its path without the suffix, and ever shorter endings of it."""
    parts = PurePosixPath(frame.image.replace(".zip!", "/")).with_suffix("").parts
    return ("/".join(parts[k:]) for k in range(len(parts)))


def with_label_images(domain: Domain, images: Mapping[str, Path], table: str) -> Domain:
    """Return a domain with pseudo-labels in place of its own labels.

    `images` has the label image of a frame, which shows the whole frame, by the frame's ref; frames without one have no
    label. `table` is that of the ids in the images.
    """
    manifest = domain.manifest

    def labeled(frame: Frame) -> Frame:
        return replace(frame, label=str(images[frame.image]) if frame.image in images else None)

    videos = tuple(replace(video, frames=tuple(map(labeled, video.frames))) for video in manifest.videos)
    reading = Reading(labels="palette", crop_bottom=manifest.reading.crop_bottom)
    return replace(
        domain, manifest=replace(manifest, labels=table, videos=videos, reading=reading), shards=None, taught=True
    )
