"""Train the head of a frozen transformer on cached features, which takes seconds.

The encoder reads each frame once. The head reads each patch by itself, so a batch is a sample of patches from all
frames: of the target with a teacher's pseudo-labels, and of the source with its true labels.
"""

import math
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import ClassVar, Literal, final

import numpy as np
import torch
from numpy.typing import NDArray
from pydantic import NonNegativeFloat, PositiveFloat, PositiveInt, field_validator

from crossfade.core.device import takes_threads
from crossfade.core.errors import UserError
from crossfade.core.progress import ProgressBar
from crossfade.core.threads import parallel_map
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.methods.base import Method, MethodConfig, Schedule, StepOutput
from crossfade.methods.components.forward import for_encoder
from crossfade.models.frozen.encoder import find_frozen_vit, frozen_vit
from crossfade.models.frozen.features import FeatureCache, as_image
from crossfade.models.frozen.patches import MAX_PATCHES, WARMUP_STEPS, Patches, labeled_loss
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.config import TeacherSource

BATCH = 512
"""Patches of the target in a step, or of the source if there is no teacher."""
CLASS_POWER = 0.3
"""The power of the inverse class frequency by which patches are drawn."""

KEPT_PATCHES = 2 * MAX_PATCHES
USEFUL_STEPS = 50 * KEPT_PATCHES // BATCH
"""The steps of fifty passes over the patches that are kept of a domain, which `--minutes` does not exceed."""


class FrozenHeadConfig(MethodConfig):
    """Options of `frozen_head`. Of the recipe's `training`, only `batch` counts, as the frames that are read at once.

    Attributes:
        teacher: `{kind: pseudo_labels, name: …}`; null: the head learns from the source alone.
        steps: The number of training steps.
        lr: The peak learning rate.
        frames: The largest number of pseudo-labeled frames that are read; the encoder's time is proportional to it.
        source_frames: The same for the source.
        source_weight: Patches of the source in a batch, for each patch of the target.
        keep_statistics: Keep the head's BatchNorm statistics, as suits one that was trained on many frames.
    """

    name: Literal["frozen_head"] = "frozen_head"
    teacher: TeacherSource | None = None
    steps: PositiveInt = 400
    lr: PositiveFloat = 1e-3
    frames: PositiveInt = 80
    source_frames: PositiveInt = 24
    source_weight: NonNegativeFloat = 0.5
    keep_statistics: bool = False

    @field_validator("teacher")
    @classmethod
    def _check_kind(cls, teacher: TeacherSource | None) -> TeacherSource | None:
        if teacher is not None and teacher.kind != "pseudo_labels":
            raise ValueError("frozen_head learns from an entry of `teachers`: write {kind: pseudo_labels, name: …}")
        return teacher

    @property
    def other_teacher(self) -> TeacherSource | None:
        """See MethodConfig."""
        return self.teacher


@final
class FrozenHead(Method):
    """Trains the head of a `frozen_vit`."""

    config_class = FrozenHeadConfig
    config: FrozenHeadConfig

    trains: ClassVar[bool] = False
    single_frames: ClassVar[bool] = True

    def __init__(self, config: MethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        """Raise a UserError if the network is not a head on a frozen transformer."""
        super().__init__(config, network, class_names)
        if find_frozen_vit(network) is None:
            raise UserError("the method 'frozen_head' trains networks of the kind frozen_vit: choose one of these")

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Labeled frames, unless the source has no weight."""
        return ClipNeeds(labels=True) if self.config.teacher is None or self.config.source_weight > 0 else None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Single frames, which come with their pseudo-labels; None without a teacher."""
        return None if self.config.teacher is None else ClipNeeds()

    @property
    def schedule(self) -> Schedule:
        """See Method."""
        return Schedule(self.config.steps, self.config.lr, WARMUP_STEPS)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Encode the frames, and keep their patches."""
        config, model = self.config, frozen_vit(self.network.eval())
        sides = {"target": (target, config.frames, 1.0), "source": (source, config.source_frames, config.source_weight)}
        labeled, shares, precision = [], [], Precision.fastest(model.mean.device)
        features = FeatureCache(model, self.cache, precision)
        for name, (clips, count, share) in sides.items():
            if clips is not None:
                labeled.append(_patches(_distinct_frames(for_encoder(self.network, clips), count), features, name))
                shares.append(1.0 if target is None else share)
        model.normalize.requires_grad_(False)  # its gradient would cost as much as all others, and add nothing
        counts = [share * BATCH for share in shares]
        is_new = not config.keep_statistics
        self._loss = labeled_loss(self.network.frame, labeled, counts, CLASS_POWER, is_new, precision.bf16)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the cross-entropy of a sample of the patches."""
        return StepOutput({"patches": self._loss()})

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Leave the network in eval mode."""
        self.network.eval()


LabeledFrame = tuple[NDArray[np.uint8], NDArray[np.uint8]]


def _distinct_frames(batches: Iterable[Clip], count: int) -> list[LabeledFrame]:
    """Take up to `count` different frames (H, W, 3) with their labels (H, W) from an endless stream of batches."""
    stream = iter(batches)
    first = next(stream)
    found = _frames(first)
    for clip in islice(stream, math.ceil(count / len(first.names)) - 1):
        found |= _frames(clip)
    return [*found.values()][:count]


def _frames(clip: Clip) -> dict[str, LabeledFrame]:
    images = map(as_image, clip.now)
    return dict(zip(clip.names, zip(images, clip.labels_now.to("cpu", torch.uint8).numpy(), strict=True), strict=True))


def _patches(frames: Sequence[LabeledFrame], features: FeatureCache, name: str) -> Patches:
    """Encode labeled frames, and keep as many of their patches as a domain may have in memory."""
    images, parts = [image for image, _ in frames], []
    encoded = parallel_map(features.of, images, takes_threads(features.model.mean.device))
    with ProgressBar(f"student: features of the {name}", len(frames)) as bar:
        for (_, labels), each in zip(frames, encoded, strict=True):
            parts.append(Patches.of_frame(each, labels, max(1, KEPT_PATCHES // len(frames))))
            bar.advance()
    return Patches.joined(parts)
