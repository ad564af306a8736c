"""How each row gets its model; benchmarks/README.md says what the rows are for."""

import random
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import numpy as np

from benchmarks.pairs import Pair
from benchmarks.rows.distilling import VARIANTS
from benchmarks.rows.persons import answer_until, true_labels
from benchmarks.rows.retraining import train_edited, train_supervised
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
from crossfade.pipeline.adaptation.teaching import open_lesson
from crossfade.pipeline.config.students import DISTILLED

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


def _with_labels(trial: Trial, row: str, count: int) -> Result:
    folder, pairs = trial.folder("labels", row), trial.target.first_half.pairs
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


def _added(trial: Trial, row: str, flag: str) -> Result:
    _copy_of_adapted(trial, row)
    return trial.adapt(row, flag)


def _of_adapted(trial: Trial, row: str, which: str) -> Path:
    return model_folder(_finished(replace(trial, unseen=None)), which)


def _of_own_result(trial: Trial, row: str) -> Path:
    return model_folder(trial.folder("models", row), row)


def _variant(trial: Trial, row: str) -> None:
    changes = {"continued": {DISTILLED: VARIANTS[row]}}
    train_edited(_finished(trial, "distilled"), trial.folder("models", row), DISTILLED, changes)


def _fine_tuned(trial: Trial, row: str, count: int | None = None) -> None:
    frames, pairs = trial.folder("labels", row), sorted(trial.target.first_half.pairs)
    for k, (image, label) in enumerate(spread_evenly(pairs, count or len(pairs))):
        write_png(frames / f"images/{k}.png", read_image(image.parent, image.name))
        write_png(frames / f"labels/{k}.png", trial.target.read_ids(label))
    train_supervised(_finished(trial), trial.folder("models", row), frames)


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


def _has_memory(pair: Pair) -> bool:
    return pair.is_video and not pair.is_street


ROWS = {
    "adapted": Row(Trial.adapt),
    "control": Row(None, _has_source, partial(_of_adapted, which="source")),
    "unet": Row(_unet, _has_source, None),
    "scenes": Row(_unet, _has_source, None),
    "siglip": Row(_siglip, _has_names, None),
    **dict.fromkeys(BUNDLED, Row(None, lambda pair: pair.is_street, lambda trial, row: row)),
    "teacher": Row(None, model=partial(_of_adapted, which="teacher")),
    "memory": Row(partial(_added, flag="--memory"), _has_memory, _of_own_result),
    "distilled": Row(partial(_added, flag="--distill"), model=_of_own_result),
    **dict.fromkeys(VARIANTS, Row(_variant)),
    "clicks": Row(_clicks, _has_names),
    "labels1": Row(partial(_with_labels, count=1)),
    "labels4": Row(partial(_with_labels, count=4)),
    **dict.fromkeys(("strokes4", "fixes4"), Row(partial(_with_labels, count=4), _has_source)),
    "carried1": Row(partial(_with_labels, count=1), _has_source),
    "tuned1": Row(partial(_fine_tuned, count=1), _has_source),
    "tuned4": Row(partial(_fine_tuned, count=4), _has_source),
    "oracle": Row(_fine_tuned, _has_source),
    "numbered": Row(_numbered, _has_source),
    "shuffled": Row(_shuffled, _has_source),
    "before": Row(Trial.adapt),
}
OF_DEFAULT_STUDENT = ("control", "tuned1", "tuned4", "oracle")
"""The rows that need the control, which no other `--student` has."""
