"""Interface of temporal modules: how a video network uses the frames before the current one."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple, final

from torch import Tensor, nn

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.config import Arguments
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.temporal.schedule import Schedule, SlidingMemory

Slot = dict[str, Tensor]
"""The stored state of one frame: named tensors that only the module that made them interprets."""


@dataclass(frozen=True)
class Reading:
    """Output of a temporal module for a frame.

    Attributes:
        logits: (B, K, h, w).
        also: name → further logits (B, K, h', w') that are supervised in training, and their weight relative to
            `logits`.
        maps: name → other maps used in training or for inspection; "embedding", of a module with a classifier of its
            own, is (B, D, h', w'), the last features before that classifier.
    """

    logits: Tensor
    also: dict[str, tuple[Tensor, float]] = field(default_factory=dict)
    maps: dict[str, Tensor] = field(default_factory=dict)


class TemporalModule(nn.Module, ABC):
    """The base class of temporal modules, which store a state (a "slot") for past frames and use it at later ones.

    `encode` builds a frame's slot, `advance` aligns a slot with the next frame, and `read` combines slots with the
    current frame's output.

    A subclass is constructed as `Module(config, frame_model, num_classes)`.
    """

    config_class: ClassVar[type[Arguments]]
    """The pydantic class of its arguments."""

    starts_as_identity: ClassVar[bool] = False
    """Whether the untrained module returns the frame's own logits; then a recipe may add it to a pretrained network."""

    trained_by: ClassVar[str | None] = None
    """Name of the only method that trains it, on a network that was pretrained without it."""

    learns_through_past: ClassVar[bool] = False
    """Whether gradients reach the frame model through the frames before the current one, too."""

    reads_features_only: ClassVar[bool] = False
    """Whether the frame model's logits and embedding are needed in training only; in eval mode its head is not run."""

    untrained_arguments: ClassVar[frozenset[str]] = frozenset()
    """Names of the arguments that can be changed without training the module again."""

    uses_optical_flow: bool = False
    """Whether the optical flow between a clip's frames changes the result."""

    reads_validity: ClassVar[bool] = True
    """Whether the result depends on where that optical flow is valid."""

    align_corners: bool | None = None
    """How logits are resized to the image; None: as those of the frame model."""

    schedule: Schedule
    """Which slots are read and kept."""

    @property
    def light(self) -> FrameModel | None:
        """The lightweight frame model that runs between key frames; None if the main one runs on every frame."""
        return None

    @abstractmethod
    def encode(self, output: FrameOutput) -> Slot:
        """Build a frame's slot, the state that is stored for later frames, from the frame model's output."""

    def advance(self, slot: Slot, image: Tensor, optical_flow: OpticalFlow | None) -> Slot:
        """Align a stored state (`slot`) with the next frame, `image` (B, 3, H, W); by default it stays unchanged.

        The optical flow leads from the next frame to the previous one, at any size; None: unknown.
        """
        return slot

    @abstractmethod
    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Combine the frame model's output with the aligned states of earlier frames (`slots`), oldest first.

        At the beginning of a video there are fewer slots than the schedule asks for.
        """

    def mismatch(self, slot: Slot, image: Tensor) -> Tensor:
        """Score how poorly a stored state fits the current frame, as a scalar, for adaptive key-frame schedules."""
        return image.new_zeros(())


@final
class NoMemory(TemporalModule):
    """The absence of a temporal module: every frame is segmented on its own."""

    config_class = Arguments
    starts_as_identity = True

    def __init__(self, config: Arguments | None = None, frame: FrameModel | None = None, num_classes: int = 0) -> None:
        super().__init__()
        self.schedule = SlidingMemory(())

    def encode(self, output: FrameOutput) -> Slot:
        """Return an empty state, because nothing is stored for later frames."""
        return {}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Return the frame's own logits."""
        return Reading(output.logits)


class Look(NamedTuple):
    """What a `KeyFrameMemory` does with one frame.

    Attributes:
        recall: maps the numbers (N,) of cells, counted row by row, the motion and the state to their logits (N, K).
        remember: maps the frame's logits and the state to the next state.
    """

    recall: Callable[[Tensor, Tensor, Sequence[Tensor]], Tensor]
    remember: Callable[[Tensor, Sequence[Tensor]], Sequence[Tensor]]


class KeyFrameMemory(TemporalModule):
    """A module with which the frame model runs on key frames only, which depend on what the video shows.

    `crossfade.inference.patches` or `.remembering` chooses them. To a clip, and to `VideoNetwork.stream`, every frame
    is a key frame.
    Frames are (1, 3, H, W) RGB in [0, 1].

    Attributes:
        interval: the largest number of frames from one key frame to the next.
        patches: whether the frame model also reads the patches that have changed in between. The memory then takes and
            gives the logits of its head, before any detail branch.
    """

    def __init__(self, interval: int, patches: bool = False) -> None:
        super().__init__()
        self.schedule, self.interval, self.patches = SlidingMemory(()), interval, patches

    def encode(self, output: FrameOutput) -> Slot:
        """Return an empty slot; the state is that of `remember`."""
        return {}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Return the key frame's own logits."""
        return Reading(output.logits)

    @abstractmethod
    def shapes(self, size: Sequence[int]) -> dict[str, tuple[int, ...]]:
        """Name the tensors of the state for frames of (H, W), with their shapes; they are zero before a key frame."""

    @abstractmethod
    def remember(self, frame: Tensor, logits: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """Return the state with a further key frame, for which the frame model has given `logits`."""

    @abstractmethod
    def recall(self, frame: Tensor, motion: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """Return the logits (1, K, h, w) of a later frame, and its novelty (1,), which is about 0 to 1.

        `motion` (1, 3, H // 4, W // 4) is the optical flow to the latest key frame, as x and y in its own pixels, and
        how well the colors agree along the way, from 0 to 1.
        """

    def look_at(self, frame: Tensor) -> Look:
        """Bind `recall` and `remember` to a frame, so that a memory can save time."""
        return Look(
            lambda cells, motion, state: self.recall(frame, motion, *state)[0][0].flatten(1).T[cells],
            lambda logits, state: self.remember(frame, logits, *state),
        )
