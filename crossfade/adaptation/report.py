"""`report.json`: what is known about an adapted model, and which model the result's folder holds."""

from collections.abc import Sequence
from pathlib import Path
from typing import Literal, NamedTuple, Self

from crossfade.adaptation.layout import Choice
from crossfade.adaptation.verdict import Verdict
from crossfade.errors import UserError
from crossfade.io.files import read_note, write_json
from crossfade.report.tables import Cell, Column, Row, Table
from crossfade.review.estimate import Estimate
from crossfade.validation import Section, validated

REPORT = "report.json"


class Scores(NamedTuple):
    """One measure of the source model, if there is one, and of the adapted model, from 0 to 1."""

    before: float | None
    after: float

    @classmethod
    def of(cls, values: Sequence[float]) -> Self:
        """Take the values of both models, or that of the adapted model alone."""
        return cls(values[0] if len(values) > 1 else None, values[-1])


class Shrunk(Section):
    """A class that has lost most of its area, with its shares of the pixels; `teacher` is the teacher's share."""

    name: str
    shares: Scores
    teacher: float | None


def verdict_by_agreement(agreement: Scores | None, shrunk: Sequence[Shrunk]) -> Verdict:
    """Decide without labels: a model is better than the one before it if it agrees more with the teacher."""
    if agreement is None:
        return Verdict.without_labels(0.0, ("there is no teacher to compare the two models with",))
    before, after = agreement
    if before is None:
        return Verdict.without_labels(0.0, (f"agreement with the teacher on held-out frames is {after:.1%}",))
    reasons = [f"agreement with the teacher on held-out frames goes from {before:.1%} to {after:.1%}"]
    if shrunk:
        reasons.append(f"these classes have lost most of their area: {', '.join(c.name for c in shrunk)}")
    return Verdict.without_labels(100 * (after - before), tuple(reasons))


class Findings(Section):
    """What can be measured without labels. A measure is None where what it needs is missing.

    Attributes:
        frames: the number of held-out frames.
        unseen: False if the teacher has learned from answers about them, because no other frames were left.
        has_source_model: False if the adaptation had only the classes; a review then compares with the teacher.
        changed: the share of their pixels on which the adapted model differs from the one that it is compared with.
        agreement: the mean IoU with the teacher's predictions for these frames.
        other_light: the same for the frames in simulated dusk and glare.
        source: the mean IoU on labeled frames of the source.
        flicker: see `BeforeAfter`.
        smoothed: whether all models had temporal smoothing for `flicker`, which otherwise is not shown.
        shrunk: the classes that have lost most of their area in the held-out frames.
    """

    frames: int
    unseen: bool = True
    has_source_model: bool = True
    changed: float
    agreement: Scores | None
    other_light: Scores | None
    source: Scores | None
    flicker: Scores | None = None
    smoothed: bool = False
    shrunk: list[Shrunk]

    @property
    def verdict(self) -> Verdict:
        """The verdict by the agreement with the teacher."""
        return verdict_by_agreement(self.agreement, self.shrunk)

    @property
    def header(self) -> tuple[str, ...]:
        """The names of the models that `rows` has values of."""
        return ("source model", "adapted model") if self.has_source_model else ("adapted model",)

    def rows(self) -> list[tuple[str, ...]]:
        """List each measure that is known with its values in percent."""
        flicker = self.flicker if self.smoothed else None
        measures = {
            "agreement with the teacher": self.agreement,
            "agreement in dusk and glare": self.other_light,
            "mIoU on the source": self.source,
            "flicker, both smoothed" if self.has_source_model else "flicker, smoothed": flicker,
        }
        for each in self.shrunk:
            teacher = "" if each.teacher is None else f" (teacher: {100 * each.teacher:.1f})"
            measures[f"area of {each.name}{teacher}"] = each.shares
        return [(name, *(f"{100 * v:.1f}" for v in s if v is not None)) for name, s in measures.items() if s]


class Report(Section):
    """The content of report.json.

    Attributes:
        format: the version of the file; version 1 has no `checksums`.
        findings: what is known without labels.
        taught: sentences on what the student has learned from.
        predictions: the id of the predictions that a review of this result asks about.
        review: what the answers of that review say; None while there are too few.
        kept: the model that the folder holds.
        checksums: {file: SHA-256} of each of the two models.
    """

    format: Literal[1, 2] = 1
    findings: Findings
    taught: str
    predictions: str
    review: Estimate | None
    kept: Choice
    checksums: dict[Choice, dict[str, str]] | None = None

    @classmethod
    def read(cls, out: Path) -> Self:
        """Read the report of a result; a damaged one is a UserError."""
        try:
            return validated(cls, read_note(out / REPORT) or {})
        except UserError as error:
            raise UserError(f"{out / REPORT} is damaged, edited or missing: repeat crossfade adapt") from error

    def write(self, out: Path) -> None:
        """Write the report into the result's folder."""
        write_json(out / REPORT, self.model_dump(mode="json"), checked=True)

    @property
    def verdict(self) -> Verdict:
        """The verdict of a review against the source model, or else that of the findings."""
        if self.review is None or not self.findings.has_source_model:
            return self.findings.verdict
        return Verdict.of_review(self.review)

    @property
    def summary(self) -> str:
        """Which model the folder holds and why."""
        if self.findings.has_source_model:
            return self.verdict.summary(self.kept == "adapted")
        reviewed = "" if self.review is None else f" {self.review.sentence('It', 'its teacher')}"
        return (
            "The folder holds a new model for your classes. There is no source model to compare it with, and its mIoU "
            f"is not known: look at the pictures.{reviewed}"
        )

    def table(self) -> Table:
        """Build the page's table of the findings."""
        findings = self.findings
        which = "The two models" if findings.has_source_model else "The model and its teacher"
        notes = [
            f"{which} differ in {findings.changed:.1%} of the pixels of {findings.frames} held-out frames. Agreement "
            "is the mean IoU with the teacher's predictions for these frames. It shows what the student has learned, "
            "and not whether the teacher is right.",
            "Dusk and glare are simulated by changing the colors of the same frames."
            + (
                " The mIoU on the source is that of a few labeled source frames, which training may have seen."
                if findings.source
                else ""
            ),
        ]
        if findings.flicker and findings.smoothed:
            notes.append(
                "Flicker is the share of the pixels that change their class between two frames of the video below."
            )
        if findings.shrunk:
            notes.append(
                "The table lists the area of each class that has lost more than half of it in the held-out frames."
            )
        elif findings.has_source_model:
            notes.append("No class has lost more than half of its area.")
        return Table(
            title="What is known without labels",
            caption="Percent",
            columns=[Column("measure", True), *map(Column, findings.header)],
            rows=[Row([*map(Cell, row)]) for row in findings.rows()],
            notes=[*notes, self.taught],
        )
