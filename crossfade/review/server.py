"""The web server of a review. The page is told nothing of the predictions, so it cannot show which model said what."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, final

from crossfade.review.estimate import MIN_ANSWERS
from crossfade.review.pictures import Pictures
from crossfade.review.session import Point, Review
from crossfade.review.web import PageServer
from crossfade.teachers.answers.file import version


@final
class ReviewServer(PageServer):
    """Serves one review."""

    def __init__(self, review: Review, pictures: Sequence[Pictures], port: int = 0) -> None:
        """Listen on a port, by default on any free one; a port that cannot be used is a UserError."""
        self.review, self.pictures = review, pictures
        super().__init__(review.predictions.classes, port)

    def state(self) -> dict[str, Any]:
        """Return the current state of the review for the web page to display."""
        predictions, estimate, points = self.review.predictions, self.review.estimate(), self.review.open_points()
        answers, names = self.review.answers(), [model.name for model in predictions.models]
        return {
            "classes": predictions.classes,
            "colors": predictions.colors.tolist(),
            "rate": predictions.rate,
            "point": self._describe_point(points[0]) if points else None,
            "next": self._describe_point(points[1]) if points[1:] else None,
            "answers": len(answers),
            "version": version(answers),
            "last": answers[-1].label if answers else None,
            "needed": max(0, MIN_ANSWERS - sum(answer.label is not None for answer in answers)),
            "estimate": estimate and {**vars(estimate), "sentence": estimate.sentence(*names)},
        }

    def act(self, action: str, body: dict[str, Any]) -> bool:
        """Apply "answer" or "undo"; return False, and do nothing, if the page is outdated, as a second tab may be."""
        answers = self.review.answers()
        seen = version(answers)
        if body.get("answers") != len(answers) or body.get("version", seen) != seen:
            return False
        if action == "undo":
            return self.review.undo(seen)
        points = self.review.open_points()
        if not points or body.get("point") != self.review.points.index(points[0]):
            return False
        names = dict(enumerate(self.review.predictions.classes)) | {None: None}
        return self.review.answer(points[0], self.pictures[points[0].frame].index, names[body["label"]])

    def jpeg(self, route: str) -> bytes | None:
        """See PageServer."""
        match = re.fullmatch(r"clips/([0-9]{1,4})/([0-9]{1,4})\.jpg", route)
        try:
            return self.pictures[int(match[1])].jpegs[int(match[2])] if match else None
        except IndexError:
            return None

    def _describe_point(self, point: Point) -> dict[str, Any]:
        clip, (x, y) = self.pictures[point.frame], self.review.position(point)
        return {
            "id": self.review.points.index(point),
            "x": x,
            "y": y,
            "pictures": [f"clips/{point.frame}/{k}.jpg" for k in range(len(clip.jpegs))],
            "center": clip.center,
            "place": f"{Path(self.review.predictions.moments[point.frame].video).name}, frame {clip.index}",
        }
