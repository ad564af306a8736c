"""Lock a folder with a lease that works across machines, and detect dead processes."""

import hashlib
import logging
import os
import platform
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from random import SystemRandom

from crossfade.core.errors import UserError

HEARTBEAT_SECONDS = 30.0
"""Seconds between two renewals of a lease."""

EXPIRY_SECONDS = 180.0
"""Seconds without a heartbeat after which a process on another machine (or before a reboot) is assumed to be dead."""

MAX_WAIT_SECONDS = 60.0
"""Seconds to wait for a live holder of the lease, which may be shutting down."""

QUIET_SECONDS = 1.0
"""Seconds of waiting after which a line says for whom."""

PROCESSES = Path("/proc")
"""The folder in which Linux describes its processes."""

_log = logging.getLogger(__name__)


@contextmanager
def lease(folder: Path, subject: str = "") -> Iterator[None]:
    """Lock a folder against other processes inside a `with` block; the folder is created if it is missing.

    The lease is a file whose name identifies the process and whose modification time is the last heartbeat. It needs no
    file system lock, so it also works between machines that share a disk. If the holder stops sending heartbeats, this
    function waits until its lease has expired. A lease with a `subject` locks only that part of the folder, also
    against other threads, and its file is hidden.

    Raises:
        UserError: a live process holds the lease for longer than `MAX_WAIT_SECONDS`.
    """
    prefix, thread = (f".{subject}.", f"{threading.get_native_id()}.") if subject else ("", "")
    own, released = folder / f"{prefix}{thread}{this_process()}.lease", threading.Event()

    def renew() -> None:
        while not released.wait(HEARTBEAT_SECONDS):
            with suppress(FileNotFoundError):  # released in this moment
                os.utime(own)

    folder.mkdir(parents=True, exist_ok=True)
    try:
        _acquire(own, f"{prefix}*.lease")
        threading.Thread(target=renew, name="lease", daemon=True).start()
        yield
    finally:
        released.set()
        own.unlink(missing_ok=True)


def _acquire(own: Path, pattern: str) -> None:
    """Write the lease `own`, as soon as no other one that matches a pattern is valid."""
    began, is_announced = time.monotonic(), False
    while True:
        own.parent.mkdir(parents=True, exist_ok=True)  # a holder may remove a folder that it leaves empty
        own.write_text(platform.node(), encoding="utf-8")
        holder = next((other for other in own.parent.glob(pattern) if other != own and _is_held(other, own)), None)
        if holder is None:
            return
        waited = time.monotonic() - began
        with suppress(FileNotFoundError):  # released in this moment
            who = f"process {_process(holder).split('-')[1]} on {holder.read_text(encoding='utf-8')}"
            if waited >= MAX_WAIT_SECONDS and not _is_silent(holder, own, 2 * HEARTBEAT_SECONDS):
                raise UserError(f"{who} is working in {own.parent}: wait until it has ended, or stop it")
            if waited >= QUIET_SECONDS and not is_announced:
                _log.warning("waiting for %s, which is working in %s", who, own.parent)
                is_announced = True
        # Processes that start together see each other's leases, so each withdraws its own for a random time.
        own.unlink()
        time.sleep(SystemRandom().uniform(0.02, 0.3))


def _process(file: Path) -> str:
    """Return the identifier of the process that a lease belongs to."""
    return file.stem.rpartition(".")[2]


def _is_held(other: Path, own: Path) -> bool:
    """Return whether another process's lease is still valid, and delete it if it is not."""
    if has_ended(_process(other)) or _is_silent(other, own, EXPIRY_SECONDS):
        other.unlink(missing_ok=True)
    return other.exists()


def _is_silent(other: Path, own: Path, seconds: float) -> bool:
    """Return whether a process on another machine has not renewed its lease for `seconds`."""
    own.touch()  # also creates it anew, if this process was stopped for so long that another one removed it
    try:
        silence = own.stat().st_mtime - other.stat().st_mtime  # both by the clock of the disk
    except FileNotFoundError:  # released in this moment
        return False
    return silence > seconds and not _process(other).startswith(_machine())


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
