"""STCL's cross-domain mixing with its interface of release 0.1.0.

The mixed source domain S~ is a source clip with patches pasted onto it, and the mixed target domain T~ is a target clip
with patches pasted onto it.
"""

from dataclasses import replace
from typing import Literal, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.methods.components.cross_domain_mixing import (
    SHALLOW_STRIDE,
    BlendConfig,
    Direction,
    MixingConfig,
    Patches,
)
from crossfade.methods.components.forward import enlarged_cross_entropy, fuse, run
from crossfade.methods.components.mixing import Layer, Mixed, class_mask, compose
from crossfade.methods.components.pseudo_labels import ClipLabels
from crossfade.models.frame.base import Edits
from crossfade.models.video_network import VideoNetwork, VideoOutput


def patches(self: Patches, source: Layer, still: list[Layer], target: Layer, target_classes: Tensor) -> None:
    """Initialize `Patches` with the default mixing options; `onto` and `shared` take the directions as an argument."""
    Patches.__init__(self, MixingConfig(), source, still, target, target_classes)


def onto(self: Patches, domain: Literal["S", "T"], directions: tuple[Direction, ...]) -> list[Layer]:
    """List the patch layers that are pasted onto one mixed domain, from bottom to top."""
    return replace(self, config=MixingConfig(directions=directions)).of(domain)


def shared(self: Patches, directions: tuple[Direction, ...]) -> list[Layer]:
    """List the patch layers that are pasted onto both mixed domains, from bottom to top."""
    others = {id(layer) for layer in onto(self, "T", directions)}
    return [layer for layer in onto(self, "S", directions) if id(layer) in others]


def blend_edits(config: BlendConfig, features: dict[int, Tensor], union: Tensor) -> Edits:
    """Build the function that blends encoder features of mixed source clips (S~) into those of mixed target clips (T~).

    Gradients flow to both. The published code blends on a grid of a quarter of the frame and resizes back; this one
    uses the stage's own grid.

    Args:
        config: Level (not "off") and weight.
        features: S~'s encoder features, by stride.
        union: (B, 1, H, W) float in [0, 1], the union of the patches that both fused domains have.
    """
    shallow = SHALLOW_STRIDE if SHALLOW_STRIDE in features else min(s for s in features if s > 1)
    stride = shallow if config.level == "shallow" else max(features)

    def blended(own: Tensor) -> Tensor:
        mask = F.interpolate(union, own.shape[-2:], mode="nearest-exact").to(own.dtype) * config.weight
        return own + mask * (features[stride].to(own.dtype) - own)

    return {stride: blended}


@final
class FusedDomains:
    """The source clips (S~) and the target clips (T~) of one STCL training step, with patches pasted onto them."""

    def __init__(
        self,
        network: VideoNetwork,
        mixing: MixingConfig,
        blend: BlendConfig | None,
        patches: Patches,
        pseudo: ClipLabels,
    ) -> None:
        """Store the network, the mixing options, the patches and the pseudo-labels of one training step.

        Args:
            network: The student, in train mode.
            mixing: Which patches are pasted onto which domain.
            blend: How features of the mixed source clips are blended into those of the mixed target clips; None turns
                this off.
            patches: The patches.
            pseudo: Pseudo-labels of the step's own target clips.
        """
        self.network, self.mixing, self.blend = network, mixing, blend
        self.patches, self.pseudo = patches, pseudo

    def mix(self, base: Clip, domain: Literal["S", "T"], weight: Tensor | None) -> Mixed:
        """Paste the patches over a clip.

        Args:
            base: A clip with labels, true or pseudo.
            domain: "S" if `base` is a source clip, and "T" if it is a target clip.
            weight: (B, H, W) weights of the clip's own pixels; None: 1.
        """
        m = self.mixing
        assert base.labels is not None
        spread = None if weight is None else weight[:, None].expand(-1, base.length, -1, -1)
        everywhere = torch.ones_like(base.labels, dtype=torch.bool)
        lowest = Layer(base.frames, base.labels, everywhere, base.optical_flow, spread)
        layers = onto(self.patches, domain, m.directions)
        return compose(lowest, layers, m.mix_optical_flow, m.optical_flow_mask, m.check_origin)

    def cross_entropy(
        self, frames: Tensor, mixed: Mixed, source_output: VideoOutput | None = None
    ) -> tuple[VideoOutput, Tensor]:
        """Run the student on mixed clips, and compute its cross-entropy loss.

        Args:
            frames: (B, T, 3, H, W), the mixed frames after their color changes.
            mixed: The mixed clips, with their labels and weights.
            source_output: The output for the mixed source clips, whose features are blended in; None: no blend.

        Returns:
            The output, and the weighted cross-entropy of the newest frame.
        """
        edits = self._edits(source_output)
        output = run(self.network, frames, mixed.optical_flow, edits)
        logits = self._logits(output, frames.shape[1] - 1, mixed)
        loss = enlarged_cross_entropy(self.network, logits, mixed.labels[:, -1], mixed.weight[:, -1])
        return output, loss

    def _logits(self, output: VideoOutput, last: int, mixed: Mixed) -> Tensor:
        """Return the temporally fused logits of mixed clips.

        With `tail_mask: sum`, the last two frames' logits are fused again under the mask of the pasted still patches.
        """
        if self.mixing.tail_mask != "sum" or not self.patches.still or -1 not in output.past:
            return output.logits
        optical_flow = mixed.optical_flow[last, last - 1]
        return fuse(self.network, output.now, output.past[-1], optical_flow, self.patches.still_sum())

    def _edits(self, source_output: VideoOutput | None) -> Edits | None:
        """Return the function that blends mixed source features into mixed target features; None if it is off."""
        if source_output is None or self.blend is None:
            return None
        return blend_edits(self.blend, source_output.now.features, self._union(self.blend))

    def _union(self, blend: BlendConfig) -> Tensor:
        """Return the union, (B, 1, H, W) float, of the newest frame's patches that both mixed domains have."""
        patches, m = self.patches, self.mixing
        union = torch.zeros_like(patches.source.mask[:, -1])
        for layer in shared(patches, m.directions):
            mask = layer.mask[:, -1]
            if layer is patches.target and blend.mask == "current":
                sure = self.pseudo.confidence[:, -1] > m.target_threshold
                mask = class_mask(self.pseudo.labels[:, -1], patches.target_classes) & sure
            union = union | mask
        return union[:, None].float()
