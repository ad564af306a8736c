"""Where the parts of an adaptation lie in the result's folder, which is a project with the delivered model on top."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, Self

from crossfade.core.migrations.results import WORK as WORK
from crossfade.core.migrations.results import upgrade_result
from crossfade.core.steps import inputs_of
from crossfade.core.yaml_files import FILE, parse, read_text
from crossfade.data.label_space import LabelSpace
from crossfade.labels.classes.class_list import ClassList, find_label_space
from crossfade.pipeline.config.students import FOOTAGE, PAIR, TEACHER
from crossfade.pipeline.workspace import Workspace

HISTORY = "history.json"
"""The file in `WORK` with the videos and answers of the result's model, which outlast an interrupted adaptation."""
MODELS = "models"
"""The folder that holds the delivered models, each in a folder of its own."""
PAGE, VIDEO = "index.html", "before_after.mp4"

Choice = Literal["adapted", "source"]


def model_folder(out: Path, which: Choice | Literal["teacher", "previous", "distilled", "memory"]) -> Path:
    """Return the folder of one of the two models of a result, or of another one that it keeps beside them."""
    return out / MODELS / which


@dataclass(frozen=True)
class Parts:
    """The outputs of a result's stages that lessons and `pick` read; `uncorrected` is the teacher before any answer."""

    footage: Path
    teacher: Path
    uncorrected: Path
    labels: Path
    cache: Path

    @classmethod
    def of(cls, result: Path) -> Self:
        """Find them by the result's params.yaml, which those up to 0.5.0 lack."""
        upgrade_result(result)
        place, written = Workspace(result), _written(result)
        seed, network = written.get("seeds", [0])[0], next(iter(written.get("networks", ["student"])))
        return cls(
            place.data(FOOTAGE),
            place.teacher(PAIR, TEACHER, seed),
            place.uncorrected_teacher(PAIR, TEACHER, seed),
            place.pseudo_labels(PAIR, TEACHER, network, seed),
            place.predictions,
        )


def planned_classes(result: Path) -> LabelSpace | None:
    """Read the label space in a result's params.yaml; None if it has no such file."""
    if not (written := _written(result)):
        return None
    own = {name: ClassList.model_validate(each) for name, each in written["label_spaces"].items()}
    return find_label_space(written["pairs"][PAIR]["label_space"], own)


def teacher_inputs(teacher: Path) -> dict[str, Any]:
    """Read what a teacher was fitted with: its "teacher" options, "version", "data" and "size"."""
    inputs = inputs_of(teacher)
    if "parameters" not in inputs:  # results without a params.yaml have these keys, and "classes"
        return dict(inputs)
    return {
        "teacher": inputs["parameters"]["teacher"],
        "version": inputs["versions"]["teacher"],
        "data": [side["data_hash"] for side in inputs["data"].values()],
        "size": inputs["parameters"]["pair"]["size"],
    }


def _written(result: Path) -> dict[str, Any]:
    return dict(parse(read_text(result / FILE))) if (result / FILE).is_file() else {}
