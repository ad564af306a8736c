"""Layout of a project's folder."""

import os
from dataclasses import dataclass
from pathlib import Path

from crossfade.io.files import expanded

SOURCE, TARGET = "source", "target"
LEFT_OUT = "left_out.json"
"""Written into the folder of a model that could not be trained; holds the reason."""


@dataclass(frozen=True)
class Workspace:
    """Paths of everything that DVC and the stages write, all of it below `artifacts/` of the project's folder.

    Attributes:
        root: the project's folder, the one that holds params.yaml and dvc.yaml.
    """

    root: Path

    def __init__(self, root: str | os.PathLike[str] = ".") -> None:
        object.__setattr__(self, "root", expanded(os.fspath(root)))

    @property
    def artifacts(self) -> Path:
        """Parent of all generated files; the user's own data are never below it."""
        return self.root / "artifacts"

    @property
    def versions(self) -> Path:
        """A JSON file with hashes of what results depend on besides params.yaml."""
        return self.artifacts / "versions.json"

    @property
    def preview(self) -> Path:
        """The first result of `make demo`: a rendered clip, segmented by the shipped model street-lite0."""
        return self.artifacts / "preview.mp4"

    def data(self, data_set: str) -> Path:
        """Folder of a prepared data set: its manifest and the frames that were rendered or extracted."""
        return self.artifacts / "data" / data_set

    def optical_flow(self, data_set: str) -> Path:
        """Folder of a data set's optical flow."""
        return self.artifacts / "optical_flow" / data_set

    def pair(self, pair: str) -> Path:
        """Folder of a domain pair's index."""
        return self.artifacts / "pairs" / pair

    def side(self, pair: str, side: str) -> Path:
        """Index of one side (`SOURCE` or `TARGET`) of a domain pair, a JSON file."""
        return self.pair(pair) / f"{side}.json"

    def pretrained(self, pair: str, network: str, seed: int) -> Path:
        """Model folder of a network trained on the labeled source."""
        return self.artifacts / "pretrained" / pair / f"seed-{seed}" / network

    def teacher(self, pair: str, teacher: str, seed: int) -> Path:
        """Folder of a fitted teacher. It lies beside the pretrained networks, on all of which the recipes depend."""
        return self.pretrained(pair, f"{teacher}.teacher", seed)

    def pseudo_labels(self, pair: str, teacher: str, network: str, seed: int) -> Path:
        """Folder of a teacher's pseudo-labels, refined with a pretrained network."""
        return self.pretrained(pair, f"{teacher}.{network}.labels", seed)

    def model(self, pair: str, recipe: str, seed: int) -> Path:
        """Model folder of an adapted network."""
        return self.artifacts / "models" / pair / recipe / f"seed-{seed}"

    def pair_metrics(self, pair: str) -> Path:
        """Folder of all metrics of a domain pair."""
        return self.artifacts / "metrics" / pair

    def metrics(self, pair: str, recipe: str, seed: int) -> Path:
        """Metrics of one model, a small JSON file that is committed with the project."""
        return self.pair_metrics(pair) / recipe / f"seed-{seed}.json"

    def scores(self, pair: str, recipe: str, seed: int) -> Path:
        """The few metrics of one model that `dvc metrics show` lists, a JSON file."""
        return self.artifacts / "scores" / pair / recipe / f"seed-{seed}.json"

    def pair_evaluations(self, pair: str) -> Path:
        """Folder of all evaluations of a domain pair."""
        return self.artifacts / "evaluations" / pair

    def evaluation(self, pair: str, recipe: str, seed: int) -> Path:
        """Folder of tables, strips and video from the evaluation of one model."""
        return self.pair_evaluations(pair) / recipe / f"seed-{seed}"

    def report(self, pair: str) -> Path:
        """Folder of the comparison of all recipes of a domain pair."""
        return self.artifacts / "reports" / pair

    @property
    def predictions(self) -> Path:
        """Folder of the features and logits that teachers have computed; it only saves time, and may be removed."""
        return self.checkpoints("predictions")

    def checkpoints(self, *parts: str) -> Path:
        """Folder of a training's checkpoints; no output of DVC, so that an interrupted stage keeps them."""
        return self.artifacts.joinpath("checkpoints", *parts)
