"""Move the borders between classes to the edges of the frame.

A transformer sees patches of 16 pixels, so its borders are blurred. Each pixel therefore takes the probabilities of
nearby pixels of its color, as in pixel-adaptive mask refinement (Araslanov & Roth, CVPR 2020).
"""

from itertools import product

import torch
import torch.nn.functional as F
from torch import Tensor

DISTANCES, AT_PIXELS = (1, 4, 8), 480 * 640
"""How far neighbors are from a pixel, in each of eight directions, in a frame of so many pixels."""
TOLERANCE = 0.15
"""Difference in color at which a neighbor counts 1 / e, in standard deviations of all neighbors."""
NOISE = 1e-3
"""Difference in color that is tolerated even where all neighbors are alike."""
STRIP_ROWS = 32
"""Rows that a CPU averages at a time, so that they stay in its cache."""


def snapped_to_edges(probabilities: Tensor, frame: Tensor, rounds: int) -> Tensor:
    """Average probabilities (K, H, W) `rounds` times over neighbors of similar color in a frame (3, H, W) in [0, 1]."""
    colors = _neighbors(frame)
    mean = sum(colors, torch.zeros_like(frame)) / len(colors)
    variance = sum(((color - mean).square() for color in colors), torch.zeros_like(frame)) / len(colors)
    tolerated = NOISE + TOLERANCE * variance.sqrt()
    weights = torch.stack([-((color - frame).abs() / tolerated).mean(0) for color in colors]).softmax(0)
    height = STRIP_ROWS if frame.is_cpu else frame.shape[1]
    strips = [slice(top, top + height) for top in range(0, frame.shape[1], height)]
    for _ in range(rounds):
        total = probabilities.new_zeros(probabilities.shape)
        for rows, (weight, neighbor) in product(strips, zip(weights, _neighbors(probabilities), strict=True)):
            total[:, rows].addcmul_(weight[rows], neighbor[:, rows])
        probabilities = total
    return probabilities


def _neighbors(maps: Tensor) -> list[Tensor]:
    """Return views of maps (C, H, W), each shifted by the offset of one neighbor."""
    height, width = maps.shape[-2:]
    distances = [max(1, round(distance * (height * width / AT_PIXELS) ** 0.5)) for distance in DISTANCES]
    far = max(distances)
    padded = F.pad(maps, (far,) * 4, mode="replicate")
    corners = [(far + y * d, far + x * d) for d in distances for y, x in product((-1, 0, 1), repeat=2) if y or x]
    return [padded[:, top : top + height, left : left + width] for top, left in corners]
