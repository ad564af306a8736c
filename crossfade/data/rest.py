"""Find the class that stands for the rest of the picture."""

import re
from collections.abc import Sequence

from crossfade.data.label_space import CATCH_ALL_NAMES, plain

WORDS = (
    "backgrounds?|bg|bkg|bkgd|backdrop|(the)?rest|(every|any|some)thingelse|else|none|nothing|unknown|noobject|misc|"
    "miscellaneous|clutter|hintergrund|sonstiges?|anderes?|arri[eè]replan|fond|autres?|fondo|otros?|resto|sfondo|altro|"
    "fundo|outros?|achtergrond|overige?|bakgrund|bakgrunn|baggrund|tausta|tło|inne|pozadí|háttér|fundal|arkaplan|diğer|"
    "latarbelakang|lainnya|nền|фон|другое|прочее|φόντο|רקע|خلفية|背景|其他|其它|その他|배경|기타"
)
"""Matches other usual words for `background`, as `plain` writes them."""
NEGATIONS = "no|non|not|nota|notan|without|kein|keine|nicht|pasde|sans|sin|não|не|非|无"


def rest_class(classes: Sequence[str]) -> int | None:
    """Return the position of the class that takes all that no other class is, if there is one.

    A negation, as in `crack` and `no_crack`, counts only among two classes: beside `helmet` and `vest`, `no helmet` is
    a bare head.
    """
    names = [plain(name) for name in classes]
    negations = [f"({NEGATIONS}){re.escape(name.removesuffix('s'))}s?" for name in names if len(names) == 2]
    patterns = "background", CATCH_ALL_NAMES.pattern, WORDS, *negations
    return next((k for pattern in patterns for k, name in enumerate(names) if re.fullmatch(pattern, name)), None)
