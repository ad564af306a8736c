"""What an adaptation shows: the first frames, a video before and after, and the page with the verdict."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np

from crossfade import visualization
from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.verdict import Verdict
from crossfade.data.video.reader import FrameSource, open_frames
from crossfade.data.video.writer import BROWSER_CODEC, VideoWriter
from crossfade.inference.predict import FOLDER_RATE
from crossfade.inference.stream import Prediction, segment
from crossfade.io.files import write_png
from crossfade.models.checkpoint_io import Model
from crossfade.report.page import PictureRow, environment
from crossfade.report.tables import Cell, Column, Row, Table

_log = logging.getLogger(__name__)

FRAMES, SHOWN = 80, 5
"""Number of frames of the before/after video, and of those that the page shows."""
HIGHEST_RATE = 8.0
"""Frames per second of that video, at most, so that its frames last ten seconds and are segmented soon."""
SMALLEST = 0.005
"""Classes whose share stays below this are left out of the table."""


@dataclass(frozen=True)
class BeforeAfter:
    """The beginning of a video as the start model and the adapted one see it.

    Attributes:
        video: an mp4 of the frames, before and after.
        differences: of each part of the video the frame on which the two models differ most.
        shares: class name → its share of the pixels before and after, in [0, 1].
        colors: {class name: (r, g, b)}.
    """

    video: Path
    differences: Sequence[PictureRow]
    shares: Mapping[str, tuple[float, float]]
    colors: Mapping[str, tuple[int, int, int]]


def write_first_look(videos: Sequence[Path], model: Model, out: Path, device: str | None) -> None:
    """Write a picture of the first frame of each video with its segmentation by the model that training starts from."""
    first = [next(_predictions(video, model, device)) for video in videos]
    painted = [visualization.overlay(p.frame, p.labels, model.colors) for p in first]
    write_png(out, visualization.strip(painted, [video.name for video in videos], height=240))
    _log.warning("first look, before the adaptation: %s", out)


def write_before_after(video: Path, before: Model, after: Model, out: Path, device: str | None) -> BeforeAfter:
    """Write the beginning of a video beside its segmentation before and after the adaptation."""
    counts = np.zeros((2, len(after.classes)), np.int64)
    rate = _shown_rate(open_frames(video, partly=True))
    predictions = zip(*(_predictions(video, model, device) for model in (before, after)), strict=True)
    differing: dict[int, tuple[float, PictureRow]] = {}
    with VideoWriter(out, rate, BROWSER_CODEC) as writer:
        for k, (first, second) in enumerate(predictions):
            painted = [visualization.overlay(p.frame, p.labels, after.colors) for p in (first, second)]
            panels = dict(zip(("video", "before", "after"), (first.frame, *painted), strict=True))
            writer.add(visualization.strip([*panels.values()], [*panels], height=240))
            counts += [np.bincount(p.labels.ravel(), minlength=counts.shape[1]) for p in (first, second)]
            share, part = float((first.labels != second.labels).mean()), k * SHOWN // FRAMES
            if share > differing.get(part, (0.0, None))[0]:
                small = {name: visualization.fit(panel, 240) for name, panel in panels.items()}
                differing[part] = share, PictureRow(f"{k / rate:.1f} s: {share:.0%} of the pixels differ", small)
    shares = (counts / counts.sum(1, keepdims=True)).T.tolist()
    return BeforeAfter(
        out,
        [row for _, row in differing.values()],
        {name: (old, new) for name, (old, new) in zip(after.classes, shares, strict=True)},
        dict(zip(after.classes, map(tuple, after.colors.tolist()), strict=True)),
    )


def _predictions(video: Path, model: Model, device: str | None) -> Iterator[Prediction]:
    """The beginning of a video, as a model sees it."""
    source = open_frames(video, partly=True)
    return segment(model, (frame for _, _, frame in islice(source.sampled(_shown_rate(source)), FRAMES)), device)


def _shown_rate(source: FrameSource) -> float:
    """Frames per second of the before/after video; it has every frame of a folder."""
    return FOLDER_RATE if source.rate is None else min(source.rate, HIGHEST_RATE)


def taught_by(summary: Mapping[str, Any], config: AdaptConfig) -> str:
    """Sentences on what the student has learned from; `summary` is that of `label_target`."""
    teacher, unknown = summary["teacher"] or "The source model itself", summary["unknown"]
    sentences = [f"{teacher} has labeled {summary['frames']} frames"]
    sentences[0] += (
        f", and optical flow has carried the labels to {summary['propagated']} more." if summary["propagated"] else "."
    )
    if unknown:
        sentences.append(f"It does not know {', '.join(unknown)}, which the source model has labeled.")
    if config.source is None:
        sentences.append("No source was mixed in, so the model may have become worse on other footage.")
    return " ".join(sentences)


def adaptation_page(
    title: str, result: str, verdicts: Mapping[str, Verdict], shown: BeforeAfter, footage: Sequence[str], taught: str
) -> str:
    """The whole page as HTML, with everything inside.

    Three arguments are sentences: which model the folder contains (`result`), what was read and left out (`footage`),
    and what has labeled the frames (`taught`).
    """
    return environment().get_template("adaptation.html").render(
        title=title, result=result, shown=shown, footage=footage, candidates=_candidates(verdicts, taught),
        shares=_shares(shown.shares),
    )  # fmt: skip


def _candidates(verdicts: Mapping[str, Verdict], taught: str) -> Table:
    """How every candidate compares with the start model."""
    rows = [Row([*map(Cell, (name, v.words, v.points, "; ".join(v.reasons)))]) for name, v in verdicts.items()]
    return Table(
        title="Why",
        caption="The adapted model, compared with the start model on frames of these videos that were not trained on",
        columns=[Column("recipe", True), Column("answer", True), Column("estimated gain, points"), Column("why", True)],
        rows=rows,
        notes=[
            "The gain in mIoU is a rough estimate without labels, from how much more the adapted model agrees with its "
            "teacher. It is wrong where the teacher is, and it says nothing about other footage.",
            taught,
        ],
    )


def _shares(shares: Mapping[str, tuple[float, float]]) -> Table:
    """Shares of the pixels, the largest first."""
    shown = sorted(((name, *share) for name, share in shares.items() if max(share) >= SMALLEST), key=lambda s: -s[1])
    rows = [Row([Cell(name), Cell(f"{100 * old:.1f}"), Cell(f"{100 * new:.1f}")]) for name, old, new in shown]
    return Table(
        title="What each class takes",
        caption="Share of the pixels of the first video, %",
        columns=[Column("class", True), Column("before"), Column("after")],
        rows=rows,
    )
