"""Prefect flows. Prefect reads its settings when it is imported, so they are set here."""

import argparse
import errno
import logging
import os
import platform
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from types import TracebackType
from typing import Any

from tasks.server import THIS_MACHINE, ServerError, ask_no_proxy_for, quiet_environment, server, without_credentials

HOME = Path.cwd() / ".prefect"

INTERRUPTED = "interrupted; the same command continues where it was"
"""The message after Ctrl-C, which is printed and is also that of the flow's final state."""

_has_lock = ContextVar("has_lock", default=False)


def _complete_environment() -> None:
    """Set $HOME and $USER if the user has no entry in /etc/passwd, because several libraries need them."""
    try:
        Path.home()
    except RuntimeError:  # a user without an entry in /etc/passwd, as in many containers
        os.environ["HOME"] = str(HOME)
        os.environ.setdefault("USER", str(os.getuid()))


def _print_end(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """Print an uncaught exception, or a one-line message instead of the traceback of Ctrl-C."""
    if issubclass(kind, KeyboardInterrupt):
        print(INTERRUPTED, file=sys.stderr)
    else:
        sys.__excepthook__(kind, error, trace)


_complete_environment()
ask_no_proxy_for(*THIS_MACHINE)
quiet_environment(HOME)
sys.excepthook = _print_end


def check_writable() -> None:
    """Exit with an error message if the project's folder is not writable."""
    try:
        HOME.mkdir(exist_ok=True)
        (HOME / "server.log").touch()
    except OSError as error:
        sys.exit(f"error: cannot write {error.filename} ({error.strerror}): run the project in a writable folder")


@contextmanager
def alone() -> Iterator[None]:
    """Lock the project for one flow; if another flow holds the lock, name its process and wait. It can be nested."""
    import fcntl  # here, so that Windows, which lacks it, gets the message of `tasks`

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
            try:
                fcntl.flock(holder, fcntl.LOCK_EX)
            except KeyboardInterrupt:
                sys.exit(130)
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


def complete(run: Callable[[], Any]) -> str:
    """Run a flow against the configured Prefect server, or against a temporary one if none is configured.

    Args:
        run: calls the flow and returns its final state.

    Returns:
        The message of the completed flow. After a failure, the process exits with an error message and status 1.

    Raises:
        KeyboardInterrupt: the flow was interrupted.
    """
    for service in ("EventsWorker", "APILogWorker"):  # their warnings about pending uploads would follow the result
        logging.getLogger(service).setLevel(logging.ERROR)
    # This logger dumps every event that an unreachable server misses. Prefect resets its level, so it is disabled.
    logging.getLogger("prefect._internal.concurrency").disabled = True
    try:
        with server(HOME) as address:
            _check_answer(address)
            state = run()
    except ServerError as error:
        sys.exit(f"error: {without_credentials(str(error))}")
    if state.message == INTERRUPTED:
        raise KeyboardInterrupt
    if not state.is_completed():
        sys.exit("\n".join(f"error: {line}" for line in str(state.message).splitlines()))
    return str(state.message)


def _check_answer(address: str) -> None:
    """Check that the server answers an API request, which Prefect itself would report with chained tracebacks.

    Raises:
        ServerError: no Prefect server answers at the address, or it refuses this user.
    """
    from prefect.client.orchestration import get_client
    from prefect.settings import PREFECT_CLIENT_MAX_RETRIES, temporary_settings

    try:
        with temporary_settings({PREFECT_CLIENT_MAX_RETRIES: 1}), get_client(sync_client=True) as client:
            client.read_flows(limit=1)
    except ImportError as error:  # for a SOCKS proxy
        raise ServerError(
            f"Prefect cannot reach {address} through your SOCKS proxy: pip install 'httpx[socks]'"
        ) from error
    except Exception as error:  # those of Prefect, httpx and pydantic have no common base
        reason = (str(error).splitlines() or [type(error).__name__])[0].partition(" for url ")[0]
        raise ServerError(
            f"there is no Prefect server at {address} that accepts this user ({reason}): correct PREFECT_API_URL, or "
            "unset it to have a server started"
        ) from error


def at_least(least: int) -> Callable[[str], int]:
    """Return an argparse type that accepts integers of at least `least`."""

    def number(text: str) -> int:
        try:
            value = int(text)
        except ValueError:
            value = least - 1
        if value < least:
            raise argparse.ArgumentTypeError(f"'{text}' is not a whole number of at least {least}")
        return value

    return number
