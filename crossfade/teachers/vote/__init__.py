"""The vote in which a teacher and students with a detail branch decide the pseudo-labels.

`base` has the interface of a candidate, and `CANDIDATES` those that a teacher's `vote` in params.yaml can name. The
stage `candidates` stores their `predictions`, and the stage `label` has `count` turn these into labels. An extension
adds a candidate with `CANDIDATES["mine"] = Mine`.
"""

from crossfade.core.registry import load_classes
from crossfade.teachers.vote.base import Candidate

_CLASSES = {
    "teacher": "candidates.PlainTeacher",
    "refined_teacher": "candidates.RefinedTeacher",
    "source_model": "candidates.SourceModel",
    "color_matched": "candidates.MatchedModel",
    "restyled": "candidates.RestyledModel",
    "recolored": "candidates.RecoloredModel",
}

CANDIDATES: dict[str, type[Candidate]] = load_classes(__name__, _CLASSES, Candidate)  # type: ignore[type-abstract]
"""The candidates by name."""
