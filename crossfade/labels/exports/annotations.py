"""A tool-independent form of exported annotations: classes, images with regions, and their label images."""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, final

import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.core.validation import validated
from crossfade.data.label_space import IGNORE
from crossfade.data.rest import BACKGROUND, is_background, rest_name
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import ClassList
from crossfade.labels.exports.corrections import Drawing, Prediction, draw_corrected
from crossfade.labels.exports.shapes import Region, Size
from crossfade.labels.exports.tree import PictureFile, Tree, understanding, without_suffix
from crossfade.labels.exports.unlabeled import ignore_rough, paints_background

MAX_IMAGE_PIXELS = 1 << 28
"""Largest number of pixels of an image."""
SAMPLED_IMAGES = 24
"""Largest number of images that are drawn to describe an export."""
SMALLER_ON_TOP = "the smaller one wins"
"""The rule for overlaps in formats that store no order; it keeps an object visible on the larger region around it."""

ROBOFLOW_ENDING = re.compile(r"_(?:jpe?g|png|bmp|webp)\.rf\.[0-9a-zA-Z]{20,32}(?=\.\w+$|$)", re.IGNORECASE)
"""What Roboflow adds to the name of a picture."""

Color = tuple[int, int, int]


class StatedVideo(NamedTuple):
    """What an export says about an annotated video: the name of its file, and its number of frames, if it says that."""

    file: str
    length: int | None


@dataclass(frozen=True)
class AnnotatedImage:
    """The annotations of one picture.

    Attributes:
        name: the picture's name, with slashes, and without what the tool added to it. It may lack its suffix.
        size: (H, W), if the export states it.
        regions: from the bottom to the top, in formats that store an order.
        where: the file that holds the annotations, for messages.
        picture: the picture's path inside the export, if the export includes it.
        predictions: the masks that the person may have started from.
        frame: the name of the picture's video without its suffix, and its index in it, if the export states them.
        from_roboflow: whether the picture went through Roboflow, which resizes pictures by default.
        picture_file: the picture that was annotated, if the export includes it.
        rough: the boxes, lines and the like, which are not among `regions`.
        export: tells the exports in one folder apart, such as the rounds of labeling.
    """

    name: str
    size: Size | None
    regions: tuple[Region, ...] = field(repr=False)
    where: str
    picture: str | None = None
    predictions: tuple[Prediction, ...] = ()
    frame: tuple[str, int] | None = None
    from_roboflow: bool = False
    picture_file: PictureFile | None = field(default=None, compare=False, repr=False)
    rough: tuple[Region, ...] = field(default=(), repr=False)
    export: str = field(default="", compare=False, repr=False)

    @property
    def stem(self) -> str:
        """The picture's name without folders and suffix."""
        return without_suffix(self.name).rpartition("/")[2]


@dataclass(frozen=True)
class Annotations:
    """What a labeling tool exported.

    The methods' argument `background` decides about the pixels outside of all regions, and about regions that are
    called "background". If it is true, they belong to the class "background"; otherwise they are ignored.
    The module `unlabeled` has the exceptions.

    Attributes:
        format: the name of the format.
        path: the file or folder that was read.
        classes: the names of the classes, in the tool's order.
        colors: the colors that the tool shows them in, as far as the export states them.
        images: the images that have a region, or are known to show no object.
        overlaps: which region wins where several overlap; None in formats in which they cannot.
        left_out: {what was not read: how often it occurs}.
        videos: the videos that the `frame` of an image may name.
        warnings: what may be wrong with the annotations.
        lists: {the location of an export: the classes that it declares}, in formats that declare them.
    """

    format: str
    path: Path
    classes: tuple[str, ...]
    colors: Mapping[str, Color]
    images: tuple[AnnotatedImage, ...]
    overlaps: str | None
    left_out: Mapping[str, int]
    videos: Mapping[str, StatedVideo] = field(default_factory=dict)
    warnings: tuple[str, ...] = ()
    lists: Mapping[str, Set[str]] = field(default_factory=dict, compare=False, repr=False)

    @cached_property
    def used(self) -> list[str]:
        """The classes that have a region."""
        names = {plain(region.name) for image in self.images for region in image.regions}
        return [name for name in self.classes if plain(name) in names]

    @cached_property
    def painted_rest(self) -> str | None:
        """The class with regions that by its name may be the background."""
        return rest_name(self.used)

    @cached_property
    def _mostly_painted(self) -> dict[str, bool]:
        """Whether at least half of each export's images paint the background, so that its others are partial, too."""
        exports = defaultdict(list)
        for image in self.images:
            if image.size and image.regions:
                exports[image.export].append(image)
        samples = {export: spread_evenly(images, SAMPLED_IMAGES) for export, images in exports.items()}
        return {
            export: 2 * sum(self._paints_background(image, None) for image in sample) >= len(sample)
            for export, sample in samples.items()
        }

    def _paints_background(self, image: AnnotatedImage, size: Size | None) -> bool:
        with understanding(f"the annotation of {image.name} in {image.where}", self.format):
            return paints_background(image.regions, self.painted_rest, _resolve_size(image, size))

    def has_background(self) -> bool:
        """Return whether the export lists a class "background"."""
        return BACKGROUND in map(plain, self.classes)

    def class_list(self, background: bool = False) -> ClassList:
        """List the classes of the drawn label images. The id of a class is its position."""
        names = self._names(background)
        owners = {self.colors[name]: name for name in reversed(names) if name in self.colors}
        colors = {name: color for color, name in owners.items()}  # tools allow two classes of one color, lists do not
        entries = [{"name": name, "color": colors.get(name)} for name in names]
        return validated(ClassList, {"classes": entries}, str(self.path))

    def draw(
        self, image: AnnotatedImage, size: Size | None = None, background: bool = False, unpainted: int | None = None
    ) -> NDArray[np.uint8]:
        """Draw a label image, (H, W) uint8, with the ids of `class_list` and 255 for ignored pixels.

        `size` is the (H, W) of the picture. Raises a UserError if the export states another size, if neither is known,
        or if a region is damaged. `unpainted` is the id of what is left where `painted_rest` is painted.
        """
        if unpainted is None and is_background(self.painted_rest or ""):
            unpainted = IGNORE
        return self._draw(image, size, background, unpainted).label

    def _draw(
        self, image: AnnotatedImage, size: Size | None, background: bool, unpainted: int | None = None
    ) -> Drawing:
        size = _resolve_size(image, size)
        ids = {plain(name): k for k, name in enumerate(self._names(background))}

        def id_of(name: str) -> int:
            return ids.get(plain(name), IGNORE)

        if unpainted is None or not (self._mostly_painted.get(image.export) or self._paints_background(image, size)):
            unpainted = id_of(BACKGROUND)
        with understanding(f"the annotation of {image.name} in {image.where}", self.format):
            regions = list(image.regions)
            if self.overlaps == SMALLER_ON_TOP:  # shapes are computed twice, so that only one is in memory at a time
                regions.sort(key=lambda region: -np.count_nonzero(region.shape(size).mask))
            drawn = Drawing(np.full(size, unpainted, np.uint8), 0, None)
            if self._may_be_corrected(image):
                drawn = draw_corrected(regions, image.predictions, drawn.label, id_of)
            else:
                for region in regions:
                    region.shape(size).paint(drawn.label, id_of(region.name))
            if image.rough:
                ignore_rough(drawn.label, image.rough, regions, id_of)
        return drawn

    def _may_be_corrected(self, image: AnnotatedImage) -> bool:
        is_told = bool(image.predictions) or self.overlaps != SMALLER_ON_TOP  # such formats record no edits
        return is_told and any(region.origin != "drawn" for region in image.regions)

    def sentences(self, background: bool = False) -> list[str]:
        """Return notes for the user on what was read, what was assumed, and what was left out."""
        names = ", ".join(self.used) or "none"
        count = f"{len(self.images)} annotated image{'s' * (len(self.images) != 1)}"
        rest = "are background" if background else "are ignored"
        if background and (painted := self.painted_rest):
            where = "only in images in which"
            if partial := [export for export, is_painted in self._mostly_painted.items() if is_painted]:
                some = f" of {', '.join(partial)}" if len(partial) < len(self._mostly_painted) else ""
                where = f"in all images{some}, since"
            rest = f"are ignored {where} '{painted}' is painted outside of objects"
            rest += "" if is_background(painted) else ", unless another class is the background"
        lines = [f"{self.path} is in the format {self.format}, and has {count} with these classes: {names}."]
        lines.append(f"Pixels without an annotation {rest}.")
        if self.overlaps:
            lines[-1] += f" Where regions overlap, {self.overlaps}."
        if empty := [image.name for image in self.images if not image.regions]:
            lines.append(f"Images without an object, taken for finished: {len(empty)}, first {empty[0]}.")
        if rough := Counter(region.name or "no class" for image in self.images for region in image.rough):
            lines.append(f"Pixels under boxes, lines and the like are ignored ({_format_counts(rough)}).")
        if self.left_out:
            lines.append(f"Left out: {_format_counts(self.left_out)}.")
        return lines + [f"warning: {each}" for each in self.warnings] + self._describe_corrections()

    def _describe_corrections(self) -> list[str]:
        """Say which predictions the masks were compared with, and how many pixels stay undecided."""
        images = [image for image in self.images if image.size and self._may_be_corrected(image)]
        sample = spread_evenly(images, SAMPLED_IMAGES)
        drawn = [(image, *self._draw(image, None, False)[1:]) for image in sample]
        files = dict.fromkeys(prediction.where for _, _, prediction in drawn if prediction)
        lines = [f"Corrections are what differs from the predicted masks in {', '.join(files)}."] if files else []
        among = f" of {len(sample)} sampled images" if len(sample) < len(images) else ""
        advice = {
            True: "two classes were painted over them: erase the wrong one there",
            False: "two edited masks overlap there, and the export does not say which is the correction: move the "
            "export into the folder that `crossfade pick` wrote, or erase the wrong mask there",
        }
        for is_compared, text in advice.items():
            counts = {image.name: count for image, count, used in drawn if count and bool(used) == is_compared}
            if counts:
                lines.append(
                    f"warning: {sum(counts.values())} pixels{among} are ignored, first in {min(counts)}; {text}"
                )
        return lines

    def _names(self, background: bool) -> list[str]:
        names = [name for name in self.classes if background or plain(name) != BACKGROUND]
        return [*names, BACKGROUND] if background and not self.has_background() else names


@final
class Collector:
    """Collects the classes and annotated images while the files of a labeling tool, such as CVAT, are read.

    It also validates them in the ways that do not depend on the file format.
    """

    def __init__(
        self, tree: Tree, format_: str, overlaps: str | None, search: bool = True, file_each: bool = False
    ) -> None:
        """Start collecting the annotations of the files in `tree`.

        Without `search`, an image file is looked up only at the path that the format prescribes. With `file_each`,
        every image has a file of its own, so an export is a folder and not a file.
        """
        self._file_each = file_each
        self.tree, self.format, self.overlaps, self.search = tree, format_, overlaps, search
        self.left_out: Counter[str] = Counter()
        self.videos: dict[str, StatedVideo] = {}
        self.warnings: list[str] = []
        self._classes: dict[str, str] = {}
        self._colors: dict[str, Color] = {}
        self._lists: dict[str, set[str]] = {}
        self._images: dict[str, AnnotatedImage] = {}

    def add_class(self, name: str, color: Color | None = None, listed_for: str | None = None) -> None:
        """Declare a class. Names that differ only in case, spaces and punctuation are one class.

        `listed_for` is the location of the export whose list of classes has it.
        """
        if listed_for is not None:
            self._lists.setdefault(listed_for, set()).add(name)
        first = self._classes.setdefault(plain(name), name)
        if color is not None:
            self._colors.setdefault(first, color)

    def add_image(
        self,
        name: str,
        size: Size | None,
        regions: Sequence[Region],
        file: str,
        original: str | None = None,
        predictions: Sequence[Prediction] = (),
        frame: tuple[str, int] | None = None,
        embedded: PictureFile | None = None,
        is_finished: bool | None = None,
    ) -> None:
        """Add the regions that `file` has for the image `name`; `original` is its name before the tool renamed it.

        An empty image is left out unless it `is_finished`, because tools also list those that nobody has worked on.
        With None, it is finished if the whole export is known to be.
        `embedded` is the picture, if `file` itself holds it.
        """
        rough = tuple(region for region in regions if region.is_rough)
        regions = [region for region in regions if not region.is_rough]
        if not regions and (rough or not (self.tree.is_finished if is_finished is None else is_finished)):
            self.left_out["images without a polygon or mask"] += 1
            return
        for region in regions:
            self.add_class(region.name)
        picture = self.tree.picture(_relative(name), file) if self.search else self.tree.picture_at(name)
        known = _relative(original or name)
        if picture is not None:  # its folders tell train/1.jpg from val/1.jpg
            known = _relative(f"{picture.rpartition('/')[0]}/{known.rpartition('/')[2]}")
        key = without_suffix(known)
        if key in self._images and not regions:
            return
        if key in self._images and self._images[key].regions:
            raise UserError(
                f"{known} is annotated twice, in {self._images[key].where} and in {self.tree.where(file)}: remove one "
                "of the two annotations, or name a single file"
            )
        source = embedded if picture is None else self.tree.picture_file(picture)
        where, from_roboflow = self.tree.where(file), bool(ROBOFLOW_ENDING.search(known))
        export = (file.rpartition("/")[0] or ".") if self._file_each else file
        self._images[key] = AnnotatedImage(
            known, size, (*regions,), where, picture, (*predictions,), frame, from_roboflow, source, rough, export
        )

    def result(self) -> Annotations:
        """Return the collected `Annotations`; raises UserError if they have no regions, or too many classes."""
        path = self.tree.path
        if not self._images or (self.left_out and not any(image.regions for image in self._images.values())):
            raise UserError(
                f"{path} is in the format {self.format}, but has no polygons or masks "
                f"({_format_counts(self.left_out) or 'it is empty'}): label the images with polygons or a brush, "
                "save, and export them again"
            )
        if len(self._classes) >= IGNORE:
            raise UserError(
                f"{path} has {len(self._classes)} classes: merge or remove some, so that at most 254 remain"
            )
        classes, images = tuple(self._classes.values()), _strip_roboflow_suffixes(list(self._images.values()))
        details = dict(self.left_out), self.videos, (*self.warnings,), self._lists
        return Annotations(self.format, path, classes, self._colors, images, self.overlaps, *details)


def parse_color(text: object) -> Color | None:
    """Read a color such as "#80ff00"; None for anything else."""
    if not isinstance(text, str) or not re.fullmatch("#[0-9a-fA-F]{6}", text):
        return None
    red, green, blue = bytes.fromhex(text[1:])
    return red, green, blue


def stated_size(height: str | float | None, width: str | float | None) -> Size | None:
    """Read the size that an export states. Tools write null or 0 for a picture that they could not open."""
    size = int(height or 0), int(width or 0)
    return size if min(size) > 0 else None


def _resolve_size(image: AnnotatedImage, size: Size | None) -> Size:
    if size is not None and image.size is not None and tuple(size) != image.size:
        raise UserError(
            f"{image.where} annotates {image.name} at {image.size[1]}x{image.size[0]} pixels, but the picture has "
            f"{size[1]}x{size[0]}: use the pictures that were annotated"
        )
    size = size or image.size
    if size is None:
        raise UserError(f"{image.where} does not state the size of {image.name}, and that picture is missing: add it")
    if size[0] * size[1] > MAX_IMAGE_PIXELS:
        raise UserError(
            f"{image.where} states {size[1]}x{size[0]} pixels for {image.name}, which is too many: correct the size"
        )
    return size[0], size[1]


def _strip_roboflow_suffixes(images: list[AnnotatedImage]) -> tuple[AnnotatedImage, ...]:
    """Remove the endings that Roboflow adds to names, unless they tell augmented copies of one picture apart."""
    names = [ROBOFLOW_ENDING.sub("", image.name) for image in images]
    if len(set(map(without_suffix, names))) < len(names):
        return tuple(images)
    return tuple(replace(image, name=name) for image, name in zip(images, names, strict=True))


def _relative(name: str) -> str:
    """Turn a POSIX or Windows path into a safe relative one, without a drive or ".."."""
    return "/".join(part for part in re.split(r"[/\\]", name) if part.strip(".") and not part.endswith(":"))


def _format_counts(counts: Mapping[str, int]) -> str:
    return "; ".join(f"{what}: {count}" for what, count in counts.items())
