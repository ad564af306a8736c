"""The layout of a project's folder."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from crossfade.core.files import expanded
from crossfade.core.yaml_files import FILE, parse, read_text

SOURCE, TARGET = "source", "target"
LEFT_OUT = "left_out.json"
"""The file that holds the reason in the folder of a model that could not be trained."""
SCORED = "scored.json"
"""The file of an evaluation with its metrics, what they were computed from, and its run in MLflow."""


@dataclass(frozen=True)
class Workspace:
    """The paths of everything that the stages write, all below `artifacts/` in the project's folder.

    Attributes:
        root: the project's folder, the one that holds params.yaml and dvc.yaml.
    """

    root: Path

    def __init__(self, root: str | os.PathLike[str] = ".") -> None:
        object.__setattr__(self, "root", expanded(os.fspath(root)))

    @property
    def artifacts(self) -> Path:
        """Return the parent folder of all generated files; the user's own data are never below it."""
        return self.root / "artifacts"

    @property
    def shards(self) -> Path | None:
        """Return the folder of resized copies of the frames, which CROSSFADE_SHARDS names; None if it is unset."""
        folder = os.environ.get("CROSSFADE_SHARDS")
        return None if folder is None else Path(folder)

    @property
    def versions(self) -> Path:
        """Return the JSON file with hashes of what results depend on besides params.yaml."""
        return self.artifacts / "versions.json"

    def written(self, section: str) -> dict[str, Any]:
        """Return any entries of a section of params.yaml by name, as written, for a stage that does not declare it."""
        file = self.root / FILE
        entries = parse(read_text(file)).get(section) if file.is_file() else None
        return dict(entries or {})

    def data(self, data_set: str) -> Path:
        """Return a prepared data set's folder, with its manifest and any rendered or extracted frames."""
        return self.artifacts / "data" / data_set

    def optical_flow(self, data_set: str) -> Path:
        """Return the folder of a data set's optical flow."""
        return self.artifacts / "optical_flow" / data_set

    def pair(self, pair: str) -> Path:
        """Return the folder of a domain pair's index."""
        return self.artifacts / "pairs" / pair

    def side(self, pair: str, side: str) -> Path:
        """Return the JSON index of one domain (`SOURCE` or `TARGET`) of a pair."""
        return self.pair(pair) / f"{side}.json"

    def pretrained(self, pair: str, network: str, seed: int) -> Path:
        """Return the folder of a source model, which is a network trained on the labeled source."""
        return self.artifacts / "pretrained" / pair / f"seed-{seed}" / network

    def teacher(self, pair: str, teacher: str, seed: int) -> Path:
        """Return a fitted teacher's folder, which is beside the source models so that recipes depend on it."""
        return self.pretrained(pair, f"{teacher}.teacher", seed)

    def uncorrected_teacher(self, pair: str, teacher: str, seed: int) -> Path:
        """Return the folder that keeps a teacher as it was before it learned from labeled points."""
        return self.checkpoints("uncorrected", pair, f"{teacher}-{seed}")

    def candidates(self, pair: str, teacher: str, network: str, seed: int) -> Path:
        """Return the folder with the models and the probabilities of the candidates in a teacher's vote."""
        return self.pretrained(pair, f"{teacher}.{network}.candidates", seed)

    def pseudo_labels(self, pair: str, teacher: str, network: str, seed: int) -> Path:
        """Return the folder of the target pseudo-labels made by a teacher together with the source model `network`."""
        return self.pretrained(pair, f"{teacher}.{network}.labels", seed)

    def model(self, pair: str, recipe: str, seed: int) -> Path:
        """Return the folder of an adapted model."""
        return self.artifacts / "models" / pair / recipe / f"seed-{seed}"

    def trained(self, pair: str, recipe: str, seed: int) -> Path:
        """Return the note that identifies a recipe's model; continued recipes depend on the folder of these notes."""
        return self.artifacts / "trained" / pair / f"seed-{seed}" / f"{recipe}.json"

    def without_labels(self, pair: str, recipe: str, seed: int) -> Path:
        """Return the folder in the cache that keeps an adapted model as it was before its fine-tuning."""
        return self.predictions / "without_labels" / pair / recipe / f"seed-{seed}"

    def pair_metrics(self, pair: str) -> Path:
        """Return the folder of all metrics files of a domain pair."""
        return self.artifacts / "metrics" / pair

    def metrics(self, pair: str, recipe: str, seed: int) -> Path:
        """Return one model's metrics file, a small JSON file that git tracks."""
        return self.pair_metrics(pair) / recipe / f"seed-{seed}.json"

    def scores(self, pair: str, recipe: str, seed: int) -> Path:
        """Return the JSON file with the few metrics of one model that `dvc metrics show` lists."""
        return self.artifacts / "scores" / pair / recipe / f"seed-{seed}.json"

    def pair_evaluations(self, pair: str) -> Path:
        """Return the folder of all evaluations of a domain pair."""
        return self.artifacts / "evaluations" / pair

    def evaluation(self, pair: str, recipe: str, seed: int) -> Path:
        """Return the folder of the tables, sample frames and video from one model's evaluation."""
        return self.pair_evaluations(pair) / recipe / f"seed-{seed}"

    def report(self, pair: str) -> Path:
        """Return the folder of the report that compares all recipes of a domain pair."""
        return self.artifacts / "reports" / pair

    def plot(self, pair: str) -> Path:
        """Return the table that `dvc plots show` draws for a domain pair."""
        return self.artifacts / "plots" / f"{pair}.csv"

    @property
    def predictions(self) -> Path:
        """Return the cache folder for teachers' features and logits, which may be deleted at any time."""
        return self.checkpoints("predictions")

    def checkpoints(self, *parts: str) -> Path:
        """Return a folder of checkpoints; it is not a DVC output, so it survives an interrupted stage."""
        return self.artifacts.joinpath("checkpoints", *parts)
