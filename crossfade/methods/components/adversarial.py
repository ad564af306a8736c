"""Adversarial training: the discriminators, their optimizer, and the loss with which the network fools them."""

from abc import ABC
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Any, final

import torch
import torch.distributed
import torch.nn.functional as F
from pydantic import Field, NonNegativeFloat, PositiveFloat, PositiveInt
from torch import Tensor, nn

from crossfade.data.clip import Clip
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.methods.base import Method, MethodConfig
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.forward import run, supervised_terms
from crossfade.models.video_network import VideoNetwork, VideoOutput

MIN_INPUT_SIDE = 32
"""The smallest height and width of a discriminator's input, which gives a single output."""


@final
class Discriminator(nn.Module):
    """Five 4x4 convolutions of stride 2 with leaky ReLU 0.2 in between (the form of DCGAN, as in ADVENT, CVPR 2019)."""

    def __init__(self, channels: int, width: int = 64) -> None:
        super().__init__()
        sizes = [channels, width, 2 * width, 4 * width, 8 * width, 1]
        layers: list[nn.Module] = []
        for k, (inner, outer) in enumerate(pairwise(sizes)):
            layers.append(nn.Conv2d(inner, outer, 4, 2, 1))
            if k < len(sizes) - 2:
                layers.append(nn.LeakyReLU(0.2))
        self.layers = nn.Sequential(*layers)

    def forward(self, maps: Tensor) -> Tensor:
        """Map (B, channels, H, W) to domain logits (B, 1, H / 32, W / 32); H and W are at least `MIN_INPUT_SIDE`."""
        logits: Tensor = self.layers(maps)
        return logits


SOURCE, TARGET = 0.0, 1.0
"""The discriminators' labels of the two domains, as published (ADVENT, DA-VSN)."""

HEADS = {"main": 1.0, "aux": 0.2}
"""The heads whose predictions the discriminators read, and the weight of each, as published."""


def discriminator_size(frames: Tensor) -> tuple[int, int]:
    """Return the size to which a discriminator's inputs are upsampled: the frames', but at least `MIN_INPUT_SIDE`."""
    return max(MIN_INPUT_SIDE, frames.shape[-2]), max(MIN_INPUT_SIDE, frames.shape[-1])


@final
class Discriminators(nn.ModuleDict):
    """Discriminators by name, with one Adam optimizer (betas 0.9 and 0.99)."""

    def __init__(self, channels: Mapping[str, int], width: int, lr: float, clip_norm: float = 0.0) -> None:
        """Create one discriminator for each entry of `channels`, which gives its number of input channels.

        The learning rate is constant. Each discriminator's gradient norm is clipped to `clip_norm`; 0: no clipping.
        """
        super().__init__({name: Discriminator(c, width) for name, c in channels.items()})
        self.optimizer = torch.optim.Adam(self.parameters(), lr, betas=(0.9, 0.99))
        self.clip_norm = clip_norm
        self.passes = Counter[str]()

    def losses(self, name: str, source: Tensor, target: Tensor) -> tuple[Tensor, Tensor]:
        """Run a discriminator on maps (B, channels, H, W) of each domain, H and W at least `MIN_INPUT_SIDE`.

        The gradients of the discriminator's own loss accumulate until `step`.

        Returns:
            The network's adversarial term (the target classified as source; without gradient to the discriminator), and
            the discriminator's own loss, the mean over both domains, detached.
        """
        discriminator = self[name]
        discriminator.requires_grad_(False)
        deceived = _domain_loss(discriminator(target), SOURCE)
        discriminator.requires_grad_(True)
        on_source = _domain_loss(discriminator(source.detach()), SOURCE)
        own = (on_source + _domain_loss(discriminator(target.detach()), TARGET)) / 2
        own.backward()
        self.passes[name] += 1
        return deceived, own.detach()

    def step(self) -> None:
        """Update the discriminators with their gradients averaged over accumulation passes and processes."""
        for name, times in self.passes.items():
            for parameter in self[name].parameters():
                if parameter.grad is not None:
                    parameter.grad /= times
        self.passes.clear()
        if torch.distributed.is_available() and torch.distributed.is_initialized():
            for parameter in self.parameters():
                if parameter.grad is not None:
                    torch.distributed.all_reduce(parameter.grad, torch.distributed.ReduceOp.SUM)
                    parameter.grad /= torch.distributed.get_world_size()
        if self.clip_norm > 0:
            for discriminator in self.values():
                nn.utils.clip_grad_norm_(discriminator.parameters(), self.clip_norm)
        self.optimizer.step()
        self.optimizer.zero_grad(set_to_none=True)


class AdversarialConfig(MethodConfig):
    """Options that every adversarial method has.

    Attributes:
        batch_norm: BatchNorm statistics (published: "moving").
        weight: Weight of all terms on the target (published: 1e-3).
        discriminator_lr: Learning rate of the discriminators' Adam; constant (published: 1e-4 with a poly schedule).
        width: Width of a discriminator's first layer.
        class_balance: Exponent of the inverse class frequency that weights labeled pixels (published: 0).
        aux_weight: Weight of the auxiliary head's cross-entropy, where the network has one.
        source_geometric: Random flip and zoom of the source (published: none).
        target_geometric: Random flip and zoom of the target (published: none).
        source_photometric: Color augmentation of the source frames (published: none).
    """

    batch_norm: BatchNormConfig = BatchNormConfig()
    weight: NonNegativeFloat = 1e-3
    discriminator_lr: PositiveFloat = 1e-4
    width: PositiveInt = 64
    class_balance: float = Field(default=0.5, ge=0.0, le=1.0)
    aux_weight: NonNegativeFloat = 0.1
    source_geometric: GeometricConfig = GeometricConfig()
    target_geometric: GeometricConfig = GeometricConfig(scale=(1.0, 1.25))
    source_photometric: PhotometricConfig = PhotometricConfig()


Seen = tuple[VideoOutput, Clip]
"""A network's output, and the clip that was its input."""


class AdversarialMethod(Method, ABC):
    """Base class of methods with discriminators; it updates and saves them, and handles BatchNorm statistics."""

    config: AdversarialConfig

    def __init__(
        self,
        config: AdversarialConfig,
        discriminators: Discriminators | None,
        network: VideoNetwork,
        class_names: Sequence[str],
    ) -> None:
        super().__init__(config, network, class_names)
        self.discriminators = discriminators
        self.statistics = BatchNormPolicy(config.batch_norm, network)

    def forwards(self, source: Clip | None, target: Clip | None) -> tuple[Seen, Seen, dict[str, Tensor]]:
        """Augment both domains and run the network on each; also returns the supervised source terms."""
        assert source is not None
        assert target is not None
        p = self.config
        source, target = geometric(source, p.source_geometric), geometric(target, p.target_geometric)
        self.statistics.train_mode(self.network)
        shown = photometric(source, p.source_photometric)
        weights = self.true_weight(source.labels_now)
        output, terms = supervised_terms(self.network, shown, "source", p.aux_weight, weights)
        return (output, shown), (run(self.network, target.frames, target.optical_flow), target), terms

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Estimate the BatchNorm statistics that training starts with."""
        self.statistics.start(self.network, target)

    def after_step(self, step: int) -> None:
        """Update the discriminators."""
        if self.discriminators is not None:
            self.discriminators.step()

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Give the network its final BatchNorm statistics."""
        self.statistics.finish(self.network, target, source)

    def state_dict(self) -> dict[str, Any]:
        """Return the discriminators' weights and their optimizer's state."""
        if self.discriminators is None:
            return {}
        optimizer = self.discriminators.optimizer
        return {"discriminators": self.discriminators.state_dict(), "optimizer": optimizer.state_dict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        if self.discriminators is not None:
            self.discriminators.load_state_dict(state["discriminators"])
            self.discriminators.optimizer.load_state_dict(state["optimizer"])


def _domain_loss(predicted: Tensor, domain: float) -> Tensor:
    return F.binary_cross_entropy_with_logits(predicted, torch.full_like(predicted, domain))
