"""Decodes labels to ids, in whichever form they are stored."""

import json
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.data.label_space import IGNORE, NEAR_COLOR, NO_CLASS, UNPAINTED
from crossfade.data.rest import BACKGROUND
from crossfade.data.spelling import plain
from crossfade.labels.batches import by_batch
from crossfade.labels.classes.formats.frame_tables import FrameTables
from crossfade.labels.classes.id_table import IdTable, read_table
from crossfade.labels.masks.blended_colors import Survey, nearest, survey, unique_colors
from crossfade.labels.masks.exif_rotation import follow_stored_pixels
from crossfade.labels.masks.resized_copies import Fitter, annotated_size, is_of_copy
from crossfade.labels.masks.stored_values import ONE_CHANNEL, read_header, read_ids, read_pixels, read_values
from crossfade.labels.matches import Batch, Label, counted, short
from crossfade.media.images import image_orientation, image_size, read_image
from crossfade.media.orientation import UPRIGHT, is_sideways, upright

SAMPLED_LABELS = 20
"""Number of label images that are sampled to detect how all labels are encoded."""
GRAY_ID_LIMIT = 64
"""Gray values below this are class ids if the label also contains white, which then means "ignored".

In a black-and-white mask, with or without a middle gray, the values are colors instead.
"""
MAX_THIN_IDS = 16
"""If more ids than this occur only at borders, and lie between those of both sides, they are mixtures."""

_CHANNELS = ("red", "green", "blue")


@final
class LabelReader:
    """Reads the labels of one data set as ids.

    A label image may hold ids as gray values, as palette indices, or in one channel of a color image, as simulators
    store them. It may also hold one color for each class. Such colors, and the class names of an export, get ids in
    the order in which they are met, so `labels` is complete only after all labels have been read. So do the
    classes of several batches, which are joined by their names.

    Attributes:
        table: what the ids or colors mean; it may be replaced by a table that was guessed from the first labels.
        exports: the exports that the labels are drawn from.
        frame_tables: the tables of classes beside the labels, which give names to their ids or colors.
        batches: the reader of each batch, if the labels come in batches.
    """

    def __init__(self, labels: Sequence[Label], table: IdTable) -> None:
        self.table, self._labels = table, {label.path: label for label in labels}
        self.batches: dict[Batch, LabelReader] = {
            batch: LabelReader(own, read_table(batch.table) if batch.table else table)
            for batch, own in by_batch(labels).items()
        }
        annotations = [] if self.batches else [label.annotation for label in labels if label.annotation is not None]
        if 0 < len(annotations) < len(labels):
            raise UserError("some labels are images and others are annotations: export all of them in one format")
        self.exports = [*{id(export): export for export, _ in annotations}.values()]
        used = [region.name for _, image in annotations for region in image.regions]
        # Pixels outside all regions are background, which is ignored unless the label space has such a class.
        used += [BACKGROUND] if annotations else []
        used += [UNPAINTED + export.painted_rest for export in self.exports if export.painted_rest]
        self.frame_tables = FrameTables(() if annotations or self.batches else self._labels)
        used += self.frame_tables.names
        if len({*map(plain, self.frame_tables.names)}) >= IGNORE:
            place = min(self.frame_tables.files).parent
            raise UserError(
                f"the tables in {place} have more than 254 classes: give fewer names to the scene's objects"
            )
        self._ids = {name: k for k, name in enumerate({plain(name): name for name in dict.fromkeys(used)}.values())}
        self._fitter = Fitter()
        self._cleaned: dict[Path, tuple[bool, int, int]] = {}  # whether dithered, blended pixels, all pixels
        for reader in self.batches.values():
            self._joint_ids(reader, ())

    @property
    def given(self) -> list[Label]:
        """The labels that it reads."""
        return [*self._labels.values()]

    @property
    def assumptions(self) -> list[str]:
        """Notes for the user on what was done to the labels that have been read so far."""
        said = self._fitter.sentences()
        dithered, blended, pixels = np.sum([(0, 0, 0), *self._cleaned.values()], 0).tolist()
        if dithered:
            said.append(f"dithered colors in {counted(dithered, 'label')} count as the color of their region")
        if blended:
            said.append(
                f"ignored {blended} pixels ({blended / pixels:.1%}) of {counted(len(self._cleaned), 'label')}, whose "
                "colors are blended at the borders of regions, as by anti-aliasing or resizing"
            )
        return said

    @property
    def is_named(self) -> bool:
        """Whether the labels store colors or class names rather than ids, so that this reader assigns the ids."""
        return bool(self.batches or self.exports or self.frame_tables.files) or self._channel is None

    @property
    def labels(self) -> str:
        """The label mapping of the ids that `read` returns, in the form that `LabelSpace.table` takes."""
        return self.labels_by(self.table)

    def labels_by(self, table: IdTable) -> str:
        """Return the label mapping of the ids from `read`, as it would be with `table` in place of `self.table`."""
        if not self.is_named:
            return table.labels
        if self.batches:
            return json.dumps({str(k): name for name, k in self._ids.items()})
        colors = {f"#{color.hex()}": name for color, name in table.colors.items()}
        names = {name: colors.get(name) or table.renamed(name) for name in self._ids}
        for key, name in (self.frame_tables.common or {}).items():  # the user's list may name the colors otherwise
            if isinstance(key, tuple) and names.get(name) == name and not NO_CLASS.fullmatch(plain(name)):
                color = f"#{bytes(key[:3]).hex()}"
                names[name] = colors.get(color) or f"{name} {color}"
        return json.dumps({str(k): names[name] for name, k in self._ids.items()})

    def stored_as(self, k: int) -> str:
        """Return how the id `k` appears in the user's label files: as the number itself, a color, or a class name."""
        if k == IGNORE and self._cleaned:
            return "blended"
        return [*self._ids][k] if self.is_named and k < len(self._ids) else str(k)

    def read(self, path: Path, size: tuple[int, int]) -> np.ndarray:
        """Read a label as (H, W) uint8 ids of the mapping `labels`, rotated to match its frame of `size` (H, W).

        Raises:
            UserError: the label is damaged, has another size than its frame, or has an id that the table lacks.
        """
        label = self._labels[path]
        if self.batches:
            reader = self.batches[label.batch or Batch()]
            own = reader.read(path, size)
            return np.asarray(self._joint_ids(reader, np.flatnonzero(np.bincount(own.ravel())).tolist())[own])
        ids = self._decode(label, size)
        if not self.is_named:
            _check_not_blended(ids, path)
            ids = self.table.translate(ids, path)
        ids = upright(ids, self._orientation_for(label, (ids.shape[0], ids.shape[1]), size))
        shape = ids.shape[0], ids.shape[1]
        if shape != tuple(size) and (label.annotation is not None or is_of_copy(label, shape)):
            return self._fitter.fit(label, ids, size)
        _check_size(path, shape, size)
        return ids

    def is_plain(self, path: Path, size: tuple[int, int]) -> bool:
        """Return whether a label is a PNG of ids that needs no conversion; raises UserError if its size is wrong."""
        label = self._labels[path]
        if self.is_named:
            return False
        format_, mode, shape = read_header(path)
        if format_ != "PNG" or mode not in ONE_CHANNEL or self._orientation_for(label, shape, size) != UPRIGHT:
            return False
        if shape != tuple(size) and is_of_copy(label, shape):
            return False
        _check_size(path, shape, size)
        return True

    def sentences(self) -> list[str]:
        """Return notes for the user on how the labels are encoded, if not as plain ids, and on any rotation."""
        if self.batches:
            return [f"{short(batch.place)}: {each}" for batch, own in self.batches.items() for each in own.sentences()]
        said = []
        if tables := self.frame_tables.files:
            said.append(f"each label is read with its own table of classes, such as {short(min(tables))}")
        elif self._channel is None:
            said.append("the labels store a color for each class")
        elif self._colors is not None:
            is_gray = bool((self._colors == self._colors[:, :1]).all())
            said += [] if is_gray else [f"the labels store ids in their {_CHANNELS[self._channel]} channel"]
        if not self._exif_orientations:
            return said
        turned = sum(self._orientation_for(label, *self._shapes(label)) != UPRIGHT for label in self._exif_orientations)
        photos = f"the EXIF orientation rotates {len(self._exif_orientations)} of {len(self._labels)} labeled photos"
        if turned:
            said.append(f"{photos}; {counted(turned, 'label')} drawn on the unrotated photos had to be rotated, too")
        else:
            said.append(f"{photos}, and the labels show them upright")
        return said

    @cached_property
    def _colors(self) -> np.ndarray | None:
        """The distinct colors in a sample of the label images, (N, 3); None if these have only one channel."""
        files = [] if self.exports else spread_irregularly([*self._labels], SAMPLED_LABELS)
        colored = [unique_colors(read_pixels(file))[0] for file in files if read_header(file)[1] not in ONE_CHANNEL]
        return np.concatenate(colored) if colored else None

    @cached_property
    def _surveys(self) -> list[Survey]:
        """What a sample of the color-coded label images is like."""
        return [survey(read_pixels(file, True)) for file in spread_irregularly([*self._labels], SAMPLED_LABELS)]

    @cached_property
    def _channel(self) -> int | None:
        """The channel of a color image that holds the ids; None if each color is a class."""
        seen = self._colors
        if seen is None:
            return 0
        listed = self.table.colors
        if seen.any() and all(color.tobytes() in listed for color in seen if color.any()):
            return None
        used = np.flatnonzero(seen.any(0))
        if len(used) == 1 and used[0] > 0:  # A simulator's red channel lands here if it was saved in BGR order.
            return int(used[0]) if seen.max() < GRAY_ID_LIMIT else None
        values = np.unique(seen[:, 0])
        is_one_value = len(used) <= 1 or bool((seen == seen[:, :1]).all())
        return 0 if is_one_value and (values[-1] < 255 or (len(values) > 2 and values[1] < GRAY_ID_LIMIT)) else None

    def _joint_ids(self, batch: "LabelReader", shown: Sequence[int]) -> np.ndarray:
        """Return a (256,) lookup table for those ids of a batch that it names or that are `shown`."""
        table, lookup = batch.labels, np.full(256, IGNORE, np.uint8)
        spelling = {plain(name): name for name in self._ids}
        nameless = {str(k): f"id {k} of <{table}>" for k in shown}  # as `NAMELESS` reads it
        for k, name in (json.loads(table) if table.startswith("{") else nameless).items():
            if name is None:
                continue
            name = spelling.setdefault(plain(name), name)
            if self._ids.setdefault(name, len(self._ids)) >= IGNORE:
                where = ", ".join(str(short(each.place)) for each in self.batches)
                raise UserError(
                    f"the labels in {where} have more than {IGNORE} classes together: give each folder a list of "
                    "classes, with the same name for the same class"
                )
            lookup[int(k)] = self._ids[name]
        return lookup

    def _decode(self, label: Label, size: tuple[int, int]) -> np.ndarray:
        """Read a label's ids as they are stored, before any rotation."""
        if label.annotation is not None:
            export, image = label.annotation
            names = [entry.name for entry in export.class_list(background=True).classes]
            unpainted = len(names) if export.painted_rest else None
            names.append(f"{UNPAINTED}{export.painted_rest}")
            known = {plain(name): k for name, k in self._ids.items()}
            lookup = np.full(256, IGNORE, np.uint8)
            lookup[: len(names)] = [known.get(plain(name), IGNORE) for name in names]
            return np.asarray(lookup[export.draw(image, annotated_size(label) or size, True, unpainted)])
        if self.frame_tables.files:
            return self._decode_by_table(label.path)
        format_, mode, _ = read_header(label.path)
        if self._channel is not None and mode in ONE_CHANNEL:
            return read_ids(label.path, format_)
        pixels = read_pixels(label.path, self._channel is None)
        colors, places = unique_colors(pixels)
        if self._channel is not None:
            others = np.delete(colors, self._channel, 1)
            if others.any() and (colors != colors[:, :1]).any():
                raise UserError(
                    f"label image {label.path} stores colors, but other labels store ids: save all in the same form"
                )
            return np.asarray(colors[:, self._channel][places])
        return self._decode_colors(label.path, pixels, colors, places)

    def _decode_colors(self, path: Path, pixels: np.ndarray, colors: np.ndarray, places: np.ndarray) -> np.ndarray:
        """Give ids to the `unique_colors` of a label image. Dithered colors share one, and blended ones get none."""
        is_known = all(f"#{color.tobytes().hex()}" in self._ids for color in colors)
        own = None if is_known else survey(pixels)
        if own is None or not len(own.solid) or all(each.is_exact for each in (own, *self._surveys)):
            return np.asarray(self._ids_of(colors, path)[places])
        listed = np.frombuffer(b"".join([*self.table.colors, bytes(3)]), np.uint8).reshape(-1, 3)  # black is no class
        known, tolerance = listed, NEAR_COLOR * own.is_dithered
        for each in (*self._surveys, own):  # a class may be too thin in this image to have a region
            known = np.concatenate([known, each.solid[nearest(each.solid, known, tolerance) < 0]])
        found = nearest(colors, known, tolerance)
        used = np.unique(found[found >= 0])
        lookup = np.full(len(known) + 1, IGNORE, np.uint8)
        lookup[used] = self._ids_of(known[used], path)
        ids = np.asarray(lookup[found][places])
        self._cleaned[path] = own.is_dithered, int(np.count_nonzero(ids == IGNORE)), ids.size
        return ids

    def _ids_of(self, colors: np.ndarray, path: Path) -> np.ndarray:
        ids = [self._ids.setdefault(f"#{color.tobytes().hex()}", len(self._ids)) for color in colors[:256]]
        if len(self._ids) > IGNORE:
            raise UserError(
                f"label image {path} has too many colors to be classes: save the labels without lighting, "
                "anti-aliasing, resizing or lossy compression"
            )
        return np.array(ids, np.uint8)

    def _decode_by_table(self, path: Path) -> np.ndarray:
        """Read a label whose own table names its ids or colors."""
        table, known = self.frame_tables.of(path), {plain(name): k for name, k in self._ids.items()}
        stored = np.atleast_3d(read_values(path))
        if stored.shape[2] == 4 and any(isinstance(key, int) for key in table):  # ids of 32 bits, saved as four bytes
            stored = stored[..., :1] if (stored[..., 3] == 255).all() else np.ascontiguousarray(stored).view("<u4")
        codes = stored.astype(np.int64) @ 256 ** np.arange(stored.shape[2])
        values, first, places = np.unique(codes, return_index=True, return_inverse=True)
        by_color = {key[:3]: name for key, name in reversed([*table.items()]) if isinstance(key, tuple)}
        ids = np.empty(len(values), np.uint8)
        for k, pixel in enumerate(map(tuple, stored.reshape(codes.size, -1)[first].tolist())):
            # Only the alpha channel tells Isaac Sim's BACKGROUND from its UNLABELLED.
            name = table.get(pixel) or by_color.get(pixel[:3]) or table.get(pixel[0])
            if name is None:
                what = f"color {pixel}" if by_color and len(pixel) > 1 else f"id {pixel[0]}"
                raise UserError(f"label image {path} has the {what}, which the table beside it lacks: add it there")
            ids[k] = known[plain(name)]
        return np.asarray(ids[places].reshape(codes.shape))

    def _orientation_for(self, label: Label, shape: tuple[int, int], size: tuple[int, int]) -> int:
        """Return the EXIF orientation to apply to a label of `shape` so that it matches its frame of `size`."""
        orientation = UPRIGHT if label.photo is None else image_orientation(label.photo)
        if orientation == UPRIGHT:
            return UPRIGHT
        if is_sideways(orientation) and size[0] != size[1]:
            return orientation if shape == size[::-1] else UPRIGHT
        return orientation if self._follow_stored_pixels else UPRIGHT

    def _shapes(self, label: Label) -> tuple[tuple[int, int], tuple[int, int]]:
        """Return the (H, W) of a label as stored, and the (H, W) of its photo after EXIF rotation."""
        assert label.photo is not None
        size = image_size(label.photo)
        return read_header(label.path)[2] if label.annotation is None else label.annotation[1].size or size, size

    @cached_property
    def _exif_orientations(self) -> dict[Label, int]:
        orientations = {label: image_orientation(label.photo) for label in self._labels.values() if label.photo}
        return {label: orientation for label, orientation in orientations.items() if orientation != UPRIGHT}

    @cached_property
    def _ambiguous(self) -> list[Label]:
        """The labels whose photo has an EXIF rotation, and whose size does not reveal whether they need it too."""
        shapes = {label: self._shapes(label) for label in self._exif_orientations}
        return [
            label
            for label, (shape, size) in shapes.items()
            if shape == size and (size[0] == size[1] or not is_sideways(self._exif_orientations[label]))
        ]

    @cached_property
    def _follow_stored_pixels(self) -> bool:
        def pair(label: Label) -> tuple[np.ndarray, np.ndarray, int]:
            assert label.photo is not None
            photo = read_image(label.photo.parent, label.photo.name)
            return photo, self._decode(label, (photo.shape[0], photo.shape[1])), self._exif_orientations[label]

        follow = follow_stored_pixels(map(pair, spread_evenly(self._ambiguous, SAMPLED_LABELS)))
        if follow is None and self._ambiguous:
            raise UserError(
                f"the EXIF orientation turns {self._ambiguous[0].photo}, and neither size nor edges tell whether its "
                "label is turned too: if the labels show the photos upright, run `mogrify -auto-orient` on the photos, "
                "and otherwise `mogrify -orient top-left`"
            )
        return bool(follow)


def _check_size(path: Path, shape: tuple[int, int], size: tuple[int, int]) -> None:
    if shape != tuple(size):
        advice = "rotate it to match the frame" if shape == size[::-1] else "resize it to the frame's size"
        raise UserError(f"label image {path} is {shape[1]}x{shape[0]}, its frame {size[1]}x{size[0]}: {advice}")


def _check_not_blended(ids: np.ndarray, path: Path) -> None:
    """Raise a UserError for ids that were averaged at the borders, where a mixture looks like a third class."""
    if (
        np.count_nonzero(np.bincount(ids.ravel())) > MAX_THIN_IDS
        and survey(np.dstack([ids] * 3), 0).blends > MAX_THIN_IDS
    ):
        raise UserError(
            f"label image {path} has ids that are blended at the borders of regions: render the labels without "
            "anti-aliasing, and resize them only by nearest neighbors"
        )
