"""A network with a detail branch as the candidates use it: on cached features, and with or without its head."""

from dataclasses import dataclass
from typing import Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.colors import Colors
from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size, shrink_of
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.features import FEATURES, FeatureCache
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import TeacherContext


@dataclass(frozen=True)
class Student:
    """A network with a detail branch, in eval mode. Several threads may use it.

    Attributes:
        colors: those of the source that it has learned.
    """

    network: VideoNetwork
    features: FeatureCache
    colors: Colors

    @classmethod
    def of(cls, network: VideoNetwork, source: Domain, context: TeacherContext) -> Self:
        """Move a network to the context's device, and let it share the teacher's cache."""
        coarse = frozen_vit(network.to(context.device).eval())
        features = FeatureCache(coarse, context.cache / FEATURES, Precision.fastest(context.device))
        # The features of an encoder that has learned would serve no other model.
        features.grows = not any(each.requires_grad for each in coarse.encoder.parameters())
        return cls(network, features, Colors.of_domain(source))

    def coarse(self, domain: Domain) -> Domain:
        """Return a domain at the size at which the student's encoder reads it."""
        return domain.at(reduced_size(domain.size, shrink_of(self.network.frame)))

    @torch.no_grad()
    def predict(self, domain: Domain, place: Place, hints: Tensor | None = None, matched: bool = False) -> Tensor:
        """Return a frame's probabilities (K, h, w) on the CPU; the scores `hints` (K, H, W) replace the head's.

        If `matched`, the frame first gets the colors of the source.
        """
        model, coarse, own = self.network.frame, self.features.model, domain.undistorted(place[0])
        detailed, device = find_detailed(model), coarse.mean.device
        assert detailed is not None
        image = own.image(*place)
        _, frame = frame_to_tensor(self.colors.given_to(image) if matched else image, own.size)
        small = reduced(frame, detailed.shrink)
        head = self._head(small) if hints is None else self._in_place_of_head(small, hints)
        logits: Tensor = detailed.detail(frame.to(device), head)[0]
        return (model.merge(logits) if isinstance(model, MergedClasses) else logits)[0].cpu().softmax(0)

    def _head(self, frame: Tensor) -> Tensor:
        coarse = self.features.model
        return coarse.decode({coarse.stride: self.features.of_frame(frame).to(coarse.mean.device).float()}).logits

    def _in_place_of_head(self, frame: Tensor, hints: Tensor) -> Tensor:
        """Turn hints into logits like the head's. The encoder runs only to split classes that the model merges."""
        model, (_, rows, columns) = self.network.frame, self.features.shape(frame.shape[2:])
        told = F.normalize(F.adaptive_avg_pool2d(hints[None], (2 * rows, 2 * columns)), 1).log()
        told = told.to(self.features.model.mean.device)
        return model.split(told, self._head(frame)) if isinstance(model, MergedClasses) else told
