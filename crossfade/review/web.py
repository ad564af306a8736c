"""The HTTP side of the page of `crossfade review`.

The server listens on the loopback interface, and every address begins with a random token, which keeps out the other
users of a shared machine and other pages in the browser. It serves a fixed set of routes and never a file by its name.
"""

import json
import secrets
import threading
from abc import ABC, abstractmethod
from collections.abc import Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.resources import files
from typing import Any, ClassVar

from crossfade.core.errors import UserError

HOST = "127.0.0.1"
FILES = {
    "": ("review.html", "text/html"),
    "review.css": ("review.css", "text/css"),
    "review.js": ("review.js", "text/javascript"),
    "select.js": ("select.js", "text/javascript"),
    "teach.js": ("teach.js", "text/javascript"),
}
"""The routes of the page itself, each with its file among the templates and its media type."""
HEADERS = {
    "Content-Security-Policy": "default-src 'self'; img-src 'self' data:; base-uri 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}
MAX_BODY_BYTES = 5000
"""The largest number of bytes in the body of a request; the longest stroke fits into it."""


class PageServer(ThreadingHTTPServer, ABC):
    """Serves the page until `serve_forever` is interrupted or the person presses Finish.

    Attributes:
        address: what to open in the browser.
        lock: held while the answers file is read or written.
        finished: whether the person has pressed Finish.
    """

    actions: ClassVar[tuple[str, ...]]
    """The routes that `act` handles."""

    def __init__(self, classes: Sequence[str], port: int) -> None:
        """Listen on a port, or on any free one if it is 0; a port that cannot be used is a UserError."""
        self.classes, self.lock = classes, threading.Lock()
        self.token, self.closed, self.finished = secrets.token_urlsafe(16), False, False
        try:
            super().__init__((HOST, port), _Handler)
        except (OSError, OverflowError) as error:
            raise UserError(f"port {port} cannot be used ({error}): choose another --port, or leave it out") from error
        self.address = f"http://{HOST}:{self.server_port}/{self.token}/"

    def server_close(self) -> None:
        """Stop listening, after an answer that is being written has reached the disk."""
        with self.lock:
            self.closed = True
        super().server_close()

    @abstractmethod
    def state(self) -> dict[str, Any]:
        """Return what the page displays."""

    @abstractmethod
    def act(self, action: str, body: dict[str, Any]) -> bool:
        """Apply one of the `actions`; return False, and do nothing, if the page is outdated, as a second tab may be."""

    @abstractmethod
    def jpeg(self, route: str) -> bytes | None:
        """Return the picture at a route; None if there is none."""


class _Handler(BaseHTTPRequestHandler):
    server: PageServer
    timeout = 30

    def do_GET(self) -> None:
        """Send the page, the state or a picture."""
        if (route := self._route()) is None:
            return
        if route in FILES:
            name, kind = FILES[route]
            self._send(
                (files("crossfade.evaluation.report") / "templates" / name).read_bytes(), f"{kind}; charset=utf-8"
            )
        elif route == "state":
            self._send_state()
        elif (jpeg := self.server.jpeg(route)) is not None:
            self._send(jpeg, "image/jpeg")
        else:
            self._refuse(HTTPStatus.NOT_FOUND, "There is no such page.")

    def do_POST(self) -> None:
        """Handle one of the server's `actions`, or Finish."""
        if (route := self._route()) is None:
            return
        if route not in (*self.server.actions, "finish"):
            self._refuse(HTTPStatus.NOT_FOUND, "There is no such page.")
        elif (body := self._read_body()) is None:
            self._refuse(HTTPStatus.BAD_REQUEST, "The request is not valid: reload the page.")
        elif route == "finish":
            self.server.finished = True
            self._send_state()
            self.server.shutdown()
        else:
            self._send_state(route, body)

    def log_message(self, format: str, *args: Any) -> None:
        """Print nothing: the requests hold the token and would fill the terminal."""

    def _route(self) -> str | None:
        """Return the path after the token, or refuse the request."""
        token, slash, route = self.path.partition("?")[0].removeprefix("/").partition("/")
        if slash and secrets.compare_digest(token.encode(), self.server.token.encode()):
            return route
        self._refuse(HTTPStatus.FORBIDDEN, "Open the whole address that crossfade review has printed.")
        return None

    def _read_body(self) -> dict[str, Any] | None:
        """Read a JSON object whose `label` is the id of a class or null; None if the body is anything else."""
        try:
            length = int(self.headers.get("Content-Length", ""))
            body = json.loads(self.rfile.read(length)) if 0 < length <= MAX_BODY_BYTES else None
        except (ValueError, RecursionError):
            return None
        labels = (None, *range(len(self.server.classes)))
        return body if isinstance(body, dict) and body.setdefault("label", None) in labels else None

    def _send_state(self, action: str | None = None, body: dict[str, Any] | None = None) -> None:
        try:
            with self.server.lock:
                if self.server.closed:
                    raise UserError("the lesson has ended: start crossfade review again")
                is_outdated = action is not None and body is not None and not self.server.act(action, body)
                state = self.server.state() | ({"outdated": True} if is_outdated else {})
        except UserError as error:  # a full disk, or an edit of the answers file
            self._refuse(HTTPStatus.CONFLICT, str(error))
        else:
            self._send(json.dumps(state).encode(), "application/json")

    def _refuse(self, status: HTTPStatus, sentence: str) -> None:
        self._send(sentence.encode(errors="replace"), "text/plain; charset=utf-8", status)

    def _send(self, content: bytes, kind: str, status: HTTPStatus = HTTPStatus.OK) -> None:
        try:
            self.send_response(status)
            for name, value in {**HEADERS, "Content-Type": kind, "Content-Length": str(len(content))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)
        except ConnectionError:  # the browser has moved on, and needs the picture no more
            self.close_connection = True
