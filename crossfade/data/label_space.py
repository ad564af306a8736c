"""Label spaces: ordered lists of classes with colors, and label mappings from the ids of data sets to these classes.

Each built-in label space is a JSON file in `label_spaces/`: {"classes": [{"name", "color"}, …], "unscored": [class
name, …] (optional), "from": {mapping's name: {"<id>": class name, or null = ignored, …}}}. The code and the options
call a label mapping a "table". An id that it does not list is an error.

A mapping can also be the user's own, given as the JSON text of {"<id>": class name, or a color such as "#804080"}. Its
classes are matched by name, regardless of case and punctuation, and also by their names in the label spaces that this
one has mappings from. User-defined label spaces are built in crossfade/labels/classes/class_list.py.
"""

import colorsys
import difflib
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import product
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import read_json
from crossfade.data.palette import distinct_colors
from crossfade.data.rest import BACKGROUND, is_background, rest_name
from crossfade.data.spelling import plain

IGNORE = 255
"""The ignore index: pixels with this id are excluded from all losses and metrics."""

LARGEST_UNKNOWN_SHARE = 1e-3
"""Largest share of the pixels of a color-coded label image whose color belongs to no class."""

NEAR_COLOR = 3
"""Dithering and rounding change a channel of a class's color by at most this much."""

VOID = re.compile("unlabell?ed|void|ignored?")
"""Matches names of classes that are never trained on; "background" is not one, as it may be a real class."""

NO_CLASS = re.compile("background|unlabell?ed|void|ignored?|000000")
"""What tools call pixels without a class, which many paint black; they are ignored unless a label space has such a
class."""

CATCH_ALL_NAMES = re.compile("background|others?")
"""Matches the plainest names of a catch-all class; `rest_class` knows more."""

OWN = "own"
"""The name of the mapping for labels that use the ids of the label space itself."""

POSITIONS = "positions"
"""The name of the mapping for labels that a model has written, whose ids are the positions of the classes."""

NAMELESS = re.compile(r"id (\d+) of <(.+)>")
"""What a user's mapping has in place of a class name that only the label space knows: an id of another mapping."""

UNPAINTED = "unpainted beside "
"""With a class name behind it, what a mapping calls the pixels that are left where a person has painted that class.
They are ignored if it is the background. Only the label space knows that, since `other` may also be an object."""

FOLDER = Path(__file__).parent / "label_spaces"


@dataclass(frozen=True)
class LabelSpace:
    """An ordered list of classes.

    Attributes:
        name: name of its file.
        classes: names of the classes; the id of a class is its position.
        colors: (K, 3) uint8 RGB.
        tables: {name of a label mapping: {id: class id, or 255 = ignored}}.
        unscored: classes that are trained on but left out of the mean IoU; confusing their pixels with another class
            still counts as an error of that class.
        also: the user's synonyms of classes, as {normalized name: class id, or 255 = ignored}.
        phrases: {class name: its description or name, and its synonyms, as the user wrote them}, for the classes that
            have more than a name.
        uncolored: the ids of the classes whose color nobody has chosen.
    """

    name: str
    classes: tuple[str, ...]
    colors: np.ndarray = field(compare=False)
    tables: dict[str, dict[int, int]]
    unscored: tuple[str, ...] = ()
    also: Mapping[str, int] = field(default_factory=dict)
    phrases: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    uncolored: frozenset[int] = field(default=frozenset(), compare=False, repr=False)

    @cached_property
    def overlay_colors(self) -> np.ndarray:
        """Colors (K, 3) that are easy to tell apart; `colors` cannot be, because they also decode label images."""
        return distinct_colors(self.colors, {*range(len(self.classes))} - self.uncolored)

    def with_names(self, names: Mapping[str, str]) -> "LabelSpace":
        """Return a copy in which labels may also have these names; `names` is {other name: class name}."""
        return replace(self, also={**self.also, **{plain(name): self.classes.index(to) for name, to in names.items()}})

    def id_of(self, name: str | None) -> int:
        """Find a class by its name in any spelling, or by a synonym that the user wrote; 255 if there is none.

        Unlike `names`, it does not take another data set's `person` for a part of `background`.
        """
        if name in self.classes:
            return self.classes.index(name)
        spellings = ({*map(plain, (own, *self.phrases.get(own, ())[1:]))} for own in self.classes)
        return next((k for k, known in enumerate(spellings) if name is not None and plain(name) in known), IGNORE)

    @property
    def added(self) -> list[str]:
        """The classes that `with_classes` has appended."""
        return [name for name, phrases in self.phrases.items() if not phrases]

    def with_classes(self, names: Sequence[str]) -> "LabelSpace":
        """Return a copy that ends with those of some classes that it lacks. No teacher reads their names."""
        new = [*{plain(name): name for name in names if self.id_of(name) == IGNORE}.values()]
        if not new:
            return self
        ids = range(len(self.classes), len(self.classes) + len(new))
        colors = distinct_colors(np.pad(self.overlay_colors, ((0, len(new)), (0, 0))), range(ids.start))
        own = self.tables.get(OWN, {})
        free = (k for k in range(ids.start, IGNORE) if k not in own)
        return replace(
            self,
            classes=(*self.classes, *new),
            colors=np.concatenate([self.colors, colors[ids.start :]]),
            tables=self.tables | {OWN: own | dict(zip(free, ids, strict=False))},
            also={**self.also, **dict(zip(map(plain, new), ids, strict=True))},
            phrases={**self.phrases, **dict.fromkeys(new, ())},
        )

    @cached_property
    def names(self) -> dict[str, int]:
        """The class id (255 = ignored) of every normalized name and hex color, including names from related spaces."""
        names = {color.tobytes().hex(): k for k, color in enumerate(self.colors)}
        names |= {plain(name): k for k, name in enumerate(self.classes)} | dict(self.also)
        for title in self.tables.keys() & {*label_space_names()} - {self.name}:
            other = load_label_space(title)
            theirs = {plain(name): self.tables[title].get(k, IGNORE) for k, name in enumerate(other.classes)}
            names |= {name: k for name, k in theirs.items() if names.get(name, IGNORE) == IGNORE}
        return names

    @cached_property
    def background(self) -> int:
        """The id of the class that takes the background of labels, by whichever name; 255 if that is ignored."""
        return self.names.get(BACKGROUND, self.id_of(rest_name(self.classes)))

    def backgrounds_among(self, names: Iterable[str | None]) -> set[str]:
        """Return the names in a user's mapping that no class has, and that stand for the background."""
        own = [name for name in names if name and not name.startswith(UNPAINTED)]
        found, rest = {*filter(is_background, own)}, rest_name([name for name in own if not is_background(name)])
        if rest and plain(rest) != "unknown" and self.background != IGNORE:  # it may as well mean "cannot tell"
            found.add(rest)
        return {name for name in found if plain(name) not in self.names}

    def own_table(self, table: Mapping[str, str | None], where: str) -> dict[int, int]:
        """Convert a user's label mapping {"<id>": class name, or null = ignored} to {id: class id, or 255 = ignored}.

        Raises a UserError that suggests the nearest class if a name is unknown; `where` names the mapping in it.
        """
        known, lacking, backgrounds = {}, [], self.backgrounds_among(table.values())
        background = None if self.background == IGNORE else self.classes[self.background]
        for key, name in table.items():
            if name in backgrounds:
                name = background
            elif name and name.startswith(UNPAINTED):
                painted = self.names.get(plain(name.removeprefix(UNPAINTED)), self.background)
                name = None if painted == self.background else background
            if nameless := NAMELESS.fullmatch(name or ""):
                k = self.map(np.array([int(nameless[1])], np.uint8), nameless[2], "without a list of classes")[0]
                name = None if k == IGNORE else self.classes[k]
            if both := re.fullmatch(r"(.+) (#[0-9a-f]{6})", name or ""):  # the color counts if the name is unknown
                name = both[2] if plain(both[1]) not in self.names and plain(both[2]) in self.names else both[1]
            if name is not None and plain(name) not in self.names:
                name = self._near_color(name) or name
            if name is None or plain(name) in self.names:
                known[key] = name
            elif NO_CLASS.fullmatch(plain(name)):
                known[key] = None
            elif not name.startswith("#"):  # a color that no class has may be in files that are not used
                lacking.append(name)
        if lacking:
            near = self.synonym(lacking[0]) or self._nearest_class(lacking[0])
            hint = f"; did you mean '{near}'?" if near else "."
            others = f" Also unknown: {', '.join(lacking[1:])}." if lacking[1:] else ""
            way = ". Add such names to `also` of a class, or to `ignored`, in its list" if OWN in self.tables else ""
            known_ones = ", ".join(self.classes)
            raise UserError(
                f"'{lacking[0]}' in {where} is not a class of {self.name}{hint}{others} It has: {known_ones}{way}"
            )
        return class_ids(known, self.names, where)

    def synonym(self, name: str) -> str | None:
        """Return the class of this label space that corresponds to the class `name` of a built-in one, or None."""
        for other in map(load_label_space, label_space_names()):
            theirs = other.names.get(plain(name), IGNORE)
            if theirs != IGNORE:
                same = {k: other.names.get(plain(own)) for k, own in enumerate(self.classes)}
                mapped = other.tables.get(self.name) or same
                for k, own in enumerate(self.classes):
                    if mapped.get(k) == theirs:
                        return own
        return None

    def _near_color(self, name: str) -> str | None:
        """Return the class of a color such as "#804080" that is almost its own, unless another class is as near."""
        if not re.fullmatch("#[0-9a-f]{6}", name) or NO_CLASS.fullmatch(plain(name)):
            return None
        color = np.array([*bytes.fromhex(name[1:])])
        near = np.flatnonzero(np.abs(self.colors - color).max(1) <= NEAR_COLOR)
        return self.classes[near[0]] if len(near) == 1 else None

    def _nearest_class(self, name: str) -> str | None:
        near = difflib.get_close_matches(plain(name), self.names, n=1)
        return next((own for own in self.classes if near and self.names[near[0]] == self.names[plain(own)]), None)

    def table(self, ids: str) -> np.ndarray:
        """Return the label mapping named `ids` as a (256,) uint8 lookup table; ignored and unlisted ids give 255."""
        lookup = np.full(256, IGNORE, np.uint8)
        for raw, mapped in self._mapping(ids).items():
            lookup[raw] = mapped
        return lookup

    def map(self, label: np.ndarray, ids: str, where: str) -> np.ndarray:
        """Map a label's raw ids, (H, W) uint8, to class ids, with 255 for ignored pixels.

        `ids` names the label mapping. An id that it does not list raises a UserError, which names the file `where`.
        """
        mapped: np.ndarray = self.table(ids)[label]
        if (mapped == IGNORE).any():
            unknown = np.setdiff1d(np.unique(label), [*self._mapping(ids), IGNORE])
            if unknown.size:
                raise self._unknown_label_error(int(unknown[0]), ids, where)
        return mapped

    def ids_of_colors(self, image: np.ndarray, where: str) -> np.ndarray:
        """Convert a color-coded label image, (H, W, 3) uint8 RGB, to class ids, (H, W) uint8.

        A few pixels of unknown colors are ignored (255); more than one in a thousand are a UserError, which names the
        file, `where`.
        """
        codes = image.astype(np.int32) @ np.array([1 << 16, 1 << 8, 1], np.int32)
        known = self.colors.astype(np.int32) @ np.array([1 << 16, 1 << 8, 1], np.int32)
        order = np.argsort(known)
        position = np.searchsorted(known, codes, sorter=order).clip(max=len(known) - 1)
        found = order[position]
        unknown = known[found] != codes
        if unknown.mean() > LARGEST_UNKNOWN_SHARE:
            color = tuple(int(c) for c in image[unknown][0])
            raise UserError(
                f"label image {where}: {100 * unknown.mean():.1f} % of its pixels have colors that no class of "
                f"'{self.name}' has, first {color}: is it the original file, not resized or compressed?"
            )
        return np.where(unknown, np.uint8(IGNORE), found.astype(np.uint8))

    @property
    def renumbers(self) -> bool:
        """Whether the user's ids differ from the positions of the classes, as when the id 0 is void."""
        written = (*range(len(self.classes)), IGNORE)
        return OWN in self.tables and any(self.tables[OWN].get(k, IGNORE) != k for k in written)

    def knows(self, ids: str) -> bool:
        """Return whether this label space can convert labels that use the label mapping named `ids`."""
        try:
            return bool(self._mapping(ids))
        except UserError:
            return False

    def _unknown_label_error(self, label: int, ids: str, where: str) -> UserError:
        """Make the error for an id or a color of a label image that belongs to no class."""
        color = json.loads(ids).get(str(label)) if ids.startswith("{") else None
        if color is not None:
            values, file = ", ".join(map(str, bytes.fromhex(color[1:]))), where.rpartition("!")[2]
            return UserError(
                f"label image {file} has the color {color} ({values}), which no class of '{self.name}' has: give it to "
                f"a class, as in `{self.classes[0]}, {values}` in a list of classes"
            )
        if ids == OWN and OWN in self.tables:
            known = ", ".join(map(str, sorted(self.tables[OWN])))
            return UserError(
                f"label image {where} has id {label}, which no class of '{self.name}' has (it has {known}): add it to "
                "a class or to `ignored`, or choose another label mapping"
            )
        return UserError(
            f"label image {where} has id {label}, which the label mapping '{ids}' of label space '{self.name}' does "
            "not list: correct the image, or choose the right label mapping"
        )

    def _mapping(self, ids: str) -> dict[int, int]:
        if ids == POSITIONS:
            return {k: k for k in range(len(self.classes))}
        if ids.startswith("{"):
            return self.own_table(json.loads(ids), "the class list of the labels")
        if ids == OWN and ids not in self.tables and self.name in self.tables:
            return self.tables[self.name]
        if ids not in self.tables and OWN in self.tables:
            return self.own_table(published_table(ids), f"the label mapping '{ids}'")
        if ids not in self.tables:
            raise UserError(
                f"label space '{self.name}' has no mapping from the ids of '{ids}' (it has: "
                f"{', '.join(sorted(self.tables))}): choose another label space for the pair, or list its classes in "
                "`label_spaces` of params.yaml"
            )
        return self.tables[ids]


def class_ids(table: Mapping[str, str | None], names: Mapping[str, int], where: str) -> dict[int, int]:
    """Convert a label mapping {"<id>": class name, or null = ignored} to {id: class id, or 255 = ignored}.

    `names` are {normalized name: class id} of a label space. Raises a UserError if an id is not a number from 0 to 255
    or occurs twice, or if a class is unknown; `where` names the mapping in the message.
    """
    ids: dict[int, int] = {}
    for key, name in table.items():
        if not (key.isascii() and key.isdecimal() and int(key) < 256):
            raise UserError(f"{where} has the id '{key}', but ids are numbers from 0 to 255: correct it")
        if int(key) in ids:
            raise UserError(f"{where} has the id {int(key)} twice: remove one of them")
        if name is not None and plain(name) not in names:
            raise unknown_name(f"class in {where}", str(name), names)
        ids[int(key)] = IGNORE if name is None else names[plain(name)]
    return ids


def class_colors(num_classes: int) -> np.ndarray:
    """Make distinct colors by class id: (256, 3) uint8, black for ignored pixels."""
    table = np.zeros((256, 3), np.uint8)
    for k in range(num_classes):
        table[k] = np.round(255 * np.array(colorsys.hsv_to_rgb((k * 0.618) % 1.0, 0.75, 0.6 + 0.4 * (k % 2))))
    return table


def usual_colors(names: Sequence[str], taken: Iterable[Sequence[int]] = ()) -> np.ndarray:
    """Choose colors for classes, (K, 3) uint8: those that built-in label spaces have for their names, or new ones.

    The label space that has most of the names is preferred, and then Cityscapes, whose colors simulators use. All
    colors differ from each other and from those in `taken`.
    """
    wanted = [plain(name) for name in names]

    def nearness(space: LabelSpace) -> tuple[int, bool]:
        return len({*wanted} & {*map(plain, space.classes)}), space.name == "cityscapes19"

    colors: dict[str, np.ndarray] = {}
    for space in sorted(map(load_label_space, label_space_names()), key=nearness):
        colors |= {plain(name): space.colors[k] for k, name in enumerate(space.classes)}
    free, used, chosen = class_colors(IGNORE), {tuple(color) for color in taken}, []
    spare = np.array([*product(range(31, 256, 28), repeat=3)], np.uint8)  # `taken` may hold all of `free`
    for k, name in enumerate(wanted):
        choices = np.concatenate([np.stack([colors.get(name, free[k]), free[k]]), free, spare])
        chosen.append(next(color for color in choices if tuple(color.tolist()) not in used))
        used.add(tuple(chosen[-1].tolist()))
    return np.stack(chosen)


@cache
def published_table(ids: str) -> dict[str, str | None]:
    """Return the built-in label mapping named `ids` as {"<id>": class name, or None = ignored}.

    The names are those of the built-in label space that distinguishes the most of these ids. An unknown mapping raises
    a UserError.
    """
    spaces = [load_label_space(name) for name in label_space_names()]
    known = {OWN, *(table for space in spaces for table in space.tables)}
    if ids not in known - {OWN}:
        raise unknown_name("label mapping", ids, known)
    finest = max(spaces, key=lambda space: len({*space.tables.get(ids, {}).values()}))
    return {str(k): None if to == IGNORE else finest.classes[to] for k, to in finest.tables[ids].items()}


def label_space_names() -> list[str]:
    """List the names of the built-in label spaces, sorted."""
    return sorted(path.stem for path in FOLDER.glob("*.json"))


def load_label_space(name: str) -> LabelSpace:
    """Read the label space of this name; UserError if there is none."""
    path = FOLDER / f"{name}.json"
    if not path.exists():
        raise unknown_name("label space", name, label_space_names())
    raw = read_json(path)
    classes = tuple(entry["name"] for entry in raw["classes"])
    names = {plain(name): k for k, name in enumerate(classes)}
    tables = {name: class_ids(table, names, f"label mapping '{name}' in {path}") for name, table in raw["from"].items()}
    colors = np.array([entry["color"] for entry in raw["classes"]], np.uint8)
    return LabelSpace(name, classes, colors, tables, tuple(raw.get("unscored", ())))
