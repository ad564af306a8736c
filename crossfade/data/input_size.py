"""The size at which a model takes a frame as input, by the resizing rule of the library that it comes from."""

import math
from typing import Literal, Self, final

from pydantic import PositiveInt

from crossfade.core.validation import Section


class Resizing(Section):
    """A rule that gives the input size for a frame of any size.

    Attributes:
        rule: "stretch" resizes every frame to `size`. The other rules keep the aspect ratio: "shorter" resizes the
            shorter side to that of `size`, "inside" fits the frame into `size`, "nearest" resizes the height or the
            width to that of `size`, whichever changes less, "shrink" scales down frames with more pixels than `size`,
            and "none" does not resize.
        size: (H, W) in pixels.
        longest: upper limit of the longer side, for "shorter".
        multiple: both sides are rounded to multiples of it: to the nearest one for "nearest", and up otherwise.
    """

    rule: Literal["stretch", "shorter", "inside", "nearest", "shrink", "none"] = "stretch"
    size: tuple[PositiveInt, PositiveInt]
    longest: PositiveInt | None = None
    multiple: PositiveInt = 1

    def apply(self, shape: tuple[int, int]) -> tuple[int, int]:
        """Compute the input size (h, w) for frames of `shape` (H, W)."""
        factors = [wanted / side for wanted, side in zip(self.size, shape, strict=True)]
        sides: list[float] = [*shape]
        if self.rule == "stretch":
            sides = [*self.size]
        elif self.rule == "shorter":
            factor = min(min(self.size) / min(shape), (self.longest or math.inf) / max(shape))
            sides = [round(min(shape) * factor) if n == min(shape) else int(n * factor + 1e-6) for n in shape]
        elif self.rule == "inside":
            sides = [round(side * min(factors)) for side in shape]
        elif self.rule == "nearest":
            sides = [side * min(factors, key=lambda factor: abs(1 - factor)) for side in shape]
        elif self.rule == "shrink" and math.prod(factors) < 1:
            sides = [32 * max(1, round(side * math.prod(factors) ** 0.5 / 32)) for side in shape]
        rounded = round if self.rule == "nearest" else math.ceil
        height, width = (self.multiple * max(1, rounded(side / self.multiple)) for side in sides)
        return height, width

    def __str__(self) -> str:
        """Describe the rule in words."""
        height, width = self.size
        limit = f", the longer one to at most {self.longest}" if self.longest else ""
        words = {
            "stretch": f"frames are resized to height {height}, width {width}",
            "shorter": f"the shorter side of a frame is resized to {min(self.size)}{limit}",
            "inside": f"frames are scaled to fit into height {height}, width {width}",
            "nearest": f"frames are scaled to height {height} or width {width}, whichever changes them less",
            "shrink": f"frames keep their size; larger ones are resized to {width}x{height} or as many pixels",
            "none": "frames keep their size",
        }[self.rule]
        return words + (f", rounded to multiples of {self.multiple}" if self.multiple > 1 else "")


@final
class InputSize(tuple[int, int]):
    """An input size (h, w) that knows its resizing rule, which `crossfade.data.dataset.fitted_size` applies.

    It is a tuple, so that it can stand wherever a model's size does.

    Attributes:
        resizing: the rule.
        frame: (H, W) of the frames that the size was computed for; None for the nominal size of the rule.
    """

    resizing: Resizing
    frame: tuple[int, int] | None

    def __new__(cls, resizing: Resizing, frame: tuple[int, int] | None = None) -> Self:
        """Compute the input size that `resizing` gives for frames of size `frame`, by default `resizing.size`."""
        size = super().__new__(cls, resizing.apply(frame or resizing.size))
        size.resizing, size.frame = resizing, frame
        return size

    def __getnewargs__(self) -> tuple[Resizing, tuple[int, int] | None]:
        return self.resizing, self.frame


def original_shape(shape: tuple[int, int]) -> tuple[int, int]:
    """Return the size of the frames that an `InputSize` was computed for; any other size is returned as it is."""
    return (shape.frame or shape) if isinstance(shape, InputSize) else shape
