"""Record which inputs an output holds, so that a prediction goes on behind them and replaces only what it has written.

The records lie in a hidden folder beside the output, which stays a folder of masks and nothing else. Each input has its
own, so several processes can add different inputs. An input's files are written aside, then recorded, and then moved
in. It is finished if all recorded files exist, so a kill at any moment leaves it finished or not begun.
"""

import hashlib
import json
import os
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple, final

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, sha256, sync, temporary_folder, write_json, writing
from crossfade.core.lease import lease
from crossfade.core.outputs import check_file, check_folder, publish
from crossfade.inference.inputs import Input, InputFrames
from crossfade.inference.outputs.base import Output, Write, open_lines
from crossfade.labels.matches import short
from crossfade.media.folders import real_path
from crossfade.media.video.tracks import file_of

RECORDS = ".predicted"
LINES = ".lines"
"""The suffix of the file beside a record that has the input's lines."""
SUMMARY = "summary.json"
"""The record of the files about all inputs."""

Record = dict[str, Any]
"""The "name", "file", "path" and "content" of an input, the "settings", and its "files" with their checksums."""


class Finished(NamedTuple):
    """An input that an output holds, by its record; not every record has its `path`."""

    name: str
    file: str
    content: str
    path: Path | None


def records_of(output: Path) -> Path:
    """Return the folder for the records of an output."""
    place = Path(os.path.abspath(output))  # noqa: PTH100 (a link keeps its name)
    return place.parent / RECORDS / place.name


@final
class Ledger:
    """The records of one output.

    Attributes:
        kept: the files that were not replaced, because their content is not what was recorded.
    """

    def __init__(self, output: Output, settings: Mapping[str, object]) -> None:
        """`settings` are all that the predictions depend on, by the names that the user knows."""
        self.output, self._home = output, records_of(output.path)
        self._settings = json.loads(json.dumps({**settings, **output.settings}))
        self._outdated: list[Path] = []
        self.kept: list[Path] = []

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Check the place, and keep other commands from it; nothing is left behind if nothing is recorded."""
        path = self.output.path
        check_folder(path, may_be_filled=True) if self.output.is_folder else check_file(path)
        try:
            with writing(path, self._home), lease(self._home):
                yield
        finally:
            with suppress(OSError):  # one of them is not empty
                self._home.rmdir()
                self._home.parent.rmdir()

    def check(self, inputs: Sequence[Input], renew: bool) -> None:
        """Raise a UserError if the output is another program's, or has other results that are not to be renewed."""
        path, named = self.output.path, {each.name: each for each in inputs}
        is_folder, is_own, reason = self.output.is_folder, False, ""
        if not is_folder and not path.exists():  # the user has deleted it, and with it the rows of other inputs
            self._outdated += [file for file, record in self._records() if record.get("name") not in named]
            return
        if not is_folder and not self._has_only_own_lines():
            raise UserError(f"{path} has lines that predict has not written: choose a new file, or move that one away")
        for file, record in self._records():
            if is_folder and not any((path / name).exists() for name in record["files"]):  # the user has deleted them
                self._outdated += [file] if record["files"] else []
                continue
            is_own = True
            if "name" in record and (difference := self._difference(record, named.get(record["name"]))):
                if not renew and record["name"] in named:
                    self._check_same_file(record, named[record["name"]])
                self._outdated.append(file)
                reason = difference
        if not is_own and path.is_dir() and any(not each.is_dir() for each in path.rglob("*")):
            raise UserError(
                f"{path} exists and is not an empty folder, nor one that predict wrote: choose a new folder"
            )
        if reason and not renew:
            raise UserError(
                f"{path} was written with {reason}: choose a new {self._kind}, or add --renew, which replaces those "
                "results but no file that you have edited"
            )

    def has(self, source: Input) -> bool:
        """Tell whether an input is finished."""
        record = read_note(file := self._file(source.name))
        return record is not None and record.get("content") == source.content and self._is_whole(file, record)

    def finished(self) -> Iterator[Finished]:
        """List the inputs whose results would stay beside new ones."""
        for file, record in self._records() if self.output.is_folder or self.output.path.exists() else ():
            if "name" in record and self._is_whole(file, record):
                yield Finished(record["name"], record["file"], record["content"], self._path(record))

    def clear(self) -> None:
        """Remove the results that `check` has found to be outdated."""
        if self._outdated and not self.output.is_folder and self.output.path.exists():
            self._summarize(self._others({*self._outdated}))  # first, since a line without a record counts as edited
        while self._outdated:
            self._drop(self._outdated.pop())

    @contextmanager
    def writer(self, video: InputFrames) -> Iterator[Write]:
        """Write the frames of an input, which is added to the output at the end of the block."""
        source = video.origin
        about = {"name": source.name, "file": source.path.name, "content": source.content}
        about["path"] = os.path.relpath(real_path(source.path), real_path(self._home))  # both may move together
        with temporary_folder(self.output.path) as aside:
            (aside / "files").mkdir()
            with open_lines(aside / LINES, "w") as lines, self.output.writer(aside / "files", lines, video) as write:
                yield write
            self.clear()
            self._add(self._file(source.name), about | {"settings": self._settings}, aside / "files", aside / LINES)

    def summarize(self, inputs: Sequence[Input]) -> list[str]:
        """Write the files about the finished `inputs`, and all others that the output holds; returns any notes."""
        if not (files := [self._file(each.name) for each in inputs if self.has(each)]):
            return []
        self.clear()
        others = self._others({self._file(each.name) for each in inputs})
        return self._summarize(files + others if self.output.is_folder else others + files)

    @property
    def _kind(self) -> str:
        return "folder" if self.output.is_folder else "file"

    def _others(self, without: Set[Path]) -> list[Path]:
        """List the records of finished inputs, in the order of their names."""
        whole = ((each.get("name", ""), file) for file, each in self._records(without) if self._is_whole(file, each))
        return [file for _, file in sorted(whole)]

    def _has_only_own_lines(self) -> bool:
        """Tell whether the records can give back all that an output of one file has below its first line."""
        lines = self.output.path.read_bytes().splitlines()
        recorded = {line for file in self._home.glob(f"*{LINES}") for line in file.read_bytes().splitlines()}
        return recorded.issuperset(lines[1:] if recorded else lines)

    def _summarize(self, files: Sequence[Path]) -> list[str]:
        path = self.output.path
        with temporary_folder(path) as aside:
            notes = self.output.summarize(aside, [file.with_suffix(LINES) for file in files])
            if self.output.is_folder:
                self._add(self._home / SUMMARY, {}, aside)
            else:
                sync(aside / path.name)
                publish((aside / path.name).replace(aside.with_suffix(".part" + path.suffix)), path)
        return notes

    def _difference(self, record: Record, source: Input | None) -> str:
        """Say why a record's files must not stay beside new ones; an empty string if they may."""
        if changed := self._changed_settings(record):
            return f"another {changed[0]}"
        if source is None or record["content"] == source.content:
            return ""
        if record["file"] != source.path.name:
            return f"another input, {record['file']}"
        is_certain = self._path(record) == real_path(source.path)
        return f"{'' if is_certain else 'another file of the same name, or '}an earlier state of {record['file']}"

    def _changed_settings(self, record: Record) -> list[str]:
        """Name the settings in which a record differs; one that either side lacks counts as not given there."""
        recorded = record.get("settings", {})
        return [name for name in self._settings | recorded if recorded.get(name) != self._settings.get(name)]

    def _check_same_file(self, record: Record, source: Input) -> None:
        """Raise a UserError if the results of an input would replace those of a file that still lies elsewhere."""
        other = self._path(record)
        if (
            other
            and other != real_path(source.path)
            and file_of(other).exists()
            and record["content"] != source.content
        ):
            raise UserError(
                f"{self.output.path} has the results of another file, {short(other)}, where those of {source.path} "
                f"would go: choose a new {self._kind}, or give a folder that holds both as the input"
            )

    def _path(self, record: Record) -> Path | None:
        return real_path(self._home / record["path"]) if "path" in record else None

    def _is_whole(self, file: Path, record: Record) -> bool:
        has_files = all((self.output.path / name).exists() for name in record["files"])
        return not self._changed_settings(record) and has_files and file.with_suffix(LINES).is_file()

    def _add(self, file: Path, about: Record, new: Path, lines: Path | None = None) -> None:
        """Replace the files of a record by those in the folder `new`."""
        made = [each for each in sorted(new.rglob("*")) if each.is_file()]
        sums = {each.relative_to(new).as_posix(): sha256(each) for each in made}
        for each in filter(None, (*made, lines)):
            sync(each)
        self._drop(file)
        write_json(file, about | {"files": sums})
        (self._home / ".gitignore").write_text("*\n", encoding="utf-8")
        for name, checksum in sums.items():
            if not os.path.lexists(target := self.output.path / name):
                target.parent.mkdir(parents=True, exist_ok=True)
                (new / name).replace(target)
            elif not _has(target, checksum):
                self.kept.append(target)
        if lines is not None:
            lines.replace(file.with_suffix(LINES))

    def _drop(self, file: Path) -> None:
        """Remove a record and its files. Edited files stay, and their record with them, as that of no input."""
        file.with_suffix(LINES).unlink(missing_ok=True)
        edited = {}
        for name, checksum in (read_note(file) or {}).get("files", {}).items():
            if _has(target := self.output.path / name, checksum):
                target.unlink()
                with suppress(OSError):  # it holds more
                    target.parent.rmdir()
            elif target.exists():
                edited[name] = checksum
        write_json(file, {"files": edited}) if edited else file.unlink(missing_ok=True)

    def _records(self, without: Set[Path] = frozenset()) -> Iterator[tuple[Path, Record]]:
        """Read the records one by one, since each lists all files of an input."""
        for file in sorted({*self._home.glob("*.json")} - without):
            if (record := read_note(file)) is not None:
                yield file, record

    def _file(self, name: str) -> Path:
        return self._home / f"{hashlib.sha256(os.fsencode(name)).hexdigest()[:16]}.json"


def with_recorded_names(inputs: Sequence[Input], ledgers: Sequence[Ledger]) -> list[Input]:
    """Let inputs keep the names under which outputs hold them, as after a call on one of their subfolders."""
    finished = [each for ledger in ledgers for each in ledger.finished()]
    held, taken = {each.name for each in finished}, {each.name for each in inputs}
    by_file: dict[str, list[Finished]] = {}
    for each in finished:
        if each.name not in taken:
            by_file.setdefault(each.file, []).append(each)

    def named(source: Input) -> Input:
        for known in () if source.name in held else by_file.get(source.path.name, ()):
            if known.name not in taken and (known.content == source.content or known.path == real_path(source.path)):
                taken.add(known.name)
                return replace(source, name=known.name)
        return source

    return [*map(named, inputs)]


def _has(file: Path, checksum: str) -> bool:
    return file.is_file() and sha256(file) == checksum
