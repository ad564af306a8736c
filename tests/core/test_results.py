"""A result is replaced whole or not at all, by one process or thread at a time."""

import errno
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

import pytest
from safetensors import SafetensorError

from crossfade.core.errors import UserError, message_for
from crossfade.core.files import write_json
from crossfade.core.results import checksums, creating, first_damaged, locked, replacing

OLD = {"a": "1", "gone": "1", "models/own": "1", "models/first/w": "1", "notes": "1"}
NEW = {"a": "2", "b": "2", "models/own": "1", "models/first/v": "2", "notes": "1"}


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def read(folder):
    return {str(file.relative_to(folder)): file.read_text() for file in folder.rglob("*") if file.is_file()}


def replace(folder):
    with locked(folder), replacing(folder, ["a", "gone", "models/first"]) as new:
        write(new, {name: text for name, text in NEW.items() if text == "2"})


def test_ctrl_c_at_any_move_leaves_the_old_result(tmp_path, monkeypatch):
    write(tmp_path, OLD)
    move = Path.replace
    for interrupted in count():
        moves = count()

        def interrupting(source, target, moves=moves, interrupted=interrupted):
            if next(moves) == interrupted:
                raise KeyboardInterrupt
            return move(source, target)

        monkeypatch.setattr(Path, "replace", interrupting)
        try:
            replace(tmp_path)
        except KeyboardInterrupt:
            assert read(tmp_path) == OLD
        else:
            break
    assert (interrupted, read(tmp_path)) == (1 + 3 + 3, NEW)  # the list, what goes, and what comes


@pytest.mark.parametrize(
    "error",
    [
        OSError(errno.ENOSPC, "No space left on device"),
        SafetensorError(f"Error while serializing: I/O error: No space left on device (os error {errno.ENOSPC})"),
    ],
)
def test_a_full_disk_is_named_with_the_path_that_the_user_knows(tmp_path, monkeypatch, error):
    def refuse():
        raise error

    write(tmp_path, OLD)
    monkeypatch.setattr(Path, "write_text", lambda file, *_, **__: refuse() if file.suffix == ".part" else file.touch())
    message = f"^no space left on the device while writing {tmp_path}/a: free"
    with pytest.raises(UserError, match=message), locked(tmp_path), replacing(tmp_path) as new:
        write_json(new / "a", 2)
    assert read(tmp_path) == OLD
    assert "free some space" in message_for(error)


def test_threads_that_start_together_take_turns(tmp_path):
    inside = []

    def work(k):
        with locked(tmp_path / "new"):
            (tmp_path / "new" / str(k)).touch()
            inside.append(k)
            time.sleep(0.05)
            inside.append(k)

    with ThreadPoolExecutor(4) as pool:
        [*pool.map(work, range(4))]
    assert (len(inside), inside[::2]) == (8, inside[1::2])


def test_a_new_folder_never_replaces_what_another_process_has_written(tmp_path):
    with pytest.raises(UserError, match="another process has written"), creating(tmp_path / "out") as new:
        write(tmp_path, {new / "a": "2", "out/a": "1"})
    assert read(tmp_path) == {"out/a": "1"}


def test_checksums_find_a_changed_and_a_missing_file(tmp_path):
    write(tmp_path, OLD | {".DS_Store": ""})
    known = checksums(tmp_path, without=["notes"])
    assert ([*known], first_damaged(tmp_path, known)) == (["a", "gone", "models/first/w", "models/own"], None)
    (tmp_path / "models/own").write_text("2")
    assert first_damaged(tmp_path, known) == tmp_path / "models/own"
    (tmp_path / "gone").unlink()
    assert first_damaged(tmp_path, known) == tmp_path / "gone"
