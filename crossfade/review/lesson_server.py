"""The web server of a lesson. Unlike that of a review, it shows what the model predicts."""

import base64
import re
from pathlib import Path
from typing import Annotated, Any, ClassVar, final

import torch
from pydantic import BaseModel, Field, NonNegativeInt
from torch import Tensor

from crossfade.data.answers import MAX_CORNERS, Fraction
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import fitted_size
from crossfade.errors import UserError
from crossfade.io.files import jpeg_bytes, png_bytes
from crossfade.review.lesson import QUESTIONS_PER_FRAME, Lesson, next_question
from crossfade.review.session import version
from crossfade.review.web import PageServer
from crossfade.validation import validated
from crossfade.visualization import colorize

OVERLAY_SIZE = 360, 480
"""About the size of the overlay; the teacher's own predictions are coarser still."""


class _Request(BaseModel):
    """What the page sends: the frame that it shows, the `version` of the answers that it knows, and any new answer."""

    frame: NonNegativeInt
    version: str
    corners: Annotated[list[tuple[Fraction, Fraction]], Field(max_length=MAX_CORNERS)] = []
    label: int | None = None


@final
class LessonServer(PageServer):
    """Serves one lesson."""

    actions: ClassVar[tuple[str, ...]] = ("answer", "undo", "look")

    def __init__(self, lesson: Lesson, port: int = 0) -> None:
        """Listen on a port, by default on any free one; a port that cannot be used is a UserError."""
        self.lesson, self._frame = lesson, max(lesson.questions(lesson.correction())).frame
        super().__init__(lesson.space.classes, port)

    def state(self) -> dict[str, Any]:
        """Describe the frame that was acted on last, with its question, and the predictions for all frames."""
        lesson, frame, answers = self.lesson, self._frame, self.lesson.answers()
        points, (video, seconds) = lesson.points(), lesson.moments[frame]
        correction = lesson.corrector.solve(points)
        questions, size = lesson.questions(correction), fitted_size(lesson.corrector.target.size, OVERLAY_SIZE)
        pictures = [f"frames/{k}.jpg" for k in range(len(questions))]
        point = {"x": questions[frame].x, "y": questions[frame].y, "pictures": [pictures[frame]], "center": 0}
        marks = [answer for answer in answers if answer.label in self.classes and lesson.frame_of(answer) == frame]
        return {
            "classes": self.classes,
            "colors": lesson.space.colors.tolist(),
            "point": point | {"place": f"{Path(video).name}, at {seconds:.1f} s"},
            "answers": len(answers),
            "version": version(answers),
            "last": answers[-1].label if answers else None,
            "lesson": {
                "frame": frame,
                "next": next_question(questions, frame).frame,
                "questions": QUESTIONS_PER_FRAME,
                "pictures": pictures,
                "used": sum(each.label != IGNORE for each in points),
                "fixed": [*lesson.fixed],
                "overlay": self._overlay(lesson.labels(correction, frame, size)),
                "overlays": self._overlay(torch.cat([lesson.labels(correction, k) for k in range(len(pictures))])),
                "marks": [[self.classes.index(str(each.label)), [(each.x, each.y), *each.stroke]] for each in marks],
            },
        }

    def act(self, action: str, body: dict[str, Any]) -> bool:
        """See PageServer. "look" only chooses the frame, and "undo" goes to that of the answer which it removes."""
        request = validated(_Request, body)
        if request.frame >= len(self.lesson.moments) or (action == "answer" and not request.corners):
            raise UserError("the request is not valid: reload the page")
        self._frame = request.frame
        if action == "undo":
            removed = self.lesson.undo(request.version)
            if removed is not None and (frame := self.lesson.frame_of(removed)) is not None:
                self._frame = frame
            return removed is not None
        if action == "answer":
            if request.version != version(self.lesson.answers()):
                return False
            label = None if request.label is None else self.classes[request.label]
            self.lesson.answer(request.frame, request.corners, label)
        return True

    def jpeg(self, route: str) -> bytes | None:
        """See PageServer."""
        match, corrector = re.fullmatch(r"frames/([0-9]{1,4})\.jpg", route), self.lesson.corrector
        if match is None or int(match[1]) >= len(corrector.places):
            return None
        clip, k = corrector.places[int(match[1])]
        return jpeg_bytes(corrector.target.manifest.image(clip.frames[k].image), 90)

    def _overlay(self, labels: Tensor) -> str:
        """Paint class ids (H, W), and encode the picture as an address."""
        png = png_bytes(colorize(labels.numpy(), self.lesson.space.colors), 1)
        return f"data:image/png;base64,{base64.b64encode(png).decode()}"
