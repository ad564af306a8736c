"""Find a font for a caption in any script."""

import logging
import unicodedata
from functools import lru_cache

from PIL import ImageFont, features

_log = logging.getLogger(__name__)


def font_for(text: str, size: int) -> ImageFont.FreeTypeFont | ImageFont.ImageFont:
    """Load a font that has all letters of a text, or else Pillow's own, which has those of ASCII."""
    file = None if text.isascii() else _font_file(text)
    return ImageFont.load_default(size) if file is None else ImageFont.truetype(file, size)


def can_draw(text: str) -> bool:
    """Tell whether `font_for` finds a font for a text."""
    return text.isascii() or _font_file(text) is not None


@lru_cache(1024)
def drawn_name(name: str, number: int) -> str:
    """Return the name of a class, or its number if that cannot be drawn, which is then said once."""
    if can_draw(name):
        return name
    _log.warning("pictures call '%s' class %d: to see its name, install a font for it, such as Noto Sans", name, number)
    return f"class {number}"


@lru_cache(1024)
def _font_file(text: str) -> str | None:
    from matplotlib import font_manager  # imported here because it takes a while to load

    if not features.check("raqm") and {"R", "AL"} & {*map(unicodedata.bidirectional, text)}:
        return None  # Pillow would write it from left to right
    for file in (str(font_manager.findfont("DejaVu Sans")), *_installed_fonts()):
        try:
            font = font_manager.get_font(file)
        except (OSError, RuntimeError):  # a font of bitmaps, or a damaged one
            continue
        if all(font.get_char_index(ord(letter)) for letter in text if letter.isprintable()):
            return file
    return None


@lru_cache(1)
def _installed_fonts() -> list[str]:
    from matplotlib import font_manager

    return sorted(file for file in font_manager.findSystemFonts() if "LastResort" not in file)  # which draws boxes
