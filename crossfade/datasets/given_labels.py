"""The labels that a result has been given over time, which stay in use and keep their meaning."""

import json
import logging
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self

from crossfade.core.errors import UserError, error_context
from crossfade.core.files import expanded
from crossfade.data.label_space import IGNORE, OWN, LabelSpace
from crossfade.data.spelling import plain
from crossfade.datasets.footage.config import EarlierLabels, FootageLabels
from crossfade.datasets.footage.labels import match_footage
from crossfade.labels.classes.id_table import is_file_table, table_for
from crossfade.labels.files.versions import NoClassListError
from crossfade.labels.matches import short
from crossfade.media.folders import real_path
from crossfade.media.video.identity import content_id
from crossfade.media.video.reader import FrameSource

_log = logging.getLogger(__name__)

NONE = "none"
"""What `--source` and `--labels` take in place of a path, to drop those before it."""
STREETS = "rendered-streets"
"""What `--source` takes in place of a path, for the street scenes of crossfade's renderer."""

Places = str | Path | Sequence[str | Path] | None
"""The value of such an option."""


def paths_of(places: Places) -> list[Path]:
    """List the paths behind the last `NONE`."""
    return [expanded(each) for each in _in_force(places) if str(each) != STREETS]


def names_streets(places: Places) -> bool:
    """Tell whether `STREETS` stands behind the last `NONE`."""
    return STREETS in map(str, _in_force(places))


def _in_force(places: Places) -> list[str | Path]:
    kept: list[str | Path] = []
    for each in _as_list(places):
        kept = [] if str(each) == NONE else [*kept, each]
    return kept


def _as_list(places: Places) -> Sequence[str | Path]:
    return [places] if isinstance(places, str | Path) else places or []


def ids_of(space: LabelSpace) -> dict[str, Any]:
    """Write down, as a `ClassList`, what the ids and colors of labels without a list of their own mean."""
    table = space.tables.get(OWN) or space.tables.get(space.name, {})
    classes = [
        {"name": name, "id": [raw for raw in table if table[raw] == k], "color": space.colors[k].tolist()}
        for k, name in enumerate(space.classes)
    ]
    return {"classes": classes, "ignored": [raw for raw in table if table[raw] == IGNORE]}


@dataclass(frozen=True)
class LabelSet:
    """One folder or export.

    Attributes:
        place: its absolute path.
        table: the label mapping that the user has given with it.
        ids: `ids_of` the classes that it was given with.
        videos: the paths and the `content_id`s of the footage that it was given for.
        is_named: whether the present call names it, and so says anew what it means.
        frames: the indices of the frames that it has labeled.
    """

    place: Path
    table: str | None = None
    ids: Mapping[str, Any] | None = None
    videos: Sequence[str] = ()
    is_named: bool = False
    frames: Sequence[int] = ()

    def in_classes(self, space: LabelSpace) -> tuple[Self, str]:
        """Return what to record, and the label mapping with which the ids keep their meaning in a label space."""
        table, now = table_for(self.place, self.table), replace(self, ids=ids_of(space))
        if table != OWN or self.ids is None or self.ids == now.ids:
            return now, table
        classes, where = self.ids["classes"], short(self.place)
        to, lookup = {each["name"]: space.names.get(plain(each["name"])) for each in classes}, space.table(OWN)
        if all(lookup[k] == to[each["name"]] for each in classes for k in each["id"]):
            return now, table
        if self.is_named:
            _log.warning(
                "%s is named again, so any ids in it now mean the new classes: if they still mean %s, stop, and list "
                "these in a classes.txt there", where, ", ".join(to),
            )  # fmt: skip
            return now, table
        kept, lost = ([each for each in classes if (to[each["name"]] is None) == is_lost] for is_lost in (False, True))
        if not kept:
            raise UserError(
                f"{where} has none of the classes, but {', '.join(to)}: name it again, or choose a new --out"
            )
        if lost:
            _log.warning(
                "the pixels of %s in %s are ignored, since there is no such class any more: if one has a new name, "
                "write 'NEW = %s' in --classes", ", ".join(each["name"] for each in lost), where, lost[0]["name"],
            )  # fmt: skip
        ignored = [key for each in lost for key in (*each["id"], each["name"], bytes(each["color"]).hex())]
        return self, json.dumps({"classes": kept, "ignored": [*self.ids["ignored"], *ignored]})


@dataclass(frozen=True)
class GivenLabels:
    """The first folder of the `source`, if there is one, and the `labels` of the footage, the oldest first."""

    source: Sequence[LabelSet] = ()
    labels: Sequence[LabelSet] = ()

    @classmethod
    def from_record(cls, record: Mapping[str, Any], directory: Path) -> Self:
        """Read a `record` that was made in a directory."""

        def read(entry: Mapping[str, Any]) -> LabelSet:
            table = entry["table"]
            table = str(directory / expanded(table)) if table and is_file_table(table) else table
            place = directory / expanded(entry["place"])
            return LabelSet(place, table, entry["ids"], entry.get("videos", ()), frames=entry.get("frames", ()))

        return cls([*map(read, record["source"])], [*map(read, record["labels"])])

    def record(self) -> dict[str, Any]:
        """Convert it for JSON, with paths from the current directory, which may move."""

        def written(each: LabelSet) -> dict[str, Any]:
            table = each.table and str(short(Path(each.table)))
            labeled = {"videos": [*each.videos], "frames": [*each.frames]}
            return {"place": str(short(each.place)), "table": table, "ids": each.ids, **labeled}

        return {"source": [*map(written, self.source)], "labels": [*map(written, self.labels)]}

    def with_options(self, source: Places, labels: Places, table: str | None) -> Self:
        """Replace the source and add labels. `table` is of the named labels, the named source, or else the latest."""
        known = {real_path(each.place): each for each in (*self.source, *self.labels)}

        def named(path: Path, table: str | None) -> LabelSet:
            return replace(
                known.get(real_path(path), LabelSet(path)), place=path.absolute(), table=table, is_named=True
            )

        new = {real_path(path): named(path, table) for path in paths_of(labels)}
        kept = [] if NONE in map(str, _as_list(labels)) else self.labels
        sets = [*({real_path(each.place): each for each in kept} | new).values()]
        first = [named(path, None if new else table) for path in paths_of(source)[:1]] if source else [*self.source]
        if table and not new and not paths_of(source):
            if not (latest := sets or first):
                raise UserError("--table says what the ids of your labels mean: name them by --labels or --source")
            latest[-1] = named(latest[-1].place, table)
        return replace(self, source=first, labels=sets)

    def resolved(
        self, space: LabelSpace, footage: Mapping[Path, FrameSource], batches: Sequence[int]
    ) -> tuple[Self, str | None, FootageLabels | None]:
        """Return what to record, the source's label mapping, and the labels of footage with these `batches`.

        Raises:
            UserError: some labels cannot be used, also earlier ones.
        """
        source = [replace(each, place=real_path(each.place)).in_classes(space) for each in self.source]
        marks = [(str(real_path(path)), content_id(path)) for path in footage if self.labels]
        newest = [v for v in range(len(footage)) if not batches or batches[v] == max(batches)]
        sets, parts = [*self.labels], dict[int, tuple[EarlierLabels, set[tuple[int, int]]]]()
        for k, each in enumerate(self.labels):
            known = {*each.videos}
            own = [v for v, both in enumerate(marks) if (known.intersection(both) if known else v not in newest)]
            try:
                with error_context("--labels"):
                    if known and not own and not each.is_named:
                        raise UserError("their footage is not among the inputs: put it back")
                    kept, table = each.in_classes(space)
                    likely = newest if each.is_named and not (known and own) else own
                    try:
                        videos, labeled = _matched(FootageLabels(folder=each.place, table=table), footage, likely)
                    except NoClassListError:
                        table = json.dumps(kept.ids)
                        videos, labeled = _matched(FootageLabels(folder=each.place, table=table), footage, likely)
            except UserError as error:
                if each.is_named:
                    raise
                raise UserError(
                    f"the earlier labels in {short(each.place)} cannot be used ({error}); to go on without them, give "
                    f"--labels {NONE}, and behind it those that stay"
                ) from error
            frames = [index for _, index in labeled]
            if lost := (Counter(each.frames) - Counter(frames)).total():
                advice = "to keep them, give each round of labels a name of its own"
                _log.warning("%s no longer labels %d of its earlier frames: %s", short(each.place), lost, advice)
            sets[k] = replace(kept, videos=[mark for v in dict(labeled) for mark in marks[v]], frames=frames)
            # Labels that later ones replace altogether go, so that a copy in another place changes nothing.
            parts = {j: part for j, part in parts.items() if not part[1] <= {*labeled}}
            parts[k] = EarlierLabels(folder=each.place, table=table, videos=videos), {*labeled}
            if not each.is_named:
                print(f"the earlier labels in {short(each.place)} stay in use; --labels {NONE} drops them", flush=True)
        record = replace(self, source=[each for each, _ in source], labels=[sets[k] for k in parts])
        used = FootageLabels.of([part for part, _ in parts.values()]) if parts else None
        return record, source[0][1] if source else None, used


def _matched(
    labels: FootageLabels, footage: Mapping[Path, FrameSource], likely: Collection[int]
) -> tuple[tuple[int, ...], list[tuple[int, int]]]:
    """Return the `videos` that labels need, since "0012.png" fits every week's, and the frames that they label."""
    try:
        found = match_footage(labels, [*footage], [*footage.values()])
    except UserError:
        if len(likely) in (0, len(footage)):
            raise
        return _matched(labels.model_copy(update={"videos": tuple(likely)}), footage, ())
    return labels.videos, sorted(found.labels)
