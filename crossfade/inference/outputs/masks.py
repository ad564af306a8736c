"""Write a PNG of class ids for each frame: as gray values, or as the indices of a palette."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from PIL import Image

from crossfade.inference.outputs.base import Segmented, Video, Write, output_folder
from crossfade.io.files import atomic_path, write_json, write_png
from crossfade.models.checkpoint_io import Model

CLASSES = "classes.json"


@contextmanager
def label_writer(out: Path, video: Video, name: str | None = None) -> Iterator[Write]:
    """Write gray PNGs and nothing else; a single frame may get another `name` than its own."""
    with output_folder(out, video) as folder:
        yield lambda frame: write_png(folder / f"{name or frame.name}.png", frame.labels)


@contextmanager
def mask_writer(out: Path, video: Video, model: Model) -> Iterator[Write]:
    """Write PNGs that a viewer shows in the colors of the classes, and a list of these that crossfade reads."""

    def write(frame: Segmented) -> None:
        mask = Image.fromarray(frame.labels)
        mask.putpalette(model.colors.tobytes())
        with atomic_path(folder / f"{frame.name}.png") as temporary:
            mask.save(temporary, "PNG", bits=8)

    with output_folder(out, video) as folder:
        classes = [
            {"name": name, "id": ids[0] if len(ids) == 1 else ids, "color": model.colors[ids[0]].tolist()}
            for name, ids in ids_by_name(model).items()
        ]
        write_json(folder / CLASSES, {"classes": classes})
        yield write


def ids_by_name(model: Model) -> dict[str, list[int]]:
    """List the ids of each class; several outputs of a model may have the same name."""
    return {name: [k for k, own in enumerate(model.classes) if own == name] for name in model.classes}
