"""Read on/off environment variables, check the operating system, and exempt localhost from proxies."""

import os
import sys

from crossfade.core.errors import UserError

LOOPBACK = "localhost,127.0.0.1,::1"
"""The host names and addresses of the loopback interface."""


def check_system() -> None:
    """Raise a UserError on Windows, which lacks the signals, locks and flushes that keep results whole."""
    if sys.platform == "win32":
        raise UserError("Windows is not supported: install and run crossfade in WSL 2, which wsl --install sets up")


def is_on(name: str, default: bool) -> bool:
    """Read an environment variable that is "on" or "off"; raises UserError for any other value."""
    value = os.environ.get(name, "on" if default else "off")
    if value not in ("on", "off"):
        raise UserError(f"the environment variable {name} is '{value}': set it to on or off, or unset it")
    return value == "on"


def only_float32() -> bool:
    """Return whether the user has turned off int8 and 16 bits, whose rounding depends on the device."""
    return is_on("CROSSFADE_FLOAT32", default=False)


def connect_directly_to_this_machine() -> None:
    """Add localhost to $no_proxy, so that all libraries bypass a proxy for local servers."""
    given = os.environ.get("no_proxy", os.environ.get("NO_PROXY", ""))
    if given != "*" and not given.endswith(LOOPBACK):
        os.environ["no_proxy"] = os.environ["NO_PROXY"] = f"{given},{LOOPBACK}".lstrip(",")
