"""Finds the files of the pictures that labels were drawn on: in an export, in a folder of labels, or beside them."""

import io
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

from PIL import Image

from crossfade.core.errors import UserError
from crossfade.labels.exports import AnnotatedImage
from crossfade.labels.exports.annotations import ROBOFLOW_ENDING
from crossfade.labels.exports.tree import PictureFile
from crossfade.labels.files.paths import Picture, describe, list_pictures, match
from crossfade.media.folders import files_with_suffix
from crossfade.media.images import IMAGE_SUFFIXES
from crossfade.media.pictures.content import is_jpeg

_IS_FOLDER_OF_PICTURES = re.compile("(?:jpeg)?images?|imgs?", re.IGNORECASE).fullmatch


def pictures_of_images(place: Path, labels: Sequence[Picture], look_beside: bool) -> dict[str, PictureFile]:
    """Return {path of a label image: the photo of its name} for the folder `place`, or for images/ beside masks/."""
    taken = {label.path for label in labels}
    files = {path: place / path for path in list_pictures(place, IMAGE_SUFFIXES) if path not in taken}
    if look_beside and not files:
        files = _beside(place)
    photos = [photo for photo in map(describe, files) if _may_be_photo(photo)]
    try:
        pairs = match(photos, [label for label in labels if label.kind != "other"]) if photos and labels else {}
    except UserError:  # the photos are not those of the labels, and the user is told that these have no pictures
        return {}
    return {label: PictureFile.at(files[photo]) for photo, label in pairs.items()}


def pictures_of_export(place: Path, images: Mapping[str, AnnotatedImage]) -> dict[str, PictureFile]:
    """Return the pictures of the `images` of the export at `place`, by the same keys.

    The user may name the file or the folder of the annotations alone, which has the pictures beside it.
    """
    own = {key: image for key, image in images.items() if not image.picture or _may_be_photo(describe(image.picture))}
    found = {key: image.picture_file for key, image in own.items() if image.picture_file}
    if found or place.suffix.lower() == ".zip":
        return found
    files = [*_beside(place).values()]
    if place.is_file() and not any(image.frame for image in images.values()):  # extracted frames may count from 1
        files += files_with_suffix(place.parent, IMAGE_SUFFIXES)
    by_stem: dict[str, list[Path]] = defaultdict(list)
    for file in files:
        by_stem[ROBOFLOW_ENDING.sub("", file.stem)].append(file)
    for key, image in own.items():
        if len(by_stem[image.stem]) == 1:
            found[key] = PictureFile.at(by_stem[image.stem][0])
    return found


def inputs_beside(place: Path) -> list[Path]:
    """List what lies outside of the labels at `place`, and may hold their pictures.

    The loose images of the current folder are left out, because commands write their previews there.
    """
    if place.suffix.lower() == ".zip":
        return []
    has_loose = place.is_file() and not place.parent.samefile(Path.cwd())
    return _folders_beside(place) + (files_with_suffix(place.parent, IMAGE_SUFFIXES) if has_loose else [])


def is_image(picture: PictureFile) -> bool:
    """Return whether a file begins like an image, which the placeholder of a large file in git does not."""
    try:
        Image.open(Path(picture.where) if picture.is_on_disk else io.BytesIO(picture.read())).close()
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError):
        return False
    return True


def _may_be_photo(picture: Picture) -> bool:
    return picture.kind == "image" or (picture.kind == "label" and is_jpeg(picture.path))


def _folders_beside(place: Path) -> list[Path]:
    """List the folders called images/ or the like beside an export's file, and beside a folder such as labels/."""
    folder = (place.parent if place.is_file() else place).absolute()
    name = describe(f"{folder.name}/0")
    parents = [folder] * place.is_file() + [folder.parent] * (name.kind == "label" and not name.folder)
    return [each for parent in parents for each in sorted(parent.glob("*/")) if _IS_FOLDER_OF_PICTURES(each.name)]


def _beside(place: Path) -> dict[str, Path]:
    """List the files of `_folders_beside`, by their paths from the name of the folder on."""
    folders = _folders_beside(place)
    return {f"{each.name}/{path}": each / path for each in folders for path in list_pictures(each, IMAGE_SUFFIXES)}
