"""Hashes of source code, by which release 0.1.0 decided whether a result was up to date."""

import hashlib
import inspect
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from crossfade.config.paths import location_keys
from crossfade.config.schema import data_set_fields
from crossfade.datasets import DATASETS
from crossfade.io.files import sha256

_PACKAGE = Path(__file__).resolve().parents[2]
_WITHOUT_EFFECT = ("report", "pretrained", "cli")
"""Packages that change no trained model and no metric."""


@cache  # what is edited later is not what runs here
def code_hash() -> str:
    """Hash the package's source files that can affect a trained model or a metric, as 12 hexadecimal digits."""
    digest = hashlib.sha256()
    for path in sorted(_PACKAGE.rglob("*.py")):
        name = path.relative_to(_PACKAGE)
        if name.parts[0] not in _WITHOUT_EFFECT:
            digest.update(name.as_posix().encode() + b"\0" + path.read_bytes() + b"\0")
    return digest.hexdigest()[:12]


def renderer_version(section: Mapping[str, Any]) -> str:
    """List the names and hashes of the source files that render a data set; "" for one that is read from disk."""
    if location_keys(data_set_fields(section)):
        return ""
    folder = Path(inspect.getfile(DATASETS[section["kind"]].prepare)).parent
    folders = [folder, _PACKAGE / "renderer"] if folder == _PACKAGE / "datasets/street" else [folder]
    return "".join(
        f"{f.relative_to(each).as_posix()} {sha256(f)}\n" for each in folders for f in sorted(each.rglob("*.py"))
    )
