"""Teachers: models that label frames of the target before a student is trained on them.

`base` has the interface, and `TEACHERS` the kinds that an entry of `teachers` in params.yaml can name. `teach` fits a
teacher, and `label` writes its pseudo-labels. An extension adds a kind with `TEACHERS["mine"] = Mine`.
"""

from crossfade.core.registry import load_classes
from crossfade.teachers.base import Teacher

_CLASSES = {
    "foundation": "foundation.FoundationTeacher",
    "model": "model.ModelTeacher",
}

TEACHERS: dict[str, type[Teacher]] = load_classes(__name__, _CLASSES, Teacher)  # type: ignore[type-abstract]
"""The kinds of teachers by name."""
