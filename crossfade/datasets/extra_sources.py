"""The labeled frames that can join the source of a teacher. An extension adds some with `EXTRA_SOURCES["mine"] = …`."""

from crossfade.data.extra_source import ExtraSource
from crossfade.datasets.street.towns import TOWNS

EXTRA_SOURCES: dict[str, ExtraSource] = {"towns": TOWNS}
"""The extra sources by the value of a teacher's `extra_source`."""
