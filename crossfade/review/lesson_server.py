"""The web server of a lesson, whose page shows what the teacher predicts and takes the answers that correct it."""

import base64
import io
import re
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import Annotated, Any, ClassVar, TypeVar, final

import cv2
import numpy as np
from PIL import Image
from pydantic import BaseModel, Field, NonNegativeInt

from crossfade.core.errors import UserError
from crossfade.core.files import jpeg_bytes
from crossfade.core.validation import validated
from crossfade.data.dataset import fitted_size
from crossfade.data.label_space import IGNORE, LabelSpace
from crossfade.data.rest import rest_class
from crossfade.review.web import PageServer
from crossfade.teachers.answers.file import MAX_CORNERS, Fraction, version
from crossfade.teachers.answers.lesson import QUESTIONS_PER_FRAME, Choice, Effect, Lesson, Taught
from crossfade.teachers.answers.marks import SIDE, Mask, innermost
from crossfade.teachers.answers.questions import next_question

OVERLAY_SIZE = 240, 320
"""About the size of the overlay; the teacher's regions are coarser still."""
INVALID = "the request is not valid: reload the page"

Item = TypeVar("Item")


class _Request(BaseModel):
    """What the page sends: the frame that it shows, the `version` of the answers that it knows, and what to do.

    Attributes:
        region: its position among the frame's regions, followed by those that the `corners` make.
        mark: the position of the answer to remove, among those of the lesson.
        name: of the class to add.
    """

    frame: NonNegativeInt
    version: str
    corners: Annotated[list[tuple[Fraction, Fraction]], Field(max_length=MAX_CORNERS)] = []
    label: int | None = None
    region: NonNegativeInt | None = None
    mark: NonNegativeInt | None = None
    name: str = ""


@final
class LessonServer(PageServer):
    """Serves one lesson."""

    actions: ClassVar[tuple[str, ...]] = ("answer", "remove", "undo", "redo", "add_class", "look", "outline")

    def __init__(self, lesson: Lesson, port: int = 0) -> None:
        """Listen on a port, by default on any free one; a port that cannot be used is a UserError."""
        self.lesson = lesson
        self._frame = max(lesson.taught().questions).frame
        self._made: Sequence[Choice] = ()
        self._effect: Effect | None = None
        self._regions = lru_cache(1)(lambda frame: [*map(_describe, lesson.regions(frame))])
        super().__init__(lesson.taught().space.classes, port)

    def state(self) -> dict[str, Any]:
        """Describe the frame that was acted on last, with its question, and the predictions for all frames."""
        lesson = self.lesson
        frame = self._frame
        taught = self.lesson.taught()
        self.classes = taught.space.classes
        corrected = taught.corrected
        last = lesson.to_undo
        question = taught.questions[frame]
        seen = lesson.seen[frame]
        x, y = question.corner if question.region is None else innermost(lesson.regions(frame)[question.region].mask)
        pictures = [f"frames/{k}.jpg" for k in range(len(lesson.places))]
        point = {"x": x, "y": y, "region": question.region, "picture": pictures[frame]}
        size = fitted_size(lesson.corrector.target.size, OVERLAY_SIZE)
        time = f", at {seen.seconds:.1f} s" if len(lesson.places[frame][0].frames) > 1 else ""  # a photo has none
        return {
            "classes": self.classes,
            "colors": taught.space.overlay_colors.tolist(),
            "point": point | {"place": Path(seen.video).name + time},
            "answers": len(taught.own),
            "version": version(taught.own),
            "last": last and last.answer.label,
            "lesson": {
                "frame": frame,
                "next": next_question(taught.questions, frame).frame,
                "questions": 1 if taught.doubts_elsewhere(frame) else QUESTIONS_PER_FRAME,
                "pictures": pictures,
                "used": sum(mark.point.label != IGNORE for own in corrected.correction.marks.values() for mark in own),
                "fixed": [*lesson.fixed],
                "open": not lesson.has_source_model,
                "restores": last is not None and last.position is not None,
                "effect": self._effect and self._effect._asdict(),
                "redo": bool(lesson.to_redo),
                "overlay": _overlay(corrected.labels(lesson.places[frame], size), taught.space),
                "overlays": _overlay(taught.labels, taught.space),
                "regions": self._regions(frame),
                "made": [*map(_describe, self._made)],
                "marks": self._marks(taught),
            },
        }

    def act(self, action: str, body: dict[str, Any]) -> bool:
        """See PageServer. "look" only chooses the frame, and "undo" and "redo" go to that of their answer."""
        request = validated(_Request, body)
        lesson = self.lesson
        own = self.lesson.taught().own
        if request.frame >= len(lesson.places) or (action in ("answer", "outline") and not request.corners):
            raise UserError(INVALID)
        self._frame = request.frame
        self._made = lesson.regions_at(request.frame, *request.corners) if action == "outline" else ()
        if action == "add_class":
            lesson.add_class(" ".join(request.name.split()))
        elif action not in ("look", "outline") and request.version != version(own):
            return False
        elif action == "answer":
            label = None if request.label is None else self.classes[request.label]
            self._effect = lesson.answer(request.frame, request.corners, label, self._region(request))
        elif action == "remove":
            lesson.remove(_item(own, request.mark))
            self._effect = None
        elif action in ("undo", "redo"):
            changed = lesson.undo() if action == "undo" else lesson.redo()
            self._effect = None
            if changed is not None and (frame := lesson.frame_of(changed)) is not None:
                self._frame = frame
            return changed is not None
        return True

    def jpeg(self, route: str) -> bytes | None:
        """See PageServer."""
        match = re.fullmatch(r"frames/([0-9]{1,4})\.jpg", route)
        if match is None or int(match[1]) >= len(self.lesson.places):
            return None
        clip, k = self.lesson.places[int(match[1])]
        return jpeg_bytes(self.lesson.corrector.target.manifest.image(clip.frames[k].image), 90)

    def _region(self, request: _Request) -> Mask | None:
        if request.region is None:
            return None
        found = self.lesson.regions(request.frame)
        made = self.lesson.regions_at(request.frame, *request.corners) if request.region >= len(found) else []
        return _item([*found, *made], request.region).mask

    def _marks(self, taught: Taught) -> list[list[Any]]:
        """List the class, the corners, the region and the position of each answer that is left in the frame."""
        positions = {taught.located.points[answer]: k for k, answer in enumerate(taught.own)}
        return [
            [point.label, [(point.x, point.y), *point.stroke], point.region and _path(mask), positions[point]]
            for point, mask in taught.corrected.correction.marks.get(self.lesson.places[self._frame], ())
            if point.label != IGNORE and point in positions
        ]


def _item(items: Sequence[Item], position: int | None) -> Item:
    if position is None or position >= len(items):
        raise UserError(INVALID)
    return items[position]


def _describe(choice: Choice) -> dict[str, Any]:
    box = [part / SIDE for part in cv2.boundingRect(choice.mask.view(np.uint8))]
    return {"path": _path(choice.mask), "box": box, "area": int(choice.mask.sum()), "quality": choice.quality}


def _path(mask: Mask) -> str:
    """Write the outline of a mask as a path of SVG, in fractions of the frame."""
    contours, _ = cv2.findContours(mask.view(np.uint8), cv2.RETR_LIST, cv2.CHAIN_APPROX_SIMPLE)
    polygons = ((cv2.approxPolyDP(contour, 0.7, True).ravel() + 0.5) / SIDE for contour in contours)
    return "".join(f"M{' '.join(map(str, polygon.round(3).tolist()))}Z" for polygon in polygons)


def _overlay(labels: np.ndarray, space: LabelSpace) -> str:
    """Paint class ids (H, W) except for the rest, and encode the picture as an address."""
    image = Image.fromarray(labels)
    rest = rest_class(space.classes)
    image.putpalette(space.overlay_colors.tobytes())
    if rest is not None:
        image.info["transparency"] = rest
    image.save(png := io.BytesIO(), "PNG", compress_level=1)
    return f"data:image/png;base64,{base64.b64encode(png.getvalue()).decode()}"
