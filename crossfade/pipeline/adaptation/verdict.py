"""The verdict on a model.

Without labels, only the agreement with a teacher can be measured, and that is not accuracy. A verdict therefore
has points of mIoU only if it rests on labels, and says "not checked" otherwise.
"""

import math
from dataclasses import dataclass
from typing import Literal, Self

from crossfade.evaluation.difference import NO_DIFFERENCE, in_words, sentence

MIN_GAIN = 0.5
"""The smallest change of a label-free score, in percentage points, that counts as a difference."""
UNKNOWN = 100.0
"""The margin of a verdict that is not checked: it allows any gain."""

Answer = Literal["better", "no clear difference", "worse"]


@dataclass(frozen=True)
class Verdict:
    """Whether a model should replace the one that it is compared with.

    Attributes:
        answer: "better", "no clear difference" or "worse", for programs; `words` is for people.
        gain: if `checked`, the measured difference in mIoU in points. Otherwise it is the change of the label-free
            score that decided, in percentage points, which estimates no mIoU. It is never NaN.
        margin: the half width of the approximate 90 % interval around `gain`; 100 if the verdict is not checked.
        reasons: one to three statements, the most important first.
    """

    answer: Answer
    gain: float
    margin: float
    reasons: tuple[str, ...]

    @classmethod
    def without_labels(cls, change: float, reasons: tuple[str, ...]) -> Self:
        """Build the verdict that the change of a label-free score gives, in percentage points."""
        change = change if math.isfinite(change) else 0.0
        answer: Answer = "better" if change > MIN_GAIN else "worse" if change < -MIN_GAIN else "no clear difference"
        return cls(answer, change, UNKNOWN, reasons)

    @property
    def checked(self) -> bool:
        """Whether `gain` was measured against true classes."""
        return self.margin < UNKNOWN

    @property
    def words(self) -> str:
        """The answer, with "probably" where the gain is within the margin."""
        return in_words(self.gain, self.margin, self.answer != NO_DIFFERENCE)

    @property
    def points(self) -> str:
        """The gain in mIoU with its margin, such as "+2.5 ± 3.6", or "not checked"."""
        return f"{self.gain:+.1f} ± {self.margin:.1f}" if self.checked else "not checked"

    @property
    def deploy(self) -> bool:
        """Whether the model should replace the other one."""
        return self.answer == "better"

    def summary(self, deployed: bool) -> str:
        """State a verdict without labels on an adapted model, and whether the result's folder holds that model."""
        if self.answer == NO_DIFFERENCE:
            found = sentence("The adapted model", NO_DIFFERENCE, "the source model")
        else:
            how = "more" if self.deploy else "less"
            found = f"The adapted model agrees {how} with the teacher than the source model does"
        kept = "it" if deployed else "the source model"
        joint = "so" if deployed == self.deploy else "and" if self.answer == NO_DIFFERENCE else "but as requested"
        return f"{found}, {joint} the folder holds {kept}. The gain in mIoU is not checked."
