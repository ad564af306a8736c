"""The result of an evaluation (metrics, tables and visualizations), and how it is saved."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, final

import cv2
import numpy as np

from crossfade.core.files import atomic_folder, expanded, write_json, write_png
from crossfade.core.outputs import check_folder
from crossfade.core.tables import csv_table
from crossfade.data import visualization
from crossfade.data.label_space import IGNORE
from crossfade.evaluation.frames import ByFrame, write_counts
from crossfade.media.video.writer import BROWSER_CODEC, VideoWriter

RESULTS = ("confusion.csv", "left_out.json")
"""Files that mark a folder as an earlier result, which may be overwritten."""
DIFFERENCES = "differences.png"
"""The picture of the frames on which a model differs most from its source model."""
PANEL_HEIGHT, CLIP_HEIGHT = 240, 160
"""Height in pixels of the panels of a strip and of the video; both are for viewing only."""


@dataclass(frozen=True)
class Strip:
    """One frame of the evaluation split with its label and its predictions.

    Attributes:
        name: "split/video/frame".
        panels: {caption: (H, W, 3) uint8}, in the order they are shown: frame, truth, reference, recipe.
        overlay: (H, W, 3) uint8, the recipe's prediction on the frame.
    """

    name: str
    panels: dict[str, np.ndarray]
    overlay: np.ndarray | None = None

    def image(self, columns: int | None = None) -> np.ndarray:
        """Draw the equally sized panels under their captions, side by side or in rows of `columns`."""
        captions, panels = list(self.panels), list(self.panels.values())
        step = columns or len(panels)
        parts = [slice(k, k + step) for k in range(0, len(panels), step)]
        return visualization.stacked([visualization.strip(panels[part], captions[part]) for part in parts])


@final
@dataclass
class SampleWriter:
    """Collects visualizations of selected frames during an evaluation, in bounded memory.

    Attributes:
        colors: (K, 3) uint8.
        recipe: caption of the evaluated network.
        reference: caption of the network that it is compared with, None if there is none.
        picks: positions (in evaluation order) of the frames that become strips.
        clip_frames: number of frames of the video, counted from the first.
        labeled: whether any frame has a label. One without then shows an empty label, so that panels stay in place.
        clip: frames of the video so far, (H, W, 3) uint8 RGB.
        classes: their names, by which a strip's overlay and the video leave the background unpainted.
    """

    colors: np.ndarray
    recipe: str
    reference: str | None
    picks: frozenset[int]
    clip_frames: int
    labeled: bool = True
    strips: list[Strip] = field(default_factory=list)
    clip: list[np.ndarray] = field(default_factory=list)
    classes: tuple[str, ...] = ()

    def wants(self, position: int) -> bool:
        """Return whether the frame at this position in the evaluation is shown in a sample image or in the video."""
        return position in self.picks or position < self.clip_frames

    @property
    def last(self) -> int:
        """The position, in evaluation order, of the last frame that is visualized; -1 if no frame is."""
        return max([*self.picks, self.clip_frames - 1, -1])

    def add(
        self,
        position: int,
        name: str,
        image: np.ndarray,
        truth: np.ndarray | None,
        prediction: np.ndarray,
        reference: np.ndarray | None,
    ) -> None:
        """Add one frame to the strips, to the video, or to both.

        Args:
            position: its position in evaluation order.
            name: "split/video/frame".
            image: (h, w, 3) uint8 RGB, any size.
            truth: (H, W) class ids, 255 = ignore; None for an unlabeled frame.
            prediction: (H, W) class ids from the evaluated network.
            reference: (H, W) class ids from the reference network; None without one.
        """
        height, width = prediction.shape
        size = (max(2, round(width * PANEL_HEIGHT / height)), PANEL_HEIGHT)
        picture = cv2.resize(image, size, interpolation=cv2.INTER_AREA if image.shape[0] > size[1] else cv2.INTER_CUBIC)
        if truth is None and self.labeled:
            truth = np.full(prediction.shape, IGNORE)
        maps = {"truth": truth, self.reference or "": reference, self.recipe: prediction}
        shown = {
            caption: cv2.resize(labels.astype(np.uint8), size, interpolation=cv2.INTER_NEAREST)
            for caption, labels in maps.items()
            if labels is not None
        }
        if position in self.picks:
            painted = {caption: visualization.colorize(labels, self.colors) for caption, labels in shown.items()}
            overlay = visualization.overlay(picture, shown[self.recipe], self.colors, classes=self.classes)
            self.strips.append(Strip(name, {"frame": picture, **painted}, overlay))
        if position < self.clip_frames:
            panels = {"frame": picture} | {
                caption: visualization.overlay(picture, labels, self.colors, 0.65, self.classes)
                for caption, labels in shown.items()
            }
            self.clip.append(visualization.strip(list(panels.values()), list(panels), CLIP_HEIGHT))


@dataclass(frozen=True)
class Evaluation:
    """The metrics and visualizations of one network on one split.

    Attributes:
        metrics: all values, as artifacts/metrics/<pair>/<recipe>/seed-<n>.json contains them: the result of every
            metric of `crossfade.evaluation.metrics.METRICS` under its name, with None where nothing was measured;
            frames_per_second {network, with_decoding, with_optical_flow, with_both, device} (see `Speed`); frames (how
            many are labeled); checkpoint {which, rule}. The pipeline adds: network (its name), domain_gap {before,
            after}, code, without labels changes {classes, findings}, and for networks with key frames miou_by_distance.
        confusion: (K, K) int64 pixel counts, row = label, column = prediction.
        classes: names of the K classes in order.
        strips: a few frames with label, reference and prediction side by side.
        key_frames: for a network with key frames, a few frames as it segments them at each distance from one.
        clip: (H, W, 3) uint8 RGB frames of the side-by-side video.
        rate: frames per second of that video.
        features: arrays for features.npz, from which the domain gap was measured.
        by_frame: for each labeled frame, its video's name and (3, K) pixel counts for the scored classes: true
            positives, labeled pixels and predicted pixels.
        masks: without labels, the class ids of some frames at a small size, by their video's name and their position.

    Examples:
        >>> pair = DomainPair.open(Workspace("."), "street")
        >>> result = evaluate(load_model("tiny-random"), pair.evaluation, device="cpu")
        >>> result.save("scores")
        >>> list(result.per_class()[0]), Path("scores/classes.csv").is_file()
        (['class', 'iou', 'true_share', 'predicted_share'], True)
    """

    metrics: dict[str, Any]
    confusion: np.ndarray
    classes: tuple[str, ...]
    strips: list[Strip]
    clip: list[np.ndarray]
    rate: float
    features: Mapping[str, np.ndarray] = field(default_factory=dict)
    key_frames: Sequence[Strip] = ()
    by_frame: ByFrame = field(default_factory=list)
    masks: Mapping[tuple[str, int], np.ndarray] = field(default_factory=dict, repr=False)

    def per_class(self) -> list[dict[str, Any]]:
        """Return one row per class: its name, its IoU, and its fractions of the labeled and of the predicted pixels."""
        total = max(int(self.confusion.sum()), 1)
        return [
            {
                "class": name,
                "iou": self.metrics["iou"][name],
                "true_share": float(self.confusion[k].sum()) / total,
                "predicted_share": float(self.confusion[:, k].sum()) / total,
            }
            for k, name in enumerate(self.classes)
        ]

    def shown_beside(self, other: "Evaluation") -> "Evaluation":
        """Return a copy whose strips also show another network's predictions on the same frames, captioned "beside"."""
        pairs = zip(self.strips, other.strips, strict=True)
        strips = [replace(one, panels=one.panels | {"beside": [*more.panels.values()][-1]}) for one, more in pairs]
        return replace(self, strips=strips)

    def save(self, folder: str | os.PathLike[str]) -> None:
        """Write the tables, frames.json, features.npz, strips/, panels/, key_frames/, side_by_side.mp4 and index.json.

        The folder is written atomically, and replaces an earlier result.

        Raises:
            UserError: the folder contains other files, or cannot be written.
        """
        out = expanded(os.fspath(folder))
        if not any((out / name).is_file() for name in RESULTS):
            check_folder(out)
        with atomic_folder(out) as temporary:
            rows = [[name, *map(int, row)] for name, row in zip(self.classes, self.confusion, strict=True)]
            _write_csv(temporary / "confusion.csv", [["truth \\ prediction", *self.classes], *rows])
            table = self.per_class()
            _write_csv(temporary / "classes.csv", [list(table[0]), *([*row.values()] for row in table)])
            write_counts(temporary, self.by_frame)
            if self.features:
                np.savez_compressed(temporary / "features.npz", **self.features)  # type: ignore[arg-type]
            if self.clip:
                write_clip(temporary / "side_by_side.mp4", self.clip, self.rate)
            for k, sheet in enumerate(self.key_frames):
                write_png(temporary / f"key_frames/{k:02d}.png", sheet.image(columns=4))
            strips = [_save_strip(temporary, k, strip) for k, strip in enumerate(self.strips)]
            write_json(temporary / "index.json", {"strips": strips, "video": "side_by_side.mp4" if self.clip else None})


def _save_strip(folder: Path, number: int, strip: Strip) -> dict[str, Any]:
    """Write a strip and its single panels; returns its entry of index.json."""
    whole = f"strips/{number:02d}.png"
    write_png(folder / whole, strip.image())
    panels = {caption: f"panels/{number:02d}-{caption}.png" for caption in strip.panels}
    for caption, file in panels.items():
        write_png(folder / file, strip.panels[caption])
    return {"name": strip.name, "strip": whole, "panels": panels}


def _write_csv(path: Path, rows: Sequence[Sequence[Any]]) -> None:
    path.write_text(csv_table(rows), encoding="utf-8", newline="")


def write_clip(path: Path, frames: Sequence[np.ndarray], rate: float) -> None:
    """Write frames, (H, W, 3) uint8 RGB, as VP9, which browsers play; smaller ones are padded to the largest size."""
    height, width = max(f.shape[0] for f in frames), max(f.shape[1] for f in frames)
    with VideoWriter(path, rate, BROWSER_CODEC) as writer:
        for frame in frames:
            missing = ((0, height - frame.shape[0]), (0, width - frame.shape[1]), (0, 0))
            writer.add(np.pad(frame, missing, constant_values=255))
