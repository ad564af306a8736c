"""The exception for errors that a user can fix, and readable messages for the errors of other libraries.

The message of a `UserError` is one or more whole sentences that state what is wrong, where, and what to do about it.
"""

import difflib
import errno
import logging
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager


class UserError(Exception):
    """An error that the user can fix. Commands and stages print its message without a traceback."""


class DownloadError(UserError):
    """A file that is fetched on first use could not be downloaded."""


class NoVideoError(UserError):
    """A training needs consecutive frames, and a domain has none."""


@contextmanager
def error_context(subject: str) -> Iterator[None]:
    """Put `subject`, such as "data set 'camvid'", in front of the message of every `UserError` inside the `with` block.

    Functions that read one data set can then describe the problem without being passed the data set's name.
    """
    try:
        yield
    except UserError as error:
        kind = NoVideoError if isinstance(error, NoVideoError) else UserError
        raise kind(f"{subject}: {error}") from error


def unknown_name(what: str, name: str, known: Iterable[str], extensible: bool = False) -> UserError:
    """Return the error for an unregistered name, with the closest registered one as a suggestion.

    Example: ``unknown_name("method", "stlc", METHODS)`` → "unknown method 'stlc'; did you mean 'stcl'? Known: …". With
    `extensible`, the message adds that the user's own modules can register names.
    """
    options = sorted(known)
    small = {option.lower(): option for option in options}
    near = difflib.get_close_matches(name.lower(), small, n=1, cutoff=0.4)
    hint = f"; did you mean '{small[near[0]]}'?" if near else "."
    own = " (if it is your own, name its module in `extensions` of params.yaml)" if extensible and not near else ""
    return UserError(f"unknown {what} '{name}'{hint} Known: {', '.join(options)}{own}")


def unknown_key(place: str, known: Sequence[str]) -> str:
    """Return the message for an unknown key, such as "pairs.street.sise", with the closest known key."""
    near = difflib.get_close_matches(place.rsplit(".", 1)[-1], known, n=1, cutoff=0.5)
    hint = f"did you mean '{near[0]}'?" if near else f"known here: {', '.join(known)}" if known else "remove it"
    return f"unknown key '{place}'; {hint}"


DISK_FULL = (errno.ENOSPC, errno.EDQUOT)
"""Error numbers of a full disk and of an exhausted disk quota."""
DISK_BROKEN = (errno.EIO, errno.ESTALE, errno.ENXIO)
"""Error numbers of a disk, or of a server of files, that fails."""
NO_ACCESS = (
    errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOENT, errno.ENOTDIR, errno.EEXIST, errno.EISDIR, errno.ENAMETOOLONG,
    errno.ELOOP,
)  # fmt: skip
"""Error numbers of a path that does not exist or that this user may not open or write to."""

_CREDENTIALS = re.compile(r"(?<=://)[^/\s]*@")
_RUST_OS_ERROR = re.compile(r"\(os error (\d+)\)|Os \{ code: (\d+)")
_NO_MEMORY = re.compile(r"out of memory|can't allocate memory|CUBLAS_STATUS_ALLOC_FAILED|insufficient memory", re.I)
_REQUESTED = re.compile(r"tried to allocate ([\d.]+ \w+)|Unable to allocate ([\d.]+ \w+)", re.I)
_KILLED = re.compile(r"DataLoader worker .*(exited unexpectedly|killed by signal)|shared memory")
_ONE_VALUE = re.compile(r"Expected more than 1 value per channel when training")
_UNSUPPORTED_GPU = re.compile(r"no kernel image is available")
_NONDETERMINISTIC = re.compile(r"(\S+) does not have a deterministic implementation")
_NOT_ON_MPS = re.compile(r"not (currently )?(implemented|supported) .{,8}MPS|MPS.*(nsupported|must be divisible)")
_TORCHVISION_MISMATCH = re.compile(r"operator torchvision::\w+ does not exist")


def message_for(error: Exception) -> str | None:
    """Return the message for an error that the user can fix, or None if its traceback should be shown.

    Errors are recognized by their class name and text, so that torch need not be imported for it.
    """
    if isinstance(error, UserError):
        return str(error)
    if isinstance(error, RuntimeError) and isinstance(error.__context__, OSError):
        error = error.__context__  # so does pathlib report a link that leads to itself, before Python 3.13
    if (refusal := as_os_error(error)) is not None:
        return _describe_os_error(refusal)
    # How Python holds bytes that are not UTF-8.
    if isinstance(error, UnicodeEncodeError) and error.reason == "surrogates not allowed":
        return f"the name {error.object[:200]!r} is not UTF-8: rename it, for example with convmv"
    kind, text = type(error).__name__, str(error)
    if kind == "BrokenProcessPool" or (kind == "RuntimeError" and _KILLED.search(text)):
        return (
            "a worker process was killed, most often because memory ran out: lower CROSSFADE_WORKERS (0 uses no worker "
            "processes), or give the job more memory"
        )
    if isinstance(error, MemoryError) or kind == "OutOfMemoryError" or _NO_MEMORY.search(text):
        requested = _REQUESTED.search(text)
        amount = f" ({requested[1] or requested[2]} were requested)" if requested else ""
        return (
            f"memory ran out{amount}: lower the training's `batch` and raise `accumulate` by the same factor, set "
            "`precision: bf16` if the GPU supports it (NVIDIA: A100, RTX 30 and newer; not T4 or V100), make the "
            "pair's `size` smaller, or check who else uses the machine (nvidia-smi); in `crossfade adapt`, which has "
            "no such keys, give --budget laptop or a smaller --size"
        )
    if isinstance(error, ValueError) and _ONE_VALUE.search(text):
        return "batch norm cannot train on a single value: raise the training's `batch`, or the pair's `size`"
    if isinstance(error, RuntimeError) and _UNSUPPORTED_GPU.search(text):
        return (
            "the installed torch does not support this GPU: install a build that does (https://pytorch.org), or use "
            "the CPU"
        )
    if isinstance(error, RuntimeError) and (operation := _NONDETERMINISTIC.search(text)):
        return (
            f"torch has no deterministic implementation of {operation[1]} on this device: set `deterministic: false`, "
            "or train on the CPU"
        )
    if isinstance(error, RuntimeError) and _NOT_ON_MPS.search(text):
        return (
            f"torch cannot run this on Apple's GPU ({first_line(error).partition('. ')[0]}): set "
            "PYTORCH_ENABLE_MPS_FALLBACK=1, or use the CPU with --device cpu or CROSSFADE_DEVICE=cpu"
        )
    if isinstance(error, RuntimeError) and _TORCHVISION_MISMATCH.search(text):
        return (
            "the installed torchvision is for another build of torch: run `pip uninstall -y torchvision` and install "
            "it from where torch came from, which for the CPU build is `pip install torchvision --index-url "
            "https://download.pytorch.org/whl/cpu`"
        )
    return None


def as_os_error(error: BaseException) -> OSError | None:
    """Return an error of the operating system as an OSError, also one that safetensors reports only in its text."""
    if type(error).__name__ == "SafetensorError" and (match := _RUST_OS_ERROR.search(str(error))):
        number = int(match[1] or match[2])
        return OSError(number, os.strerror(number))
    return error if isinstance(error, OSError) else None


def exit_status(error: BaseException | None) -> int:
    """Return the exit status for an error that has a message.

    It is 1 for a disk failure, which may be transient, so that flows retry the stage. It is 2 for an error that only
    the user can fix.
    """
    while error is not None:
        if (refusal := as_os_error(error)) is not None and refusal.errno in DISK_BROKEN:
            return 1
        error = error.__cause__
    return 2


def _describe_os_error(error: OSError) -> str | None:
    """Return the message for a full or failing disk or an inaccessible path; None for other errors."""
    place = "" if error.filename is None else f"{error.filename}: "
    if error.errno in DISK_FULL:
        return f"{place}{error.strerror}; free some space and start again"
    if error.errno in DISK_BROKEN:
        return f"{place}{error.strerror}; the disk or its connection fails: check it and start again"
    if error.errno in NO_ACCESS and place:
        return f"{place}{error.strerror}; check that it exists and that you may access it"
    return None


def without_credentials(text: str) -> str:
    """Remove user names and passwords from the URLs in a text.

    >>> without_credentials("https://ann:secret@server:5000/api does not answer")
    'https://server:5000/api does not answer'
    """
    return _CREDENTIALS.sub("", text)


class OutputFormatter(logging.Formatter):
    """Formats warnings without credentials."""

    def format(self, record: logging.LogRecord) -> str:
        """See logging.Formatter."""
        return without_credentials(super().format(record))


def first_line(error: BaseException) -> str:
    """Return the first line of an error's message, or the error's class name if it has no message."""
    return str(error).strip().partition("\n")[0][:200] or type(error).__name__
