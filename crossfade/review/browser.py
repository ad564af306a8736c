"""Open the page of a review in the user's browser."""

import os
import shutil
import tempfile
import threading
import webbrowser
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from crossfade.core.lease import has_ended, this_process

PREFIX = "crossfade-review."
"""How the name of the private folder begins; the identifier of the process follows."""


@contextmanager
def opened_in_browser(address: str) -> Iterator[None]:
    """Open an address by way of a file in a private folder, because other users can read a browser's command line.

    The folder lies in the home folder and is not hidden, since a browser that is a snap can read nothing else.
    """
    home = Path.home()
    place = home if os.access(home, os.W_OK) else Path(tempfile.gettempdir())
    for left in place.glob(f"{PREFIX}*-*-*.*"):
        if has_ended(left.name.split(".")[1]):  # it was killed
            shutil.rmtree(left, ignore_errors=True)
    with tempfile.TemporaryDirectory(prefix=f"{PREFIX}{this_process()}.", dir=place) as private:
        redirect = Path(private, "review.html")
        redirect.write_text(f'<meta http-equiv="refresh" content="0;url={address}">', encoding="utf-8")
        threading.Thread(target=webbrowser.open, args=(redirect.as_uri(),), daemon=True).start()
        yield
