"""Reading data as in release 0.1.0: label mappings, batches, video files, and the names of optical flow files."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from crossfade.data import sampler
from crossfade.data.clip import IGNORE, Clip
from crossfade.data.dataset import Clips
from crossfade.data.published_optical_flow import FrameName, templates
from crossfade.errors import UserError, unknown_name
from crossfade.optical_flow.config import OpticalFlowConfig


def class_ids(table: Mapping[str, str | None], classes: Sequence[str], where: str) -> dict[int, int]:
    """Convert a label mapping from class names to class ids.

    Args:
        table: {"<id>": class name, or null = ignored}.
        classes: the classes of a label space.
        where: the table, for the error.

    Returns:
        {id: class id, or 255 = ignored}.

    Raises:
        UserError: an id is not a number from 0 to 255 or occurs twice, or a class is unknown.
    """
    ids: dict[int, int] = {}
    for key, name in table.items():
        if not (key.isascii() and key.isdecimal() and int(key) < 256):
            raise UserError(f"{where} has the id '{key}', but ids are numbers from 0 to 255: correct it")
        if int(key) in ids:
            raise UserError(f"{where} has the id {int(key)} twice: remove one of them")
        if name is not None and name not in classes:
            raise unknown_name(f"class in {where}", str(name), classes)
        ids[int(key)] = IGNORE if name is None else classes.index(name)
    return ids


def batches(
    dataset: Clips,
    batch: int,
    seed: int,
    first_step: int = 0,
    rank: int = 0,
    world: int = 1,
    workers: int = 0,
    stream: int = 0,
    weights: np.ndarray | None = None,
    pinned: bool = False,
) -> Iterator[Clip]:
    """Yield batches endlessly, in the order of the `StepSampler` with these arguments."""
    order = sampler.StepSampler(len(dataset), batch, seed, first_step, rank, world, stream, weights)
    return sampler.batches(dataset, order, workers, pinned)


@contextmanager
def name_for_opencv(path: Path) -> Iterator[str]:
    """Yield a name by which OpenCV opens an existing file inside a `with` block.

    It is absolute, because FFmpeg takes the text before a colon for the protocol of an address, and it is UTF-8 in
    every locale. A file whose name is not valid UTF-8 is opened through a link.
    """
    name = os.fsencode(path.absolute())
    text = name.decode(errors="ignore")
    if text.encode() == name:
        yield text
        return
    with TemporaryDirectory() as folder:
        link = Path(folder, "video").with_suffix(path.suffix if path.suffix.isascii() else "")
        link.symlink_to(path.absolute())
        yield str(link)


def names_both_frames(config: OpticalFlowConfig, ref: str) -> bool:
    """Return whether the name of an optical flow file contains its second frame as well as its first."""
    return all(re.search(r"\{s[:}]", template) for template in templates(config, FrameName.parse(ref).family))
