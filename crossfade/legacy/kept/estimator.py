"""The linear estimator of the gain in mIoU that earlier releases offered for label-free model selection.

Its fitted weights did not generalize to real drives. The two JSON files therefore encode the rule of the current
`decide`, with a margin that means "not checked". A user's own estimator works as before.
"""

import math
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from types import MappingProxyType

from crossfade.adaptation.verdict import MIN_GAIN, Answer, Verdict
from crossfade.io.files import read_json
from crossfade.legacy.kept.evidence import decide as decide_by_agreement
from crossfade.validation import Section, validated

FILE = Path(__file__).with_name("verdict.json")
WITH_REFERENCE = FILE.with_name("verdict_with_reference.json")
WEIGHTY = 0.1
"""A score that contributes fewer mIoU points than this to the estimate is not given as a reason."""
ALIKE = 0.01
"""Two models count as nearly identical if they disagree on less than this fraction of the pixels."""
REASONS = {
    "change": ("it sees parts of the video differently, which mostly pays", "it sees the video as the start model"),
    "mirrored": ("it sees mirrored frames the same way", "it sees mirrored frames differently"),
    "source": ("it segments labeled frames in the colors of the video well", "it makes more errors on labeled frames"),
}
"""For each score, the reason that is reported when it favors the adapted model, and when it does not."""
REFERENCE = {
    "reference": ("a larger model sees the video more as it does", "a larger model sees the video less as it does")
}


class Estimator(Section):
    """A linear model of the gain in points of mIoU.

    Attributes:
        margin: the half width of the interval around the estimate.
        scores: score → the points that one unit of it adds.
        clear: the estimated gain above which a model is called better.
    """

    margin: float
    scores: dict[str, float]
    clear: float = MIN_GAIN

    def contributions(self, evidence: Mapping[str, float]) -> dict[str, float]:
        """Return the points that each score adds to the estimated gain."""
        known = counted(evidence)
        return {name: weight * known[name] for name, weight in self.scores.items()}


def counted(evidence: Mapping[str, float]) -> dict[str, float]:
    """Select the label-free scores that enter the estimated mIoU gain.

    The score against a reference model is used alone if there is one. Flip consistency is capped at 0, so that it can
    only lower the estimate.
    """
    if "reference" in evidence:
        return {"reference": evidence["reference"]}
    return {name: min(evidence[name], 0.0) if name == "mirrored" else evidence[name] for name in REASONS}


@cache
def estimator(with_reference: bool = False) -> Estimator:
    """Load the estimator for comparisons with or without a reference model."""
    file = WITH_REFERENCE if with_reference else FILE
    return validated(Estimator, read_json(file), file.name)


def decide(evidence: Mapping[str, float] = MappingProxyType({}), known: Estimator | None = None) -> Verdict:
    """Decide from the label-free scores in `evidence` whether an adapted model should replace its source model.

    `known` is the linear estimator of the mIoU gain; with None, the agreement with a larger model decides.
    """
    if known is None:
        return decide_by_agreement(evidence)
    contributions = {name: points for name, points in known.contributions(evidence).items() if not math.isnan(points)}
    gain = sum(contributions.values(), 0.0)
    answer: Answer = "better" if gain > known.clear else "worse" if gain < -MIN_GAIN else "no clear difference"
    parts = sorted(contributions.items(), key=lambda part: -abs(part[1]))
    against = answer != "better"
    reasons = [
        (REASONS | REFERENCE)[name][against] for name, points in parts if (-points if against else points) > WEIGHTY
    ]
    if not reasons:
        alike = evidence["change"] < ALIKE
        reasons = ["the two models hardly differ" if alike else "the estimated difference is too small to be sure of"]
    return Verdict(answer, gain, known.margin, tuple(reasons[:3]))
