"""Write a PNG of class ids for each frame: as gray values, or as the indices of a palette."""

import io
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO, final

from PIL import Image

from crossfade.inference.inputs import InputFrames
from crossfade.inference.outputs.base import Output, Segmented, Video, Write, put
from crossfade.io.files import png_bytes, write_json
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

        def write(frame: Segmented) -> None:
            mask, content = Image.fromarray(frame.labels), io.BytesIO()
            mask.putpalette(self._model.colors.tobytes())
            mask.save(content, "PNG", bits=8)
            put(folder / f"{frame.name}.png", content.getvalue())

        yield write

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """See Output."""
        classes = [
            {"name": name, "id": ids[0] if len(ids) == 1 else ids, "color": self._model.colors[ids[0]].tolist()}
            for name, ids in ids_by_name(self._model).items()
        ]
        write_json(folder / CLASSES, {"classes": classes})
        return []


def ids_by_name(model: Model) -> dict[str, list[int]]:
    """List the ids of each class; several outputs of a model may have the same name."""
    return {name: [k for k, own in enumerate(model.classes) if own == name] for name in model.classes}
