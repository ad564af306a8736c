"""Training of DAVSS: its optical flow, distortion and correction networks learn beside a frozen per-frame network.

The target needs no labels, because the per-frame network's predictions serve as pseudo-labels. A network that was
adapted to the target can thus be made faster there.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Literal, final

import torch
from pydantic import Field, NonNegativeFloat
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC, PhotometricConfig, photometric
from crossfade.data.visualization import mixed_figure
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.forward import run_frames
from crossfade.models.batch_norm import train_only
from crossfade.models.frame.base import best_classes
from crossfade.models.losses.cross_entropy import cross_entropy
from crossfade.models.losses.davss import correction_loss, distortion_loss, optical_flow_loss, semantic_loss
from crossfade.models.temporal.davss import DAVSS
from crossfade.models.video_network import VideoNetwork

Stage = Literal["optical_flow", "distortion", "correction"]


class DAVSSConfig(MethodConfig):
    """Options of `davss`. The per-frame network keeps its BatchNorm statistics.

    The training has three stages: the flow network learns the clips' optical flow; the distortion network learns where
    propagation fails; and the flow and correction networks learn together in the remaining steps.

    Attributes:
        optical_flow_share: Share of the steps for the flow network, if the module has one.
        distortion_share: Share of the steps for the distortion network.
        domain: The domain of the clips. The source's labels serve the correction stage; on the target the per-frame
            network's own predictions replace them.
        distance: The largest distance, in frames, from the key frame to the newest frame; the smallest is 2.
        light_weight: Weight of the correction network's cross-entropy on all pixels alike, in the correction stage
            (published: 0, so that it learns from the few distorted pixels alone, which takes many steps).
        geometric: Random flip and zoom.
        photometric: Color augmentation, the same for all frames of a clip.
    """

    name: Literal["davss"] = "davss"
    optical_flow_share: float = Field(default=0.4, ge=0.0, le=1.0)
    distortion_share: float = Field(default=0.15, ge=0.0, le=1.0)
    domain: Literal["source", "target"] = "target"
    distance: int = Field(default=4, ge=2)
    light_weight: NonNegativeFloat = 0.0
    geometric: GeometricConfig = GeometricConfig()
    photometric: PhotometricConfig = NO_PHOTOMETRIC


@final
class TrainDAVSS(Method):
    """Propagates a key frame's logits to an intermediate frame and on to the newest one, with losses at both."""

    config_class = DAVSSConfig
    config: DAVSSConfig

    trains_key_frames = True

    def __init__(self, config: DAVSSConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, network, class_names)
        if not isinstance(network.temporal, DAVSS):
            raise UserError("method 'davss' trains the temporal module 'davss': set the recipe's `temporal` to davss")
        self.temporal = network.temporal
        self._optical_flow_share = 0.0 if self.temporal.optical_flow is None else config.optical_flow_share
        reads_optical_flow = self._optical_flow_share > 0 or network.uses_optical_flow
        needs = ClipNeeds.of(config.distance, config.domain == "source", reads_optical_flow)
        if not network.uses_optical_flow:  # an optical flow network of its own learns from the newest pair alone
            needs = replace(needs, optical_flow=needs.optical_flow[-1:])
        self._needs = replace(needs, requires_optical_flow=bool(needs.optical_flow))

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the labeled source clips that a step needs; None unless the option `domain` is "source"."""
        return self._needs if self.config.domain == "source" else None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the unlabeled target clips that a step needs; None unless the option `domain` is "target"."""
        return self._needs if self.config.domain == "target" else None

    def stage_at(self, step: int, total: int) -> Stage:
        """Return the training stage that a step belongs to."""
        first = self._optical_flow_share * total
        if step < first:
            return "optical_flow"
        return "distortion" if step < first + self.config.distortion_share * total else "correction"

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the loss terms of the current stage; the per-frame network stays frozen."""
        clip = source if self.config.domain == "source" else target
        assert clip is not None
        clip = photometric(geometric(clip, self.config.geometric), self.config.photometric)
        stage = self.stage_at(step, total)
        self._set_modes(stage)
        if stage == "optical_flow":
            return StepOutput({"optical_flow": self._optical_flow_term(clip)})
        return self._propagation_terms(clip, stage, draw)

    def _set_modes(self, stage: Stage) -> None:
        """Put the networks of a stage in train mode, and freeze the others."""
        t = self.temporal
        learning: dict[Stage, list[nn.Module | None]] = {
            "optical_flow": [t.optical_flow],
            "distortion": [t.distortion],
            "correction": [t.optical_flow, t.correction],
        }
        learners = [part for part in learning[stage] if part is not None]
        train_only(self.network, learners)
        for part in (t.optical_flow, t.correction, t.distortion):
            if part is not None:
                part.requires_grad_(part in learners)

    def _optical_flow_term(self, clip: Clip) -> Tensor:
        assert self.temporal.optical_flow is not None
        last = clip.length - 1
        pyramid = self.temporal.optical_flow.pyramid(clip.frames[:, last], clip.frames[:, last - 1])
        return optical_flow_loss(pyramid, clip.optical_flow[last, last - 1])

    def _propagation_terms(self, clip: Clip, stage: Stage, draw: bool) -> StepOutput:
        """Propagate from the key frame, and compute the losses at an intermediate frame and at the newest one."""
        temporal, last = self.temporal, clip.length - 1
        key = last - int(torch.randint(2, self.config.distance + 1, ()))
        between = int(torch.randint(key + 1, last, ()))
        size = (clip.frames.shape[-2], clip.frames.shape[-1])
        with torch.no_grad():
            start, *outputs = run_frames(self.network, [clip.frames[:, k] for k in (key, between, last)])
            seen = dict(zip((between, last), (temporal.resized(o.logits, size) for o in outputs), strict=True))
            slot = temporal.encode(start)
        terms: dict[str, list[Tensor]] = {}
        distortions = []
        # A flow network takes any two frames as input, so it can skip frames. The clips' optical flow only links
        # consecutive frames.
        for k in range(key + 1, last + 1) if temporal.uses_optical_flow else (between, last):
            image = clip.frames[:, k]
            slot = temporal.advance(slot, image, clip.optical_flow.get((k, k - 1)))
            if k not in seen:
                continue
            small = temporal.distorted(slot, image)
            distortion, propagated = temporal.resized(small, size), temporal.resized(slot["logits"], size)
            distortions.append(distortion.detach())
            if stage == "distortion":
                terms.setdefault("distortion", []).append(distortion_loss(distortion, propagated, seen[k]))
                continue
            labels = clip.labels_now if clip.labels is not None and k == last else best_classes(seen[k])
            correction = temporal.correction(image).logits
            blended = temporal.blend(slot["logits"], small, correction, size)
            terms.setdefault("semantic", []).append(semantic_loss(propagated, blended, labels))
            enlarged = temporal.resized(correction, size)
            terms.setdefault("correction", []).append(correction_loss(enlarged, distortion, labels))
            if self.config.light_weight > 0:
                plain = self.config.light_weight * cross_entropy(enlarged, labels)
                terms.setdefault("light", []).append(plain)
        scalars: dict[str, float | Tensor] = {"distortion": torch.stack([d.mean() for d in distortions]).mean()}
        figures = {}
        if draw:
            shown = torch.stack([best_classes(seen[between]), best_classes(seen[last])], 1)
            figures = {"seen": mixed_figure({"seen": (clip.frames[:, [between, last]], shown)}, self.num_classes)}
        return StepOutput({name: torch.stack(values).mean() for name, values in terms.items()}, scalars, figures)
