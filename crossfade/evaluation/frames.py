"""What an evaluation keeps of single frames, so that two models can be compared later without running them."""

from collections.abc import Mapping
from io import BytesIO
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np
from PIL import Image

from crossfade.core.files import jpeg_bytes, read_json, write_json
from crossfade.data import visualization
from crossfade.data.dataset import Domain
from crossfade.data.label_space import LabelSpace
from crossfade.data.leaks import Spot, is_near

COUNTS, SAMPLES = "frames.json", "samples.npz"
"""The files with the pixel counts of each labeled frame, and without labels, with some frames and their masks."""
SAMPLED_FRAMES, SHOWN_FRAMES = 24, 4

ByFrame = list[tuple[str, np.ndarray]]


def write_counts(folder: Path, by_frame: ByFrame) -> None:
    """Write `Evaluation.by_frame`."""
    write_json(folder / COUNTS, {"frames": [[clip, counts.tolist()] for clip, counts in by_frame]})


def read_counts(folder: Path) -> ByFrame:
    """Read them again; evaluations up to 0.8.0 have none."""
    rows = read_json(folder / COUNTS)["frames"] if (folder / COUNTS).is_file() else []
    return [(clip, np.array(counts)) for clip, counts in rows]


def write_samples(folder: Path, domain: Domain, masks: Mapping[tuple[str, int], np.ndarray]) -> None:
    """Write `Evaluation.masks` with their frames, which are named by the user's files."""
    clips = {f"{video.split}/{video.name}": video for video in domain.videos}
    spots = [Spot(domain.manifest, clips[name], k) for name, k in masks]
    arrays = {f"mask{k}": mask for k, mask in enumerate(masks.values())}
    for k, spot in enumerate(spots):
        image = domain.manifest.image(spot.video.frames[spot.k].image)
        arrays[f"jpeg{k}"] = np.frombuffer(jpeg_bytes(image), np.uint8)
    arrays["titles"] = np.array([spot.title.rpartition("/")[2] for spot in spots])
    arrays["clips"] = np.array([name for name, _ in masks])
    arrays["seconds"] = np.array([spot.video.frames[spot.k].time for spot in spots])
    np.savez_compressed(folder / SAMPLES, allow_pickle=False, **arrays)


class Disputed(NamedTuple):
    """A frame on which two models differ: its name, its JPEG file, and a picture of it beside both masks."""

    title: str
    jpeg: bytes
    strip: np.ndarray


def most_different(folders: Mapping[str, Path], space: LabelSpace) -> list[Disputed]:
    """Find the sampled frames, apart in time, on which two recipes differ most; `folders` are their evaluations."""
    if not all((folder / SAMPLES).is_file() for folder in folders.values()):
        return []
    first, second = (dict(np.load(folder / SAMPLES)) for folder in folders.values())
    masks = [(first[f"mask{k}"], second[f"mask{k}"]) for k in range(len(first["titles"]))]
    masks = [(a, cv2.resize(b, a.shape[::-1], interpolation=cv2.INTER_NEAREST)) for a, b in masks]
    chosen: list[int] = []
    for k in np.argsort([-np.mean(a != b) for a, b in masks], kind="stable").tolist():
        if not is_near(
            first["seconds"][k], (first["seconds"][j] for j in chosen if first["clips"][j] == first["clips"][k])
        ):
            chosen.append(k)

    def shown(k: int) -> Disputed:
        frame = np.array(Image.open(BytesIO(first[f"jpeg{k}"].tobytes())))
        frame, title = cv2.resize(frame, masks[k][0].shape[::-1], interpolation=cv2.INTER_AREA), str(first["titles"][k])
        overlays = [
            visualization.overlay(frame, each, space.overlay_colors, classes=space.classes) for each in masks[k]
        ]
        return Disputed(title, first[f"jpeg{k}"].tobytes(), visualization.strip([frame, *overlays], [title, *folders]))

    return [*map(shown, chosen[:SHOWN_FRAMES])]
