"""Lock a folder with a lease that works across machines, and detect dead processes."""

import hashlib
import logging
import os
import platform
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

from filelock import SoftFileLease, Timeout

from crossfade.core.errors import UserError

EXPIRY_SECONDS = 120.0
"""Seconds without a heartbeat after which a process on another machine is assumed to be dead."""
MAX_WAIT_SECONDS = EXPIRY_SECONDS + 10
"""Seconds to wait for the holder of a lease, within which that of a lost machine expires."""
QUIET_SECONDS = 1.0
"""Seconds of waiting after which a line says for whom."""
PROCESSES = Path("/proc")
"""The folder in which Linux describes its processes."""

_log = logging.getLogger(__name__)


@contextmanager
def lease(folder: Path, subject: str = "folder") -> Iterator[None]:
    """Lock a folder, or its part `subject`, against other processes and threads; a missing folder is created.

    The lease is a hidden file with a heartbeat. It needs no file system lock, so it also works between machines that
    share a disk.

    Raises:
        UserError: a live process holds the lease for longer than `MAX_WAIT_SECONDS`.
    """
    file = folder.absolute() / f".{subject}.lease"
    lock = SoftFileLease(file, lease_duration=EXPIRY_SECONDS, is_singleton=True)  # a holder may take it again
    _acquire(lock, folder)
    try:
        yield
    finally:
        lock.release()


def _acquire(lock: SoftFileLease, folder: Path) -> None:
    """Wait for a lease, and say for whom."""
    file, began, is_announced = Path(lock.lock_file), time.monotonic(), False
    while True:
        with suppress(Timeout, FileNotFoundError):  # a holder may remove a folder that it leaves empty
            lock.acquire(timeout=QUIET_SECONDS)
            return
        owner, is_late = lock.owner, time.monotonic() - began >= MAX_WAIT_SECONDS
        who = "another process" if owner is None else f"process {owner.pid} on {owner.hostname.partition('?')[0]}"
        if is_late and owner is not None:
            raise UserError(f"{who} is working in {folder}: wait until it has ended, or stop it")
        if is_late:  # a kill or a power failure has left the file empty, and such a lease never expires
            file.unlink(missing_ok=True)
            began = time.monotonic()
        elif not is_announced:
            _log.warning("waiting for %s, which is working in %s", who, folder)
            is_announced = True


def this_process() -> str:
    """Return an identifier of this process that is unique across machines and reboots: machine-pid-starttime."""
    return f"{_machine()}-{os.getpid()}-{_start(os.getpid())}"


def has_ended(process: str) -> bool:
    """Return whether an identified process has exited; False if it ran on another machine, which is unknowable."""
    machine, number, start = process.split("-")
    return machine == _machine() and _start(int(number)) != start


@cache
def _machine() -> str:
    """Hash what makes process ids unique: the host name, the boot id and the PID namespace."""
    facts = [platform.node()]
    if Path("/proc/self/ns/pid").is_symlink():
        facts += [Path("/proc/sys/kernel/random/boot_id").read_text(), str(Path("/proc/self/ns/pid").readlink())]
    return hashlib.sha256("\n".join(facts).encode()).hexdigest()[:8]


def _start(number: int) -> str:
    """Return a process's start time in clock ticks since boot; "0" if it has exited.

    Without /proc (macOS), the result is "1" for every process that exists.
    """
    if not PROCESSES.is_dir():
        try:
            with suppress(PermissionError):  # it belongs to another user
                os.kill(number, 0)
        except ProcessLookupError:
            return "0"
        return "1"
    try:
        state, *fields = (PROCESSES / f"{number}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return "0"
    return "0" if state == "Z" else fields[18]
