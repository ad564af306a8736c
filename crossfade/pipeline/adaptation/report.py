"""`report.json`: what is known about an adapted model, and which model the result's folder holds."""

from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import Any, Literal, Self

from pydantic import model_validator

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json
from crossfade.core.results import REPORT as REPORT
from crossfade.core.validation import Section, validated
from crossfade.evaluation.changes import ClassChange, Scores, describe, mean_consistency
from crossfade.evaluation.report.tables import Cell, Column, Row, Table
from crossfade.pipeline.adaptation.layout import Choice
from crossfade.pipeline.adaptation.verdict import UNKNOWN, Answer, Verdict

MAX_LOST_CONSISTENCY = 10.0
"""A model that has lost more percentage points of its mean scale consistency has been harmed by adapting."""


def verdict_by_agreement(agreement: Scores | None, left_out: Sequence[str], classes: Sequence[ClassChange]) -> Verdict:
    """Decide without labels: a model is better than the one before it if it agrees more with the teacher."""
    if agreement is None:
        return Verdict.without_labels(0.0, _reasons("there is no teacher to compare the two models with", classes))
    before, after = agreement
    value = f"is {after:.1%}" if before is None else f"goes from {before:.1%} to {after:.1%}"
    without = f", without {', '.join(left_out)}" if left_out else ""
    reasons = _reasons(f"agreement with the teacher on held-out frames {value}{without}", classes)
    return Verdict.without_labels(0.0 if before is None else 100 * (after - before), reasons)


def verdict_by_consistency(classes: Sequence[ClassChange]) -> Verdict:
    """Look for evidence against a model. It is never called better, because it may be consistently wrong."""
    before, after = mean_consistency(classes) or (None, 0.0)
    if before is None:
        return Verdict.without_labels(0.0, _reasons("no class is scale-consistent in either model", classes))
    change, reason = (
        100 * (after - before),
        f"scale consistency on held-out frames goes from {before:.1%} to {after:.1%}",
    )
    answer: Answer = "worse" if change < -MAX_LOST_CONSISTENCY else "no clear difference"
    return Verdict(answer, change, UNKNOWN, _reasons(reason, classes))


def _reasons(first: str, classes: Sequence[ClassChange]) -> tuple[str, ...]:
    found = "; ".join(sentence[0].lower() + sentence[1:-1] for sentence in describe(classes))
    return (first, found) if found else (first,)


class Findings(Section):
    """What can be measured without labels. A measure is None where what it needs is missing.

    Attributes:
        frames: the number of held-out frames.
        unseen: False if the teacher has learned from answers about them, because no other frames were left.
        has_source_model: False if the adaptation had only the classes; `changed` then compares with the teacher.
        pretrained: whether the source model is the control: the same network, trained here on the source alone.
        changed: the share of their pixels on which the adapted model differs from the one that it is compared with.
        agreement: the mean IoU with the teacher's predictions for these frames.
        left_out: the classes that are not part of that mean, because the teacher hardly finds them.
        source: the mean IoU on labeled frames of the source.
        flicker: see `BeforeAfter`.
        smoothed: whether all models had temporal smoothing for `flicker`, which otherwise is not shown.
        classes: the area and the scale consistency of each class in the held-out frames.
    """

    frames: int
    unseen: bool = True
    has_source_model: bool = True
    pretrained: bool = False
    changed: float
    agreement: Scores | None
    left_out: Sequence[str] = ()
    source: Scores | None
    flicker: Scores | None = None
    smoothed: bool = False
    classes: list[ClassChange]

    @model_validator(mode="before")
    @classmethod
    def _read_earlier_formats(cls, values: Any) -> Any:
        """Formats 1 to 3 have `shrunk` and `other_light`; before format 3, the former is all that lists classes."""
        match values:
            case {"shrunk": [*shrunk], "other_light": _, **others} if all(isinstance(c, dict) for c in shrunk):
                return {"classes": [{key: c.get(key) for key in ("name", "shares")} for c in shrunk]} | others
        return values

    @property
    def verdict(self) -> Verdict:
        """The verdict without labels."""
        if self.pretrained:
            return verdict_by_consistency(self.classes)
        return verdict_by_agreement(self.agreement, self.left_out, self.classes)

    @property
    def favored(self) -> Choice:
        """The model to keep. In doubt, a given model stays, and one trained here does not."""
        return "adapted" if (self.verdict.answer != "worse" if self.pretrained else self.verdict.deploy) else "source"

    @property
    def header(self) -> tuple[str, ...]:
        """The names of the models that `rows` has values of."""
        other = "control" if self.pretrained else "source model"
        return (other, "adapted model") if self.has_source_model else ("adapted model",)

    def rows(self) -> list[tuple[str, ...]]:
        """List each measure that is known with its values in percent."""
        flicker = self.flicker if self.smoothed else None
        count = len(self.classes)
        part = f", {count - len(self.left_out)} of {count} classes" if self.left_out else ""
        measures = {
            f"agreement with the teacher{part}": self.agreement,
            "scale consistency": mean_consistency(self.classes),
            "mIoU on the source": self.source,
            "flicker, both smoothed" if flicker and flicker.before is not None else "flicker, smoothed": flicker,
        }
        return [(name, *self._cells(scores)) for name, scores in measures.items() if scores]

    def warnings(self, out: Path) -> list[str]:
        """Name the classes that need a look, and say what to do about them in the result `out`."""
        found, folder = describe(self.classes), quote(str(out))
        unchecked = f"The agreement leaves out what the teacher hardly finds in the {self.frames} held-out frames"
        notes = [f"{unchecked}: {', '.join(self.left_out)}."] if self.left_out else []
        advice = (
            f"If that is wrong for your footage, a few labeled frames help most: run `crossfade pick {folder} "
            "--frames 4 --out picked`, correct these masks, and adapt again with `--labels`."
        )
        return [*found, *notes, advice] if found else notes

    def class_table(self) -> Table:
        """Build the page's table of each class's area and scale consistency."""
        measures = [f"{measure}, {model}" for measure in ("area", "scale consistency") for model in self.header]
        rows = [
            (c.name, _percent(c.source, 2), *self._cells(c.shares, 2), *self._cells(c.steadiness)) for c in self.classes
        ]
        return Table(
            title="Each class in the held-out frames",
            caption="Percent",
            columns=[Column("class", True), Column("area in the source"), *map(Column, measures)],
            rows=[Row([*map(Cell, row)]) for row in rows],
        )

    def _cells(self, scores: Scores | None, digits: int = 1) -> list[str]:
        return [_percent(value, digits) for value in (scores or (None, None))[-len(self.header) :]]


def _percent(value: float | None, digits: int) -> str:
    return "–" if value is None else f"{100 * value:.{digits}f}"


class Report(Section):
    """The content of report.json.

    Attributes:
        format: the version of the file; a result that was made with version 1 has no `checksums`.
        findings: what is known without labels.
        taught: sentences on what the student has learned from.
        kept: the model that the folder holds.
        checksums: {file: SHA-256} of each of the two models.
        scored: the sentences of the verdict on the two models.
        gain: the gain in mIoU on a test set, and its margin.
    """

    format: Literal[1, 2, 3, 4] = 1
    findings: Findings
    taught: str
    kept: Choice
    checksums: dict[Choice, dict[str, str]] | None = None
    scored: Sequence[str] = ()
    gain: tuple[float, float] | None = None

    @model_validator(mode="before")
    @classmethod
    def _read_earlier_formats(cls, values: Any) -> Any:
        """Formats 1 to 3 also have the id of reviewed `predictions`, and the estimate of a `review`."""
        return {key: value for key, value in values.items() if key not in ("predictions", "review")}

    @classmethod
    def read(cls, out: Path) -> Self:
        """Read the report of a result; a damaged one is a UserError."""
        try:
            return validated(cls, read_note(out / REPORT) or {})
        except UserError as error:
            raise UserError(f"{out / REPORT} is damaged, edited or missing: repeat crossfade adapt") from error

    def write(self, out: Path) -> None:
        """Write the report into the result's folder."""
        write_json(out / REPORT, self.model_dump(mode="json") | {"format": 4}, checked=True)

    @property
    def verdict(self) -> Verdict:
        """The verdict of the test set, or else of the findings."""
        if self.gain is None:
            return self.findings.verdict
        gain, margin = self.gain
        answer: Answer = "better" if gain > margin else "worse" if gain < -margin else "no clear difference"
        return Verdict(answer, gain, min(margin, UNKNOWN - 1), tuple(self.scored[:1]))

    @property
    def summary(self) -> str:
        """Which model the folder holds and why."""
        other = self.findings.header[0]
        if self.gain is not None:
            return f"The folder holds the {'adapted model' if self.kept == 'adapted' else other}."
        if self.findings.pretrained:
            found = "Whether adapting has helped is not known without labels"
            if self.findings.favored == "source":
                found = "Adapting has cost much scale consistency, a sign of harm, but its gain is not known"
            kept = "adapted model" if self.kept == "adapted" else "control"
            return (
                f"{found}. The folder holds the {kept}. The control, in models/source, is the same network trained on "
                "the source alone."
            )
        if self.findings.has_source_model:
            return self.verdict.summary(self.kept == "adapted")
        if self.scored:
            return "The folder holds a new model for your classes. There is no source model to compare it with."
        return (
            "The folder holds a new model for your classes. There is no source model to compare it with, and its mIoU "
            "is not known: look at the pictures."
        )

    def table(self) -> Table:
        """Build the page's table of the findings."""
        findings = self.findings
        which = "The two models" if findings.has_source_model else "The model and its teacher"
        notes = [f"{which} differ in {findings.changed:.1%} of the pixels of {findings.frames} held-out frames."]
        if findings.agreement:
            notes.append(
                "Agreement is the mean IoU with the teacher's predictions for these frames. It shows what the student "
                "has learned, and not whether the teacher is right."
            )
        if any(each.steadiness for each in findings.classes):
            notes.append(
                "Scale consistency is the IoU between a model's masks of a frame at two scales. Its mean is over the "
                "classes in which a model reaches 50, except the background. A model can be consistently wrong."
            )
        if findings.source:
            notes.append("The mIoU on the source is that of a few labeled source frames, which training may have seen.")
        if findings.flicker and findings.smoothed:
            notes.append(
                "Flicker is the share of the pixels that change their class between two frames of the video below."
            )
        return Table(
            title="What is known without labels",
            caption="Percent",
            columns=[Column("measure", True), *map(Column, findings.header)],
            rows=[Row([*map(Cell, row)]) for row in findings.rows()],
            notes=[*notes, self.taught],
        )
