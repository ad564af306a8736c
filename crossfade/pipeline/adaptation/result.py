"""The folder that `crossfade adapt` writes, and how the user changes which model it holds."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from shlex import quote

from markupsafe import Markup

from crossfade.core.errors import UserError
from crossfade.core.results import checksums, first_damaged, locked, recover, replacing
from crossfade.evaluation.changes import Scores
from crossfade.models.checkpoint_io import CARD
from crossfade.pipeline.adaptation.layout import HISTORY, MODELS, PAGE, WORK, Choice, model_folder
from crossfade.pipeline.adaptation.page import (
    BeforeAfter,
    PseudoLabels,
    adaptation_page,
    replace_result,
    result_section,
    write_page,
)
from crossfade.pipeline.adaptation.report import REPORT, Findings, Report
from crossfade.pipeline.adaptation.without_checksums import model_seems_whole
from crossfade.pipeline.adaptation.write import MODEL_FILES, put_in_use
from crossfade.review.predictions import PREDICTIONS, Predictions

OF_EARLIER_REVIEWS = (PREDICTIONS, ".clips.zip")
"""Files that results up to 0.8.0 have about their models, and which therefore go with these."""


def is_result(folder: Path) -> bool:
    """Return whether a folder is a finished adaptation."""
    recover(folder)
    return (folder / REPORT).is_file()


def replacing_result(out: Path) -> AbstractContextManager[Path]:
    """Yield the folder for a new result, which then replaces all of the earlier one in the locked folder `out`."""
    models = [f"{MODELS}/{which}" for which in ("adapted", "source", "teacher", "previous", "distilled", "memory")]
    return replacing(out, [REPORT, *MODEL_FILES, *models, f"{WORK}/{HISTORY}", *OF_EARLIER_REVIEWS])


def write_result(
    out: Path,
    new: Path,
    findings: Findings,
    shown: BeforeAfter,
    title: str,
    footage: Sequence[str],
    taught: str,
    force: bool,
    labels: PseudoLabels,
    is_corrected: bool = False,
    scored: Sequence[str] = (),
    gain: tuple[float, float] | None = None,
) -> Report:
    """Choose one of the two models in `new`, which will replace the result in `out`, and add the report and the page.

    `footage` and `taught` are sentences for the page, which also shows the pseudo-`labels`. `force` keeps the adapted
    model whatever the verdict is. `is_corrected` says that it has learned from labeled frames or answers.
    `scored` and `gain` are those of `Report`.
    """
    force = force or not findings.has_source_model
    # What a person has labeled or taught outweighs a loss of scale consistency.
    favored: Choice = "adapted" if findings.pretrained and is_corrected else findings.favored
    if gain is not None:
        favored = "source" if gain[0] < -gain[1] else "adapted"
    flicker = {"flicker": shown.flicker and Scores.of(shown.flicker), "smoothed": shown.smoothed}
    report = Report(
        format=4,
        findings=findings.model_copy(update=flicker),
        taught=taught,
        scored=scored,
        gain=gain,
        kept="adapted" if force else favored,
        # The model card is the user's to edit.
        checksums={which: checksums(model_folder(new, which), without=[CARD]) for which in _choices(findings)},
    )
    put_in_use(model_folder(new, report.kept), new)
    page = adaptation_page(title, _section(out, report), shown, footage, labels, findings.class_table())
    write_page(new / PAGE, page)
    report.write(new)
    return report


def keep_model(out: Path, which: Choice) -> Report:
    """Make the folder hold the adapted model or the source model, without training."""
    with locked(out):
        report = Report.read(out)
        if which not in _choices(report.findings):
            raise UserError(f"{out} was made from classes, without a source model, so there is none to keep")
        _check_model(out, report, which)
        report = report.model_copy(update={"kept": which})
        with replacing(out, [REPORT, *MODEL_FILES]) as new:
            put_in_use(model_folder(out, which), new)
            replace_result(out / PAGE, _section(out, report), new / PAGE)
            report.write(new)
        return report


def _choices(findings: Findings) -> tuple[Choice, ...]:
    return ("adapted", "source") if findings.has_source_model else ("adapted",)


def _check_model(out: Path, report: Report, which: Choice) -> None:
    """Raise a UserError unless one of the two models is whole, and the one that the report is about."""
    folder = model_folder(out, which)
    if report.checksums is not None:
        damaged = first_damaged(folder, report.checksums[which])
    else:
        adapted, source = Predictions.load(out / PREDICTIONS).models
        reviewed = adapted if which == "adapted" else source
        damaged = None if model_seems_whole(folder, reviewed.fingerprint) else folder
    if damaged is not None:
        raise UserError(f"{damaged} is damaged, missing, or not what {REPORT} describes: repeat crossfade adapt")


def _section(out: Path, report: Report) -> Markup:
    command, findings = f"crossfade review {quote(str(out))}", report.findings
    advice = [f"If the model is wrong, `{command}` lets you correct it by clicks."]
    if findings.has_source_model:
        other, name = ("source", findings.header[0]) if report.kept == "adapted" else ("adapted", "adapted model")
        advice[0] += f" `{command} --keep {other}` switches to the {name}."
    else:
        advice[0] += " Synonyms or a description of a class may help too."
    if not findings.unseen:
        advice.append(
            "Every held-out clip has labels or answers that were learned, so these frames may flatter the adapted "
            "model."
        )
    first, *others = *report.scored, report.summary
    return result_section(first, [*others, *findings.warnings(out), *advice], report.table())
