"""Train only the temporal module of a head on a frozen transformer, on cached outputs of that head.

The transformer and the head read each frame once, so that a step costs no more than the temporal module itself, and
thousands of steps fit into minutes on a CPU. In return, frames are neither cropped nor augmented.
"""

from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal, final

import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.forward import enlarged_cross_entropy
from crossfade.models.frame.base import FrameOutput, resized_labels
from crossfade.models.frozen.encoder import find_frozen_vit, frozen_vit
from crossfade.models.frozen.features import FeatureCache, as_image
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import module_hash


class TemporalOnlyConfig(MethodConfig):
    """Options of `temporal_only`, which has none of its own."""

    name: Literal["temporal_only"] = "temporal_only"


@final
class TemporalOnly(Method):
    """Trains the temporal module with cross-entropy on whole, labeled source clips."""

    config_class = TemporalOnlyConfig

    def __init__(self, config: MethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        """Raise a UserError if the network is not a head on a frozen transformer with a temporal module added."""
        super().__init__(config, network, class_names)
        if find_frozen_vit(network) is None or network.past == 0 or not network.temporal.starts_as_identity:
            raise UserError(
                "the method 'temporal_only' trains a module that is added to a network of the kind frozen_vit: choose "
                "such a network, and set the recipe's `temporal` to fusion or {kind: residual, inner: …}"
            )
        network.frame.requires_grad_(False)

    @cached_property
    def _outputs(self) -> "CachedOutputs":
        return CachedOutputs(self.network, self.cache)  # at the first step, when it has its weights and its device

    @property
    def target_needs(self) -> ClipNeeds | None:
        """None: the target is not read."""
        return None

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the loss of the newest frame of each clip."""
        assert source is not None
        network = self.network.train()
        past = {offset: self._outputs(source.frames[:, offset - 1]) for offset in network.offsets}
        logits = network.reading(self._outputs(source.now), past, source.frames, source.optical_flow).logits
        # At the frames' own size, the loss would take as long as the module.
        labels = resized_labels(source.labels_now, (2 * logits.shape[-2], 2 * logits.shape[-1]))
        return StepOutput({"source": enlarged_cross_entropy(network, logits, labels)})


@final
class CachedOutputs:
    """The logits and the embedding of a network's frozen frame model, computed once for each frame."""

    def __init__(self, network: VideoNetwork, folder: Path | None = None) -> None:
        """Keep them in a project's cache of features. Without one, they go into a temporary folder."""
        self._frame, self._model = network.frame, frozen_vit(network)
        if folder is None:
            self._temporary = TemporaryDirectory()
            folder = Path(self._temporary.name)
        self._features = FeatureCache(self._model, folder, Precision.fastest(self._model.mean.device))
        self._key = f"outputs {module_hash(network.frame)} {getattr(network.frame, 'merged', None)}"

    def __call__(self, frames: Tensor) -> FrameOutput:
        """Return the frame model's output for frames (B, 3, H, W) in [0, 1], without the encoder's features."""
        both = torch.stack([self._of(frame).float() for frame in frames]).to(frames.device)
        classes = self._frame.num_classes
        return FrameOutput(both[:, :classes], {1: frames}, both[:, classes:])

    def _of(self, frame: Tensor) -> Tensor:
        image = as_image(frame)

        @torch.no_grad()
        def compute() -> Tensor:
            features = self._features.of(image)[None].to(frame.device, torch.float32)
            output = self._frame.eval().decode({1: frame[None], self._model.stride: features})
            return torch.cat([output.logits[0], output.embedding[0]])

        return self._features.derived(self._key, image, compute)
