"""Run a command with robust terminal output, orderly signal handling and one-line error messages."""

import atexit
import ctypes
import gc
import io
import logging
import os
import select
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType

from crossfade.core.environment import check_system, connect_directly_to_this_machine
from crossfade.core.errors import OutputFormatter, UserError, exit_status, message_for, without_credentials

_STDOUT = 1  # the standard output
_GC_THRESHOLD = 50_000  # between two runs of the cyclic garbage collector
_REPEAT_DELAY = 0.05  # seconds for a destructor to return before a dropped signal is sent again


def run(work: Callable[[], int | None], name: str) -> int:
    """Run `work` as a command; `name` is printed before an error message.

    Returns:
        The exit status: that of `work` (None: 0), that of an error (see `exit_status`), 130 after Ctrl-C, or 141 if the
        reader of the output has ended.
    """
    _prepare_output()
    connect_directly_to_this_machine()
    collect_garbage_rarely()
    keep_freed_memory()
    try:
        check_system()
        with _graceful_shutdown():
            _check_current_folder()
            status = work() or 0
            sys.stdout.flush()
            return status
    except Exception as error:
        if isinstance(error, BrokenPipeError) and _reader_has_ended():
            return 128 + signal.SIGPIPE
        message = message_for(error)
        if message is None:
            raise
        print(f"{name}: {without_credentials(message)}", file=sys.stderr)
        return exit_status(error)
    except KeyboardInterrupt as interruption:  # a command may say in it what is kept
        kept = str(interruption) or "trainings resume from their last checkpoint when started again"
        print(f"{name}: interrupted; {kept}", file=sys.stderr)
        return 130


def _check_current_folder() -> None:
    """Raise an error if the current folder was deleted, because torch would end the process without saying so."""
    try:
        Path.cwd()
    except FileNotFoundError as error:
        raise UserError("the current folder was deleted: change to one that exists") from error


def _reader_has_ended() -> bool:
    """Return whether the process reading stdout has exited, as `head` does; further output is then discarded."""
    poll = select.poll()
    poll.register(_STDOUT, 0)
    closed = any(event & select.POLLERR for _, event in poll.poll(0))
    if closed:
        os.dup2(os.open(os.devnull, os.O_WRONLY), _STDOUT)
    return closed


def _prepare_output() -> None:
    """Replace characters that the terminal cannot encode with "?", and remove credentials from log messages.

    If stdout is closed, as under some schedulers, output is discarded.
    """
    sys.stdout = sys.stdout or Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115 (stays open to the end)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(OutputFormatter("%(message)s"))
    logging.basicConfig(handlers=[handler], level=logging.WARNING)


def collect_garbage_rarely() -> None:
    """Run the cyclic garbage collector less often, and skip it at exit.

    With Python's default threshold, it takes a third of the time that a command needs to start and to exit.
    """
    gc.set_threshold(_GC_THRESHOLD)
    atexit.register(gc.freeze)


class _TerminationError(SystemExit):
    """A signal has asked the process to end."""

    def __init__(self, number: int) -> None:
        super().__init__(128 + number)
        self.number = number


def keep_freed_memory() -> None:
    """Make the C allocator keep freed memory instead of returning it to the operating system.

    torch frees and allocates the same large blocks in every step; on a CPU, the page faults take a seventh of the step.
    """
    if sys.platform == "linux":
        library = ctypes.CDLL(None)
        if hasattr(library, "mallopt"):  # only in the GNU C library
            trim_threshold, mmap_max = -1, -4  # parameters of mallopt(3)
            library.mallopt(mmap_max, 0)
            library.mallopt(trim_threshold, -1)


@contextmanager
def _graceful_shutdown() -> Iterator[None]:
    """Turn SIGTERM and SIGHUP into an exception inside the block, so that cleanup code runs.

    That code removes unfinished files. Signals that are ignored, as under nohup, stay ignored.
    """
    if threading.current_thread() is not threading.main_thread():  # only the main thread can handle signals
        yield
        return
    handled = [number for number in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(number) is signal.SIG_DFL]

    def end(number: int, _frame: FrameType | None) -> None:
        for each in handled:
            signal.signal(each, signal.SIG_IGN)
        raise _TerminationError(number)

    def dropped(unraisable: "sys.UnraisableHookArgs") -> None:
        """Send the signal again if Python dropped its exception, as it does in destructors and weakref callbacks."""
        if isinstance(unraisable.exc_value, KeyboardInterrupt):
            number: int = signal.SIGINT
        elif isinstance(unraisable.exc_value, _TerminationError):
            number = unraisable.exc_value.number
            for each in handled:
                signal.signal(each, end)
        else:
            report(unraisable)
            return
        repeats.append(threading.Timer(_REPEAT_DELAY, signal.pthread_kill, (threading.get_ident(), number)))
        repeats[-1].start()

    repeats: list[threading.Timer] = []
    report, sys.unraisablehook = sys.unraisablehook, dropped
    for number in handled:
        signal.signal(number, end)
    try:
        yield
    except RuntimeError as error:  # Python 3.11 wraps an exception that interrupts the creation of a class
        if isinstance(error.__cause__, SystemExit | KeyboardInterrupt):
            raise error.__cause__ from None
        raise
    finally:
        for repeat in repeats:
            repeat.cancel()
        sys.unraisablehook = report
        for number in handled:
            signal.signal(number, signal.SIG_DFL)
