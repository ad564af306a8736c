"""A network with a detail branch as the candidates use it: on cached features, and with or without its head."""

from dataclasses import dataclass
from typing import Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.frozen.encoder import frozen_vit
from crossfade.frozen.features import FEATURES, FeatureCache
from crossfade.frozen.precision import Precision
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size, shrink_of
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import TeacherContext


@dataclass(frozen=True)
class Student:
    """A network with a detail branch, in eval mode. Several threads may use it."""

    network: VideoNetwork
    features: FeatureCache

    @classmethod
    def of(cls, network: VideoNetwork, context: TeacherContext) -> Self:
        """Move a network to the context's device, and let it share the teacher's cache."""
        coarse = frozen_vit(network.to(context.device).eval())
        features = FeatureCache(coarse, context.cache / FEATURES, Precision.fastest(context.device))
        # The features of an encoder that has learned would serve no other model.
        features.grows = not any(each.requires_grad for each in coarse.encoder.parameters())
        return cls(network, features)

    def coarse(self, domain: Domain) -> Domain:
        """Return a domain at the size at which the student's encoder reads it."""
        return domain.at(reduced_size(domain.size, shrink_of(self.network.frame)))

    @torch.no_grad()
    def predict(self, domain: Domain, place: Place, hints: Tensor | None = None) -> Tensor:
        """Return a frame's probabilities (K, h, w) on the CPU; the scores `hints` (K, H, W) replace the head's."""
        model, coarse, own = self.network.frame, self.features.model, domain.undistorted(place[0])
        detailed, device = find_detailed(model), coarse.mean.device
        assert detailed is not None
        _, frame = frame_to_tensor(own.image(*place), own.size)
        features = self.features.of_frame(reduced(frame, detailed.shrink)).to(device).float()
        head = coarse.decode({coarse.stride: features}).logits
        if hints is not None:
            told = F.normalize(F.adaptive_avg_pool2d(hints[None], (head.shape[2], head.shape[3])), 1).log().to(device)
            # The branch reads the classes that it was built for.
            head = model.split(told, head) if isinstance(model, MergedClasses) else told
        logits: Tensor = detailed.detail(frame.to(device), head)[0]
        return (model.merge(logits) if isinstance(model, MergedClasses) else logits)[0].cpu().softmax(0)
