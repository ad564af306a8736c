"""How each row gets its model; benchmarks/README.md says what the rows are for."""

import random
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import numpy as np

from benchmarks.pairs import Pair
from benchmarks.rows.distilling import VARIANTS, train_variant
from benchmarks.rows.forgetting import PARTS, train_without
from benchmarks.rows.persons import answer_until, true_labels
from benchmarks.rows.retraining import OVER_TIME, WAYS, train_over_time, train_supervised
from benchmarks.rows.strokes import fixes, strokes
from benchmarks.rows.trial import Result, Trial
from benchmarks.rows.unet import UNet
from benchmarks.rows.warping import REACH, warped
from benchmarks.rows.zero_shot import read_names
from benchmarks.tables import kept
from crossfade import load_model, predict
from crossfade.core.files import write_json, write_png
from crossfade.core.spacing import spread_evenly
from crossfade.media.images import read_image
from crossfade.pipeline.adaptation.layout import model_folder
from crossfade.pipeline.adaptation.pick import pick_frames
from crossfade.pipeline.adaptation.teaching import open_lesson
from crossfade.pipeline.config.students import WITH_DETAIL

ANSWERS = 40
BUNDLED = ("street-lite0", "street-dinov2", "street-dinov2-base")
MEANINGS = (
    "sky", "building", "pole", "road", "sidewalk", "vegetation", "traffic sign", "fence", "car", "person", "rider",
)  # fmt: skip
"""The class of the street models that each of CamVid's ids stands for."""


@dataclass(frozen=True)
class Row:
    """A way to get masks. `make` and `model` take the trial and the row's name.

    Attributes:
        make: trains the model, and may return figures about that; None if the model exists.
        suits: whether a pair has this row.
        model: what `crossfade predict` gets; None if `make` writes the masks itself.
    """

    make: Callable[[Trial, str], Result | None] | None
    suits: Callable[[Pair], bool] = lambda pair: True
    model: Callable[[Trial, str], Path | str] | None = lambda trial, row: trial.folder("models", row)


def result(trial: Trial, row: str) -> Result:
    """Return the scores of a row, and measure what the work folder lacks of them."""
    file, make, model = trial.options.work / f"{trial.title(row)}.json", ROWS[row].make, ROWS[row].model

    def measure() -> Result:
        made = make(trial, row) if make and not trial.unseen else None
        predicted = trial.predict(row, model(trial, row)) if model else {}
        return trial.scores(row) | predicted | (made or {})

    found = kept(file, measure)
    if trial.is_video and "tc" not in found:
        write_json(file, found := found | trial.video_scores(row, found["iou"]))
    return found


def _finished(trial: Trial, row: str = "adapted") -> Path:
    result(trial, row)
    return trial.folder("models", row)


def _copy_of_adapted(trial: Trial, row: str) -> Path:
    if not (out := trial.folder("models", row)).exists():
        shutil.copytree(_finished(trial), out)
    return out


def _numbered(trial: Trial, row: str) -> Result:
    return trial.adapt(row, names=[f"class_{k}" for k in range(len(trial.target.classes))])


def _shuffled(trial: Trial, row: str) -> Result:
    names, generator = [*trial.target.classes], random.Random(trial.seed)
    while any(a == b for a, b in zip(names, trial.target.classes, strict=True)):
        generator.shuffle(names)
    return trial.adapt(row, names=names)


def _clicks(trial: Trial, row: str) -> Result:
    lesson = open_lesson(_copy_of_adapted(trial, row))
    answer_until(lesson, true_labels(lesson, trial.target), ANSWERS, trial.seed)
    return trial.adapt(row)


def _with_labels(trial: Trial, row: str, count: int, picked: bool = False) -> Result:
    folder, pairs = trial.folder("labels", row), trial.target.first_half.pairs
    if picked:
        images = {sorted(clip.iterdir())[k].resolve() for clip, k in pick_frames(_finished(trial), count)}
        pairs = [pair for pair in pairs if pair[0].resolve() in images]
    generator = np.random.default_rng(trial.seed)
    for image, label in spread_evenly(sorted(pairs), count):
        ids = trial.target.read_ids(label)
        if row == "strokes4":
            ids = strokes(ids, generator)
        if row == "fixes4":
            (frame,) = predict(load_model(_finished(trial)), image)
            ids = fixes(ids, frame.labels, generator)
        write_png(folder / image.parent.name / label.name, ids)
        if row == "carried1":
            _write_warped(folder, [pair for pair in sorted(pairs) if pair[0].parent == image.parent], image, ids)
    if trial.pair.is_street:
        (folder / "classes.txt").write_text("".join(f"{k} {name}\n" for k, name in enumerate(MEANINGS)))
    _copy_of_adapted(trial, row)
    return trial.adapt(row, "--labels", folder)


def _write_warped(folder: Path, clip: list[tuple[Path, Path]], image: Path, ids: np.ndarray) -> None:
    k = [file for file, _ in clip].index(image)
    for side in (clip[k + 1 :][:REACH], clip[:k][::-1][:REACH]):
        first, *others = (read_image(file.parent, file.name) for file in (image, *(file for file, _ in side)))
        for (file, label), labels in zip(side, warped(ids, first, others), strict=False):
            write_png(folder / file.parent.name / label.name, labels)


def _next_week(trial: Trial, row: str) -> Result:
    _copy_of_adapted(trial, row)
    return replace(trial, unseen=trial.pair.unseen[0]).adapt(row, names=trial.target.classes)


def _distilled(trial: Trial, row: str) -> Result:
    _copy_of_adapted(trial, row)
    return trial.adapt(row, "--distill")


def _variant(trial: Trial, row: str) -> Result:
    out, labels = trial.folder("models", row), trial.folder("labels", "distilled")
    return train_variant(_finished(trial, "distilled"), out, trial.seed, VARIANTS[row], labels)


def _control(trial: Trial, row: str) -> None:
    train_supervised(_finished(trial), trial.folder("models", row), trial.seed)


def _fine_tuned(trial: Trial, row: str, count: int | None = None) -> None:
    frames, pairs = trial.folder("labels", row), sorted(trial.target.first_half.pairs)
    for k, (image, label) in enumerate(spread_evenly(pairs, count or len(pairs))):
        write_png(frames / f"images/{k}.png", read_image(image.parent, image.name))
        write_png(frames / f"labels/{k}.png", trial.target.read_ids(label))
    train_supervised(_finished(trial), trial.folder("models", row), trial.seed, frames)


def _plain(trial: Trial, row: str) -> None:
    shutil.copytree(_finished(trial) / ".work/student", trial.folder("models", row), dirs_exist_ok=True)


def _over_time(trial: Trial, row: str) -> None:
    train_over_time(_finished(trial), trial.folder("models", row), trial.seed, row)


def _without(trial: Trial, row: str) -> None:
    train_without(row, trial.footage(), trial.folder("models", row), trial.seed, trial.options.steps)


def _unet(trial: Trial, row: str) -> Result:
    adapted = result(replace(trial, seed=trial.options.seeds[0]), "adapted")
    unet = UNet(len(trial.target.classes), tuple(adapted["size"]) if row == "unet" else None, trial.seed)
    steps = unet.fit(trial.sets[trial.pair.source], adapted["cpu_seconds"])
    trial.write_masks(row, unet.predict)
    return {"steps": steps}


def _siglip(trial: Trial, row: str) -> None:
    trial.write_masks(row, read_names(trial.target.classes, trial.options.work))


def _has_source(pair: Pair) -> bool:
    return pair.source is not None


def _has_names(pair: Pair) -> bool:
    return not pair.is_street


ROWS = {
    "adapted": Row(Trial.adapt),
    "control": Row(_control, _has_source),
    "unet": Row(_unet, _has_source, None),
    "scenes": Row(_unet, _has_source, None),
    "siglip": Row(_siglip, _has_names, None),
    **dict.fromkeys(BUNDLED, Row(None, lambda pair: pair.is_street, lambda trial, row: row)),
    "teacher": Row(None, model=lambda trial, row: model_folder(_finished(replace(trial, unseen=None)), "teacher")),
    "distilled": Row(_distilled, model=lambda trial, row: model_folder(trial.folder("models", row), "distilled")),
    **dict.fromkeys(VARIANTS, Row(_variant)),
    "clicks": Row(_clicks, _has_names),
    "labels1": Row(partial(_with_labels, count=1)),
    "labels4": Row(partial(_with_labels, count=4)),
    **dict.fromkeys(("strokes4", "fixes4"), Row(partial(_with_labels, count=4), _has_source)),
    "carried1": Row(partial(_with_labels, count=1), _has_source),
    "picked4": Row(partial(_with_labels, count=4, picked=True)),
    "tuned1": Row(partial(_fine_tuned, count=1), _has_source),
    "tuned4": Row(partial(_fine_tuned, count=4), _has_source),
    "oracle": Row(_fine_tuned, _has_source),
    "next_week": Row(_next_week, lambda pair: bool(pair.unseen)),
    "numbered": Row(_numbered, _has_source),
    "shuffled": Row(_shuffled, _has_source),
    "plain": Row(_plain, _has_source),
    **dict.fromkeys(WAYS, Row(_over_time, _has_source)),
    **dict.fromkeys(PARTS, Row(_without, lambda pair: pair.is_street and pair.is_video)),
    "before": Row(Trial.adapt),
}
STUDENTS_OF: dict[str, tuple[str | None, ...]] = {
    **dict.fromkeys(("control", "tuned1", "tuned4", "oracle", *OVER_TIME), (None, *WITH_DETAIL)),
    **dict.fromkeys(PARTS, (None,)),
    "no_renewal": (None, "dinov2-tuned"),
}
"""The values of `--student` for the rows that not every student has."""
