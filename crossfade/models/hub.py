"""Find and download published files at huggingface.co, and say why a download has failed."""

import errno
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from http import HTTPStatus
from http.client import responses
from pathlib import Path
from typing import NamedTuple

from crossfade.core.errors import DISK_BROKEN, DISK_FULL, first_line

REVISIONS = {
    "facebook/dinov2-small": "ed25f3a31f01632728cabb09d1542f84ab7b0056",
    "facebook/dinov2-base": "f9e44c814b77203eaa57a6bdbbd535f21ede1415",
    "facebook/dinov2-large": "47b73eefe95e8d44ec3623f8890bd894b6ea2d6c",
    "facebook/sam2.1-hiera-tiny": "de431c4043854a71d8101e17995dfe596bf101a5",
    "google/siglip2-base-patch16-224": "75de2d55ec2d0b4efc50b3e9ad70dba96a7b2fa2",
}
"""The commit that is downloaded of each repository, so that a later upload changes nothing."""

_CACHE = "HF_HOME, by default ~/.cache/huggingface"
_ELSEWHERE = f"run this once on a machine with an internet connection, and copy the cache ({_CACHE}) to this machine"
_ADVICE = {
    401: "renew the token in HF_TOKEN or that of `hf auth login`, or remove it if the model is public",
    403: f"check that your proxy, firewall and token allow this model, or {_ELSEWHERE}",
    404: "check that the model is still published and that any mirror in HF_ENDPOINT has it, or update crossfade",
    429: "wait a few minutes and start again, or set HF_TOKEN, with which more requests are allowed",
}
# The downloader for large files is written in Rust, and its errors have only a text.
_STATUS = re.compile(r"HTTP status \w+ error \((\d{3})")
_ERROR_NUMBER = re.compile(r"\(os error (\d+)\)")
_CERTIFICATE = re.compile(r"certificate.verify.failed|invalid peer certificate", re.I)


class Failure(NamedTuple):
    """The cause of a failed download, and what to do about it, as parts of a sentence."""

    cause: str
    advice: str


def cached_files(repository: str, names: Sequence[str]) -> list[Path] | None:
    """Find some files of a repository in the cache, at its commit in `REVISIONS` or else as a download of `main`."""
    from huggingface_hub import hf_hub_download  # imported here because it takes a while to load
    from huggingface_hub.errors import LocalEntryNotFoundError

    for revision in (REVISIONS.get(repository), "main"):
        with suppress(LocalEntryNotFoundError):
            return [Path(hf_hub_download(repository, name, revision=revision, local_files_only=True)) for name in names]
    return None


def download_files(repository: str, names: Sequence[str], again: bool = False) -> list[Path]:
    """Download some files of a repository to the cache; `failure_of` explains the errors, which have no common base."""
    from huggingface_hub import hf_hub_download

    revision = REVISIONS.get(repository)
    return [Path(hf_hub_download(repository, name, revision=revision, force_download=again)) for name in names]


def failure_of(error: BaseException) -> Failure:
    """Explain the error of a download by the errors that led to it, because most are reported as a missing file."""
    chain = [error]
    while (earlier := chain[-1].__cause__ or chain[-1].__context__) is not None and earlier not in chain:
        chain.append(earlier)
    known = (found for each in chain for found in (_disk_failure(each), _server_failure(each)) if found)
    return next(known, Failure(first_line(chain[-1]), _ELSEWHERE))


def _disk_failure(error: BaseException) -> Failure | None:
    written = _ERROR_NUMBER.search(str(error))
    number = int(written[1]) if written else getattr(error, "errno", None)
    if number in DISK_FULL:
        return Failure(os.strerror(number), f"free some space for the cache ({_CACHE}), or move it to a larger disk")
    has_file = written or getattr(error, "filename", None)  # a firewall may deny a connection with the same numbers
    if has_file and number in (errno.EACCES, errno.EROFS, *DISK_BROKEN):
        return Failure(os.strerror(number), f"put the cache ({_CACHE}) into a folder that you can write to")
    return None


def _server_failure(error: BaseException) -> Failure | None:
    from huggingface_hub.errors import OfflineModeIsEnabled

    if isinstance(error, OfflineModeIsEnabled):
        return Failure("HF_HUB_OFFLINE is set", f"unset it, or {_ELSEWHERE}")
    if "Unknown scheme for proxy" in str(error):
        advice = "begin it with http://, https:// or socks5:// in ALL_PROXY and HTTPS_PROXY"
        return Failure("the address of the proxy has an unknown scheme", advice)
    if _CERTIFICATE.search(str(error)):
        advice = "check this machine's clock, and behind a proxy, name the file of its certificate in SSL_CERT_FILE"
        return Failure("the server's certificate cannot be verified", advice)
    written = _STATUS.search(str(error))
    status = int(written[1]) if written else getattr(getattr(error, "response", None), "status_code", 0)
    if status < HTTPStatus.BAD_REQUEST:
        return None
    is_down = status >= HTTPStatus.INTERNAL_SERVER_ERROR
    advice = "the server has a fault, so start again later" if is_down else _ADVICE.get(status, _ELSEWHERE)
    return Failure(f"the server answers {status} {responses.get(status, '')}".rstrip(), advice)
