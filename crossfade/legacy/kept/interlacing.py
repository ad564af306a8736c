"""Detects from the headers of an encoded video whether its frames may be interlaced."""

import re

_HEADERS = 4096
"""Bytes at the beginning of a packet within which its headers are."""
_SEQUENCE, _SEQUENCE_EXTENSION = b"\0\0\1\xb3", b"\0\0\1\xb5"  # of MPEG-2
_PLANE = b"\0\0\1\xb6"  # of MPEG-4 Part 2, where the codes above mean other things
_PARAMETER_SET = re.compile(b"\0\0\1[\x27\x47\x67]")  # of H.264
_CHROMA_PROFILES = (44, 83, 86, 100, 110, 118, 122, 128, 134, 135, 138, 139, 244)


def may_be_interlaced(packet: bytes) -> bool | None:
    """Return whether frames from this one on may be interlaced.

    Args:
        packet: an encoded frame, with start codes.

    Returns:
        None if the packet has no header of MPEG-2 (ISO/IEC 13818-2) or H.264 (ITU-T H.264) that tells.
    """
    head = packet[:_HEADERS]
    if _PLANE in head:
        return None
    if _SEQUENCE in head:
        extension = head.find(_SEQUENCE_EXTENSION)
        return extension >= 0 and not head[extension + 5] & 8  # progressive_sequence, section 6.2.2.3
    found = _PARAMETER_SET.search(head)
    return None if found is None else _allows_fields(head[found.end() :])


def _allows_fields(parameters: bytes) -> bool:
    """Return whether frame_mbs_only_flag is 0 in a sequence parameter set of H.264 (section 7.3.2.1.1)."""
    bits = _Bits(parameters.replace(b"\0\0\3", b"\0\0"))
    profile = bits.number(8)
    bits.number(16)
    bits.code()
    if profile in _CHROMA_PROFILES:
        lists = 12 if bits.code() == 3 else 8
        if lists == 12:
            bits.number(1)
        bits.code()
        bits.code()
        bits.number(1)
        if bits.number(1):
            for k in range(lists):
                if bits.number(1):
                    _skip_scaling_list(bits, 16 if k < 6 else 64)
    bits.code()
    order = bits.code()
    if order == 0:
        bits.code()
    elif order == 1:
        bits.number(1)
        bits.code()
        bits.code()
        for _ in range(bits.code()):
            bits.code()
    bits.code()
    bits.number(1)
    bits.code()
    bits.code()
    return bits.number(1) == 0


def _skip_scaling_list(bits: "_Bits", size: int) -> None:
    last = following = 8
    for _ in range(size):
        if following:
            code = bits.code()
            following = (last + (code + 1) // 2 * (1 if code % 2 else -1)) % 256
        last = following or last


class _Bits:
    """Reads integers and Exp-Golomb codes (ITU-T H.264, section 9.1) from bytes; bits past the end read as 1."""

    def __init__(self, content: bytes) -> None:
        self._bits = "".join(f"{byte:08b}" for byte in content[:512])
        self._position = 0

    def number(self, length: int) -> int:
        """Read an unsigned integer of `length` bits."""
        self._position += length
        return int(self._bits[self._position - length : self._position].ljust(length, "1"), 2)

    def code(self) -> int:
        """Read an unsigned Exp-Golomb code."""
        zeros = 0
        while self.number(1) == 0:
            zeros += 1
        return (1 << zeros) - 1 + (self.number(zeros) if zeros else 0)
