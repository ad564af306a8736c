"""What an adaptation starts from: the classes, the source model if there is one, and the kind of student."""

import copy
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self

from crossfade.core.errors import UserError, error_context, unknown_name
from crossfade.core.files import read_note
from crossfade.data.label_space import OWN, VOID, LabelSpace, label_space_names, load_label_space
from crossfade.data.rest import rest_class
from crossfade.data.spelling import plain
from crossfade.datasets.given_labels import Places, paths_of
from crossfade.datasets.source_folder import stated_classes
from crossfade.datasets.street.dataset import LABELS
from crossfade.datasets.street.towns import ROAD, TOWNS, street_classes, street_synonyms, with_street_table
from crossfade.labels.classes.class_list import ClassList, OwnClass, typed_classes
from crossfade.labels.classes.synonyms import with_synonyms
from crossfade.models.checkpoint_io import DESCRIPTION, Model, read_description
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.settings_summary import understood
from crossfade.models.shipped import model_path
from crossfade.models.third_party import with_distinct_classes
from crossfade.pipeline.adaptation.layout import model_folder
from crossfade.pipeline.config.students import FROZEN, LITE, STUDENTS, TUNED
from crossfade.pipeline.named_models import load_named_model

DEFAULT_MODEL = "street-lite0"
"""The source model if neither a model nor classes are given."""


@dataclass(frozen=True)
class Start:
    """The classes and the source model of an adaptation.

    Attributes:
        space: the classes.
        given: the source model as the user gave it; None if there are only classes.
        model: a copy of it whose classes have distinct names.
        student: one of `STUDENTS`; None: the source model itself is trained.
        size: the student's input size, if the user has chosen one for a new student.
    """

    space: LabelSpace
    given: Model | None
    model: Model | None
    student: str | None
    size: tuple[int, int] | None = None

    @classmethod
    def of(
        cls,
        model: str | Model | None,
        options: Mapping[str, Any],
        student: str | None,
        source: Places,
        added: Sequence[str] = (),
        has_source: bool = False,
        result: Path | None = None,
    ) -> Self:
        """Load the source model, or read the classes if there is none, and say what was understood.

        `options` are the arguments of `crossfade.load_model`. Without a model, their `classes` are the classes, or else
        those that the folder `source` lists. Those that were `added` in lessons follow. If the user `has_source` and
        names no model, the student is `TUNED`. An earlier `result` keeps the default model as long as that knows the
        source's classes.

        Raises:
            UserError: the model or the classes cannot be read, or an option needs a model.
        """
        if student is not None and student not in STUDENTS:
            raise unknown_name("student", student, STUDENTS)
        if student == TUNED and not has_source:
            raise UserError(f"{student} learns its borders from a source: give --source, or choose --student {FROZEN}")
        keeps_default = result is not None and started_from_default(result)
        options = {name: value for name, value in options.items() if value is not None}
        size = (options["size"][0], options["size"][1]) if model is None and "size" in options else None
        if model is None and (listed := _listed_classes(options.get("classes"), source, keeps_default)) is not None:
            if others := sorted(options.keys() - {"classes", "size"}):
                raise UserError(f"--{others[0]} describes a model of your own: give it with --model, or leave this out")
            space = _own_space(listed, added)
            if space.added:
                print(f"added in crossfade review: {', '.join(space.added)}")
            alone = "" if has_source and student in (None, TUNED) else ", and no source model"
            print(f"{len(space.classes)} classes{alone}: {', '.join(space.classes)}", flush=True)
            return cls(space, None, None, student or (TUNED if has_source else FROZEN), size)
        if model is None and student is None and has_source:
            student = TUNED
        if not isinstance(model, Model):
            name, model = model or DEFAULT_MODEL, load_named_model(model or DEFAULT_MODEL, **options)
            print(understood(model, name), flush=True)
        own = replace(model, network=copy.deepcopy(model.network))  # the caller's stays on its device
        is_one = {
            LITE: is_default_model(model),
            FROZEN: find_frozen_vit(own.network) is not None,
            TUNED: _is_tuned(own),
        }
        student = None if student and is_one[student] else student
        return cls(_label_space(model), model, with_distinct_classes(own), student, size if student else None)

    @classmethod
    def of_source(cls, listed: ClassList) -> Self:
        """Start as `of` does from a source alone that has these classes."""
        return cls(_own_space(listed), None, None, TUNED)

    @property
    def is_sized(self) -> bool:
        """Whether the user has chosen the student's input size."""
        resized = self.given is not None and "size" in self.given.description.get("origins", {})
        return self.size is not None or (self.student is None and resized)

    @property
    def is_tuned(self) -> bool:
        """Whether the student has a detail branch and an encoder of which every block learns."""
        if self.student is None and self.model is not None:
            return _is_tuned(self.model)
        return self.student == TUNED

    @property
    def is_frozen(self) -> bool:
        """Whether the student is a head on a transformer, with or without a detail branch."""
        if self.student is None and self.model is not None:
            return find_frozen_vit(self.model.network) is not None
        return self.student in (FROZEN, TUNED)

    @property
    def is_street(self) -> bool:
        """Whether the source model is one for streets: people and cars are seen elsewhere too, so it needs a road."""
        parts, rest = street_classes(self.space), rest_class(self.space.classes)
        has_road = any(ROAD in ids for k, ids in enumerate(parts) if k != rest)
        return self.model is not None and TOWNS.fits(self.space) and has_road


def is_default_model(model: Model) -> bool:
    """Return whether a model has the weights of `DEFAULT_MODEL`."""
    return bool(model.description.get("weights") == read_description(model_path(DEFAULT_MODEL))["weights"])


def started_from_default(result: Path) -> bool:
    """Return whether a folder is a result with a copy of `DEFAULT_MODEL`, whose file of weights may differ."""
    own, default = read_note(model_folder(result, "source") / DESCRIPTION), read_description(model_path(DEFAULT_MODEL))
    return own is not None and all(own.get(key) == default[key] for key in ("classes", "trained_on"))


def _is_tuned(model: Model) -> bool:
    detailed, trained = find_detailed(model.network.frame), model.config.frame.arguments.get("trained_blocks")
    return detailed is not None and trained == len(detailed.coarse.encoder.blocks)


def _listed_classes(classes: Sequence[str] | None, source: Places, keeps_default: bool) -> ClassList | None:
    """Read the classes that were typed, or else those of a source, unless the default model's stand for them."""
    if classes is not None:
        return typed_classes([str(classes)] if isinstance(classes, str | Path) else classes)
    if not (folders := paths_of(source)) or not all(map(Path.is_dir, folders)):
        return None
    with error_context("--source"):
        stated = stated_classes(folders)
    if stated is None:
        return None
    listed, file, notes = stated
    names = json.dumps(dict(enumerate(entry.name for entry in listed.classes)))
    if keeps_default and load_label_space(LABELS).knows(names):
        return None
    print(f"assumed: the classes are those of {file}; --classes gives others", *notes, sep="\n")
    return listed


def _own_space(listed: ClassList, added: Sequence[str] = ()) -> LabelSpace:
    space = _with_background(listed).label_space(OWN).with_classes(added)
    return with_street_table(space.with_names(street_synonyms(space)))


def _with_background(listed: ClassList) -> ClassList:
    """Add `background` to a single class. It gets the id 0, as in a binary mask."""
    classes = [entry for entry in listed.classes if not VOID.fullmatch(plain(entry.name))]
    if len(classes) != 1 or rest_class([classes[0].name]) is not None:
        return listed
    (only,) = classes
    print(f"assumed: '{only.name}' is one class, and the rest of the picture is `background`, with the id 0")
    ids = tuple(k for k, name in listed.ids() if k and name == only.name) or (1,)
    ignored = [k for k, name in listed.ids() if k and k not in ids and name != only.name]
    return ClassList(
        classes=(OwnClass(name="background", id=0), only.model_copy(update={"id": ids})),
        ignored=(*ignored, *(name for name in listed.ignored if isinstance(name, str))),
    )


def _label_space(model: Model) -> LabelSpace:
    """Build the model's label space with a mapping from the renderer's classes, by name unless one is built in."""
    if model.label_space in label_space_names() and load_label_space(model.label_space).knows(LABELS):
        return load_label_space(model.label_space)
    space = with_synonyms(model.classes, model.colors.tolist()).label_space(OWN)
    words = {name: tuple(phrases) for name, phrases in model.description.get("words", {}).items()}
    return with_street_table(replace(space, phrases=words))  # the other synonyms are data sets', and not the user's
