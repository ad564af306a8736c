"""Compare class names across tools."""

import re
import unicodedata


def plain(name: str) -> str:
    """Normalize a class name by dropping case, spaces and punctuation, in which tools differ.

    Signs that carry meaning stay, so that "CD4+" and "CD4-", or "<5 mm" and ">5 mm", remain two classes. So do
    combining marks, which are the vowels and tones of Thai and Hindi.
    """
    signs = r"(?<=\w)\+|(?<=\w)-$|[<>](?=\s*\d)"

    def kept(match: re.Match[str]) -> str:
        return match[0] if match[1] or unicodedata.category(match[0]).startswith("M") else ""

    return re.sub(rf"({signs})|[\W_]", kept, unicodedata.normalize("NFKC", name).strip()).casefold()
