"""Killed before any change of the disk, or refused one, every operation leaves the old result or the new one.

strace lists the system calls by which an operation changes the disk. The operation is then repeated once for each of
them, and killed before that call, or given an error instead of its result. This also covers what FFmpeg and Arrow
write, of which Python knows nothing.
"""

import re
import shutil
import signal
from functools import cache
from pathlib import Path

import pytest
from crash.operations import OPERATIONS, tracked
from crash.tracing import ERRORS, NAME, REMOVE, SYNC, WRITE, Call, found, restore, run, temporaries

from crossfade.datasets.renderer.render import render_video
from crossfade.datasets.street import dataset

pytestmark = [pytest.mark.slow, pytest.mark.forks, pytest.mark.usefixtures("needs_strace")]


@pytest.fixture(scope="module", autouse=True)
def rendered_once():
    """Keep rendered videos in this process, so that those forked from it only write them."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(dataset, "render_video", cache(lambda *video: tuple(render_video(*video))))
        yield


@pytest.fixture(scope="module", params=OPERATIONS)
def operation(request, tmp_path_factory):
    """The functions of an operation, a folder with its old result, and the calls that replace it by the new one."""
    work, read = OPERATIONS[request.param]
    place = tmp_path_factory.mktemp(request.param)
    old, folder = place / "old", place / "folder"
    folder.mkdir()
    (place / "imports").mkdir()
    with pytest.MonkeyPatch.context() as patch:  # once in this process, so that those forked from it import nothing
        patch.chdir(place)
        patch.setenv("DVC_STAGE", "")
        work(place / "imports", 1)
        work(place / "imports", 2)
        read(place / "imports")
    assert run(work, folder, 1).status == 0
    shutil.copytree(folder, old)
    whole = run(work, folder, 2)
    assert whole.status == 0, whole.printed
    assert read(folder) == 2
    return work, read, old, folder, whole.calls


def test_a_kill_before_any_change(operation, points):
    work, read, old, folder, calls = operation
    for call in points(calls):
        restore(old, folder)
        killed = run(work, folder, 2, f"{call.name}:signal=KILL:when={call.number}")
        assert killed.status == -signal.SIGKILL, call
        assert found(read, folder) in ("1", "2", "refused"), call
        again = run(work, folder, 2)
        assert (again.status, found(read, folder)) == (0, "2"), (call, again.printed)
        assert not temporaries(folder), call


@pytest.mark.parametrize("error", ERRORS)
def test_an_error_of_any_change(operation, error, points):
    work, read, old, folder, calls = operation
    for call in points([call for call in calls if call.name in ERRORS[error]]):
        restore(old, folder)
        failed = run(work, folder, 2, f"{call.name}:error={error}:when={call.number}")
        assert failed.status in (0, 1, 2), (call, failed.printed)
        assert failed.status == 0 or failed.printed.count("crossfade: ") == 1, (call, failed.printed)
        assert found(read, folder) in (("2",) if failed.status == 0 else ("1", "2", "refused")), call
        assert call.name in REMOVE or not temporaries(folder), call


@pytest.mark.parametrize(
    "operation", [name for name in OPERATIONS if OPERATIONS[name][0] is not tracked], indirect=True
)
def test_names_are_given_to_what_is_on_the_disk(operation):
    """If power fails, a disk may lose what a file or a folder was given after its last fsync.

    Entries for MLflow are no results, and too many to wait for the disk each time.
    """
    _, _, _, folder, calls = operation
    unsynced: dict[str, Call] = {}
    for call in calls:
        paths = re.findall(r'[<"](/[^>"]*)[>"]', call.line)
        if call.name in WRITE:
            unsynced[paths[0]] = call
        elif call.name in SYNC:
            unsynced.pop(paths[0], None)
        elif call.name in NAME and len(paths) >= 2:
            source, target = paths[-2:]
            assert not [path for path in unsynced if path == source or path.startswith(f"{source}/")], call
            unsynced[str(Path(target).parent)] = call
    assert not {path: call for path, call in unsynced.items() if Path(path).is_relative_to(folder)}
