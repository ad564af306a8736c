"""A fork server for local stages: one process imports torch and the other large libraries, and stages fork from it.

This saves seconds of imports in every stage; `CROSSFADE_FORK_SERVER=off` disables
it. The commands in dvc.yaml stay unchanged: a script named `python` comes first in their $PATH, hands the pipeline's
modules to the server, and runs the real Python for everything else.
"""

import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

PACKAGES = ("stages", "crossfade")
"""The packages whose modules are forked from the server when they are run with `python -m`."""

MAX_ADDRESS_BYTES = 107
"""Maximum length of a Unix socket's path in bytes, see unix(7)."""

SCRIPT = """#!/bin/sh
case "$1 $2" in {modules}) exec {python} -IS {client} {address} "$@" ;; esac
exec {python} "$@"
"""


@contextmanager
def warm_python(variables: Mapping[str, str], packages: Sequence[str] = PACKAGES) -> Iterator[Path | None]:
    """Start the fork server, and yield the folder of its `python` script without waiting for the imports.

    Args:
        variables: the environment of the programs that the server will run.
        packages: the packages whose modules are forked from the server.

    Yields:
        The folder, or None if no server can run: outside Linux, or if the temporary folder's path is too long.
    """
    with TemporaryDirectory(prefix="crossfade-", ignore_cleanup_errors=True) as name:  # only this user may enter it
        folder = Path(name)
        address, python = folder / "socket", folder / "python"
        if sys.platform != "linux" or len(bytes(address)) > MAX_ADDRESS_BYTES:
            yield None
            return
        paths = {"python": sys.executable, "client": Path(__file__).with_name("warm_client.py"), "address": address}
        modules = "|".join(f'"-m {package}"|"-m {package}."*' for package in packages)
        script = SCRIPT.format(modules=modules, **{key: shlex.quote(str(path)) for key, path in paths.items()})
        python.write_text(script, encoding="utf-8")
        python.chmod(0o700)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listening:
            listening.bind(str(address))
            listening.listen()
            program = Path(__file__).with_name("warm_server.py")
            server = subprocess.Popen(
                [sys.executable, "-P", program, str(listening.fileno()), folder],
                env=variables, pass_fds=[listening.fileno()], start_new_session=True,
                stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            )  # fmt: skip
        with server:
            try:
                yield folder
            finally:
                server.kill()
