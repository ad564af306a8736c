"""Run an operation in a process of its own, in which strace lists its changes of the disk, or disturbs one."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
import traceback
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from crossfade.cli import command
from crossfade.core import files
from crossfade.core.errors import UserError

WRITE = ("write", "pwrite64", "writev", "ftruncate", "sendfile", "copy_file_range")
SYNC = ("fsync", "fdatasync")
NAME = ("rename", "renameat", "renameat2", "link", "linkat", "mkdir", "mkdirat")
REMOVE = ("unlink", "unlinkat", "rmdir")
ERRORS = {"ENOSPC": (*WRITE, *NAME), "EIO": (*WRITE, *SYNC, *NAME, *REMOVE), "EACCES": (*NAME, *REMOVE)}
"""What a full disk, a broken disk, and a folder of another user refuse."""
TRACEBACK = 70


class Call(NamedTuple):
    """A system call: its name, its number among the calls of this name in its thread, and strace's line."""

    name: str
    number: int
    line: str


class Result(NamedTuple):
    """How a process ended, what it printed, and its changes of the folder."""

    status: int
    printed: str
    calls: list[Call]


def start(work, log: Path) -> int:
    """Fork a process that runs a function as a command and prints into a file, and return its id."""
    process = os.fork()
    if not process:
        status = TRACEBACK
        try:
            sys.stdout = sys.stderr = log.open("w", buffering=1)  # also in place of what pytest has put there
            os.dup2(sys.stderr.fileno(), 2)
            files._sweep.cache_clear()  # which a process that was not forked begins without
            status = command.run(work, "crossfade")
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(status)
    return process


def wait(process: int) -> int:
    """Return the exit status of a process, or minus the signal that has ended it."""
    return os.waitstatus_to_exitcode(os.waitpid(process, 0)[1])


def run(work, folder: Path, version: int, inject: str = "") -> Result:
    """Run one side of an operation in a process of its own, under strace.

    Args:
        work: the operation.
        folder: of its result.
        version: of its result.
        inject: what strace does to one call.
    """
    log, trace = folder.with_suffix(".log"), folder.with_suffix(".trace")

    def traced() -> int | None:
        os.kill(os.getpid(), signal.SIGSTOP)
        return work(folder, version)

    process = start(traced, log)
    os.waitpid(process, os.WUNTRACED)
    seen = ["-e", f"trace={','.join((*WRITE, *SYNC, *NAME, *REMOVE))}"]
    changed = ["-e", f"inject={inject}"] if inject else []
    with subprocess.Popen(["strace", "-f", "-q", "-y", "-o", trace, *seen, *changed, "-p", str(process)]) as strace:
        while "TracerPid:\t0" in Path(f"/proc/{process}/status").read_text() and strace.poll() is None:
            time.sleep(0.001)
        os.kill(process, signal.SIGCONT)
        status = wait(process)
    counts: Counter[tuple[str, str]] = Counter()
    calls = []
    for line in trace.read_text(errors="replace").splitlines():
        if match := re.match(r"(\d+) +(\w+)\(", line):
            counts[match[1], match[2]] += 1
            if str(folder) in line and str(log) not in line:
                calls.append(Call(match[2], counts[match[1], match[2]], line))
    return Result(status, log.read_text(errors="replace"), calls)


def restore(old: Path, folder: Path) -> None:
    shutil.rmtree(folder)
    shutil.copytree(old, folder)


def found(read, folder: Path) -> str:
    """What a reader finds: the number of the version, or "refused"."""
    try:
        return str(read(folder))
    except UserError:
        return "refused"


def temporaries(folder: Path) -> list[Path]:
    return [*folder.rglob(".*.part*")]
