"""The run-length code of Label Studio's brush masks, which is that of the package @thi.ng/rle-pack.

It is a stream of bits. The header has the number of values (32 bits), the bits per value minus 1 (5 bits), and four
sizes of length fields, each minus 1 (4 bits each). Each block then has a flag for "one value repeats" (1 bit), the
choice of a length field (2 bits), the block's length minus 1, and one value or all of them. The values are the red,
green, blue and alpha of each pixel.
"""

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from crossfade.labels.exports.shapes import Size, to_runs

_LENGTH_FIELD_BITS = (3, 4, 8, 16)


def decode(code: Sequence[int], size: Size) -> NDArray[np.bool_]:
    """Decode a mask of `size`; ValueError if the code is damaged or has another size.

    The edge of a stroke is antialiased, and a stroke may be translucent. A pixel counts if it is at least half as
    opaque as the most opaque one.
    """
    bits, position = (np.unpackbits(np.frombuffer(bytes(code), np.uint8)) + ord("0")).tobytes(), 0

    def take(count: int) -> int:
        nonlocal position
        position += count
        if position > len(bits):
            raise ValueError("a brush mask is truncated")
        return int(bits[position - count : position], 2)

    total, width = take(32), take(5) + 1
    fields = [take(4) + 1 for _ in range(4)]
    if total != 4 * size[0] * size[1]:
        raise ValueError(f"a brush mask has {total // 4} pixels, and its image {size[1]}x{size[0]}")
    values, done = np.zeros(total, np.uint8), 0
    while done < total:
        repeats, length = take(1), take(fields[take(2)]) + 1
        values[done : done + length] = take(width) if repeats else [take(width) for _ in range(length)]
        done += length
    alpha = values[3::4].reshape(size)
    return alpha > int(alpha.max()) // 2


def encode(mask: NDArray[np.bool_]) -> list[int]:
    """Encode a mask, (H, W), as the list of bytes that a result's `rle` holds."""
    parts = [f"{4 * mask.size:032b}{8 - 1:05b}", *(f"{field - 1:04b}" for field in _LENGTH_FIELD_BITS)]
    longest = 1 << _LENGTH_FIELD_BITS[-1]
    for k, pixels in enumerate(to_runs(mask)):
        for start in range(0, 4 * pixels, longest):
            length = min(4 * pixels - start, longest)
            choice = next(i for i, field in enumerate(_LENGTH_FIELD_BITS) if length <= 1 << field)
            parts.append(f"1{choice:02b}{length - 1:0{_LENGTH_FIELD_BITS[choice]}b}{255 * (k % 2):08b}")
    code: list[int] = np.packbits(np.frombuffer("".join(parts).encode(), np.uint8) - ord("0")).tolist()
    return code
