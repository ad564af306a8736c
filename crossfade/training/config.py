"""The settings of a training: those that can change its result, and those that cannot."""

from dataclasses import dataclass, field
from typing import Literal, Self

from pydantic import Field, NonNegativeInt, PositiveInt, model_validator

from crossfade.core.validation import Section
from crossfade.training.diagnosis import PseudoLabelMonitor
from crossfade.training.optim import OptimizerConfig
from crossfade.training.save_points import INTERVAL_STEPS


class TrainingConfig(Section):
    """The settings of a training that can change its result.

    Attributes:
        steps: the number of optimizer updates; 0 leaves the network unchanged.
        batch: the number of clips per domain, process and forward pass.
        accumulate: the number of forward and backward passes per update (gradient accumulation).
        crop: (height, width) of the random training crops; None: whole frames. Evaluation always uses whole frames.
            Crops of large frames train as fast as whole small frames, and gained up to three points of mIoU on real
            video.
        balanced_crop: whether each crop is placed around a uniformly drawn class of its frame, which favors small
            objects. It needs ground-truth labels or offline pseudo-labels.
        keep_aspect: whether each frame is resized to as many pixels as the pair's `size` in its own shape, as in
            `predict`, and not stretched to that size. It needs a `crop`.
        precision: "fp32"; "bf16", automatic mixed precision; or "fastest": that on a GPU with bfloat16, and on a CPU
            int8 for the linear layers that do not learn, such as those of a frozen transformer, also in an `offline`
            teacher of the kind `recipe`, and bfloat16 for those that learn, if it has instructions for that. On a T4 or
            a V100, it is float16 with a gradient scaler for `supervised`, `self_training`, `stcl` and `mean_teacher`.
        deterministic: whether torch uses only deterministic algorithms. On a GPU this is slower, and it is refused
            before the first step for the methods `etc` and `davss`, STCL's `temporal_weight`, the network `psp` and a
            trainable plain vision transformer.
        optimizer: the optimizer and its learning rates.
        seed_offset: is added to the run's seed. A training that continues another one on the same data needs it,
            because it would otherwise draw the same crops again.
    """

    steps: NonNegativeInt = 300
    batch: PositiveInt = 4
    accumulate: PositiveInt = 1
    crop: tuple[PositiveInt, PositiveInt] | None = None
    balanced_crop: bool = False
    keep_aspect: bool = False
    precision: Literal["fp32", "bf16", "fastest"] = "fp32"
    deterministic: bool = False
    optimizer: OptimizerConfig = OptimizerConfig()
    seed_offset: NonNegativeInt = Field(default=0, repr=False)

    @model_validator(mode="after")
    def _check_keep_aspect(self) -> Self:
        if self.keep_aspect and self.crop is None:
            raise ValueError("with keep_aspect, only crops of frames fit into one batch: set `crop` too")
        return self


@dataclass(frozen=True)
class Runtime:
    """The settings that do not belong to a training's recipe: where it runs, and what it logs how often.

    Attributes:
        device: "cpu", "cuda", "mps", …; None: a GPU if there is one.
        workers: the threads that decode each domain's frames ahead; 0: none on a CPU, and one per core for a GPU.
        compile: whether the steps run through torch.compile; None: those of a long `mean_teacher` on CUDA do.
        monitor: receives the pseudo-labels of every step; its metrics are logged with the losses.
        checkpoint_every: steps between checkpoints. Cheap ones are written more often; costly ones less often, unless
            this is below its default (see `save_points`).
        log_every: steps between entries of the log.
        figure_every: steps between figures; 0: no figures.
        track: whether the run is recorded in MLflow.
        title: name of the training in messages and in the progress bar.
    """

    device: str | None = None
    workers: int = 0
    compile: bool | None = None
    monitor: PseudoLabelMonitor = field(default_factory=PseudoLabelMonitor)
    checkpoint_every: int = INTERVAL_STEPS
    log_every: int = 10
    figure_every: int = 100
    track: bool = True
    title: str = "training"
