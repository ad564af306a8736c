"""The options that have gone, each with the value that it always has now.

A key is a dotted path in params.yaml, in which `*` stands for the name of an entry, and `<KIND>` for that of an entry
of this kind. One that begins with `method.` or `training.` holds wherever such a section stands, and one of
`networks.*` also holds for model.json. The value `...` means that the option is dropped whatever its value is.
"""

import re
from collections.abc import Mapping
from typing import Any

from crossfade.core.migrations.retired import data, networks, teachers

RETIRED = data.RETIRED | networks.RETIRED | teachers.RETIRED


def is_retired(record: Mapping[str, Any], key: str, place: str) -> bool:
    """Tell whether a key of a stored record is a retired option with the value that remains.

    `place` is the dotted path of `record` in its file. Records have their own names for an entry of params.yaml, so
    only the keys below the entry are compared.
    """
    for option, value in RETIRED.items():
        entry = re.match(r"\w+\.(?:\*|<(\w+)>)\.", option)
        fits = entry is None or entry[1] in (None, record.get("kind"))
        keys = option[entry.end() :] if entry else option
        if fits and f"{place}.{key}".endswith(f".{keys}") and (value is ... or record[key] == value):
            return True
    return False
