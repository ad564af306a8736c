"""Read text files in UTF-8, with or without a byte order mark, and with any line endings."""

import codecs
from pathlib import Path

from crossfade.core.errors import UserError


def read_text(path: Path) -> str:
    """Read a text file in UTF-8, dropping its byte order mark and normalizing its line endings.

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
    if b"\0" in content or content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise UserError(f"{where} is saved as UTF-16, or is no text at all: save it as UTF-8")
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise UserError(f"{where} is not UTF-8 text ({error.reason} in line {line}): save it as UTF-8") from error
    return text.replace("\r\n", "\n").replace("\r", "\n")
