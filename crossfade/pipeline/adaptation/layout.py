"""Where the parts of an adaptation lie in the result's folder."""

from pathlib import Path
from typing import Any, Literal, final

from crossfade.core.steps import inputs_of
from crossfade.models.checkpoint_io import read_description
from crossfade.pipeline.config.students import DISTILLED, MEMORY_RECIPE, SMALL_NETWORK
from crossfade.pipeline.workspace import Workspace

WORK = ".work"
"""The folder of the intermediate results."""
UNCORRECTED = "uncorrected_teacher"
"""The folder in `WORK` with the teacher as it was before it learned from answers."""
STUDENT = "student"
"""The folder in `WORK` with the trained student, before it gets a memory."""
HISTORY = "history.json"
"""The file in `WORK` with the videos and answers of the result's model, which outlast an interrupted adaptation."""
TRIAL = "trial/unseen.json"
"""The file in `WORK` with the outcome of distilling without some videos."""
MODELS = "models"
"""The folder that holds the models, each in a folder of its own."""
PAGE, VIDEO = "index.html", "before_after.mp4"

Choice = Literal["adapted", "source"]


def model_folder(out: Path, which: Choice | Literal["teacher", "previous", "distilled"]) -> Path:
    """Return the folder of one of the two models of a result, or of another one that it keeps beside them."""
    return out / MODELS / which


@final
class ResultWorkspace(Workspace):
    """The folder `WORK` as a project of one pair, teacher, network and seed, which need no folders of their own."""

    @property
    def artifacts(self) -> Path:
        """See Workspace."""
        return self.root

    @property
    def user_files(self) -> Path:
        """Return the current folder, in which the command was typed."""
        return Path()

    @property
    def shards(self) -> None:
        """Return None, because only projects have shards."""

    @property
    def predictions(self) -> Path:
        """See Workspace."""
        return self.root / "cache"

    def experiment(self, pair: str) -> str:
        """Name the experiment after the result's folder."""
        return self.root.absolute().parent.name

    def data(self, data_set: str) -> Path:
        """See Workspace."""
        return self.root / data_set

    def pretrained(self, pair: str, network: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / (network if network == SMALL_NETWORK else "pretrained")

    def teacher(self, pair: str, teacher: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / "teacher"

    def uncorrected_teacher(self, pair: str, teacher: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / UNCORRECTED

    def candidates(self, pair: str, teacher: str, network: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / "candidates"

    def pseudo_labels(self, pair: str, teacher: str, network: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / "labels"

    def model(self, pair: str, recipe: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / {MEMORY_RECIPE: "memory", DISTILLED: DISTILLED}.get(recipe, STUDENT)

    def without_labels(self, pair: str, recipe: str, seed: int) -> Path:
        """See Workspace."""
        return self.root / f"{STUDENT}_without_labels"


def teacher_inputs(teacher: Path) -> dict[str, Any]:
    """Read what a teacher in `WORK` was fitted with: its "teacher" options, "version", "data", "classes" and "size"."""
    inputs = inputs_of(teacher)
    if "parameters" not in inputs:  # results without a params.yaml have these keys
        return dict(inputs)
    return {
        "teacher": inputs["parameters"]["teacher"],
        "version": inputs["versions"]["teacher"],
        "data": [side["data_hash"] for side in inputs["data"].values()],
        "classes": read_description(teacher.with_name("pretrained"))["classes"],
        "size": inputs["parameters"]["pair"]["size"],
    }
