"""The settings of a training: those that can change its result, and those that cannot."""

from dataclasses import dataclass, field
from typing import Literal

from pydantic import NonNegativeInt, PositiveInt

from crossfade.training.diagnosis import DeployedModelProbe, PseudoLabelMonitor
from crossfade.training.optim import OptimizerConfig
from crossfade.validation import Section


class TrainingConfig(Section):
    """The settings of a training that can change its result.

    Attributes:
        steps: optimizer updates; 0 leaves the network as it is.
        batch: clips of each side per process and forward pass.
        accumulate: forward and backward passes per update.
        crop: (height, width) of the random window of every clip that a step trains on; None: whole frames. The model
            is evaluated on whole frames in any case. Windows of larger frames cost as much as whole small frames, and
            gained up to three points of mIoU on real video.
        balanced_crop: whether windows lie around each class of a frame equally often, and so mostly where its small
            things are. It needs labels, true ones or those that a teacher wrote before the training.
        precision: "fp32" or "bf16" (automatic mixed precision).
        deterministic: whether torch uses deterministic algorithms only (slower on a GPU, and not available there for
            the methods `etc` and `davss` and the network `psp`).
        optimizer: see OptimizerConfig.
    """

    steps: NonNegativeInt = 300
    batch: PositiveInt = 4
    accumulate: PositiveInt = 1
    crop: tuple[PositiveInt, PositiveInt] | None = None
    balanced_crop: bool = False
    precision: Literal["fp32", "bf16"] = "fp32"
    deterministic: bool = False
    optimizer: OptimizerConfig = OptimizerConfig()


@dataclass(frozen=True)
class Runtime:
    """The settings of a training that cannot change its result: where it runs, and what it reports at which intervals.

    Attributes:
        device: "cpu", "cuda", …; None: a GPU if there is one.
        workers: processes that read ahead.
        compile: whether the per-frame network is compiled with torch.compile.
        monitor: receives the pseudo labels of every step; its numbers are logged with the losses.
        probe: periodically receives a copy of the deployable network.
        checkpoint_every: steps between checkpoints, which are more frequent where they are cheap (see `save_points`).
        log_every: steps between entries of the log.
        figure_every: steps between figures; 0: no figures.
        track: whether the run is recorded in MLflow.
        title: name of the training in messages and in the progress bar.
    """

    device: str | None = None
    workers: int = 0
    compile: bool = False
    monitor: PseudoLabelMonitor = field(default_factory=PseudoLabelMonitor)
    probe: DeployedModelProbe = field(default_factory=DeployedModelProbe)
    checkpoint_every: int = 100
    log_every: int = 10
    figure_every: int = 100
    track: bool = True
    title: str = "training"
