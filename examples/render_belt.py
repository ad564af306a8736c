"""Render a simulator's images and a camera's footage: python examples/render_belt.py [FOLDER]

Both show fruit on a conveyor belt. They are the data of `make demo` and of the walkthroughs:

    sim/images/, sim/labels/    labeled images as a simple simulator makes them: plain colors, even light
    sim/classes.txt             the ids, names and colors of the classes
    footage/train/              clips with a worn belt, textures, shadows and noise; only an oracle reads their labels
    footage/val/                further clips with images/ and labels/, which are only used for scoring
    belt.mp4                    a further video of that kind
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from crossfade import VideoWriter

SIZE, SPEED, RATE = (288, 384), 8, 12.0
"""The height and the width of a frame, the pixels that the belt moves from one to the next, and their rate."""
CLASSES = {"conveyor": "#343a46", "apple": "#e5383b", "orange": "#fb8b24", "banana": "#ffe14d", "leaf": "#43aa5b"}
"""The classes in the order of their ids, with their colors in overlays."""
COLORS = {
    "belt": [(0.25, 0.25, 0.27), (0.13, 0.3, 0.42), (0.2, 0.33, 0.4)],
    "rail": [(0.7, 0.7, 0.72), (0.64, 0.68, 0.76), (0.5, 0.53, 0.6)],
    "apple": [(0.8, 0.1, 0.1), (0.72, 0.08, 0.1), (0.85, 0.62, 0.2)],
    "orange": [(1.0, 0.55, 0.05), (0.95, 0.48, 0.04), (0.95, 0.6, 0.1)],
    "banana": [(0.95, 0.85, 0.2), (0.92, 0.78, 0.2), (0.7, 0.6, 0.16)],
    "leaf": [(0.15, 0.6, 0.15), (0.14, 0.38, 0.1), (0.45, 0.5, 0.14)],
}
"""The RGB of each surface in the simulator, and the two colors that its texture mixes in the footage."""
RAIL, REACH = 26, 72
"""The width of a rail, and the largest distance of a thing's outline from its center, in pixels."""


def noise(shape: tuple[int, ...], grain: tuple[float, float], random: np.random.Generator) -> np.ndarray:
    """Return smooth noise (H, W) in about [-1, 1], whose spots are `grain` pixels high and wide."""
    coarse = random.uniform(-1, 1, [round(side / size) + 2 for side, size in zip(shape, grain, strict=False)])
    return cv2.resize(coarse, (shape[1], shape[0]), interpolation=cv2.INTER_CUBIC)


def textured(name: str, share: np.ndarray, is_real: bool) -> np.ndarray:
    """Return the colors (H, W, 3) of a surface, given the share (H, W) of its second color in the footage."""
    plain, first, second = map(np.array, COLORS[name])
    return first + (second - first) * share.clip(0, 1)[..., None] if is_real else np.tile(plain, (*share.shape, 1))


def thing(name: str, is_real: bool, random: np.random.Generator) -> tuple[np.ndarray, np.ndarray]:
    """Draw a fruit or a leaf from above, at a random angle and size; return its shaded colors and its mask."""
    y, x = np.mgrid[-REACH:REACH, -REACH:REACH] / random.uniform(27, 36)
    angle, fine = random.uniform(0, 2 * np.pi), noise(x.shape, (2, 2), random)
    x, y = x * np.cos(angle) + y * np.sin(angle), y * np.cos(angle) - x * np.sin(angle)
    share, dark = noise(x.shape, (30, 30), random) * 0.7 + random.uniform(0, 0.5), np.zeros_like(x)
    if name == "banana":
        square = (0.36 * (1 - (x / 1.8) ** 4).clip(0) + 0.07) ** 2 - (y + 0.4 - 0.26 * x**2) ** 2 - (abs(x) > 1.8)
        dark = (abs(x) > 1.62) + is_real * 0.7 * (noise(x.shape, (4, 4), random) > 0.8)
    elif name == "leaf":
        square = 0.2 * ((0.55 * (1 - (x / 1.2) ** 2)).clip(0) ** 2 - y**2)
        dark = is_real * 0.4 * ((abs(y) < 0.03) | (np.sin(16 * (x - abs(y))) > 0.93))
    elif name == "apple":
        around, to_stem = np.arctan2(y, x - 0.25), np.hypot(x - 0.25, y)
        square = (1 + 0.025 * np.cos(5 * around) - x**2 - y**2) * (1 - 0.5 * np.exp(-((to_stem / 0.25) ** 2)))
        share += 0.15 * np.sin(23 * around) + 0.1 * fine + np.exp(-((to_stem / 0.3) ** 2))
        dark = (abs(y) < 0.045) & (abs(x - 0.45) < 0.24)
    else:
        square, dark = (1 - x**2 - y**2) * (1 + is_real * 0.012 * fine), 0.6 * (np.hypot(x - 0.3, y) < 0.07)
    down, across = np.gradient(30 * np.sqrt(square.clip(0)))
    lit = ((0.45 * down + 0.35 * across + 0.82) / np.sqrt(1 + down**2 + across**2)).clip(0)[..., None]
    colors = textured(name, share, is_real) * (1 - 0.8 * np.clip(dark, 0, 1))[..., None]
    return colors * (0.35 + 0.7 * lit) + 0.4 * lit**50 if is_real else colors * (0.8 + 0.2 * lit), square > 0


def belt(length: int, is_real: bool, random: np.random.Generator) -> tuple[np.ndarray, np.ndarray]:
    """Draw a stretch of the belt with what lies on it; return its colors (H, length, 3) and class ids."""
    shape = (SIZE[0] + 2 * REACH, length + 2 * REACH)
    image, labels = textured("belt", noise(shape, (25, 160), random) + 0.5, is_real), np.zeros(shape, np.uint8)
    if is_real:  # ribs, the weave, and stains of juice
        image *= (1 + 0.12 * np.sin(np.arange(shape[1]) / 2.2) + 0.1 * noise(shape, (2, 2), random))[..., None]
        stains = (noise(shape, (45, 45), random) + 0.3 * noise(shape, (9, 9), random) - 0.55).clip(0, 0.3)
        image += (np.array([0.5, 0.36, 0.16]) - image) * 2 * stains[..., None]
    for left in range(0, length, 36):
        class_id, top = random.integers(1, len(CLASSES)), random.integers(RAIL + 25, SIZE[0] - RAIL - 25)
        colors, mask = thing([*CLASSES][class_id], is_real, random)
        place = np.s_[top : top + 2 * REACH, left : left + 2 * REACH]
        if (labels[place][mask] > 0).mean() < 0.1:
            shadow = cv2.GaussianBlur(np.roll(mask, (7, 6), (0, 1)).astype(float), (0, 0), 4)
            image[place] *= 1 - is_real * 0.6 * shadow[..., None]
            cover = cv2.GaussianBlur(mask.astype(float), (0, 0), 0.6)[..., None]
            image[place] += (colors - image[place]) * cover
            labels[place][mask] = class_id
    return image[REACH:-REACH, REACH:-REACH], labels[REACH:-REACH, REACH:-REACH]


def clip(seed: tuple[int, int], frames: int, is_real: bool) -> Iterator[tuple[np.ndarray, np.ndarray]]:
    """Yield the frames (H, W, 3) uint8 of a camera above the moving belt, with their class ids."""
    random = np.random.default_rng(seed)
    colors, ids = belt(SIZE[1] + SPEED * frames, is_real, random)
    y, x = np.indices(SIZE)
    is_rail = (y < RAIL) | (y >= SIZE[0] - RAIL)
    rails = textured("rail", 0.6 * noise(SIZE, (1, 200), random) + 0.5, is_real)
    lamp = 1.2 - 0.9 * ((x / SIZE[1] - 0.45) ** 2 + (y / SIZE[0] - 0.4) ** 2)
    for left in range(0, SPEED * frames, SPEED):
        image = np.where(is_rail[..., None], rails, colors[:, left : left + SIZE[1]])
        if is_real:
            image = cv2.blur(image, (2, 1)) * lamp[..., None] * (1.05, 1.0, 0.9) + random.normal(0, 0.012, image.shape)
        yield (255 * image.clip(0, 1)).astype(np.uint8), np.where(is_rail, 0, ids[:, left : left + SIZE[1]])


def render_clips(folder: Path, is_real: bool, seed: int, clips: int, frames: int) -> None:
    """Render clips into `folder`/images, and their labels into `folder`/labels."""
    for name in ("images", "labels"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    for number in range(clips):
        for k, (image, labels) in enumerate(clip((seed, number), frames, is_real)):
            Image.fromarray(image).save(folder / "images" / f"clip{number:02d}_{k:03d}.png", compress_level=1)
            Image.fromarray(labels).save(folder / "labels" / f"clip{number:02d}_{k:03d}.png")
    print(f"{folder}: {clips * frames} frames")


def main(folder: str = ".", *, scored_clips: int = 8, scored_frames: int = 4) -> None:
    """Render the simulator's images and the footage into a folder; the other arguments size footage/val."""
    root = Path(folder)
    render_clips(root / "sim", False, seed=1, clips=40, frames=1)
    lines = [f"{k} {name} {color}\n" for k, (name, color) in enumerate(CLASSES.items())]
    (root / "sim/classes.txt").write_text("".join(lines))
    render_clips(root / "footage/train", True, seed=2, clips=16, frames=4)
    render_clips(root / "footage/val", True, seed=3, clips=scored_clips, frames=scored_frames)
    with VideoWriter(root / "belt.mp4", RATE) as writer:
        for image, _ in clip((4, 0), 48, True):
            writer.add(image)


if __name__ == "__main__":
    main(*sys.argv[1:])
