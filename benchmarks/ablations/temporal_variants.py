"""Changes to a trained network with a temporal module, and other clips to score it on, for systems.py."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import final

import numpy as np
import torch
from torch import Tensor, nn

from crossfade.core.files import write_png
from crossfade.data.dataset import Domain, fitted_size
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import IGNORE, load_label_space
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.manifest_io import FRAMES
from crossfade.datasets import prepare_data_set
from crossfade.media.images import image_size, read_label
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods.temporal_only import CachedOutputs
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput
from crossfade.models.frame.merged_classes import UNKNOWN_CLASS_LOGIT
from crossfade.models.temporal.base import Reading, Slot, TemporalModule
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair

CAR, OTHER = (load_label_space("camvid11").classes.index(name) for name in ("car", "building"))
"""DAVIS labels one object. All other classes count as one, which takes the id of a building."""
DAVIS_RATE = 24.0
FLOW = OpticalFlowConfig(estimator="dis", preset="medium", spans=(1,))
HELD_OUT_TOWNS = {"seed": 2, "splits": {"test": {"videos": 8, "frames": 10}}}


def with_cached_head(network: VideoNetwork) -> VideoNetwork:
    """Read the frame model's outputs from the cache of the training, so that all models share one pass of DINOv2."""
    return VideoNetwork(_CachedHead(network), network.temporal)


def without_past(network: VideoNetwork) -> VideoNetwork:
    """Show the temporal module the frame itself in place of each earlier one, which leaves its spatial context."""
    inner = network.temporal
    return _reading_by(network, lambda output, slots: inner.read(output, [inner.encode(output)] * len(slots)))


def car_or_not(network: VideoNetwork) -> VideoNetwork:
    """Let the most probable class other than the car stand for all of them."""

    def read(output: FrameOutput, slots: list[Slot]) -> Reading:
        logits = network.temporal.read(output, slots).logits
        two = torch.full_like(logits, UNKNOWN_CLASS_LOGIT)
        two[:, CAR], two[:, OTHER] = logits[:, CAR], torch.cat([logits[:, :CAR], logits[:, CAR + 1 :]], 1).amax(1)
        return Reading(two)

    return _reading_by(network, read)


def davis_cars(root: Path, like: Domain, folder: Path) -> Domain:
    """The clips of DAVIS that show a car, the only one of their classes that a street model knows."""
    car, videos = (root / "classes.txt").read_text().splitlines().index("car"), []
    for clip in sorted((root / "images").iterdir()):
        images = sorted(clip.absolute().glob("*.jpg"))
        labels = [read_label(root, f"labels/{clip.name}/{image.stem}.png") for image in images]
        if (labels[0] == car).any():
            frames = [Frame(str(x), f"{clip.name}-{x.stem}.png", k / DAVIS_RATE) for k, x in enumerate(images)]
            for frame, ids in zip(frames, labels, strict=True):
                mapped = np.select([ids == car, ids == IGNORE], [CAR, IGNORE], OTHER)
                write_png(folder / str(frame.label), mapped.astype(np.uint8))
            videos.append(Video(clip.name, "davis", image_size(images[0]), tuple(frames)))
    manifest = Manifest("davis", like.label_space.name, folder.absolute(), tuple(videos)).save(folder)
    estimate_data_set(manifest, FLOW, folder / "flow")
    size = fitted_size(videos[0].size, like.size)
    return replace(like, manifest=manifest, optical_flow=folder / "flow", size=size, splits=("davis",))


def rendered_clips(params: Params, pair: DomainPair, folder: Path) -> Domain:
    """Clips of the source's kind from other streets, which tell what a module has learned from what it transfers."""
    config = params.data_sets[pair.config.source].model_dump() | HELD_OUT_TOWNS
    manifest = Manifest.load(folder) if (folder / FRAMES).is_file() else prepare_data_set(config, folder)
    estimate_data_set(manifest, FLOW, folder.with_name("rendered flow"))
    return replace(pair.evaluation, manifest=manifest, optical_flow=folder.with_name("rendered flow"), splits=("test",))


def _reading_by(network: VideoNetwork, read: Callable[[FrameOutput, list[Slot]], Reading]) -> VideoNetwork:
    return VideoNetwork(network.frame, _OtherReading(network.temporal, read))


@final
class _OtherReading(TemporalModule):
    def __init__(self, inner: TemporalModule, read: Callable[[FrameOutput, list[Slot]], Reading]) -> None:
        super().__init__()
        self.inner, self._read = inner, read
        self.schedule, self.uses_optical_flow = inner.schedule, inner.uses_optical_flow

    def encode(self, output: FrameOutput) -> Slot:
        return self.inner.encode(output)

    def advance(self, slot: Slot, image: Tensor, optical_flow: OpticalFlow | None) -> Slot:
        return self.inner.advance(slot, image, optical_flow)

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        return self._read(output, slots)


@final
class _CachedHead(FrameModel):
    def __init__(self, network: VideoNetwork) -> None:
        super().__init__()
        self.inner, self.outputs, self.num_classes = network.frame, CachedOutputs(network), network.frame.num_classes

    @property
    def channels(self) -> dict[int, int]:
        return {}

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        return {}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        return self.outputs(features[1])

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        return self.inner.parameter_groups()
