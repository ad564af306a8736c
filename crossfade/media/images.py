"""Reads frames and label images from files and from zip archives.

A *ref* names one file: a path ("clips/a.png", absolute or relative to a root), or a member of a zip archive
("train/000.zip!rgb/0003.png").
"""

import io
import logging
import os
import threading
import warnings
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Literal

import cv2
import numpy as np
from kornia_rs.io import ImageDecoder
from PIL import ExifTags, Image, ImageOps

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, png_bytes
from crossfade.core.spacing import spread_evenly
from crossfade.media import tiff
from crossfade.media.folders import files_with_suffix
from crossfade.media.orientation import UPRIGHT, is_sideways, orientation_of
from crossfade.media.pictures.array_formats import HDF5_SIGNATURE, HDF5_SUFFIXES, read_hdf5_frame
from crossfade.media.value_range import MAX_CLIPPED_SHARE, ValueRange, value_range

LabelForm = Literal["ids", "palette", "red"]
"""How a label image stores class ids; see `read_label`."""

REDUCED_READ_FLAGS = {2: cv2.IMREAD_REDUCED_COLOR_2, 4: cv2.IMREAD_REDUCED_COLOR_4, 8: cv2.IMREAD_REDUCED_COLOR_8}
JPEG = ("JPEG", "MPO")
"""Pillow's names of JPEG files; the second kind has a preview behind the image."""
IMAGE_SUFFIXES = {".png", ".jpg", ".jpeg", ".bmp", ".tif", ".tiff", ".webp", ".avif", ".jfif"}
HEIC_SUFFIXES = {".heic", ".heif"}
"""Photos that Pillow and OpenCV have no decoder for."""
RANGE_SAMPLE_IMAGES = 64
"""Number of images of a folder from which the range of its 16-bit values is determined."""

_log = logging.getLogger(__name__)

# Pillow warns from half of the size on at which it refuses a picture, and phones take such photos.
warnings.filterwarnings("ignore", category=Image.DecompressionBombWarning)


def split_ref(ref: str) -> tuple[str, str | None]:
    """Split a ref into ("archive.zip", "member"), or into ("file", None) if it names no archive."""
    file, mark, member = ref.partition(".zip!")  # an exclamation mark elsewhere is part of a name
    return (f"{file}.zip", member) if mark else (ref, None)


def read_image(root: Path, ref: str, shrink: int = 1) -> np.ndarray:
    """Decode an image to (H, W, 3) uint8 RGB, upright; UserError if it is missing, damaged or not an image.

    Args:
        root: the folder that the ref is relative to.
        ref: the image. If it has more than 8 bits, the range that the images of its folder use becomes 0 … 255.
        shrink: 1, 2, 4 or 8. A JPEG is decoded at 1 / `shrink` of its size, which is faster but does not detect damaged
            pixels; other formats are always decoded at their full size.
    """
    data = _read_bytes(root, ref)
    if data.startswith(HDF5_SIGNATURE):
        return read_hdf5_frame(root / ref, data)
    header = _read_header(root / ref, data)
    if header.format in JPEG:
        if shrink == 1 and header.mode in ("L", "RGB"):
            pixels = _decode_jpeg(root / ref, data)
            if "exif" not in header.info:  # An EXIF orientation requires OpenCV, which applies it.
                return pixels
        flag = REDUCED_READ_FLAGS.get(shrink, cv2.IMREAD_COLOR)
        return cv2.cvtColor(_decode(root / ref, data, flag), cv2.COLOR_BGR2RGB)
    if header.format in ("AVIF", "WEBP"):  # which only some versions of OpenCV read and turn upright
        with _reading(root / ref):
            return np.array(ImageOps.exif_transpose(header).convert("RGB"))
    if tiff.is_plain_rgb(header):
        with _reading(root / ref):
            return np.array(header.convert("RGB"))
    image = _to_8_bits(root, ref, _decode_any_depth(root / ref, data))
    return cv2.cvtColor(image, cv2.COLOR_GRAY2RGB if image.ndim == 2 else cv2.COLOR_BGR2RGB)


def image_size(path: Path) -> tuple[int, int]:
    """Return the (H, W) that `read_image` would give, from the file's header; a truncated file raises UserError."""
    if _is_hdf5(path):
        height, width, _ = read_image(path.parent, path.name).shape
        return height, width
    with _reading(path), Image.open(path) as image, path.open("rb") as file:
        tiff.check_layout(path, image)
        file.seek(-min(8, path.stat().st_size), os.SEEK_END)
        if not file.read().endswith((b"IEND\xaeB`\x82", b"\xff\xd9")):  # where most PNGs and JPEGs end
            _check_complete(path, path.read_bytes())
        sideways = image.format != "TIFF" and is_sideways(orientation_of(image))  # Pillow turns a TIFF itself
        return (image.width, image.height) if sideways else (image.height, image.width)


def is_photo(path: Path) -> bool:
    """Tell whether a path is an image file that is no animation; raises UserError if it is damaged or too large."""
    if path.suffix.lower() not in IMAGE_SUFFIXES or not path.is_file():
        return False
    with _reading(path), Image.open(path) as image:
        return image.format in (*JPEG, "TIFF") or not getattr(image, "is_animated", False)


def time_taken(path: Path) -> str | None:
    """Return the second at which a camera took a photo, as its EXIF says; None without that."""
    if _is_hdf5(path):
        return None
    with _reading(path), Image.open(path) as image:
        tags = image.getexif().get_ifd(ExifTags.IFD.Exif) if "exif" in image.info else {}
    return tags.get(ExifTags.Base.DateTimeOriginal)


def image_orientation(path: Path) -> int:
    """Return the EXIF orientation by which `read_image` turns an image, 1 to 8."""
    if _is_hdf5(path):
        return UPRIGHT
    with _reading(path), Image.open(path) as image:
        return orientation_of(image)


def image_range(path: Path) -> ValueRange | None:
    """Return the range of values that `read_image` converts to 0 … 255; None for an image of 8 bits."""
    if _is_hdf5(path):
        return None
    header = _read_header(path, data := _read_bytes(path.parent, path.name))
    if header.format in (*JPEG, "AVIF") or tiff.is_plain_rgb(header):
        return None
    is_deep = _decode_any_depth(path, data).dtype != np.uint8
    return _range_of_folder(path.parent, path.suffix.lower()) if is_deep else None


def read_stored(path: Path) -> np.ndarray:
    """Decode an image as it is stored, with any depth: (H, W), or (H, W, C) in the order red, green, blue, alpha."""
    data = _read_bytes(path.parent, path.name)
    _read_header(path, data)
    image = _decode(path, data, cv2.IMREAD_UNCHANGED)
    return image if image.ndim == 2 else image[..., [2, 1, 0, 3][: image.shape[2]]]


def read_label(root: Path, ref: str, form: LabelForm = "ids") -> np.ndarray:
    """Decode a label image to the data set's raw ids, (H, W) uint8. It must be a PNG, as other formats may alter ids.

    Raises a UserError if it is missing, damaged, or not of the `form`:

    - "ids": one gray channel, or a palette of grays
    - "palette": an indexed image, of which the index is the id and the color is ignored (VIPER gives two classes one
      color), or one gray channel
    - "red": an image of several 16-bit channels, of which the first is the id (SYNTHIA)
    """
    data, path = _read_bytes(root, ref), root / ref
    header = _read_header(path, data)
    if header.format != "PNG":
        raise UserError(
            f"label image {path} is not a PNG but a {header.format}, which may have changed its ids: use the original "
            "file"
        )
    ids = _red_channel(path, data) if form == "red" else _gray_or_index(path, data, header, form)
    if ids.max(initial=0) > 255:
        raise UserError(f"label image {path} has id {ids.max()}, but ids are at most 255: is it the right file?")
    return ids.astype(np.uint8)


class Palette:
    """Checks that all indexed label images of a data set use the same color for each index.

    PNG optimizers reorder the palette of each image, so that an index alone does not tell the class.
    """

    def __init__(self) -> None:
        self._seen: dict[int, tuple[tuple[int, ...], Path]] = {}

    @property
    def colors(self) -> dict[int, tuple[int, ...]]:
        """The color of each index that has occurred in the images checked so far."""
        return {index: color for index, (color, _) in self._seen.items()}

    def check(self, root: Path, ref: str, ids: np.ndarray) -> None:
        """Raise a UserError if an index of a label image has another color than in the images before.

        `ids` is the image's content, as `read_label` returns it. An image without a palette always passes.
        """
        path = root / ref
        header = _read_header(path, _read_bytes(root, ref))
        if header.palette is None:
            return
        colors = np.frombuffer(header.palette.getdata()[1], np.uint8).reshape(-1, 3)
        for index in np.flatnonzero(np.bincount(ids.ravel(), minlength=256)[: len(colors)]).tolist():
            color = tuple(colors[index].tolist())
            known, first = self._seen.setdefault(index, (color, path))
            if color != known:
                raise UserError(
                    f"the palettes of the label images differ: index {index} is {known} in {first} and {color} in "
                    f"{path}, so the index cannot be the class id: use the original files, or save the ids as gray "
                    "values"
                )


def _is_hdf5(path: Path) -> bool:
    return path.suffix.lower() in HDF5_SUFFIXES


def _gray_or_index(path: Path, data: bytes, header: Image.Image, form: LabelForm) -> np.ndarray:
    """Read the gray values or indices of a PNG, which OpenCV would convert to colors."""
    try:
        header.verify()  # compares the checksums, which decoding does not
        image = Image.open(io.BytesIO(data))
        pixels = np.array(image)
    except (OSError, SyntaxError, ValueError) as error:  # what Pillow raises for damaged files
        raise _undecodable_error(path) from error
    if image.mode == "P":
        return _from_palette(path, pixels, image, form)
    if image.mode not in ("1", "L", "I", "I;16"):
        raise UserError(
            f"label image {path} stores colors (its mode is {image.mode}), but ids were expected, in one channel or as "
            "palette indices: use the original file"
        )
    depth = data[24]  # bits per pixel, in the header (PNG, section 11.2.2)
    return pixels // (255 // (2**depth - 1)) if depth in (2, 4) else pixels  # Pillow stretches these to 0 … 255


def _from_palette(path: Path, indices: np.ndarray, image: Image.Image, form: LabelForm) -> np.ndarray:
    """Read the ids of an indexed image. PNG optimizers may store gray images with a palette in any order."""
    colors = np.array(image.getpalette("RGB"), np.uint8).reshape(-1, 3)
    grays = colors[:, 0]
    is_gray = bool((colors == colors[:, :1]).all()) and indices.max(initial=0) < len(grays)
    times = np.unique(grays, return_counts=True)[1]
    shows_ids = is_gray and len(times) > 1 and (times > 1).sum() <= 1  # one gray may fill what is left of the palette
    if form == "ids" and shows_ids:
        return grays[indices]
    if form == "ids":
        raise UserError(
            f"label image {path} has a palette whose colors are not the ids as gray values: use the original file, or "
            "save the ids as gray values"
        )
    if shows_ids and (grays[indices] != indices).any():
        raise UserError(
            f"label image {path} has a palette of grays in another order, so that either its indices or its gray "
            "values may be the ids: save the ids as gray values"
        )
    return indices


def _red_channel(path: Path, data: bytes) -> np.ndarray:
    image = _decode(path, data, cv2.IMREAD_UNCHANGED)
    if image.ndim != 3 or image.dtype != np.uint16:
        raise UserError(
            f"label image {path} has shape {image.shape} and type {image.dtype}, but several channels of 16 bits "
            "were expected, with the class in the first one: is it the original file?"
        )
    return image[..., 2]  # OpenCV decodes to the order blue, green, red


def _read_header(path: Path, data: bytes) -> Image.Image:
    """Read an image's format, size and mode without decoding its pixels; UserError if it is truncated or too large."""
    _check_complete(path, data)
    with _reading(path):
        header = Image.open(io.BytesIO(data))
    tiff.check_layout(path, header)
    return header


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    """Turn the errors of Pillow into a UserError."""
    try:
        yield
    except Image.DecompressionBombError as error:
        raise UserError(
            f"{path} is too large to be a frame, with over {2 * (Image.MAX_IMAGE_PIXELS or 0) / 1e6:.0f} megapixels: "
            "make it smaller, or cut it into tiles, as `gdal_retile -ps 1024 1024 -targetDir tiles FILE` does"
        ) from error
    except (OSError, SyntaxError, ValueError) as error:
        raise _undecodable_error(path) from error


def _decode(path: Path, data: bytes, mode: int) -> np.ndarray:
    """Decode an image with OpenCV, whose channel order is BGR."""
    image = cv2.imdecode(np.frombuffer(data, np.uint8), mode) if data else None
    if image is None:
        raise _undecodable_error(path)
    return image


def _decode_jpeg(path: Path, data: bytes) -> np.ndarray:
    """Decode a JPEG to RGB. OpenCV gives the same pixels, but fills what is damaged with gray."""
    try:
        pixels: np.ndarray = ImageDecoder().decode(data)
    except Exception as error:  # the library has no narrower class
        raise UserError(
            f"image {path} is damaged: copy it again, or, if it looks right, save it again with an image editor"
        ) from error
    return pixels


def _decode_any_depth(path: Path, data: bytes) -> np.ndarray:
    """Decode to the file's own type of values: (H, W) if it is gray, else (H, W, 3) in the order blue, green, red."""
    return _decode(path, data, cv2.IMREAD_ANYCOLOR | cv2.IMREAD_ANYDEPTH)


def _to_8_bits(root: Path, ref: str, image: np.ndarray) -> np.ndarray:
    """Convert an image to uint8 by the range of values that the images of its folder use."""
    if image.dtype == np.uint8:
        return image
    path, in_archive = root / ref, split_ref(ref)[1] is not None
    values = (None if in_archive else _range_of_folder(path.parent, path.suffix.lower())) or value_range([image])
    if values is None:
        raise _undecodable_error(path)
    if values.clipped_share(image) > MAX_CLIPPED_SHARE:
        _warn_once(path.parent, values)
    return values.to_8_bits(image)


@lru_cache(maxsize=1024)
def _warn_once(folder: Path, values: ValueRange) -> None:
    _log.warning("some images in %s are brighter or darker than most, and are clipped: %s", folder, values)


@lru_cache(maxsize=1024)
def _range_of_folder(folder: Path, suffix: str) -> ValueRange | None:
    """Estimate the value range of a folder's images of more than 8 bits from a sample; one image may be too dark."""

    def deep_images() -> Iterator[np.ndarray]:
        for path in spread_evenly(files_with_suffix(folder, (suffix,)), RANGE_SAMPLE_IMAGES):
            try:
                image = _decode_any_depth(path, _read_bytes(folder, path.name))
            except UserError:  # reported when that image is read itself
                continue
            if image.dtype != np.uint8:
                yield image

    return value_range(deep_images())


def _undecodable_error(path: Path) -> UserError:
    way_out = f", or if it is a map, {tiff.ADVICE}" if path.suffix.lower() in tiff.SUFFIXES else ""
    return UserError(f"{path} is not an image that can be decoded: replace it{way_out}")


def _check_complete(path: Path, data: bytes) -> None:
    """Raise an error for a PNG or JPEG without its end marker."""
    if data.startswith(b"\x89PNG"):
        complete = data.rfind(b"IEND") >= 0
    elif data.startswith(b"\xff\xd8"):
        complete = data.rfind(b"\xff\xd9", _scan_start(data)) >= 0
    else:
        complete = len(data) > 0
    if not complete:
        raise UserError(f"image {path} is truncated ({len(data)} bytes): copy it again")


def _scan_start(data: bytes) -> int:
    """Find where the pixels of a JPEG begin, after its headers, which may contain a complete small JPEG."""
    position = 2
    while position + 4 <= len(data) and data[position] == 0xFF and data[position + 1] != 0xDA:
        position += 2 + int.from_bytes(data[position + 2 : position + 4], "big")
    return position


def read_original(root: Path, ref: str, is_label: bool) -> bytes:
    """Return the bytes of a frame or a label image, to be copied elsewhere; errors are those of `read_image`.

    A frame of more than 8 bits becomes a PNG of 8, because its brightness depends on the other frames of its folder.
    So does a frame in HDF5, without the other layers of its file.
    """
    data = _read_bytes(root, ref)
    may_be_deep = data.startswith((b"II", b"MM", HDF5_SIGNATURE)) or (
        data.startswith(b"\x89PNG") and data[24:25] == b"\x10"
    )
    return png_bytes(read_image(root, ref)) if may_be_deep and not is_label else data


def _read_bytes(root: Path, ref: str) -> bytes:
    file, member = split_ref(ref)
    path = root / file
    try:
        if member is None:
            return path.read_bytes()
        return _open_archive(str(path), path.stat().st_mtime_ns, os.getpid(), threading.get_ident()).read(member)
    except FileNotFoundError as error:
        raise UserError(f"{path} is missing: restore it, or run the download stage again") from error
    except OSError as error:
        raise UserError(f"{path} cannot be read ({error.strerror}): replace it, or check its permissions") from error
    except DAMAGED_ZIP as error:
        raise UserError(f"{path} is damaged or has no {member}: delete it and run the download stage again") from error


@lru_cache(maxsize=64)
def _open_archive(path: str, _changed: int, _process: int, _thread: int) -> zipfile.ZipFile:
    """Open a zip file once per process and thread, which must not share a handle; opening is slower than reading."""
    return zipfile.ZipFile(path)
