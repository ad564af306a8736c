"""An MLflow server, and a way to it that fails."""

import subprocess
import sys
import threading
import time
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle

from helpers.slow_project import settings

from crossfade.pipeline.engines.server import _free_port


@contextmanager
def mlflow_server(folder, database):
    """Yield the port of an MLflow server with this database."""
    port = _free_port()
    command = ["-m", "mlflow", "server", "--host", "127.0.0.1", "--port", str(port), "--workers", "2"]
    command += [
        "--uvicorn-opts=--timeout-worker-healthcheck 300",
        "--backend-store-uri",
        database,
        "--artifacts-destination",
        str(folder / "store"),
    ]
    with (
        (folder / "server.log").open("w") as log,
        subprocess.Popen(
            [sys.executable, *command],
            cwd=folder,
            env=settings(MLFLOW_SERVER_ENABLE_JOB_EXECUTION="false"),
            stdout=log,
            stderr=log,
        ) as server,
    ):
        try:
            while True:
                try:
                    with closing(HTTPConnection("127.0.0.1", port)) as connection:
                        connection.request("GET", "/health")
                        assert connection.getresponse().status == 200
                        break
                except ConnectionRefusedError:
                    assert server.poll() is None, (folder / "server.log").read_text()
                    time.sleep(0.5)
            yield port
        finally:
            server.terminate()


@contextmanager
def unreliable(port, away):
    """Yield the port of a proxy that for `away` seconds answers 500 or hangs up, and later at every tenth request."""
    start, faults = time.monotonic(), cycle(("500", "close"))
    requests = cycle(range(10))

    class Proxy(BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if next(requests) == 0 or time.monotonic() < start + away:
                if next(faults) == "500":
                    self.send_error(500)
                return
            with closing(HTTPConnection("127.0.0.1", port)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                answer = connection.getresponse()
                content = answer.read()
            self.send_response(answer.status)
            self.send_header("Content-Type", answer.getheader("Content-Type", "application/json"))
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward  # noqa: N815

        def log_message(self, *_):
            """Print nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as served:
        threading.Thread(target=served.serve_forever, daemon=True).start()
        try:
            yield served.server_port
        finally:
            served.shutdown()
