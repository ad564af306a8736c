"""What surrounds the run of a flow: Prefect's settings, the project's lock, signals, and the exit status."""

import errno
import logging
import os
import platform
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any

from crossfade.core.environment import check_system, connect_directly_to_this_machine
from crossfade.core.errors import UserError, without_credentials
from crossfade.core.files import writing

if TYPE_CHECKING:
    from prefect.client.schemas.objects import State

HOME = Path(".prefect")
"""The folder in a project for Prefect's database and the flows' own files."""

INTERRUPTED = "interrupted; the same command continues where it was"
"""The message after Ctrl-C, which is printed and is also that of the flow's final state."""

_has_lock = ContextVar("has_lock", default=False)


def configure() -> None:
    """Set the variables that Prefect reads when it is imported; the user's settings and profiles take precedence."""
    sys.excepthook = _print_end
    check_system()
    connect_directly_to_this_machine()
    try:
        Path.home()
    except RuntimeError:  # a user without an entry in /etc/passwd, as in many containers; several libraries need one
        os.environ["HOME"] = str(HOME.absolute())
        os.environ.setdefault("USER", str(os.getuid()))
    profiles = Path.home() / ".prefect" / "profiles.toml"
    if "PREFECT_HOME" not in os.environ and profiles.is_file():
        os.environ.setdefault("PREFECT_PROFILES_PATH", str(profiles))
    for name, value in {
        "DO_NOT_TRACK": "1",
        "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
        "PREFECT_CLIENT_MAX_RETRIES": "7",  # a server may be away for four minutes
        "PREFECT_SERVER_EPHEMERAL_STARTUP_TIMEOUT_SECONDS": "300",
        "PREFECT_HOME": str(HOME.absolute()),
        "PREFECT_CLI_PROMPT": "false",
        "PREFECT_LOGGING_TO_API_WHEN_MISSING_FLOW": "ignore",
    }.items():
        os.environ.setdefault(name, value)


def _print_end(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """Print an uncaught exception; Ctrl-C and a UserError get one line instead of a traceback."""
    if isinstance(error, KeyboardInterrupt):
        print(INTERRUPTED, file=sys.stderr)
    elif isinstance(error, UserError):
        print(f"error: {without_credentials(str(error))}", file=sys.stderr)
    else:
        sys.__excepthook__(kind, error, trace)


@contextmanager
def as_command() -> Iterator[None]:
    """Run a block as a flow's command: SIGTERM unwinds it, and a UserError ends it in one line and with status 2.

    SIGHUP keeps its default, so that a closed terminal ends the flow and leaves its jobs on a cluster running.
    """
    before = signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    try:
        with writing(log := HOME / "server.log"):
            HOME.mkdir(exist_ok=True)
            log.touch()
        yield
    except UserError as error:
        _print_end(UserError, error, None)
        sys.exit(2)
    finally:
        signal.signal(signal.SIGTERM, before)


@contextmanager
def alone() -> Iterator[None]:
    """Lock the project for one flow; if another flow holds the lock, name its process and wait. It can be nested."""
    import fcntl  # here, so that Windows, which lacks it, gets the message of `configure`

    if _has_lock.get():
        yield
        return
    HOME.mkdir(exist_ok=True)
    with (HOME / "flow.lock").open("a+", encoding="utf-8") as holder:  # released by Linux if this process is killed
        try:
            fcntl.flock(holder, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder.seek(0)
            print(f"waiting for {holder.read() or 'another flow'}, which runs in this project …", flush=True)
            fcntl.flock(holder, fcntl.LOCK_EX)
        except OSError as error:
            if error.errno not in (errno.ENOSYS, errno.ENOLCK, errno.EOPNOTSUPP):
                raise
            print("this disk has no file locks: do not start a second flow in this project until this one has ended")
        holder.truncate(0)
        print(f"process {os.getpid()} on {platform.node()}", end="", file=holder, flush=True)
        token = _has_lock.set(True)
        try:
            yield
        finally:
            _has_lock.reset(token)


def complete(run: Callable[[], "State[Any]"]) -> str:
    """Run a flow against the configured Prefect server, or against a temporary one if none is configured.

    Args:
        run: calls the flow and returns its final state.

    Returns:
        The message of the completed flow. After a failure, the process exits with an error message and status 1.

    Raises:
        KeyboardInterrupt: the flow was interrupted.
        UserError: no server answers.
    """
    from crossfade.pipeline.engines.server import server  # loads DVC, which needs the $HOME that `configure` sets

    for service in ("EventsWorker", "APILogWorker"):  # their warnings about pending uploads would follow the result
        logging.getLogger(service).setLevel(logging.ERROR)
    # This logger dumps every event that an unreachable server misses. Prefect resets its level, so it is disabled.
    logging.getLogger("prefect._internal.concurrency").disabled = True
    with server(HOME):
        state = run()
    if state.message == INTERRUPTED:
        raise KeyboardInterrupt
    if not state.is_completed():
        sys.exit("\n".join(f"error: {line}" for line in str(state.message).splitlines()))
    return str(state.message)
