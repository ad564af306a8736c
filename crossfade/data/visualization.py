"""Visualization: overlays, strips with captions, color legends, and optical flow as color.

Images are (H, W, 3) uint8 RGB; colors of classes are (K, 3) uint8; ignored pixels are black.
"""

from collections.abc import Sequence

import cv2
import numpy as np
import torch
from PIL import Image, ImageDraw
from torch import Tensor

from crossfade.data.label_space import IGNORE, class_colors
from crossfade.data.rest import rest_class
from crossfade.media.fonts import font_for

BACKGROUND = (255, 255, 255)
INK = (32, 36, 44)
FONT_SIZE = 13
"""The font size of captions, in pixels."""
CUT_OUT_SIDE = 100
"""The side at which cut-outs are shown, in pixels."""


def colorize(labels: np.ndarray, colors: np.ndarray) -> np.ndarray:
    """Map class ids (H, W) in [0, K), or 255 (ignored), to colors (H, W, 3)."""
    table = np.zeros((256, 3), np.uint8)
    table[: len(colors)] = colors
    table[IGNORE] = 0
    if labels.dtype == np.uint8 and labels.ndim == 2 and labels.size:
        return cv2.applyColorMap(labels, table[:, None])  # which takes a quarter of the time
    return table.take(labels, axis=0)


def overlay(
    image: np.ndarray, labels: np.ndarray, colors: np.ndarray, alpha: float = 0.5, classes: Sequence[str] = ()
) -> np.ndarray:
    """Blend a frame with its class colors at opacity `alpha` in [0, 1].

    Ignored pixels are left unchanged, and so are those of a class such as `background` among the names `classes`.
    """
    blend = cv2.addWeighted(image, 1 - alpha, colorize(labels, colors), alpha, 0)
    unpainted = labels == IGNORE
    if (rest := rest_class(classes)) is not None:
        unpainted |= labels == rest
    return cv2.copyTo(image, unpainted.view(np.uint8), blend)


def cut_out(image: np.ndarray, mask: np.ndarray) -> np.ndarray:
    """Put the pixels of a mask (H, W) into the middle of a gray square, with a small margin."""
    left, top, width, height = cv2.boundingRect(mask.astype(np.uint8))
    side, box = max(32, int(1.15 * max(width, height))), np.s_[top : top + height, left : left + width]
    square = np.full((side, side, 3), 128, np.uint8)
    square[(side - height) // 2 :, (side - width) // 2 :][:height, :width][mask[box]] = image[box][mask[box]]
    return square


def fit(image: np.ndarray, height: int, nearest: bool = False) -> np.ndarray:
    """Resize an image to a height, keeping its aspect ratio; `nearest` keeps the colors of painted labels."""
    if image.shape[0] == height:
        return image
    width = max(1, round(image.shape[1] * height / image.shape[0]))
    shrinks = height < image.shape[0]
    smooth = cv2.INTER_AREA if shrinks else cv2.INTER_CUBIC
    return cv2.resize(image, (width, height), interpolation=cv2.INTER_NEAREST if nearest else smooth)


def captioned(image: np.ndarray, caption: str) -> np.ndarray:
    """Put a one-line caption above an image; a caption that is wider than the image is cut."""
    font, margin = font_for(caption, FONT_SIZE), 3
    line = Image.new("RGB", (image.shape[1], FONT_SIZE + 2 * margin), BACKGROUND)
    left = font.getbbox(caption or " ")[0]
    ImageDraw.Draw(line).text((margin - left, margin - FONT_SIZE * 0.12), caption, font=font, fill=INK)
    return np.concatenate([np.asarray(line), image])


def strip(panels: Sequence[np.ndarray], captions: Sequence[str], height: int | None = None, gap: int = 4) -> np.ndarray:
    """Arrange panels side by side, each under its caption.

    Args:
        panels: images; resized to one height, keeping their aspect ratio.
        height: the height of the panels in pixels; by default that of the first panel.
        gap: white pixels between panels.
    """
    rows = height or panels[0].shape[0]
    tiles = [captioned(fit(p, rows), c) for p, c in zip(panels, captions, strict=True)]
    space = np.full((tiles[0].shape[0], gap, 3), BACKGROUND, np.uint8)
    row = [piece for tile in tiles for piece in (space, tile)][1:]
    return np.concatenate(row, axis=1)


def legend(names: Sequence[str], colors: np.ndarray, width: int) -> list[np.ndarray]:
    """Draw rows of color swatches under the names of their classes, each at most `width` pixels wide."""
    side = min(240, max([120, *(7 * len(name) for name in names)]))
    swatches, columns = [np.full((12, side, 3), color, np.uint8) for color in colors], max(1, width // (side + 4))
    return [strip(swatches[k : k + columns], names[k : k + columns]) for k in range(0, len(names), columns)]


def stacked(rows: Sequence[np.ndarray], gap: int = 0) -> np.ndarray:
    """Arrange images below each other, each followed by `gap` white pixels."""
    width = max(row.shape[1] for row in rows)
    missing = [((0, gap), (0, width - row.shape[1]), (0, 0)) for row in rows]
    return np.concatenate([np.pad(row, pad, constant_values=255) for row, pad in zip(rows, missing, strict=True)])


def split_diagonally(left: np.ndarray, right: np.ndarray) -> np.ndarray:
    """Show two images of one size in one: the first at the upper left of the diagonal, the second at the lower right.

    There is a white line of three pixels between them.
    """
    height, width = left.shape[:2]
    ends = (width, 0), (0, height)
    corner = np.array([[0, 0], *ends], np.int32)
    half = cv2.fillPoly(np.zeros((height, width), np.uint8), [corner], 1)
    return cv2.line(np.where(half[..., None] > 0, left, right), *ends, BACKGROUND, 3)


def optical_flow_colors(flow: np.ndarray, valid: np.ndarray | None = None) -> np.ndarray:
    """Show optical flow as color, as Middlebury does: direction is hue, length is saturation, and no motion is white.

    The 99th percentile of the lengths is fully saturated.

    Args:
        flow: (2, H, W) float32, pixels.
        valid: (H, W) bool; invalid pixels are gray.
    """
    length = np.hypot(flow[0], flow[1])
    top = float(np.percentile(length, 99))
    hue = np.degrees(np.arctan2(flow[1], flow[0])) % 360 / 2
    saturation = np.clip(length / max(top, 1e-6), 0, 1) * 255
    hsv = np.stack([hue, saturation, np.full_like(length, 255)], axis=-1).astype(np.uint8)
    image = cv2.cvtColor(hsv, cv2.COLOR_HSV2RGB)
    if valid is not None:
        image[~valid] = 128
    return image


def mixed_figure(batches: dict[str, tuple[Tensor, Tensor]], num_classes: int) -> np.ndarray:
    """Arrange frames beside their labels, (rows·H, 2·T·W, 3).

    Args:
        batches: {name: (frames, labels)}, frames (B, T, 3, H, W) in [0, 1] and labels (B, T, H, W) int64. There are
            two rows for each name, with the frames oldest first, each followed by its labels.
    """
    colors = class_colors(num_classes)
    rows = []
    for frames, labels in batches.values():
        for frame, label in zip(frames[:2].detach().cpu(), labels[:2].cpu(), strict=True):
            pictures = (frame.float().clamp(0, 1) * 255).round().to(torch.uint8).permute(0, 2, 3, 1).numpy()
            pairs = zip(pictures, colors[label.numpy()], strict=True)
            rows.append(np.concatenate([part for pair in pairs for part in pair], axis=1))
    return np.concatenate(rows, axis=0)
