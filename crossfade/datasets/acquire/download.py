"""Download files in parallel, with retries, resumption and checksums.

pooch is not used because it restarts an interrupted download from the first byte, and these archives have many
gigabytes.
"""

import http.client
import os
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path, PurePosixPath
from typing import Any
from urllib.parse import unquote, urlsplit

from pydantic import Field, field_validator

from crossfade.core.errors import DISK_FULL, UserError
from crossfade.core.files import sha256
from crossfade.core.progress import ProgressBar
from crossfade.core.validation import Section
from crossfade.datasets.acquire.extract import check_free_space

ATTEMPTS = 5
"""Number of successive attempts without progress after which a download fails; the next run continues it."""
PAUSE = 1.0
"""Seconds before the second attempt, doubled before each further one."""
TIMEOUT = 60.0
"""Seconds to wait for an answer from the server."""
CHUNK = 1 << 20
"""Size of one read, in bytes."""
MAX_PARALLEL_DOWNLOADS = 4
"""Maximum number of parallel downloads; more are no faster from one server, which may refuse them."""
TRANSIENT = frozenset({408, 425, 429, 500, 502, 503, 504})
"""HTTP status codes after which another attempt may succeed."""
RANGE_NOT_SATISFIABLE = 416


class RemoteFile(Section):
    """A file to download.

    Attributes:
        url: an http or https address that ends in a file name.
        sha256: SHA-256 of the whole file, 64 lower-case hexadecimal digits.
        to: path below the data set's folder; None for an archive, which is kept beside the folder and extracted from.
    """

    url: str
    sha256: str = Field(pattern=r"^[0-9a-f]{64}$")
    to: str | None = None

    @field_validator("url")
    @classmethod
    def _is_http(cls, url: str) -> str:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.netloc or _file_name(url) in ("", "..") or "%00" in url:
            raise ValueError("must be an http or https address that ends in a file name")
        return url

    @field_validator("to")
    @classmethod
    def _is_inside(cls, to: str | None) -> str | None:
        if to is not None and (PurePosixPath(to).is_absolute() or ".." in PurePosixPath(to).parts or not to):
            raise ValueError("must be a path below the data set's root")
        return to

    def path(self, root: Path) -> Path:
        """Return the path to which the file is written, given the data set's folder."""
        if self.to is not None:
            return root / self.to
        return root.with_name(f"{root.name}-archives") / _file_name(self.url)


def _file_name(url: str) -> str:
    """Return the file name in a URL, which is unquoted first so that the name cannot contain a slash."""
    return PurePosixPath(unquote(urlsplit(url).path)).name


def download_files(files: Sequence[RemoteFile], root: Path, workers: int = 1) -> list[Path]:
    """Download the files that do not exist yet to the data set's folder `root`, and return the paths of the archives.

    Raises:
        UserError: there is no network, the server refuses a file, a checksum is wrong, or the disk is full.
    """
    paths = {file: file.path(root) for file in files}
    missing = [file for file, path in paths.items() if not (path.is_file() and sha256(path) == file.sha256)]
    if missing:
        with (
            ProgressBar(f"downloading {len(missing)} file{'s' * (len(missing) != 1)}", None, "bytes") as bar,
            ThreadPoolExecutor(max(1, min(workers, MAX_PARALLEL_DOWNLOADS, len(missing)))) as pool,
        ):
            for _ in pool.map(lambda file: _download(file, paths[file], bar.advance), missing):
                pass
    return [path for file, path in paths.items() if file.to is None]


def _download(file: RemoteFile, path: Path, done: Callable[[int], None]) -> None:
    """Download to a hidden file beside `path`, which is renamed to `path` once its checksum is right."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise _not_writable_error(path, error) from error
    part = path.with_name(f".{path.name}.{file.sha256[:8]}.part")
    _download_part(file.url, path, part, done)
    found = sha256(part)
    if found != file.sha256:
        part.unlink()
        raise UserError(
            f"the file at {file.url} has the checksum {found}, not {file.sha256}: it has changed on the "
            "server or was damaged on the way, and was not kept. Start again, or correct url or sha256 in paths.yaml"
        )
    with part.open("rb") as written:
        os.fsync(written.fileno())
    part.replace(path)


def _download_part(url: str, path: Path, part: Path, done: Callable[[int], None]) -> None:
    """Resume downloading `url` into `part`, and retry after transient errors.

    `done` is called with the size of each chunk in bytes. `path` is the final file, and is used only in error messages.
    """
    attempt, size = 0, _size(part)
    while True:
        try:
            _receive(url, part, done)
            return
        except urllib.error.HTTPError as error:
            if error.code == RANGE_NOT_SATISFIABLE and size:
                return  # the file is complete already
            if error.code not in TRANSIENT:
                raise UserError(
                    f"the server refuses {url} ({error.code} {error.reason}): check that the address is still right"
                ) from error
            reason: Exception = error
        except (OSError, http.client.HTTPException) as error:  # no network, a timeout, a lost connection
            if isinstance(error, OSError) and (error.filename is not None or error.errno in DISK_FULL):
                raise _not_writable_error(path, error) from error
            reason = error
        attempt, size = (0, _size(part)) if _size(part) > size else (attempt + 1, _size(part))
        if attempt >= ATTEMPTS:
            raise UserError(
                f"{url} cannot be downloaded ({_reason(reason)}): start again to continue from byte {size}, or "
                f"download it by other means to {path}"
            ) from reason
        time.sleep(PAUSE * 2**attempt)


def _not_writable_error(path: Path, error: OSError) -> UserError:
    return UserError(
        f"{path} cannot be written ({error.strerror}): free some space there, make the folder writable, or set this "
        "data set's `root` to another one; what was received is kept"
    )


def _receive(url: str, part: Path, done: Callable[[int], None]) -> None:
    """Append the rest of a download to the file `part`, or start over if the server does not support byte ranges."""
    size = _size(part)
    request = urllib.request.Request(url, headers={"Range": f"bytes={size}-"} if size else {})
    with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
        continues = response.status == http.client.PARTIAL_CONTENT and _first_byte(response) == size
        expected = response.headers.get("Content-Length")
        check_free_space(part.parent, int(expected or 0))
        received = 0
        with part.open("ab" if continues else "wb") as file:
            while chunk := response.read(CHUNK):
                file.write(chunk)
                received += len(chunk)
                done(len(chunk))
    if expected is not None and received < int(expected):
        raise ConnectionError(f"the connection was lost after {received} of {expected} bytes")


def _first_byte(response: Any) -> int:
    """Return the offset of the first byte of a partial response, or -1 if the server does not state it."""
    unit, _, rest = str(response.headers.get("Content-Range", "")).partition(" ")
    first = rest.partition("-")[0]
    return int(first) if unit == "bytes" and first.isdigit() else -1


def _size(path: Path) -> int:
    return path.stat().st_size if path.is_file() else 0


def _reason(error: Exception) -> str:
    if isinstance(error, urllib.error.HTTPError):
        return f"the server answers {error.code} {error.reason}"
    reason = error.reason if isinstance(error, urllib.error.URLError) else error
    return f"{reason or type(error).__name__}; is there a network?"
