"""Talk to the server of `crossfade review`."""

import json
from urllib.request import ProxyHandler, build_opener


def ask(address, body=None):
    """Send a request as the page does, and return the content of the response."""
    data = None if body is None else json.dumps(body).encode()
    with build_opener(ProxyHandler({})).open(address, data, timeout=60) as response:
        return json.load(response) if response.headers["Content-Type"] == "application/json" else response.read()
