"""Files travel to and from an imitated MLflow server, whose store is slow and hidden from its clients."""

import json
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest
from mlflow.store.artifact.mlflow_artifacts_repo import MlflowArtifactsRepository

from crossfade.training.tracking import send
from crossfade.training.tracking.spool import Spool, new_path

pytestmark = pytest.mark.slow

FILE = "/api/2.0/mlflow-artifacts/artifacts/run/weights"


@pytest.fixture
def store(monkeypatch, tmp_path):
    """The files of a run on such a server; it fails a test that asks for the address of the store."""
    monkeypatch.setattr(os, "environ", {k: v for k, v in os.environ.items() if not k.startswith("MLFLOW_")})
    monkeypatch.chdir(tmp_path)
    (tmp_path / "weights").write_text("learned")
    offer = {"multipart_uploads_enabled": True, "multipart_downloads_enabled": True}
    files, asked = {}, []

    class Server(BaseHTTPRequestHandler):
        def answer(self):
            asked.append(self.path)
            if self.command == "PUT":
                files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
                time.sleep(1.2)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(files.get(self.path, json.dumps(offer).encode()))

        do_GET = do_POST = do_PUT = answer  # noqa: N815

    with HTTPServer(("127.0.0.1", 0), Server) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield MlflowArtifactsRepository("mlflow-artifacts:/run", f"http://127.0.0.1:{server.server_port}")
        server.shutdown()
    assert {path for path in asked if path.endswith("/weights")} == {FILE}


def test_files_pass_through_the_server(store, tmp_path):
    os.environ["MLFLOW_MULTIPART_UPLOAD_MINIMUM_FILE_SIZE"] = "1"
    send.quiet_environment()
    store.log_artifact("weights")
    (tmp_path / "weights").unlink()
    store.download_artifacts("weights", str(tmp_path))
    assert (tmp_path / "weights").read_text() == "learned"


def test_only_an_upload_waits_for_a_slow_store(store, tmp_path, monkeypatch, caplog):
    timeouts = []
    client = SimpleNamespace(
        log_artifact=lambda run, file, folder: store.log_artifact(file),
        set_terminated=lambda *_: timeouts.append(os.environ[send.TIMEOUT_VARIABLE]),
    )
    monkeypatch.setattr(send, "SHORT_TIMEOUT", "1")
    monkeypatch.setattr(send, "_connect", lambda uri: send.quiet_environment() or client)
    spool = Spool(new_path(tmp_path / "queue"))
    spool.add("file", path="weights", folder=None)
    send.Sender("", spool, lambda _: True).run()
    assert (timeouts, caplog.text) == (["1"], "")


def test_a_users_timeout_holds_for_files_too(monkeypatch):
    monkeypatch.setenv(send.TIMEOUT_VARIABLE, "900")
    with send.time_for_files():
        assert os.environ[send.TIMEOUT_VARIABLE] == "900"
