"""The baseline of every pair with a source: a U-Net of segmentation_models_pytorch, trained on that source alone.

It gets what crossfade's student gets: the same input size, frames and crops with rare classes, color changes, and the
Dice loss. A second setting suits whole scenes, of which such a crop shows too little.
"""

import math
import time
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import segmentation_models_pytorch as smp
import torch
from numpy.typing import NDArray

from benchmarks.domain_sets import LabeledSet
from crossfade.data.clip import Clip, ClipParts
from crossfade.data.dataset import fitted_size, frame_to_tensor, resize_frame, resize_labels
from crossfade.data.decoded import Decoded
from crossfade.data.label_space import IGNORE
from crossfade.data.sampler import collate
from crossfade.data.transforms.crop import crop, draw_windows
from crossfade.data.transforms.geometric import geometric
from crossfade.data.transforms.photometric import photometric
from crossfade.inference.enlarging import labels_at
from crossfade.media.images import read_image, read_label
from crossfade.methods.components.mic_parts import rare_class_weights
from crossfade.methods.supervised import SupervisedConfig
from crossfade.models.losses.cross_entropy import balanced_weights, cross_entropy
from crossfade.models.losses.dice import dice_loss
from crossfade.pipeline.config.presets import preset

BATCH, CROP, LR, ENCODER_LR, WARMUP = 4, 160, 2e-3, 3e-4, 0.03
SCENE_SIZE, SCENE_ENCODER_LR = (192, 256), 5e-5
"""For scenes, frames are small, and the encoder stays near ImageNet's, whose BatchNorm statistics it keeps."""
DECODER = (128, 64, 32, 24, 16)
"""Half of the usual widths, which doubles the steps in a given time."""
MAX_PIXELS = 500_000_000
"""Frames of the source are kept in memory up to so many pixels."""
MEAN, DEVIATION = 0.45, 0.225


class UNet:
    """A U-Net on ResNet-18 with ImageNet weights, for inputs with the pixels of `size`, or else for scenes."""

    def __init__(self, classes: int, size: tuple[int, int] | None, seed: int) -> None:
        torch.manual_seed(seed)
        self.classes, self.size, self.for_scenes = classes, size or SCENE_SIZE, size is None
        network = smp.Unet("tu-resnet18", encoder_weights=True, classes=classes, decoder_channels=DECODER)
        self.network = network.to(memory_format=torch.channels_last)

    def fit(self, source: LabeledSet, seconds: float) -> int:
        """Train for so much CPU time, which does not count reading the source, and return the number of steps."""
        frames = [
            self._read(*pair)
            for pair in source.pairs[:: math.ceil(len(source.pairs) * math.prod(self.size) / MAX_PIXELS)]
        ]
        counts = np.stack([np.bincount(ids.ravel(), minlength=IGNORE + 1)[: self.classes] for _, ids in frames])
        options = _options()
        chances = torch.from_numpy(rare_class_weights(counts, math.prod(self.size), options.rare_classes))
        weights, network = balanced_weights(counts.sum(0).tolist(), options.class_balance), self.network.train()
        network.encoder.train(not self.for_scenes)
        rates = SCENE_ENCODER_LR if self.for_scenes else ENCODER_LR, LR
        groups = [
            network.encoder.parameters(),
            [*network.decoder.parameters(), *network.segmentation_head.parameters()],
        ]
        optimizer = torch.optim.AdamW([{"params": group} for group in groups], fused=True)
        began, steps = time.process_time(), 0
        while (done := (time.process_time() - began) / seconds) < 1:
            for group, lr in zip(optimizer.param_groups, rates, strict=True):
                group["lr"] = lr * min(done / WARMUP, 1 - done)
            batch = collate([_crop(*frames[k]) for k in torch.multinomial(chances, BATCH, replacement=True)])
            batch = photometric(geometric(batch, options.geometric), options.photometric)
            logits, labels = self._logits(batch.now), batch.labels_now
            optimizer.zero_grad()
            loss = cross_entropy(logits, labels, weights[labels.clamp(max=self.classes - 1)])
            (loss + dice_loss(logits, labels)).backward()
            optimizer.step()
            steps += 1
        network.eval()
        return steps

    @torch.no_grad()
    def predict(self, file: Path) -> NDArray[np.uint8]:
        """The class ids of a picture, at its size."""
        image = read_image(file.parent, file.name)
        size = [32 * round(side / 32) for side in fitted_size(image.shape[:2], self.size)]
        logits = self._logits(frame_to_tensor(image, tuple(size))[1])
        return labels_at(logits, image.shape[:2], False)[0].to(torch.uint8).numpy()

    def _logits(self, frames: torch.Tensor) -> torch.Tensor:
        return self.network(((frames - MEAN) / DEVIATION).contiguous(memory_format=torch.channels_last))

    def _read(self, image: Path, label: Path) -> Sequence[NDArray[np.uint8]]:
        ids = read_label(label.parent, label.name)
        size, ids = fitted_size(ids.shape, self.size), np.where(ids < self.classes, ids, np.uint8(IGNORE))
        return resize_frame(read_image(image.parent, image.name), size), resize_labels(ids, size)


def _options() -> SupervisedConfig:
    student = preset("networks", "dinov2_tuned")["pretraining"]["method"]
    shared = {key: student[key] for key in ("rare_classes", "photometric")}
    return SupervisedConfig(**shared, class_balance=0.25, geometric={"scale": (0.9, 1.4)})


def _crop(image: NDArray[np.uint8], ids: NDArray[np.uint8]) -> Clip:
    frame = Decoded.of(image, ids)
    return crop([ClipParts([frame], {}, "", True)], draw_windows([frame], (CROP, CROP), balanced=True))
