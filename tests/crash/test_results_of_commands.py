"""Killed, on a full disk, or run twice at once, `adapt`, `review` and `pick` leave the old result or the new one."""

import os
import shutil
import signal
from itertools import count, groupby
from pathlib import Path
from typing import NamedTuple

import cv2
import pytest
import torch
from crash.commands import COMMANDS, prepare, result_in
from crash.tracing import ERRORS, SYNC, Call, restore, run, start, temporaries, wait
from helpers.quick_adaptation import make_quick

from crossfade.core import lease
from crossfade.data import manifest_io

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.forks, pytest.mark.usefixtures("needs_strace")]


class Trial(NamedTuple):
    """A command, its folder and a copy from before, the changes that it makes, and what is there before and after."""

    name: str
    folder: Path
    old: Path
    calls: list[Call]
    results: tuple[dict, dict]

    def check(self, *allowed: int) -> int:
        """Return whether the old result (0) or the new one (1) is there."""
        found = self.results.index(result_in(self.folder))
        assert found in allowed
        assert not (self.folder / "picked").exists() or found == 1
        return found


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """A folder with a finished adaptation, and its copy. Commands write in one thread, since strace counts in each."""
    folder, threads = tmp_path_factory.mktemp("commands") / "folder", (torch.get_num_threads(), cv2.getNumThreads())
    torch.set_num_threads(1)  # a forked process lacks the threads of their pools
    cv2.setNumThreads(1)
    with pytest.MonkeyPatch.context() as patch:
        make_quick(patch)
        patch.setattr(os, "fsync", lambda _: None)  # no test here disturbs a sync, and what is written survives a kill
        patch.setattr(manifest_io, "MIN_FILE_AGE_SECONDS", 0.0)  # or the clock would decide what is written
        patch.delenv("MLFLOW_TRACKING_URI", raising=False)
        patch.chdir(folder.parent)
        prepare(folder)
        yield folder, Path(shutil.copytree(folder, folder.with_name("old")))
    torch.set_num_threads(threads[0])
    cv2.setNumThreads(threads[1])


@pytest.fixture(scope="module", params=COMMANDS)
def trial(request, place):
    (folder, old), work = place, COMMANDS[request.param]
    restore(old, folder)
    before = result_in(folder)
    work(folder)  # once in this process, so that those forked from it import nothing
    after = result_in(folder)
    assert before != after
    restore(old, folder)
    whole = run(work, folder, 2)
    assert whole.status == 0, whole.printed
    # A kill before a call that changes nothing equals one before the next call.
    calls = [call for call in whole.calls if call.name not in SYNC and " = -1 E" not in call.line]
    calls = [[*same][-1] for _, same in groupby(calls, subject)]
    return Trial(request.param, folder, old, calls, (before, after))


def subject(call: Call) -> str:
    """The same for the writes into one file, and for the removals from one folder, of which the last one is tried."""
    return call.line.partition(",")[0] if call.name in ("write", "sendfile", "unlinkat") else f"{call}"


def leftovers(folder: Path) -> list[Path]:
    """List what should be gone."""
    return [*temporaries(folder), *folder.rglob(".replacing-*"), *folder.rglob(".result.lease")]


def test_a_command_is_killed(trial, points, monkeypatch):
    monkeypatch.setattr(lease, "MAX_WAIT_SECONDS", 0.0)  # for a lease that the kill has left empty
    work = COMMANDS[trial.name]
    for call in points(trial.calls):
        restore(trial.old, trial.folder)
        assert run(work, trial.folder, 2, f"{call.name}:signal=KILL:when={call.number}").status == -signal.SIGKILL, call
        is_refused = trial.check(0, 1) and trial.name.startswith("pick")  # which never writes over picked frames
        assert wait(start(lambda: work(trial.folder), trial.folder.with_suffix(".log"))) == 2 * is_refused, call
        trial.check(1)
        assert is_refused or not leftovers(trial.folder), call


def test_a_command_finds_the_disk_full(trial, points):
    for call in points([call for call in trial.calls if call.name in ERRORS["ENOSPC"]]):
        restore(trial.old, trial.folder)
        failed = run(COMMANDS[trial.name], trial.folder, 2, f"{call.name}:error=ENOSPC:when={call.number}")
        assert failed.status in (0, 2), (call, failed.printed)  # Python repeats some writes
        assert failed.status == 0 or "free some space" in failed.printed, (call, failed.printed)
        trial.check(0 if failed.status else 1)
        assert not leftovers(trial.folder), call


def test_a_command_runs_twice_at_once(trial, points, monkeypatch):
    """The first process is held before each of its renames, and the second one, which does not wait, runs meanwhile."""
    monkeypatch.setattr(lease, "MAX_WAIT_SECONDS", 0.0)
    work, rename = COMMANDS[trial.name], Path.replace
    logs = [trial.folder.with_name(name) for name in ("first.log", "second.log")]

    def held(numbers):
        renames = count()

        def holding(source, target):
            if next(renames) in numbers:
                os.kill(os.getpid(), signal.SIGSTOP)
            return rename(source, target)

        monkeypatch.setattr(Path, "replace", holding)
        work(trial.folder)

    left = [*points(range(sum(call.name == "rename" for call in trial.calls)))]
    while left:
        restore(trial.old, trial.folder)
        first, second = start(lambda: held(left), logs[0]), None
        while os.WIFSTOPPED(status := os.waitpid(first, os.WUNTRACED)[1]):
            try:
                if second != 0:  # otherwise it has done the work, and the later points need another start
                    number, second = left.pop(0), wait(start(lambda: work(trial.folder), logs[1]))
                    said = logs[1].read_text()
                    is_told = f"process {first} on " in said or "is not empty" in said
                    assert second == 0 or (second == 2 and is_told), (number, said)
            finally:
                os.kill(first, signal.SIGCONT if second in (0, 2) else signal.SIGKILL)
        assert (status, second is None) == (0, False), logs[0].read_text()
        trial.check(1)


def test_two_commands_that_start_together_take_turns(trial, points):
    work = COMMANDS[trial.name]
    for _ in points(range(3)):
        restore(trial.old, trial.folder)
        both = [start(lambda: work(trial.folder), trial.folder.with_name(f"{k}.log")) for k in range(2)]
        assert sorted(map(wait, both)) == [0, 2 if trial.name.startswith("pick") else 0]
        trial.check(1)
