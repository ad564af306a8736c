"""The documentation site, built once for all processes of a test run."""

import os
import subprocess
import sys
from pathlib import Path

from filelock import FileLock
from helpers.manual import PROJECT


def built_site(common: Path) -> Path:
    """The site below a folder, as `make docs` builds it; a warning of mkdocs fails the build."""
    folder, built = common / "site", common / "site-is-built"
    with FileLock(common / "site.lock"):
        if not built.is_file():
            command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(folder)]
            environment = {**os.environ, "NO_MKDOCS_2_WARNING": "1"}
            done = subprocess.run(command, cwd=PROJECT, env=environment, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            built.touch()
    return folder
