"""Reads the files in which renderers save arrays instead of images: NumPy's, OpenEXR and HDF5.

One file may hold several named layers, such as BlenderProc's "colors" and "category_id_segmaps", or the passes of
Blender's multilayer EXR.
"""

import importlib
import io
import re
import zipfile
import zlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import numpy as np

from crossfade.core.errors import UserError, first_line
from crossfade.media.pictures.names import IMAGE, LABEL, OTHER, with_short_passes

HDF5_SUFFIXES = (".hdf5", ".h5")
ARRAY_SUFFIXES = (".npy", ".npz", ".exr", *HDF5_SUFFIXES)
HDF5_SIGNATURE = b"\x89HDF\r\n\x1a\n"

_IS_LABEL, _IS_OTHER = re.compile(LABEL).fullmatch, re.compile(OTHER).fullmatch
_IS_PHOTO = re.compile(rf"{IMAGE}|colou?rs?").fullmatch


def is_array(path: Path | str) -> bool:
    """Return whether a file has the suffix of an array."""
    return str(path).lower().endswith(ARRAY_SUFFIXES)


def layer_kinds(path: Path) -> set[str]:
    """Return which of "image" and "label" the names of a file's layers promise; errors as in `read_label_array`."""
    with _layers(path) as layers:
        has_frame = path.suffix.lower() in HDF5_SUFFIXES and bool(_frame_names(layers))
        return {kind for kind, found in (("image", has_frame), ("label", _label_names(layers))) if found}


def read_label_array(path: Path) -> np.ndarray:
    """Read the only layer of a file, or the one that is named like a label: (H, W), (H, W, 3) or (H, W, 4), any type.

    Raises:
        UserError: the file is damaged, has no such layer or several, or needs a package that is not installed.
    """
    with _layers(path) as layers:
        names = [*layers] if len(layers) == 1 else _label_names(layers)
        if len(names) != 1:
            raise UserError(
                f"{path} has the layers {', '.join(layers) or 'none'}, so it is not clear which holds the classes: "
                "save that one alone, or call it `class_ids`"
            )
        array = np.squeeze(layers[names[0]])
    if array.dtype.kind not in "biuf" or not (array.ndim == 2 or (array.ndim == 3 and array.shape[2] in (3, 4))):
        raise UserError(
            f"{path} holds an array of the shape {array.shape} and the type {array.dtype}: save a label as ids of the "
            "shape (height, width), or as colors of the shape (height, width, 3)"
        )
    return array


def read_hdf5_frame(path: Path, data: bytes) -> np.ndarray:
    """Read the photo in the content `data` of an HDF5 file, (H, W, 3) uint8 RGB; errors as in `read_label_array`."""
    with _reading(path), _package("h5py", path).File(io.BytesIO(data)) as file:
        layers = _hdf5_layers(file)
        frames = [np.squeeze(layers[name]) for name in _frame_names(layers)]
    if len(frames) != 1 or frames[0].dtype != np.uint8 or frames[0].shape[2:] not in ((3,), (4,)):
        raise UserError(
            f"{path} does not hold one frame of 8 bits and the shape (height, width, 3): save frames as PNG"
        )
    return np.ascontiguousarray(frames[0][..., :3])


def _label_names(names: Iterable[str]) -> list[str]:
    found = [name for name in names if any(map(_IS_LABEL, _words(name))) and not any(map(_IS_OTHER, _words(name)))]
    return [name for name in found if re.search("class|categor|semantic", name.lower())] or found


def _frame_names(names: Iterable[str]) -> list[str]:
    return [name for name in names if all(map(_IS_PHOTO, _words(name.rpartition("/")[2])))]


def _words(name: str) -> list[str]:
    return re.split(r"[\W_]+", with_short_passes(name).lower())


@contextmanager
def _layers(path: Path) -> Iterator[Mapping[str, Any]]:
    """Open a file as {name: array}; where the format allows it, an array is read only when it is used."""
    with _reading(path):
        if path.suffix.lower() in HDF5_SUFFIXES:
            with _package("h5py", path).File(path, locking=False) as file:  # network disks may have no locks
                yield _hdf5_layers(file)
        elif path.suffix.lower() == ".exr":
            yield _exr_layers(path)
        else:
            with path.open("rb") as file:
                loaded = np.load(file, allow_pickle=False)
                yield {"": loaded} if isinstance(loaded, np.ndarray) else loaded


def _hdf5_layers(file: Any) -> dict[str, Any]:
    names: list[str] = []
    file.visit(names.append)
    return {name: file[name] for name in names if getattr(file[name], "ndim", 0) >= 2}


def _exr_layers(path: Path) -> dict[str, np.ndarray]:
    """Group channels such as "ViewLayer.Combined.R" by layer. One that is not part of a color is a layer of its own."""
    channels: dict[str, dict[str, np.ndarray]] = defaultdict(dict)
    for part in _package("OpenEXR", path).File(str(path), separate_channels=True).parts:
        for name, channel in part.channels.items():
            layer, _, letter = (name if "." in name else f"{part.name()}.{name}").rpartition(".")
            channels[layer if letter in (*"RGBA",) else f"{layer}.{letter}".lstrip(".")][letter] = channel.pixels
    if not channels:
        raise ValueError("it has no pixels")
    return {
        layer: np.dstack([own[letter] for letter in "RGB"]) if {*"RGB"} <= own.keys() else own[max(own)]
        for layer, own in channels.items()
    }


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    try:
        yield
    except (OSError, EOFError, RuntimeError, ValueError, zipfile.BadZipFile, zlib.error) as error:
        raise UserError(f"{path} cannot be read as an array ({first_line(error)}): save it again") from error


def _package(name: str, path: Path) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise UserError(f"reading {path} needs the package {name}: pip install 'crossfade[renders]'") from error
