"""Make MLflow's SQLite database follow a project that was moved or copied; `make ui` runs this module.

MLflow stores the absolute address of the files of each experiment, run and registered model, and has no call that
changes one. These addresses are therefore rewritten in its tables.
"""

import logging
import shutil
import sqlite3
from collections.abc import Collection
from contextlib import closing
from itertools import product
from pathlib import Path
from urllib.parse import unquote

from crossfade.core.errors import UserError, first_line
from crossfade.core.files import atomic_folder
from crossfade.training.tracking.database import ARTIFACTS, DATABASE, database_file, tracking_uri
from crossfade.training.tracking.spool import adopt_spools, project

ADDRESSES = (
    ("experiments", "artifact_location"), ("runs", "artifact_uri"), ("model_versions", "source"),
    ("model_versions", "storage_location"), ("logged_models", "artifact_location"),
)  # fmt: skip
"""The tables and columns that hold such addresses; a database of an early version of MLflow lacks some."""
DEFAULT_ARTIFACTS = "mlruns"
"""The folder of the experiments that MLflow itself creates, which it stores as a plain path."""
WAIT_SECONDS = 60.0
"""How long another process may keep the database locked."""

_log = logging.getLogger(__name__)


def follow_project(uri: str) -> None:
    """Point an SQLite database at the present place of its files; a server's address is passed over.

    A database that cannot be changed causes a warning, because tracking never stops the work.
    """
    file = database_file(uri)
    if file is None or not file.is_file():
        return
    try:
        if file.parent == project():
            adopt_spools(uri)
        with closing(sqlite3.connect(file, WAIT_SECONDS)) as database:
            for address in _artifact_folders(database):
                _follow(database, file.resolve(), address)
    except (sqlite3.Error, OSError, UserError) as error:
        _log.warning("MLflow may look for the files of its runs in another folder: %s: %s", file, first_line(error))


def _artifact_folders(database: sqlite3.Connection) -> list[str]:
    if not _has_column(database, *ADDRESSES[0]) or not _has_column(database, *ADDRESSES[1]):
        return []
    query = "SELECT DISTINCT artifact_location FROM experiments WHERE artifact_location LIKE ?"
    return [address for (address,) in database.execute(query, (f"file:///%{ARTIFACTS}",))]


def _follow(database: sqlite3.Connection, file: Path, address: str) -> None:
    """Replace the `address` of a folder of artifacts, if that has moved."""
    old, beside = Path(unquote(address.removeprefix("file://"))), file.with_name(ARTIFACTS)
    if old == beside or old.name != ARTIFACTS:
        return
    query = "SELECT run_uuid FROM runs WHERE instr(artifact_uri, ?) = 1"
    folders = [run for (run,) in database.execute(query, (f"{address}/",))]
    if _has_column(database, *ADDRESSES[-1]):
        query = "SELECT model_id FROM logged_models WHERE instr(artifact_location, ?) = 1"
        folders += [f"models/{model}" for (model,) in database.execute(query, (f"{address}/",))]
    if (new := _present_place(old, folders, file)) is None:
        return
    for own in folders:
        if (old / own).is_dir() and not (new / own).exists():  # the database was copied alone, or ran on in between
            with atomic_folder(new / own) as temporary:
                shutil.copytree(old / own, temporary, dirs_exist_ok=True)
    adopt_spools(f"sqlite:///{old.with_name(DATABASE)}")
    renamed = {address: new.as_uri()}
    if new == beside:
        renamed[str(old.with_name(DEFAULT_ARTIFACTS))] = str(new.with_name(DEFAULT_ARTIFACTS))
    columns = [each for each in ADDRESSES if _has_column(database, *each)]
    with database:
        for (table, column), (before, after) in product(columns, renamed.items()):
            change = f"UPDATE {table} SET {column} = ? || substr({column}, ?) WHERE instr({column} || '/', ?) = 1"
            database.execute(change, (after, len(before) + 1, f"{before}/"))
    _log.info("the project was moved or copied: MLflow now keeps its files in %s, and no longer in %s", new, old)


def _present_place(old: Path, folders: Collection[str], file: Path) -> Path | None:
    """Return the folder that takes the place of `old`; None if it was chosen, as on a larger disk or by a colleague."""
    beside, own = file.with_name(ARTIFACTS), project() / ARTIFACTS

    def has_runs(folder: Path) -> bool:
        return any((folder / each).is_dir() for each in folders)

    if has_runs(beside) or (beside == own and (not old.exists() or old.with_name(file.name).is_file())):
        return beside
    return own if not old.exists() and has_runs(own) else None  # a database that several projects share


def _has_column(database: sqlite3.Connection, table: str, column: str) -> bool:
    return database.execute("SELECT 1 FROM pragma_table_info(?) WHERE name = ?", (table, column)).fetchone() is not None


if __name__ == "__main__":
    follow_project(tracking_uri())
