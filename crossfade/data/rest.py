"""Find the class that stands for the rest of the picture."""

import re
from collections.abc import Sequence

from crossfade.data.spelling import plain

BACKGROUND = "background"
BACKGROUND_WORDS = (
    "backgrounds?|bg|bkg|bkgd|backdrop|hintergrund|arri[eè]replan|fond|fondo|sfondo|fundo|achtergrond|bakgrund|"
    "bakgrunn|baggrund|tausta|tło|pozadí|háttér|fundal|arkaplan|latarbelakang|nền|фон|φόντο|רקע|خلفية|背景|배경"
)
"""Matches the usual words for `background`, as `plain` writes them."""
WORDS = (
    f"{BACKGROUND_WORDS}|(the)?rest|(every|any|some)thingelse|else|none|nothing|unknown|noobject|misc|miscellaneous|"
    "clutter|sonstiges?|anderes?|autres?|otros?|resto|altro|outros?|overige?|inne|diğer|lainnya|другое|прочее|其他|"
    "其它|その他|기타"
)
"""Also matches the words that may name a class of objects instead."""
NEGATIONS = "no|non|not|nota|notan|without|kein|keine|nicht|pasde|sans|sin|não|не|非|无"


def is_background(name: str) -> bool:
    """Tell whether a name means the background, whatever the other classes are."""
    return bool(re.fullmatch(BACKGROUND_WORDS, plain(name)))


def rest_name(classes: Sequence[str]) -> str | None:
    """Return the plainest name that some classes have for their background, if they have one."""
    names = [*filter(is_background, classes)] or classes
    return None if (k := rest_class(names)) is None else names[k]


def rest_class(classes: Sequence[str]) -> int | None:
    """Return the position of the class that takes all that no other class is, if there is one.

    A negation, as in `crack` and `no_crack`, counts only among two classes: beside `helmet` and `vest`, `no helmet` is
    a bare head.
    """
    names = [plain(name) for name in classes]
    negations = [f"({NEGATIONS}){re.escape(name.removesuffix('s'))}s?" for name in names if len(names) == 2]
    patterns = BACKGROUND, "others?", WORDS, *negations
    return next((k for pattern in patterns for k, name in enumerate(names) if re.fullmatch(pattern, name)), None)
