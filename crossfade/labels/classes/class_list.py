"""The user's own classes: names, with the ids and colors that they have in label images.

A project holds such a list in params.yaml (`label_spaces`) or in a file. `read_classes` is the one reader of these
files for all commands; docs/reference/formats.md lists the forms that it reads.
"""

import os
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Self

import numpy as np
from pydantic import Field, field_validator, model_validator

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded, read_json
from crossfade.core.text import read_text
from crossfade.core.validation import Section, validated
from crossfade.core.yaml_files import parse
from crossfade.data.label_space import IGNORE, OWN, VOID, LabelSpace, label_space_names, load_label_space, usual_colors
from crossfade.data.spelling import plain
from crossfade.labels.classes.formats.frame_tables import first_frame_table, with_other_frames
from crossfade.labels.classes.formats.structured import KEYS, from_structure
from crossfade.labels.classes.formats.table import Entry
from crossfade.labels.classes.formats.text import from_text
from crossfade.labels.classes.formats.typed import from_typed, several
from crossfade.labels.files.paths import describe
from crossfade.media.folders import is_hidden

CLASS_LIST_SUFFIXES = (".json", ".csv", ".txt", ".yaml", ".yml", ".names")
"""Suffixes of files that may hold a list of classes."""
CLASS_LIST_NAMES = (
    "classes.txt", "data.yaml", "labelmap.txt", "_classes.csv", "classes.json", "classes.csv", "class_names.txt",
    "class_dict.csv", "label_colors.txt", "config.json",
)  # fmt: skip
"""File names under which a class list is looked for in a data set's folder."""
_CERTAIN_NAMES = [name for name in CLASS_LIST_NAMES if name not in ("data.yaml", "config.json")]

HEX_COLOR = re.compile("#?[0-9a-f]{6}")

Id = Annotated[int, Field(ge=0, le=255)]


class OwnClass(Section):
    """One user-defined class.

    Attributes:
        name: the name that is shown in tables and images.
        id: the id, or the ids, that it has in label images; without it, its position in the list.
        color: [red, green, blue] in pictures and in label images that store colors; without it, the usual color of a
            class of this name.
        also: synonyms: names that other data sets have for it, or for parts of it. A teacher reads them, too.
        description: a few words on how it looks, which a teacher reads in place of its name.
        words: all that a teacher reads, in place of name, description and synonyms; empty: only answers teach it.
    """

    name: str = Field(min_length=1)
    id: Id | tuple[Id, ...] | None = None
    color: tuple[Id, Id, Id] | None = None
    also: tuple[str, ...] = ()
    description: str | None = Field(default=None, min_length=1)
    words: tuple[str, ...] | None = Field(default=None, repr=False)

    @property
    def phrases(self) -> tuple[str, ...]:
        """Its `words`; by default its description or else its name, and the synonyms that are not colors."""
        if self.words is not None:
            return self.words
        return self.description or self.name, *(name for name in self.also if not HEX_COLOR.fullmatch(name))


class ClassList(Section):
    """The ordered classes of a user-defined label space.

    Attributes:
        classes: each as `OwnClass`, or its name alone.
        ignored: ids of label images, and class names of other data sets, that are mapped to the ignore index.
    """

    classes: tuple[OwnClass, ...] = Field(min_length=1)
    ignored: tuple[Id | str, ...] = ()

    @model_validator(mode="before")
    @classmethod
    def _accept_bare_list(cls, raw: Any) -> Any:
        return {"classes": raw} if isinstance(raw, list | tuple) else raw

    @field_validator("classes", mode="before")
    @classmethod
    def _assign_default_ids(cls, raw: Any) -> Any:
        if not isinstance(raw, list | tuple):
            return raw
        entries = [{"name": entry} if isinstance(entry, str) else entry for entry in raw]
        return [{"id": k, **entry} if isinstance(entry, Mapping) else entry for k, entry in enumerate(entries)]

    @model_validator(mode="after")
    def _check_unique(self) -> Self:
        names = Counter(name for entry in self.classes for name in {*map(plain, (entry.name, *entry.also))})
        ids = Counter(k for k, _ in self.ids())
        colors = Counter(entry.color for entry in self.classes if entry.color)
        for what, counts in (("name", names), ("id", ids), ("color", colors)):
            if counts and counts.most_common(1)[0][1] > 1:
                raise ValueError(f"the list has the {what} {counts.most_common(1)[0][0]} twice: change one of them")
        return self

    def ids(self) -> Iterator[tuple[int, str | None]]:
        """Yield (id, name of its class) for every id that label images may have; the name is None if it is ignored."""
        for entry in self.classes:
            ids = (entry.id,) if isinstance(entry.id, int) else entry.id or ()
            yield from ((k, entry.name) for k in ids)
        yield from ((k, None) for k in self.ignored if isinstance(k, int))

    def label_space(self, name: str) -> LabelSpace:
        """Build the label space of these classes, without void ones; raises UserError unless 2 to 255 remain."""
        kept = [entry for entry in self.classes if not VOID.fullmatch(plain(entry.name))]
        if len(kept) < 2:
            raise UserError(f"the label space '{name}' needs two classes or more, and has {len(kept)}: add classes")
        check_count(len(kept))
        position = {entry.name: k for k, entry in enumerate(kept)}
        usual = usual_colors([*position], [entry.color for entry in self.classes if entry.color])
        colors = [usual[k] if entry.color is None else entry.color for k, entry in enumerate(kept)]
        also = {plain(other): k for k, entry in enumerate(kept) for other in entry.also}
        left_out = [entry for entry in self.classes if entry not in kept]
        void = [other for entry in left_out for other in entry.also]
        # Colors are looked up in the same mapping as names.
        void += [bytes(entry.color).hex() for entry in left_out if entry.color]
        also |= {plain(other): IGNORE for other in (*self.ignored, *void) if isinstance(other, str)}
        table = {k: position.get(str(other), IGNORE) for k, other in self.ids()}
        phrases = {entry.name: entry.phrases for entry in kept if entry.phrases != (entry.name,)}
        uncolored = frozenset(k for k, entry in enumerate(kept) if entry.color is None)
        return LabelSpace(name, tuple(position), np.array(colors, np.uint8), {OWN: table}, (), also, phrases, uncolored)


def check_count(classes: int) -> None:
    """Raise a UserError for more classes than a label image has ids for."""
    if classes > IGNORE:
        raise UserError(
            f"there are {classes} classes, and a model can have {IGNORE}, since labels have 8 bits and the id {IGNORE} "
            "means ignored: merge some, or leave some out"
        )


def listed(space: LabelSpace) -> dict[str, Any]:
    """Write a user-defined label space as an entry of `label_spaces` in params.yaml, which gives it again."""
    entries = []
    for k, name in enumerate(space.classes):
        ids, words = [raw for raw, to in space.tables[OWN].items() if to == k], space.phrases.get(name, (name,))
        spelling = {plain(other): other for other in words[1:]}  # a teacher reads synonyms as the user wrote them
        entry: dict[str, Any] = {
            "name": name,
            "id": ids[0] if len(ids) == 1 else ids,
            **({} if k in space.uncolored else {"color": space.colors[k].tolist()}),
            **({"also": also} if (also := [spelling.get(o, o) for o, to in space.also.items() if to == k]) else {}),
            **({"description": words[0]} if words and words[0] != name else {}),
        }
        entries.append(entry if OwnClass(**entry).phrases == words else entry | {"words": [*words]})
    ignored = [key for table in (space.tables[OWN], space.also) for key, to in table.items() if to == IGNORE]
    return {"classes": entries, "ignored": ignored}


def read_classes(path: Path) -> ClassList:
    """Read a file that lists classes: text, CSV, JSON or YAML.

    Where the file states no ids, the position of a class is its id. Several ids with one name are one class.

    Raises:
        UserError: the file is missing, lists no class, or can be read in several ways.
    """
    if not path.is_file():
        raise UserError(f"there is no file {path}: correct the name of the list of classes")
    suffix = path.suffix.lower()
    if suffix not in CLASS_LIST_SUFFIXES:
        raise UserError(f"{path} is not a list of classes: name a file that ends in {', '.join(CLASS_LIST_SUFFIXES)}")
    if suffix == ".json":
        raw = read_json(path)
    elif (text := read_text(path)).lstrip().startswith(("{", "[")) or suffix in (".yaml", ".yml"):
        raw = parse(text, str(path))  # it also reads lists and dictionaries as Python prints them
    else:
        return _build_class_list(from_text(text, str(path)), path)
    if _is_native_format(raw):
        return validated(ClassList, raw, str(path))
    return _build_class_list(with_other_frames(from_structure(raw, str(path)), path), path)


def typed_classes(words: Sequence[str]) -> ClassList:
    """Read classes as they are typed: `fish`, `fish = shark, ray` or `weed: small wild plants`; or one file's name.

    Raises:
        UserError: a class has no name, a name occurs twice, or the file cannot be read.
    """
    if len(words) == 1 and Path(words[0]).suffix.lower() in CLASS_LIST_SUFFIXES:
        return read_classes(expanded(words[0]))
    entries: dict[str, Entry] = {}
    for word in filter(str.strip, several(words[0]) if len(words) == 1 else words):
        entry = from_typed(word)
        if not (name := plain(entry["name"])):
            raise UserError(f"the class '{word}' has no name: write `fish`, `fish = shark, ray` or `fish: description`")
        if entries.setdefault(name, entry) is not entry:
            raise UserError(
                f"the classes have the name {entry['name']} twice: give it once, with other words for it after `=`, as "
                "in `fish = shark, ray`"
            )
    check_count(len(entries))
    return validated(ClassList, {"classes": [*entries.values()]}, "the classes")


def find_label_space(name: str, own: Mapping[str, ClassList], root: Path = Path()) -> LabelSpace:
    """Find the label space `name` in `own` (`label_spaces` of params.yaml), in a file, or among the built-in ones.

    The path of a file is relative to the project's folder, `root`. An unknown name raises a UserError.
    """
    if name in own:
        return own[name].label_space(name)
    if Path(name).suffix.lower() in CLASS_LIST_SUFFIXES:
        return read_classes(root / expanded(name)).label_space(name)
    if name not in label_space_names():
        raise unknown_name("label space", name, [*label_space_names(), *own])
    return load_label_space(name)


def find_classes(folder: Path) -> Path | None:
    """Find the file in a data set's folder, or in its labels/, that lists the classes, by its usual names.

    Roboflow has a list in each split, Virtual KITTI in each variant of a scene, and Isaac Sim beside each label. Of
    several batches in subfolders, it is the list of the first.
    """
    files = (
        file for place in (folder, folder / "labels") for name in CLASS_LIST_NAMES if (file := place / name).is_file()
    )
    found = next((file for file in files if file.name != "config.json" or _lists_classes(file)), None)
    colors = (file for above in ("", "*/", "*/*/", "*/*/*/") for file in sorted(folder.glob(f"{above}colors.txt")))
    return (
        found
        or min(folder.glob("*/_classes.csv"), default=None)
        or first_frame_table(folder)
        or next((file for file in colors if file.read_bytes().startswith(b"Category")), None)
        or _first_of_batches(folder)
    )


def find_classes_beside(labels: Path) -> Path | None:
    """Find a list of classes in the folder above `labels`. One in a neighboring folder describes that folder's labels.

    Only Virtual KITTI keeps its lists in a neighbor, which has the same scenes as the labels.
    """
    file = find_classes(labels.parent)
    if file is None or file.parent == labels.parent:
        return file
    _, *scene, name = file.relative_to(labels.parent).parts
    return file if name == "colors.txt" and scene and labels.joinpath(*scene).is_dir() else None


def list_in(folder: Path) -> Path | None:
    """Return the file directly in a folder that by its name can only be a list of classes."""
    return next((file for name in _CERTAIN_NAMES if (file := folder / name).is_file()), None)


def _first_of_batches(folder: Path) -> Path | None:
    below = sorted(each.relative_to(folder) for depth in ("*/", "*/*/") for each in folder.glob(depth))
    batches = (each for each in below if describe(f"{each}/0").folder and not any(map(is_hidden, each.parts)))
    lists = [file for each in batches if os.access(folder / each, os.X_OK) and (file := list_in(folder / each))]
    is_only_batch = len(lists) == 1 and sum(not is_hidden(each.name) for each in folder.iterdir()) == 1
    return lists[0] if len(lists) > 1 or is_only_batch else None


def _lists_classes(config: Path) -> bool:
    """Return whether a config.json lists classes, as opposed to the settings of a camera or a simulator."""
    text = read_text(config)
    return any(f'"{key}"' in text for key in KEYS)


def _is_native_format(raw: Any) -> bool:
    """Return whether parsed JSON or YAML is a `ClassList` in the format of params.yaml."""
    if not (isinstance(raw, dict) and isinstance(raw.get("classes"), list) and raw.keys() <= {"classes", "ignored"}):
        return False
    entries = [entry for entry in raw["classes"] if isinstance(entry, dict)]
    is_foreign = any(
        "name" not in entry or any(isinstance(entry.get(key), str) for key in ("color", "also")) for entry in entries
    )
    return "ignored" in raw or (bool(entries) and not is_foreign)


def _build_class_list(entries: Sequence[Entry], path: Path) -> ClassList:
    """Build a class list from parsed entries: a missing id is the position, and entries of one name are merged."""
    position = -1 if entries and entries[0]["name"] == "__ignore__" else 0  # labelme counts from -1
    classes: dict[str, Entry] = {}
    ignored: list[int | str] = []
    for entry in entries:
        k, name, color = entry.get("id", position), entry["name"], entry.get("color")
        position += "id" not in entry
        if k is not None and k > IGNORE:
            raise UserError(f"{path} gives '{name}' the id {k}, but ids are at most 255: use fewer or smaller ids")
        if k is not None and k < 0:  # no label image can hold it
            continue
        ids = [] if k is None else [k]
        if not name:
            ignored += [*ids, *([bytes(color).hex()] if color and max(color) < 256 else [])]
            continue
        first = classes.setdefault(plain(name), {"name": name, "id": [], "color": color, "also": []})
        first["id"] += [k for k in ids if k not in first["id"]]
        first["also"] += entry.get("also", [])
        if description := entry.get("description"):
            first["also"] += [description] * (first.setdefault("description", description) != description)
        if color and color != first["color"] and max(color) < 256:
            first["also"].append(bytes(color).hex())  # Label spaces look up colors in the same mapping as names.
    if not classes:
        raise UserError(f"{path} contains no class, so that every id would be ignored: add class names")
    for name, entry in classes.items():  # simulators paint both the background and unlabeled pixels black
        if VOID.fullmatch(name) and [other["color"] for other in classes.values()].count(entry["color"]) > 1:
            entry["color"] = None
    return validated(ClassList, {"classes": [*classes.values()], "ignored": ignored}, str(path))
