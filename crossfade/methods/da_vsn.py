"""DA-VSN (Guan et al., ICCV 2021): temporal consistency regularization within the target and across the domains.

Within the target, the previous frame's prediction is warped by optical flow and supervises the current frame's
prediction wherever it is the more confident one. Across the domains there are two discriminators: the spatio-temporal
one takes the predictions of the current and the previous frame, and the spatial one takes that of the current frame
twice. A penalty on the similarity of their weights makes the first one focus on temporal cues.

These settings are as published: the loss weights (λ_u 1e-3, λ_sa = λ_wd = 1, a fifth for the auxiliary head), and the
discriminators' Adam with a learning rate of 1e-4 and gradients clipped to 1 (for the network set
`training.optimizer.clip_norm: 1.0`). Differences from the published code: the previous frame is warped backward where
optical flow is valid (published: `propagate: splat`); BatchNorm statistics are estimated on the target before and after
the training; and the discriminators' learning rate is constant. A per-frame network runs on the previous frame as well.
"""

from collections.abc import Sequence
from typing import Literal, final

import torch
from torch import Tensor

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import splat, warp
from crossfade.methods.base import StepOutput
from crossfade.methods.components.adversarial import (
    HEADS,
    AdversarialConfig,
    AdversarialMethod,
    Discriminators,
    discriminator_size,
)
from crossfade.methods.components.forward import frame_before
from crossfade.models.frame.base import FrameOutput
from crossfade.models.losses.temporal_consistency import confident_consistency
from crossfade.models.losses.weight_discrepancy import weight_discrepancy
from crossfade.models.video_network import VideoNetwork


class DAVSNConfig(AdversarialConfig):
    """Options of `da_vsn`. `weight` is the paper's λ_u.

    Attributes:
        propagate: How the previous prediction reaches the current frame: "warp" samples it backward along the optical
            flow, where that is valid; "splat" pushes it forward to the nearest pixel (published).
    """

    name: Literal["da_vsn"] = "da_vsn"
    propagate: Literal["warp", "splat"] = "warp"


@final
class DAVSN(AdversarialMethod):
    """Combines source cross-entropy, temporal consistency within the target, and cross-domain discriminators."""

    config_class = DAVSNConfig
    config: DAVSNConfig

    def __init__(self, config: DAVSNConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        p, discriminators = config, None
        if p.weight > 0:
            channels = {f"{what}_{head}": 2 * len(class_names) for what in ("time", "space") for head in HEADS}
            discriminators = Discriminators(channels, p.width, p.discriminator_lr, clip_norm=1.0)
        super().__init__(config, discriminators, network, class_names)
        self.past = max(1, network.past)

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the source clips that a step needs: at least two frames, with labels."""
        return ClipNeeds.of(self.past, labels=True, optical_flow=self.network.uses_optical_flow)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the target clips that a step needs: at least two frames, without labels."""
        return ClipNeeds.of(self.past, labels=False)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Run the network once on each domain; the discriminators' gradients accumulate until `after_step`."""
        p = self.config
        (source_output, shown), (output, target), terms = self.forwards(source, target)
        before = frame_before(self.network, output, target.frames)
        scalars: dict[str, float | Tensor] = {}
        if p.weight > 0:
            last = target.length - 1
            optical_flow = target.optical_flow[last, last - 1]
            logits = output.now.logits
            grid = (logits.shape[-2], logits.shape[-1])
            propagated = self.propagated(self.network.enlarged(before.logits, grid), optical_flow)
            scalars["propagated"] = propagated.sum(1).mean()
            terms["intra_domain"] = p.weight * confident_consistency(logits, propagated)
            if output.now.aux is not None and before.aux is not None:
                aux = self.propagated(before.aux, optical_flow)
                terms["intra_domain_aux"] = p.weight * confident_consistency(output.now.aux, aux)
        if self.discriminators is not None:
            pairs = (source_output.now, frame_before(self.network, source_output, shown.frames)), (output.now, before)
            more, losses = self._cross_domain_terms(self.discriminators, *pairs, discriminator_size(target.frames))
            terms |= more
            scalars |= losses
        return StepOutput(terms, scalars)

    def propagated(self, logits: Tensor, optical_flow: OpticalFlow) -> Tensor:
        """Warp the previous frame's prediction to the current frame; returns detached probabilities (B, K, h, w).

        Pixels that receive no prediction are 0 in all classes. `optical_flow` leads to the previous frame.
        """
        probabilities = logits.detach().float().softmax(1)
        optical_flow = optical_flow.resized((logits.shape[-2], logits.shape[-1]))
        if self.config.propagate == "splat":
            return splat(probabilities, optical_flow.flow)[0]
        warped, inside = warp(probabilities, optical_flow.flow)
        return torch.where(optical_flow.valid & inside, warped, 0.0)

    def _cross_domain_terms(
        self,
        discriminators: Discriminators,
        source: tuple[FrameOutput, FrameOutput],
        target: tuple[FrameOutput, FrameOutput],
        size: tuple[int, int],
    ) -> tuple[dict[str, Tensor], dict[str, Tensor]]:
        """Return the network's adversarial terms and the discriminators' own losses, both by name.

        `source` and `target` are the outputs for the newest frame and the one before, enlarged to `size`.
        """
        p = self.config
        terms, losses = {}, {}
        for head, share in HEADS.items():
            logits = [output.logits if head == "main" else output.aux for output in (*source, *target)]
            if any(z is None for z in logits):
                continue
            enlarged = (self.network.enlarged(z.float(), size) for z in logits if z is not None)
            now, before, target_now, target_before = enlarged
            pairs = {
                "time": ((now, before), (target_now, target_before)),
                "space": ((now, now), (target_now, target_now)),
            }
            for what, maps in pairs.items():
                name = f"{what}_{head}"
                term, losses[f"discriminator_{name}"] = discriminators.losses(
                    name, *(torch.cat(m, 1).softmax(1) for m in maps)
                )
                terms[f"cross_domain_{name}"] = share * p.weight * term
            gap = weight_discrepancy(discriminators[f"time_{head}"], discriminators[f"space_{head}"])
            (p.weight * gap).backward()
            losses[f"weight_discrepancy_{head}"] = gap.detach()
        return terms, losses
