"""Downloads from a stand-in for huggingface.co on this machine: pinned commits, and the causes of failures."""

import errno
import os
import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
from huggingface_hub.errors import LocalEntryNotFoundError

from crossfade.core.errors import DownloadError
from crossfade.models import hub
from crossfade.models.frame import encoder_weights
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.regions.sam import SAM

SMALL = "facebook/dinov2-small"
DOWNLOADS = {
    "dinov2": lambda: encoder_weights.hub_weights("vit_small_patch14_dinov2"),
    "siglip": lambda: SIGLIP.folder("siglip2-base", Path()),
}


class Handler(BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.server.paths.append(self.path)
        self.send_response(self.server.status)
        for name, value in {"X-Repo-Commit": self.path.split("/")[-2], "ETag": "abc", "Content-Length": "2"}.items():
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        self.wfile.write(b"ok")

    def log_message(self, *_):
        pass


@pytest.fixture
def server(tmp_path, monkeypatch):
    """Answers every request with its `status`, and notes their `paths`. The cache is empty."""
    with HTTPServer(("127.0.0.1", 0), Handler) as served:
        served.status, served.paths = 200, []
        address = f"http://127.0.0.1:{served.server_port}"
        template = address + "/{repo_id}/resolve/{revision}/{filename}"
        settings = {"ENDPOINT": address, "HUGGINGFACE_CO_URL_TEMPLATE": template, "HF_HUB_CACHE": str(tmp_path)}
        for name, value in (settings | {"HF_HUB_OFFLINE": False, "HF_HUB_DISABLE_IMPLICIT_TOKEN": True}).items():
            monkeypatch.setattr(f"huggingface_hub.constants.{name}", value)
        monkeypatch.setattr("time.sleep", lambda _: None)  # between the library's attempts
        threading.Thread(target=served.serve_forever, args=(0.01,), daemon=True).start()
        yield served
        served.shutdown()


def test_the_pinned_commit_is_downloaded_once(server):
    assert hub.cached_files(SMALL, ["a.json"]) is None
    files = hub.download_files(SMALL, ["a.json"])
    assert {path for path in server.paths if "/resolve/" in path} == {f"/{SMALL}/resolve/{hub.REVISIONS[SMALL]}/a.json"}
    server.status = 500
    assert hub.cached_files(SMALL, ["a.json"]) == files


def test_every_published_model_is_pinned():
    published = [*encoder_weights.HUB.values(), *SIGLIP.models.values(), *SAM.models.values()]
    assert {each.repository for each in published} == hub.REVISIONS.keys()


def test_a_cache_with_another_commit_of_the_main_branch_needs_no_download(server, tmp_path):
    folder = tmp_path / "models--facebook--dinov2-small"
    for name, text in {"refs/main": "0" * 40, f"snapshots/{'0' * 40}/a.json": "kept"}.items():
        (folder / name).parent.mkdir(parents=True)
        (folder / name).write_text(text)
    assert hub.cached_files(SMALL, ["a.json"])[0].read_text() == "kept"
    assert not server.paths


@pytest.mark.parametrize("download", DOWNLOADS)
@pytest.mark.parametrize(
    ("status", "words"),
    [
        (401, r"401 Unauthorized\): renew the token"),
        (403, r"403 Forbidden\): check that your proxy"),
        (404, r"404 Not Found\): check that the model is still published"),
        (429, r"429 Too Many Requests\): wait a few minutes"),
        (503, r"503 Service Unavailable\): the server has a fault"),
    ],
)
def test_the_status_of_a_refusal_is_named(server, download, status, words):
    server.status = status
    with pytest.raises(DownloadError, match=words):
        DOWNLOADS[download]()


@pytest.mark.parametrize("download", DOWNLOADS)
@pytest.mark.parametrize(
    ("cause", "words"),
    [
        (OSError(errno.ENOSPC, "full"), r"No space left on device\): free some space"),
        (OSError(errno.EDQUOT, "full"), rf"{os.strerror(errno.EDQUOT)}\): free some space"),
        (RuntimeError("IO Error: No space left on device (os error 28)"), r"device\): free some space"),
        (RuntimeError("HTTP status client error (429 Too Many Requests)"), "wait a few minutes"),
        (PermissionError(errno.EACCES, "denied", "/cache"), r"Permission denied\): put the cache"),
        (ssl.SSLCertVerificationError(1, "[SSL: CERTIFICATE_VERIFY_FAILED] self-signed"), "in SSL_CERT_FILE"),
        (ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused"), r"Connection refused\): run this once on"),
    ],
)
def test_other_causes_are_found_below_the_error_of_the_library(download, cause, words, monkeypatch):
    error = LocalEntryNotFoundError("check your connection")
    error.__cause__ = cause
    monkeypatch.setattr("huggingface_hub.hf_hub_download", Mock(side_effect=error))
    with pytest.raises(DownloadError, match=words):
        DOWNLOADS[download]()


def test_offline_mode_is_named(server, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    with pytest.raises(DownloadError, match=r"\(HF_HUB_OFFLINE is set\): unset it"):
        DOWNLOADS["dinov2"]()


def test_a_socks_proxy_can_be_used_and_a_misspelled_one_is_explained():
    httpx.Client(proxy="socks5://127.0.0.1").close()  # which connects to nothing, but needs socksio
    with pytest.raises(ValueError, match="proxy") as refused:
        httpx.Client(proxy="socks://127.0.0.1")
    assert "socks5://" in hub.failure_of(refused.value).advice
