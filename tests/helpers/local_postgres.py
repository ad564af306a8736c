"""A PostgreSQL server on this machine for the length of a test."""

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp

from crossfade.pipeline.engines.server import _free_port

PROGRAMS = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
"""Where Debian puts them; empty without the package `postgresql`."""


@contextmanager
def postgres() -> Iterator[str]:
    """Yield the address of an empty database. PostgreSQL refuses to run as root, so it then runs as its own user."""
    folder, port = Path(mkdtemp(prefix="postgres-")), _free_port()
    user = {"user": "postgres"} if os.geteuid() == 0 else {}
    if user:
        shutil.chown(folder, "postgres")
    quiet = {"cwd": folder, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, **user}
    data = folder / "data"
    subprocess.run([PROGRAMS[-1] / "initdb", "-D", data, "-U", "postgres", "-A", "trust"], check=True, **quiet)
    options = ["-D", data, "-k", folder, "-p", str(port), "-h", "127.0.0.1", "-F"]
    with subprocess.Popen([PROGRAMS[-1] / "postgres", *options], **quiet) as server:
        try:
            while subprocess.run([PROGRAMS[-1] / "pg_isready", "-h", "127.0.0.1", "-p", str(port)], **quiet).returncode:
                assert server.poll() is None, "PostgreSQL stopped"
                time.sleep(0.2)
            yield f"postgresql+psycopg2://postgres@127.0.0.1:{port}/postgres"
        finally:
            server.terminate()
            server.wait()
            shutil.rmtree(folder)
