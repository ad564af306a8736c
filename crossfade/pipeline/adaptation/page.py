"""What an adaptation shows: the first frames, a video before and after, and the page with the verdict."""

import logging
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
from markupsafe import Markup

from crossfade.core.files import atomic_path, write_png
from crossfade.core.threads import prefetched
from crossfade.data import visualization
from crossfade.data.rest import rest_class
from crossfade.evaluation.report.page import PictureRow, environment
from crossfade.evaluation.report.tables import Cell, Column, Row, Table
from crossfade.inference.outputs.overlay import FOLDER_RATE
from crossfade.inference.stream import Prediction, segment
from crossfade.media.images import is_photo
from crossfade.media.video.joined import JoinedPhotos
from crossfade.media.video.reader import FrameSource, open_frames
from crossfade.media.video.sizes import letterboxed
from crossfade.media.video.writer import BROWSER_CODEC, VideoWriter
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.third_party import can_run_in_threads
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.pipeline.adaptation.flicker import Flicker
from crossfade.teachers.overview import PREVIEW, class_table

_log = logging.getLogger(__name__)

VIDEO_FRAMES = 40
"""Number of frames of the before/after video."""
HIGHEST_RATE = 8.0
"""Frames per second of that video, at most, so that its frames last five seconds and are segmented quickly."""
SMALLEST = 0.005
"""Classes whose share stays below this are left out of the table."""
BEGIN, END = "<!-- result -->", "<!-- /result -->"
"""The comments around the result in the page. Text cannot imitate them, because it is escaped."""


@dataclass(frozen=True)
class PseudoLabels:
    """The folder of a teacher's pseudo-labels, and the summary of `Labeler.finish`."""

    folder: Path
    summary: Mapping[str, Any]


@dataclass(frozen=True)
class BeforeAfter:
    """The beginning of a video as the source model and the adapted one segment it.

    Attributes:
        video: an mp4 of the frames, before and after.
        differences: the frames that the page shows: where two models differ most, or some with the result alone.
        shares: class name → its share of the pixels before and after, in [0, 1]; before is 0 without a source model.
        colors: {class name: (r, g, b)} of the classes that are painted.
        flicker: the share of the pixels whose class changes from one frame to the next along the optical flow, before
            and after; None if few pixels can be followed.
        has_before: whether the video shows a source model; otherwise `flicker` has one value.
        smoothed: whether all models ran with temporal smoothing.
        distilled: sentences that compare the distilled model, if there is one, with the adapted one.
    """

    video: Path
    differences: Sequence[PictureRow]
    shares: Mapping[str, tuple[float, float]]
    colors: Mapping[str, tuple[int, int, int]]
    flicker: tuple[float, ...] | None = None
    has_before: bool = True
    smoothed: bool = False
    distilled: Sequence[str] = ()


def write_first_look(videos: Sequence[Path], model: Model, out: Path, device: str | None) -> None:
    """Write a picture of the first frame of each video with its segmentation by the model that training starts from."""
    first = [next(_predictions(open_frames(video, partly=True), model, device, 1)) for video in videos]
    painted = [visualization.overlay(p.frame, p.labels, model.colors, classes=model.classes) for p in first]
    write_png(out, visualization.strip(painted, [video.name for video in videos], height=240))
    _log.warning("first look, before the adaptation: %s", out)


def write_before_after(
    video: Path, before: Model | None, after: Model, out: Path, device: str | None, more: Sequence[Path] = ()
) -> BeforeAfter:
    """Write the beginning of a video beside its segmentation before the adaptation, if there is any, and after it.

    Both models get temporal smoothing, whatever their own settings are, because it alone can halve the flicker.
    A single photo is followed by those among `more`.
    """
    models = {"result": after} if before is None else {"before": before, "after": after}
    counts = np.zeros((2, len(after.classes)), np.int64)
    photos = [video, *filter(is_photo, more[:VIDEO_FRAMES])] if is_photo(video) else []

    def opened() -> FrameSource:
        return JoinedPhotos(photos) if photos else open_frames(video, partly=True)

    source = opened()
    rate = _shown_rate(source)
    is_slow = any(find_frozen_vit(each.network) and each.network.memory is None for each in models.values())
    count = max(1, VIDEO_FRAMES // 2) if is_slow else VIDEO_FRAMES
    streams = [_predictions(opened(), model.with_steady(True), device, count) for model in models.values()]
    if before is not None and can_run_in_threads(before.network):
        streams = [prefetched(stream, 1) for stream in streams]
    flicker = Flicker(len(models))
    with VideoWriter(out, rate, BROWSER_CODEC) as writer:
        for found in zip(*streams, strict=True):
            frame, labels = found[0].frame, [each.labels for each in found]
            painted = [visualization.overlay(frame, ids, after.colors, classes=after.classes) for ids in labels]
            panels = dict(
                zip(("video", *models), (letterboxed(each, source.size) for each in (frame, *painted)), strict=True)
            )
            writer.add(visualization.strip([*panels.values()], [*panels], height=240))
            if frame.shape[:2] == source.size:
                flicker.add(frame, labels)
            counts[-len(models) :] += [np.bincount(ids.ravel(), minlength=counts.shape[1]) for ids in labels]
    shares = (counts / counts.sum(1, keepdims=True).clip(min=1)).T.tolist()
    rest = rest_class(after.classes)
    return BeforeAfter(
        out,
        (),
        {name: (old, new) for name, (old, new) in zip(after.classes, shares, strict=True)},
        {name: tuple(after.colors[k].tolist()) for k, name in enumerate(after.classes) if k != rest},
        flicker.shares(),
        before is not None,
        smoothed=source.is_video,
    )


def _predictions(source: FrameSource, model: Model, device: str | None, count: int) -> Iterator[Prediction]:
    """Segment the first `count` frames that are shown of a video."""
    model = model if source.is_video else model.without_memory().with_steady(False)
    return segment(model, (frame for _, _, frame in islice(source.sampled(_shown_rate(source)), count)), device)


def _shown_rate(source: FrameSource) -> float:
    """Return the frame rate of the before/after video, which shows every frame of a folder."""
    return FOLDER_RATE if source.rate is None else min(source.rate, HIGHEST_RATE)


def copy_preview(labels: Path, out: Path) -> None:
    """Copy the sheet of some pseudo-labels into the result's folder."""
    with atomic_path(out / PREVIEW) as copy:
        shutil.copyfile(labels / PREVIEW, copy)


def describe_teacher(summary: Mapping[str, Any], has_source: bool, has_source_model: bool) -> str:
    """Say what the student has learned from; `summary` is that of `Labeler.finish`."""
    teacher, unknown = summary["teacher"], summary["unknown"]
    sentences = [f"{teacher} has labeled {summary['frames']} frames"]
    sentences[0] += (
        f", and optical flow has warped the labels onto {summary['propagated']} more." if summary["propagated"] else "."
    )
    if unknown:
        who = "the source model has labeled" if has_source_model else "the model therefore never predicts"
        sentences.append(f"It does not know {', '.join(unknown)}, which {who}.")
    if not has_source and has_source_model:
        sentences.append("No source was mixed in, so the model may have become worse on other footage.")
    return " ".join(sentences)


def adaptation_page(
    title: str,
    result: Markup,
    shown: BeforeAfter,
    footage: Sequence[str],
    labels: PseudoLabels | None = None,
    measured: Table | None = None,
) -> str:
    """Render the page as one HTML file. `result` is from `result_section`; `footage` says what was read.

    `measured` is the table of the classes; without it, their areas in the video are listed.
    """
    parts: dict[str, Any] = {"shares": measured or _shares(shown), "classes": None}
    if labels is not None and (labels.folder / PREVIEW).is_file():
        parts |= {"classes": _classes(labels.summary), "preview": labels.folder / PREVIEW}
        parts["notes"] = labels.summary.get("notes", ())
    template = environment().get_template("adaptation.html")
    return template.render(title=title, result=result, shown=shown, footage=footage, **parts)


def result_section(summary: str, advice: Sequence[str], table: Table) -> Markup:
    """Render the part of the page that a review changes: which model is kept, what to do next, and the findings."""
    text = environment().get_template("adaptation_result.html").render(summary=summary, advice=advice, table=table)
    return Markup(f"{BEGIN}\n{text}\n{END}")


def replace_result(page: Path, result: Markup, new: Path) -> None:
    """Write a page to `new` with another `result_section`. A page that the user has removed stays so."""
    if page.is_file():
        before, _, rest = page.read_text(encoding="utf-8", errors="replace").partition(BEGIN)
        write_page(new, f"{before}{result}{rest.partition(END)[2]}")


def write_page(page: Path, text: str) -> None:
    """Write a page atomically; bytes of file names that are not UTF-8 become question marks."""
    with atomic_path(page) as temporary:
        temporary.write_text(text, encoding="utf-8", errors="replace")


def _classes(summary: Mapping[str, Any]) -> Table:
    """Build the table that says what each class is learned from."""
    (name, origin, share, *words), *rows = class_table(summary)
    return Table(
        title="What the teacher knows",
        caption="What each class is learned from",
        columns=[Column(name, True), Column(origin, True), Column(share), *(Column(title, True) for title in words)],
        rows=[Row([*map(Cell, row)]) for row in rows],
    )


def _shares(shown: BeforeAfter) -> Table:
    """Build the table of the classes' shares of the pixels, the largest first."""
    first, names = (0, ("before", "after")) if shown.has_before else (1, ("result",))
    large = [(name, shares[first:]) for name, shares in shown.shares.items() if max(shares) >= SMALLEST]
    large.sort(key=lambda both: -both[1][0])
    return Table(
        title="Area of each class",
        caption="Share of the pixels of the video above, %",
        columns=[Column("class", True), *map(Column, names)],
        rows=[Row([Cell(name), *(Cell(f"{100 * share:.1f}") for share in shares)]) for name, shares in large],
    )
