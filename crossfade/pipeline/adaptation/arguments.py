"""The arguments of a result's last adaptation, from which the next one goes on: next week's, or that after a lesson."""

import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from shlex import join
from typing import Any, NamedTuple

from crossfade.core.files import read_note, write_json
from crossfade.core.migrations.results import upgraded_arguments
from crossfade.core.yaml_files import parse, read_text
from crossfade.datasets.given_labels import STREETS, GivenLabels, ids_of, names_streets, paths_of
from crossfade.models.frozen.features import FEATURES
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES
from crossfade.pipeline.adaptation.layout import WORK, planned_classes

FILE = "arguments.json"
"""The file in `WORK`."""
DATA = ("source", "labels", "table")
"""The arguments that name labels."""
OF_A_MODEL = ("mean", "std", "bgr")
"""The arguments that describe a model of the user's, and nothing else."""


class Arguments(NamedTuple):
    """The named `values` that `adapt_footage` was called with, and the `directory` that paths in them start from.

    `objects` names the arguments that cannot be noted, such as a loaded model.
    """

    values: dict[str, Any]
    directory: Path
    objects: Sequence[str] = ()

    def from_here(self) -> dict[str, Any]:
        """Return the values that were given, with the model's options among them, and with paths that hold here."""
        values = flat(self.values)
        if self.directory == Path.cwd():
            return values
        if folders := paths_of(values.get("source")):
            values["source"] = [
                str(self.directory / each if (self.directory / each).exists() else each) for each in folders
            ] + [STREETS] * names_streets(values["source"])
        for name in values.keys() & {"model", "teacher", "classes", "test"}:
            path, *others = values[name] if isinstance(values[name], list) else [values[name]]
            if not others and (name != "classes" or Path(path).suffix) and os.path.lexists(self.directory / path):
                values[name] = [str(self.directory / path)] if name == "classes" else str(self.directory / path)
        return values


def flat(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments that are given, with those in `model_options` among them."""
    parts = values, values.get("model_options") or {}
    return {name: each for part in parts for name, each in part.items() if each is not None and name != "model_options"}


def record_arguments(out: Path, budget: str, values: Mapping[str, Any], labels: GivenLabels) -> None:
    """Note the budget, the arguments and the labels of an adaptation."""
    file, directory = out / WORK / FILE, Path.cwd()
    directories = [str(directory), os.path.relpath(directory, out.resolve())]
    known: dict[str, Any] = {"budget": budget, "values": {}, "objects": [], "directories": directories}
    known["labels"] = labels.record()
    for name, value in values.items():
        try:
            known["values"][name] = _plain(value)
        except TypeError:
            known["objects"].append(name)
    if read_note(file) != known:
        write_json(file, known, checked=True)


def recorded_arguments(out: Path, partly: bool = False) -> Arguments | None:
    """Read the arguments of a result's last adaptation; None if they are not known, or unless `partly`, not all."""
    known = read_note(out / WORK / FILE)
    if known is None or (known.get("objects") and not partly):
        return None
    places = [out.resolve() / each for each in known["directories"]]  # where it was, and where if it has moved along
    data = [each["place"] for sets in known.get("labels", {}).values() for each in sets]
    if data and all((places[-1] / each).exists() for each in data):  # a copy reads the copies of its data
        places.reverse()
    directory = next(filter(Path.is_dir, [*places, Path.cwd()])).resolve()
    return Arguments(upgraded_arguments(known["values"]), directory, known.get("objects", ()))


def present_place(out: Path, former: Path) -> Path:
    """Return where an input of a result's last adaptation is, if it has stayed or has moved along with the result."""
    former = Path(os.path.abspath(out / former))  # noqa: PTH100 (keeps links as they are)
    if former.exists() or (known := read_note(out / WORK / FILE)) is None:
        return former
    absolute, relative = known["directories"]
    moved = (out.resolve() / relative / os.path.relpath(former, absolute)).resolve()
    return moved if moved.exists() else former


def recorded_labels(out: Path) -> GivenLabels:
    """Read which labels a result has been given; without their record, by its last arguments and its classes."""
    if (arguments := recorded_arguments(out, partly=True)) is None:
        return GivenLabels()
    if (record := (read_note(out / WORK / FILE) or {}).get("labels")) is None:
        source, labels, table = map(arguments.values.get, DATA)
        ids = None if (space := planned_classes(out)) is None else ids_of(space)
        record = {
            "source": [{"place": each, "table": None if labels else table, "ids": ids} for each in paths_of(source)],
            "labels": [{"place": each, "table": table, "ids": ids} for each in paths_of(labels)],
        }
    return GivenLabels.from_record(record, arguments.directory)


def recorded_budget(out: Path) -> str | None:
    """Return the budget of a result's last adaptation; None if there was none."""
    if budget := (read_note(out / WORK / FILE) or {}).get("budget"):
        return str(budget)
    if not (settings := out / "settings.yaml").is_file():
        return None
    return "gpu" if "gpu" in parse(read_text(settings), settings.name).get("presets", ()) else "laptop"


def with_recorded(given: Mapping[str, Any], result: Path) -> dict[str, Any]:
    """Complete the `given` arguments by those of a result's last adaptation, and say which were taken.

    Each holds until the user changes it, or names a `model` or `classes` to which it does not belong. For the labels,
    see `recorded_labels`.
    """
    if (arguments := recorded_arguments(result, partly=True)) is None:
        return dict(given)
    known = arguments.from_here()
    left = {"seed", "force", "labels", "table", *given} | ({"minutes"} if "steps" in known else set())
    left |= {"minutes", "steps"} if given.keys() & {"minutes", "steps"} else set()
    if "model" in given and given["model"] != known.get("model"):
        left |= {"classes", "size", "student", *OF_A_MODEL}
    elif "classes" in given and "model" not in given:
        left |= {"model", *OF_A_MODEL}
    taken = {name: value for name, value in known.items() if name not in left}
    if taken.get("minutes") == DEFAULT_MINUTES:  # every call records it
        del taken["minutes"]
    if taken:
        print(f"as in the last adaptation of {result}: {' '.join(map(_as_option, taken, taken.values()))}", flush=True)
    if "teacher" in arguments.objects and "teacher" not in given:
        print(f"assumed: the default teacher, because that of {result} was given as an object in Python", flush=True)
    return taken | dict(given)


def _as_option(name: str, value: Any) -> str:
    if isinstance(value, bool):
        return f"--{name}" if value else f"--no-{name}"
    if name == "source" and isinstance(value, list):
        return " ".join(_as_option(name, each) for each in value)
    return join([f"--{name}", *map(str, value if isinstance(value, list) else [value])])


def link_features(known: Path, cache: Path) -> None:
    """Give a cache the features of a `known` one, without a second copy where the disk allows that."""
    for file in sorted((known / FEATURES).glob("*.npz")):
        if not (link := cache / FEATURES / file.name).exists():
            link.parent.mkdir(parents=True, exist_ok=True)
            try:
                link.hardlink_to(file)
            except OSError:  # on another disk
                shutil.copyfile(file, link)


def _plain(value: Any) -> Any:
    """Convert a value to what JSON gives back for it; raises TypeError for other objects than paths."""
    if isinstance(value, Mapping):
        return {name: _plain(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [*map(_plain, value)]
    return value if isinstance(value, str | int | float | None) else os.fspath(value)
