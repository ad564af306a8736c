"""Prefect tasks, and the engines on which their stages run."""

import sys

if sys.platform == "win32":  # every flow imports this package first, and cannot import the library's check
    sys.exit("error: Windows is not supported: install and run crossfade in WSL 2, which wsl --install sets up")
