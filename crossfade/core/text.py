"""Read text files in any Unicode encoding and with any line endings, as editors and spreadsheets save them."""

import codecs
from pathlib import Path

from crossfade.core.errors import UserError

_MARKS = {
    codecs.BOM_UTF32_LE: "utf-32",  # begins like the mark of UTF-16
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
    codecs.BOM_UTF8: "utf-8-sig",
}
"""The encoding that each byte order mark indicates."""


def read_text(path: Path) -> str:
    """Read a text file in UTF-8, UTF-16 or UTF-32, dropping its byte order mark and normalizing its line endings.

    Raises:
        FileNotFoundError: the file does not exist.
        UserError: the file cannot be read, or is in another encoding.
    """
    try:
        return decoded(path.read_bytes(), str(path))
    except (PermissionError, IsADirectoryError) as error:
        raise UserError(f"{path} cannot be read ({error.strerror}): give a readable text file") from error


def decoded(content: bytes, where: str) -> str:
    """Decode a file's bytes as `read_text` does; `where` names the file in the error message."""
    encoding = next((name for mark, name in _MARKS.items() if content.startswith(mark)), "utf-8")
    if encoding == "utf-8" and b"\0" in content:  # UTF-16 without a mark: every other byte of Latin text is zero
        encoding = "utf-16-be" if content[:1] == b"\0" else "utf-16-le"
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        raise UserError(f"{where} is not UTF-8 text ({error.reason} in line {line}): save it as UTF-8") from error
    return text.replace("\r\n", "\n").replace("\r", "\n")
