"""Configure Prefect without telemetry, and start a server for the duration of a flow unless one is configured.

Prefect's own temporary server prints about 150 lines about canceled tasks when a large flow ends. A separate server
process prints nothing, and can be restarted if it is killed.
"""

import atexit
import logging
import os
import re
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

from tasks.engine import NO_HTTPX
from tasks.threads import ended_with_this

_log = logging.getLogger(__name__)

THIS_MACHINE = ("localhost", "127.0.0.1", "::1")

PREFECT = (sys.executable, "-Pc", "import gc; gc.set_threshold(50_000); from prefect.cli import app; app()")
"""The command `prefect`, with less frequent garbage collection so that it starts faster."""

START_TIMEOUT_SECONDS = 300.0
"""Seconds that a server may take to start."""

MAX_RESTARTS = 10
"""Maximum number of times that a killed server is restarted during a flow."""

CONNECT_TIMEOUT_SECONDS = 15.0
"""Seconds that a configured server may take to accept a connection."""


def quiet_environment(home: Path) -> None:
    """Set Prefect's environment variables before it is imported; the user's settings and profiles take precedence."""
    profiles = Path.home() / ".prefect" / "profiles.toml"
    if "PREFECT_HOME" not in os.environ and profiles.is_file():
        os.environ.setdefault("PREFECT_PROFILES_PATH", str(profiles))
    for name, value in {
        "DO_NOT_TRACK": "1",
        "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
        "PREFECT_CLIENT_MAX_RETRIES": "7",  # a server may be away for four minutes
        "PREFECT_SERVER_EPHEMERAL_STARTUP_TIMEOUT_SECONDS": str(int(START_TIMEOUT_SECONDS)),
        "PREFECT_HOME": str(home),
        "PREFECT_CLI_PROMPT": "false",
        "PREFECT_LOGGING_TO_API_WHEN_MISSING_FLOW": "ignore",
    }.items():
        os.environ.setdefault(name, value)


def ask_no_proxy_for(*hosts: str) -> None:
    """Add hosts to $no_proxy, so that this process and its children connect to them directly."""
    given = os.environ.get("no_proxy", os.environ.get("NO_PROXY", ""))
    if given != "*":
        listed = dict.fromkeys([*filter(None, given.split(",")), *hosts])
        os.environ["no_proxy"] = os.environ["NO_PROXY"] = ",".join(listed)


def without_credentials(text: str) -> str:
    """Remove user names and passwords from the URLs in a text."""
    return re.sub(r"(?<=://)[^/\s]*@", "", text)


class ServerError(RuntimeError):
    """No Prefect server can be reached."""


@contextmanager
def server(home: Path) -> Iterator[str]:
    """Yield the address of a Prefect server: the configured one, or one that is stopped when this process ends.

    Raises:
        ServerError: it does not answer, or did not start.
    """
    from prefect.settings import PREFECT_API_URL, get_current_settings, temporary_settings

    configured = get_current_settings().api.url
    if not configured or urlsplit(str(configured)).hostname in THIS_MACHINE:
        ask_no_proxy_for(*THIS_MACHINE, NO_HTTPX)
    if configured:
        _check_reachable(str(configured))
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
            ServerError: it does not answer in time.
        """
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            if self._process.poll() is not None:
                raise ServerError(f"the Prefect server stopped at once; see {self.log}")
            try:
                with urllib.request.urlopen(f"{self.address}/health", timeout=2):
                    threading.Thread(target=self._restart, daemon=True).start()
                    return
            except (urllib.error.URLError, OSError):
                time.sleep(0.25)
        raise ServerError(f"the Prefect server did not start within {START_TIMEOUT_SECONDS:.0f} s; see {self.log}")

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


def _check_reachable(api: str) -> None:
    """Check that the server accepts connections; Prefect itself would print three chained tracebacks."""
    place = urlsplit(api)
    proxied = {place.scheme, "all"} & urllib.request.getproxies().keys()
    if place.hostname is None or (proxied and not urllib.request.proxy_bypass(place.hostname)):
        return
    try:
        port = place.port or (443 if place.scheme == "https" else 80)
        socket.create_connection((place.hostname, port), timeout=CONNECT_TIMEOUT_SECONDS).close()
    except OSError as error:
        raise ServerError(
            f"the Prefect server at {api} does not answer ({error}): start it, or choose another one (PREFECT_API_URL, "
            "prefect profile use)"
        ) from error


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port
