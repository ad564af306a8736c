"""Start a Prefect server for the duration of a flow, unless one is configured.

Prefect's own temporary server prints about 150 lines about canceled tasks when a large flow ends. A separate server
process prints nothing, and can be restarted if it is killed.
"""

import atexit
import logging
import os
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import final
from urllib.parse import urlsplit

from crossfade.core.environment import LOOPBACK, connect_directly_to_this_machine
from crossfade.core.errors import UserError, first_line
from crossfade.pipeline.engines.base import NO_HTTPX, ended_with_this

_log = logging.getLogger(__name__)

PREFECT = (sys.executable, "-Pc", "import gc; gc.set_threshold(50_000); from prefect.cli import app; app()")
"""The command `prefect`, with less frequent garbage collection so that it starts faster."""

START_TIMEOUT_SECONDS = 300.0
"""Seconds that a server may take to start."""

MAX_RESTARTS = 10
"""Maximum number of times that a killed server is restarted during a flow."""

ANSWER_TIMEOUT_SECONDS = 15.0
"""Seconds that a configured server may take to answer its first request."""


@contextmanager
def server(home: Path) -> Iterator[str]:
    """Yield the address of a Prefect server: the configured one, or one that is stopped when this process ends.

    Raises:
        UserError: it does not answer, or did not start.
    """
    from prefect.settings import PREFECT_API_URL, get_current_settings, temporary_settings

    configured = get_current_settings().api.url
    if not configured or urlsplit(str(configured)).hostname in LOOPBACK.split(","):
        _ignore_proxies()
    if configured:
        _check_answer(str(configured))
        yield str(configured)
        return
    home.mkdir(parents=True, exist_ok=True)
    own = _Server(home / "server.log")
    # Stopped at exit, because Prefect sends its last logs and events when its threads end, which is earlier.
    atexit.register(own.stop)
    own.wait()
    with temporary_settings(updates={PREFECT_API_URL: own.address}):
        yield own.address


@final
class _Server:
    """A Prefect server process, which is restarted at the same address if it is killed so that the flow continues."""

    def __init__(self, log: Path) -> None:
        """Start the server on a free local port.

        Args:
            log: file that it writes its messages to.
        """
        log.write_bytes(b"")
        port = _free_port()
        self.address, self.log = f"http://127.0.0.1:{port}/api", log
        self._command = ended_with_this([*PREFECT, "server", "start", "--host", "127.0.0.1", "--port", str(port)])
        self._process, self._stopped = self._start(), False

    def wait(self) -> None:
        """Wait until the server answers, then start a thread that restarts it whenever it exits.

        Raises:
            UserError: it does not answer in time.
        """
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            if self._process.poll() is not None:
                raise UserError(f"the Prefect server stopped at once; see {self.log}")
            try:
                with urllib.request.urlopen(f"{self.address}/health", timeout=2):
                    threading.Thread(target=self._restart, daemon=True).start()
                    return
            except (urllib.error.URLError, OSError):
                time.sleep(0.25)
        raise UserError(f"the Prefect server did not start within {START_TIMEOUT_SECONDS:.0f} s; see {self.log}")

    def stop(self) -> None:
        """Terminate the server, and kill it if it has not exited after 15 seconds."""
        self._stopped = True
        self._process.terminate()
        try:
            self._process.wait(15)
        except subprocess.TimeoutExpired:
            self._process.kill()

    def _start(self) -> subprocess.Popen[bytes]:
        variables = {"PREFECT_SERVER_REGISTER_BLOCKS_ON_START": "false", **os.environ}  # takes seconds; none is used
        with self.log.open("a") as log:
            return subprocess.Popen(self._command, env=variables, stdout=log, stderr=log, start_new_session=True)

    def _restart(self) -> None:
        for _ in range(MAX_RESTARTS):
            self._process.wait()
            if self._stopped:
                return
            _log.warning("the Prefect server was killed: it is restarted, and the stages continue")
            self._process = self._start()
            time.sleep(1)  # between two attempts, should it fail at once
        self._process.wait()
        if not self._stopped:
            _log.error("the Prefect server was killed again, and will not be restarted: see %s", self.log)


def _ignore_proxies() -> None:
    """Make Prefect's client ignore all proxies, and every other library those for this machine."""
    connect_directly_to_this_machine()
    if (given := os.environ.get("no_proxy", "*")) != "*":
        os.environ["no_proxy"] = os.environ["NO_PROXY"] = f"{given},{NO_HTTPX}"


def _check_answer(address: str) -> None:
    """Check that the server answers an API request; Prefect itself would report a failure in chained tracebacks.

    Raises:
        UserError: no Prefect server answers at the address, or it refuses this user.
    """
    from prefect.client.orchestration import get_client
    from prefect.settings import PREFECT_API_REQUEST_TIMEOUT, PREFECT_CLIENT_MAX_RETRIES, temporary_settings

    impatient = {PREFECT_CLIENT_MAX_RETRIES: 1, PREFECT_API_REQUEST_TIMEOUT: ANSWER_TIMEOUT_SECONDS}
    try:
        with temporary_settings(impatient), get_client(sync_client=True) as client:
            client.read_flows(limit=1)
    except ImportError as error:
        raise UserError(
            f"Prefect cannot reach {address} through your SOCKS proxy: pip install 'httpx[socks]'"
        ) from error
    except Exception as error:  # those of Prefect, httpx and pydantic have no common base
        reason = first_line(error).partition(" for url ")[0]
        raise UserError(
            f"there is no Prefect server at {address} that accepts this user ({reason}): start it, correct "
            "PREFECT_API_URL or your Prefect profile, or set none to have a server started"
        ) from error


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port
