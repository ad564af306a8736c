"""The network of a foundation teacher: a frozen encoder with cached features, and a head for the user's classes."""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cache
from typing import final

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.device import takes_threads
from crossfade.core.progress import ProgressBar
from crossfade.core.threads import Item, parallel_map
from crossfade.data.dataset import Domain, Place, fitted_size
from crossfade.data.extra_source import Parts
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.base import FrameModel, upsample
from crossfade.models.frame.merged_classes import ClassMerging, MergedClasses
from crossfade.models.frozen.encoder import ENCODERS, frozen_vit
from crossfade.models.frozen.features import FEATURES, FeatureCache
from crossfade.models.frozen.patches import MAX_PATCHES, Patches
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import TeacherContext

ANY_SIZE = "dinov2"
"""The name that lets the teacher choose: DINOv2-base with an extra source, and otherwise DINOv2-small."""
DROPOUT = 0.25
"""Share of the channels of the features that dropout removes while the head is trained."""
GPU_BATCH = 4
"""The frames that a GPU encodes at once."""
MIN_USED_SHARE = 0.25
"""Of a labeled frame with a smaller share of patches in the training, only these are cached."""


@final
class EncodedNetwork:
    """A network on a `FrozenViT` that reads the frames of any domain at about one size, each of them once."""

    def __init__(
        self,
        network: VideoNetwork,
        config: VideoNetworkConfig,
        size: tuple[int, int],
        precision: str,
        context: TeacherContext,
        max_patches: int = MAX_PATCHES,
    ) -> None:
        """Move the network to the context's device; `precision` is "fastest" or "fp32"."""
        self.network = network.to(context.device)
        self.config = config
        self.size = size
        self.max_patches = max_patches
        self.device = context.device
        formats = Precision.fastest(context.device) if precision == "fastest" else Precision()
        self.features = FeatureCache(frozen_vit(network), context.cache / FEATURES, formats)

    @property
    def frame(self) -> FrameModel:
        """The frame model, with the user's classes."""
        return self.network.frame

    def image(self, domain: Domain, place: Place) -> NDArray[np.uint8]:
        """Read a frame (H, W, 3) with the pixels of the network's input, in its own shape."""
        return self._fitted(domain).undistorted(place[0]).image(*place)

    def on_grid(self, maps: Tensor, domain: Domain) -> Tensor:
        """Stretch what was computed for the patches (C, h, w) of a frame to the grid that its whole domain shares."""
        grid = self.features.shape(self._fitted(domain).size)[1:]
        return maps if maps.shape[1:] == grid else upsample(maps[None].float(), grid)[0].to(maps.dtype)

    def embed(self, domain: Domain, place: Place) -> Tensor:
        """Return the features (C, h, w) of a frame, on the CPU."""
        return self.on_grid(self.features.of(self.image(domain, place)), domain)

    @torch.no_grad()
    def logits(self, features: Tensor) -> Tensor:
        """Apply the head to features (C, h, w), and return logits (K, 2h, 2w) on the network's device."""
        (stride,) = self.frame.channels
        return self.frame.decode({stride: features.to(self.device).float()[None]}).logits[0]

    def probabilities(self, domain: Domain, place: Place) -> Tensor:
        """Return the head's probabilities (K, 2h, 2w) for a frame, on the CPU."""
        return self.logits(self.embed(domain, place)).cpu().softmax(0)

    def each(
        self, function: Callable[[NDArray[np.uint8]], Tensor], domain: Domain, places: Sequence[Place], title: str
    ) -> Iterator[Tensor]:
        """Yield the maps (C, h, w) that a thread-safe function gives for some frames, with a progress bar."""
        return self.map(lambda place: self.on_grid(function(self.image(domain, place)), domain), places, title)

    def encode(self, domain: Domain, places: Sequence[Place], name: str) -> None:
        """Cache the features of some frames of the domain `name`, in batches."""

        def encode(batch: range) -> Tensor:
            return self.features.together([self.image(domain, places[k]) for k in batch], keep=True)[0]

        deque(self.map(encode, self._batches(len(places)), f"features of the {name}"), 0)

    def patches(self, domain: Domain, places: Sequence[Place], name: str) -> Patches:
        """Collect the patches of some frames of a domain, with their labels where there are any."""
        _, rows, columns = self.features.shape(self._fitted(domain).size)
        positions = torch.arange(rows * columns).view(1, rows, columns)
        chosen = []
        for video, k in places:  # the choice depends on the labels alone, so positions can stand in for the features
            labels = None if video.frames[k].label is None else self._fitted(domain).label_of(video, k)
            most = max(1, (self.max_patches if labels is not None else self.max_patches // 4) // len(places))
            chosen.append(Patches.of_frame(positions, labels, most))
        whole = self.caches_whole(domain, places)

        def patches_of(batch: range) -> Tensor:
            images = [self.image(domain, places[k]) for k in batch]
            encoded = cache(lambda: self.features.together(images, keep=whole))

            def features_at(n: int, positions: Tensor) -> Tensor:
                def compute() -> Tensor:
                    return self.on_grid(encoded()[n], domain).flatten(1).T[positions]

                return (
                    compute() if whole else self.features.derived(f"patches {positions.tolist()}", images[n], compute)
                )

            return torch.cat([features_at(n, chosen[k].features.flatten()) for n, k in enumerate(batch)])

        features = torch.cat([*self.map(patches_of, self._batches(len(places)), f"features of the {name}")])
        return Patches(features, torch.cat([each.labels for each in chosen]))

    def caches_whole(self, domain: Domain, places: Sequence[Place]) -> bool:
        """Tell whether all features of some frames are cached; those of unlabeled ones are needed to label them."""
        _, rows, columns = self.features.shape(self._fitted(domain).size)
        is_labeled = all(video.frames[k].label is not None for video, k in places)
        return not is_labeled or len(places) * rows * columns * MIN_USED_SHARE <= self.max_patches

    def forget(self, classes: Collection[int]) -> None:
        """Make some classes unknown, although the head has outputs for them."""
        self._merge_anew(dict.fromkeys(classes, ()))

    def add_outputs(self, classes: Sequence[int]) -> None:
        """Give each of some unknown classes an untrained output of its own."""
        if classes:
            inner = frozen_vit(self.network)
            outputs = {k: (inner.num_classes + n,) for n, k in enumerate(classes)}
            inner.add_classes(len(classes))
            self._merge_anew(outputs)
            self.network.to(self.device)

    def _merge_anew(self, outputs: Mapping[int, tuple[int, ...]]) -> None:
        """Change which outputs of the head some classes consist of."""
        inner = frozen_vit(self.network)
        merged = self.config.merging.merged if self.config.merging else [(k,) for k in range(inner.num_classes)]
        if outputs:
            changed = tuple(outputs.get(k, ids) for k, ids in enumerate(merged))
            merging = ClassMerging(classes=inner.num_classes, merged=changed)
            self.network.frame = MergedClasses(inner, merging).eval()
            self.config = self.config.model_copy(update={"merging": merging})

    def _batches(self, count: int) -> list[range]:
        """Divide some frames into batches. A CPU is fastest with one frame for each core."""
        size = 1 if self.device.type == "cpu" else GPU_BATCH
        return [range(first, min(first + size, count)) for first in range(0, count, size)]

    def map(self, function: Callable[[Item], Tensor], items: Sequence[Item], title: str) -> Iterator[Tensor]:
        """Yield a thread-safe function of some items, with a progress bar."""
        results = parallel_map(function, items, takes_threads(self.device))
        with ProgressBar(f"teacher: {title}", len(items)) as bar:
            for result in results:
                yield result
                bar.advance()

    def _fitted(self, domain: Domain) -> Domain:
        return domain.at(fitted_size(domain.size, self.size))


def build_network(
    encoder: str, pretrained: bool, parts: Parts, outputs: int, wanted: Collection[int], start: Model | None
) -> tuple[VideoNetwork, VideoNetworkConfig]:
    """Build an encoder with a head for the user's classes.

    The first `outputs` outputs are the classes of an extra source, which are merged into the user's by `parts`; `start`
    is a model that was trained on them. Any other class gets an output of its own if it is `wanted`, and otherwise
    stays unknown.
    """
    arguments = {"encoder": ENCODERS.get(encoder, encoder), "pretrained": pretrained}
    frame = FrameModelConfig.model_validate({"kind": "frozen_vit", "dropout": DROPOUT, **arguments})
    new = [k for k in sorted(wanted) if not parts[k]]
    merged = tuple((outputs + new.index(k),) if k in new else ids for k, ids in enumerate(parts))
    same = merged == tuple((k,) for k in range(outputs + len(new)))
    merging = None if same else ClassMerging(classes=outputs + len(new), merged=merged)
    config = VideoNetworkConfig(frame=frame, merging=merging)
    if start is None:
        network = build_video_network(config, len(parts)).eval()
    else:
        network = start.network
        inner = frozen_vit(network)
        inner.add_classes(len(new))
        network.frame = inner if merging is None else MergedClasses(inner, merging)
    frozen_vit(network).normalize.requires_grad_(False)  # its gradient would cost as much as all others, for nothing
    return network, config
