"""Write a PNG of class ids for each frame: as gray values, or as the indices of a palette."""

import struct
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO, final

import numpy as np

from crossfade.core.files import png_bytes, write_json
from crossfade.inference.inputs import InputFrames
from crossfade.inference.outputs.base import Output, Video, Write, put
from crossfade.models.checkpoint_io import Model

CLASSES = "classes.json"


@final
class Labels(Output):
    """Gray PNGs and nothing else."""

    @contextmanager
    def writer(self, folder: Path, lines: TextIO, video: Video) -> Iterator[Write]:
        """See Output. A photo that is the only input is named like the first frame of any file."""
        is_alone = isinstance(video, InputFrames) and video.is_single_photo and video.origin.name == "."
        yield lambda frame: put(folder / f"{'000000' if is_alone else frame.name}.png", png_bytes(frame.labels))


@final
class Masks(Output):
    """PNGs that a viewer shows in the colors of the classes, and a list of these that crossfade reads."""

    def __init__(self, path: Path, model: Model) -> None:
        super().__init__(path)
        self._model = model

    @contextmanager
    def writer(self, folder: Path, lines: TextIO, video: Video) -> Iterator[Write]:
        """See Output."""
        yield lambda frame: put(folder / f"{frame.name}.png", palette_png(frame.labels, self._model.colors))

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """See Output."""
        classes = [
            {"name": name, "id": ids[0] if len(ids) == 1 else ids, "color": self._model.colors[ids[0]].tolist()}
            for name, ids in ids_by_name(self._model).items()
        ]
        write_json(folder / CLASSES, {"classes": classes})
        return []


def palette_png(labels: np.ndarray, colors: np.ndarray) -> bytes:
    """Encode class ids (H, W) as a PNG with the palette `colors` (K, 3); both are uint8.

    A row of a mask is nearly the row above it, so their difference is run-length encoded. That takes a third of the
    time that Pillow needs, and OpenCV writes no palette.
    """
    height, width = labels.shape
    bits, indexed_color, filter_up = 8, 3, 2  # as the PNG standard numbers them
    rows = np.empty((height, 1 + width), np.uint8)
    rows[:, 0], rows[0, 1:] = filter_up, labels[0]
    np.subtract(labels[1:], labels[:-1], out=rows[1:, 1:])
    compressor = zlib.compressobj(strategy=zlib.Z_RLE)
    chunks = (
        b"IHDR" + struct.pack(">IIBB3x", width, height, bits, indexed_color),
        b"PLTE" + colors[:256].tobytes(),
        b"IDAT" + compressor.compress(rows.data) + compressor.flush(),
        b"IEND",
    )
    framed = ((len(chunk) - 4).to_bytes(4) + chunk + zlib.crc32(chunk).to_bytes(4) for chunk in chunks)
    return b"\x89PNG\r\n\x1a\n" + b"".join(framed)


def ids_by_name(model: Model) -> dict[str, list[int]]:
    """List the ids of each class; several outputs of a model may have the same name."""
    return {name: [k for k, own in enumerate(model.classes) if own == name] for name in model.classes}
