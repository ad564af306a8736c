"""The interface of `Run` in release 0.1.0, which took its domains when created, and its method and folder later."""

import copy
from pathlib import Path
from typing import Any, Literal

from crossfade.methods.base import Method
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.model_card import UNKNOWN
from crossfade.pipeline import train as today
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.run import Run
from crossfade.training.domains import TrainingPair
from crossfade.training.trainer import Trainer


class _Given(Run):
    """A `Run` whose domains (`sides`) and folder can be set explicitly instead of being derived."""

    @property
    def sides(self) -> tuple[str, ...]:
        return vars(self).get("given_sides", super().sides)

    @property
    def folder(self) -> Path:
        return vars(self).get("given_folder", super().folder)


def _give(run: Run, **values: Any) -> Run:
    """Turn a frozen `Run` into a `_Given` and set its attributes to `values`, in place."""
    object.__setattr__(run, "__class__", _Given)
    vars(run).update(values)
    return run


def run(
    self: Run,
    stage: Literal["pretrain", "adapt"],
    pair: DomainPair,
    sides: tuple[str, ...],
    name: str,
    network: str,
    seed: int,
    model: VideoNetworkConfig,
    parameters: dict[str, Any],
    pretrained: dict[str, Any] | None = None,
    initial_weights: str = UNKNOWN,
) -> None:
    """Initialize a `Run` from the arguments of release 0.1.0, which include neither the method nor the trainer."""
    later: Any = None  # `train` gets the method and the trainer
    Run.__init__(
        self, stage=stage, pair=pair, name=name, network=network, seed=seed, model=model, method=later, training=later,
        parameters=parameters, pretrained=pretrained, initial_weights=initial_weights,
        train_labels=parameters.get("recipe", {}).get("train_labels"),
    )  # fmt: skip
    _give(self, given_sides=tuple(sides))


def is_done(self: Run, folder: Path) -> bool:
    """Return whether `folder` already holds the result of this training."""
    return _give(copy.copy(self), given_folder=folder).is_done()


def train(self: Run, trainer: Trainer, method: Method, domains: TrainingPair, folder: Path) -> Path:
    """Train, write the model folder, release the checkpoints, and return the folder; errors as of `Trainer.fit`."""
    whole = _give(copy.copy(self), given_folder=folder, method=method.config, training=trainer.config)
    return today.train(whole, trainer, method, domains)
