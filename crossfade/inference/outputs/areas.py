"""Write a table with the share of each class in each frame."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO, final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import writing
from crossfade.core.outputs import check_file
from crossfade.core.tables import FORMULA, as_text
from crossfade.inference.outputs.base import Output, Segmented, Video, Write, open_lines
from crossfade.inference.outputs.masks import ids_by_name
from crossfade.models.checkpoint_io import Model


@final
class Areas(Output):
    """A CSV file with a row for each frame."""

    is_folder = False

    def __init__(self, path: Path, model: Model) -> None:
        if path.suffix.lower() != ".csv":
            raise UserError(f"the table of --areas must end in .csv ({path})")
        super().__init__(path)
        self._classes, self._outputs = ids_by_name(model), len(model.classes)

    @contextmanager
    def writer(self, folder: Path, lines: TextIO, video: Video) -> Iterator[Write]:
        """See Output."""

        def write(frame: Segmented) -> None:
            shares = np.bincount(frame.labels.ravel(), minlength=self._outputs) / frame.labels.size
            seconds = "" if frame.seconds is None else f"{frame.seconds:.3f}"
            cells = (f"{shares[ids].sum():.6g}" for ids in self._classes.values())
            file = f"./{frame.file}" if FORMULA.match(frame.file) else frame.file  # which is still its path
            lines.write(",".join([_quoted(frame.name), seconds, str(frame.labels.size), *cells, _quoted(file)]))
            lines.write("\r\n")

        yield write

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """See Output."""
        with open_lines(folder / self.path.name, "w") as table:
            table.write(self._head(all(map(_is_ascii, parts))))
            for part in parts:
                with open_lines(part) as rows:
                    shutil.copyfileobj(rows, table)
        return []

    @contextmanager
    def in_one_go(self, is_live: bool, video: Video = ()) -> Iterator[Write]:
        """Write a table that grows by a line for each frame."""
        check_file(self.path)
        if self.path.exists():
            raise UserError(
                f"{self.path} exists, and live video cannot be measured again: choose a new name for --areas"
            )
        with writing(self.path), open_lines(self.path, "w") as table, self.writer(self.path, table, video) as write:
            table.write(self._head(has_ascii_rows=True))
            yield write

    def _head(self, has_ascii_rows: bool) -> str:
        """Return the first line. Excel reads UTF-8 only after a byte order mark, which other readers may stumble on."""
        line = ",".join(map(_quoted, ["frame", "seconds", "pixels", *self._classes, "file"])) + "\r\n"
        return line if has_ascii_rows and line.isascii() else f"\ufeff{line}"


def _is_ascii(part: Path) -> bool:
    with part.open("rb") as rows:
        return all(row.isascii() for row in rows)


def _quoted(name: str) -> str:
    """Quote a name, and keep a spreadsheet from taking it for a formula."""
    return '"' + as_text(name).replace('"', '""') + '"'
