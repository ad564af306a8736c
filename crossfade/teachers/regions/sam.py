"""Find the regions of a frame with SAM 2.1 (Ravi et al., 2024).

SAM's time grows with the number of its prompts. A grid spends most of them on the sky or the floor, and still misses
small things. Here, each group of patches that look alike to DINOv2 gets one.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, final

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import frame_to_tensor
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.precision import reduce_linear_layers
from crossfade.models.weight_files import weights_hash
from crossfade.teachers.published import WEIGHTS, Helper, Published, load_whole
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.similarity import frame_embeddings, group

TINY = "sam2.1-tiny"
SAM = Helper(
    "regions",
    "SAM 2",
    "finds the outlines",
    {TINY: Published("facebook/sam2.1-hiera-tiny", "156 MB")},
    ("config.json", WEIGHTS),
)
SIDE, STRIDE = 512, 4
"""SAM reads a square of at most this side, half of what it was trained on, and its masks have this stride."""
MEAN, DEVIATION = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
PROMPTS, AT_ONCE = 40, 10
"""Points in a frame, each of which gives three masks, and in a batch on a CPU."""
MIN_IOU, MIN_STABILITY, MIN_CELLS = 0.3, 0.5, 6
"""What a mask needs: its predicted IoU, the IoU between its logits above 1 and above -1, and its area."""
SAME = 0.85
"""The IoU from which the worse of two masks is a copy of the other."""
LINE_POINTS = 6
"""The most corners of a line that make its prompt."""


@final
class RegionFinder:
    """SAM, with a cache of the regions that it has found. Several threads may use it."""

    def __init__(self, name: str, root: Path, features: FeatureCache) -> None:
        """Load a model (see `Helper.folder`) onto the device of `features`, with its encoder in their precision."""
        folder = SAM.folder(name, root)
        self._features = features
        self._model = _load(folder).to(features.model.mean.device)
        self._side = self._model.config.prompt_encoder_config.image_size
        settings = SIDE, PROMPTS, MIN_IOU, MIN_STABILITY, MIN_CELLS, SAME
        self._key = " ".join([weights_hash(folder / WEIGHTS), *map(str, settings)])
        width = self._model.config.mask_decoder_config.hidden_size
        cells = self._side // STRIDE
        self._shapes = [torch.Size((1, width // n, cells // k, cells // k)) for n, k in ((8, 1), (4, 2), (1, 4))]
        reduce_linear_layers(self._model.vision_encoder, features.precision)

    def regions(self, image: NDArray[np.uint8]) -> Regions:
        """Return the regions of a frame (H, W, 3), on the CPU."""
        rows = self._features.derived(self._key, image, lambda: self._find(image)).float()
        return Regions(rows[:, 1:].unflatten(1, (self._side // STRIDE,) * 2), rows[:, 0])

    def regions_at(self, image: NDArray[np.uint8], corners: Sequence[tuple[float, float]]) -> Regions:
        """Make three regions around some points (x, y), given as fractions; only the decoder runs for a known frame."""
        embedding = self._features.derived(f"{self._key} embedding", image, lambda: self._encode(image))
        return Regions(*self._decode(embedding.float(), torch.tensor([spread_evenly(corners, LINE_POINTS)])))

    @torch.no_grad()
    def _encode(self, image: NDArray[np.uint8]) -> Tensor:
        """Return the three maps that the decoder reads, as one vector."""
        _, frame = frame_to_tensor(image, (self._side, self._side))
        frame = (frame - torch.tensor(MEAN).view(3, 1, 1)) / torch.tensor(DEVIATION).view(3, 1, 1)
        with self._features.precision.autocast(self._model.device):
            return torch.cat(
                [each.flatten() for each in self._model.get_image_embeddings(frame.to(self._model.device))]
            )

    @torch.no_grad()
    def _decode(self, embedding: Tensor, points: Tensor) -> tuple[Tensor, Tensor]:
        """Return the logits (3N, S, S) and the predicted IoUs (3N,) of the masks for N prompts (N, P, 2)."""
        parts = embedding.to(self._model.device).split([shape.numel() for shape in self._shapes])
        decode = partial(self._model, image_embeddings=[*map(torch.reshape, parts, self._shapes)])
        pixels = self._side * points.to(self._model.device)
        with self._features.precision.autocast(self._model.device):
            found = [decode(input_points=some[None]) for some in pixels.split(AT_ONCE if pixels.is_cpu else PROMPTS)]
        logits = torch.cat([each.pred_masks.flatten(0, 2) for each in found]).float().cpu()
        # The decoder's transposed convolutions leave a checkerboard where it is unsure.
        logits = torch.from_numpy(np.stack([cv2.GaussianBlur(each, (3, 3), 0) for each in logits.numpy()]))
        return logits, torch.cat([each.iou_scores.flatten() for each in found]).float().cpu()

    def _find(self, image: NDArray[np.uint8]) -> Tensor:
        """Return one row for each region, with its quality and then the logits of its mask."""
        embedding = self._encode(image)
        self._features.derived(f"{self._key} embedding", image, lambda: embedding)  # for `regions_at`
        points = prompts(frame_embeddings(self._features.of(image)))
        logits, iou = self._decode(embedding, points[:, None])
        stability = (logits > 1).sum((1, 2)) / (logits > -1).sum((1, 2)).clamp(min=1)
        good = (iou > MIN_IOU) & (stability > MIN_STABILITY) & ((logits > 0).sum((1, 2)) >= MIN_CELLS)
        logits = logits[good].flatten(1)
        quality = (iou * stability)[good]
        return torch.cat([quality[:, None], logits], 1)[distinct(logits > 0, quality)]


def prompts(embeddings: Tensor) -> Tensor:
    """Choose the innermost point of each group of similar patches (C, h, w), as (N, 2) fractions x and y."""
    groups = group(embeddings.flatten(1).T, PROMPTS).argmax(1).view(embeddings.shape[1:]).numpy()
    groups = groups.repeat(3, 0).repeat(3, 1)
    points = []
    for k in np.unique(groups):
        depth = cv2.distanceTransform(np.pad(groups == k, 1).astype(np.uint8), cv2.DIST_L2, 3)[1:-1, 1:-1]
        points.append(cv2.minMaxLoc(depth)[3])
    return (torch.tensor(points) + 0.5) / torch.tensor(groups.shape[::-1])


def distinct(masks: Tensor, quality: Tensor) -> list[int]:
    """Return the indices of the masks (R, N) that are no copies of a better one."""
    both = masks.float() @ masks.float().T
    same = both > SAME * (both.diagonal() + both.diagonal()[:, None] - both)
    kept: list[int] = []
    for k in quality.argsort(descending=True, stable=True).tolist():
        if not same[k, kept].any():
            kept.append(k)
    return kept


def _load(folder: Path) -> Any:
    from transformers import Sam2Config, Sam2Model  # imported here because it takes a while to load

    with SAM.loading(folder):
        config: Any = Sam2Config.from_pretrained(folder)
        side = config.prompt_encoder_config.image_size = min(SIDE, config.prompt_encoder_config.image_size)
        config.vision_config.backbone_feature_sizes = [[side // (STRIDE * k)] * 2 for k in (1, 2, 4)]
        return load_whole(Sam2Model, folder, config=config)
