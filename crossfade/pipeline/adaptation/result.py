"""The folder that `crossfade adapt` writes, and how a review or the user changes which model it holds."""

from collections.abc import Collection, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from shlex import quote

from markupsafe import Markup

from crossfade.core.errors import UserError
from crossfade.core.results import checksums, first_damaged, locked, recover, replacing
from crossfade.evaluation.changes import Scores
from crossfade.models.checkpoint_io import CARD
from crossfade.pipeline.adaptation.layout import HISTORY, MODELS, PAGE, WORK, Choice, model_folder
from crossfade.pipeline.adaptation.page import BeforeAfter, adaptation_page, replace_result, result_section, write_page
from crossfade.pipeline.adaptation.report import REPORT, Findings, Report
from crossfade.pipeline.adaptation.steps import PseudoLabels
from crossfade.pipeline.adaptation.without_checksums import model_seems_whole
from crossfade.pipeline.adaptation.write import MODEL_FILES, put_in_use
from crossfade.review.estimate import Estimate
from crossfade.review.predictions import PREDICTIONS, Predictions
from crossfade.review.session import Review, continued
from crossfade.teachers.answers.file import Answer


def is_result(folder: Path) -> bool:
    """Return whether a folder is a finished adaptation that can be reviewed."""
    recover(folder)
    return (folder / REPORT).is_file() and (folder / PREDICTIONS).is_file()


def open_review(out: Path) -> Review:
    """Open the review of a result; raises UserError if its models, predictions and report do not belong together."""
    with locked(out):
        report = Report.read(out)
        for which in _choices(report.findings):
            _check_model(out, report, which)
        return Review(_predictions(out, report), out)


def compared_folders(out: Path) -> tuple[Path, Path]:
    """Check and return the folders of the adapted model and of the source model, or else of the teacher."""
    report = Report.read(out)
    for which in _choices(report.findings):
        _check_model(out, report, which)
    baseline = model_folder(out, "source" if report.findings.has_source_model else "teacher")
    if not baseline.is_dir():
        raise UserError(f"{out} holds no model to compare the adapted one with: name one by --beside")
    return model_folder(out, "adapted"), baseline


def replacing_result(out: Path) -> AbstractContextManager[Path]:
    """Yield the folder for a new result, which then replaces all of the earlier one in the locked folder `out`."""
    models = [f"{MODELS}/{which}" for which in ("adapted", "source", "teacher", "previous", "distilled")]
    return replacing(out, [REPORT, *MODEL_FILES, *models, f"{WORK}/{HISTORY}"])


def write_result(
    out: Path,
    new: Path,
    findings: Findings,
    predictions: Predictions,
    shown: BeforeAfter,
    title: str,
    footage: Sequence[str],
    taught: str,
    force: bool,
    labels: PseudoLabels,
    learned: Collection[Answer],
    has_labels: bool = False,
) -> Report:
    """Choose one of the two models in `new`, which will replace the result in `out`, and add the report and the page.

    Answers that were given about the same predictions before still count, unless the teacher has `learned` from them.
    `footage` and `taught` are sentences for the page, which also shows the pseudo-`labels`. `force` keeps the adapted
    model whatever the verdict is. `has_labels` says that it has learned from labeled frames.
    """
    predictions = continued(predictions, out)
    predictions.save(new / PREDICTIONS)
    estimate, force = Review(predictions, out).estimate(learned), force or not findings.has_source_model
    # What a person has labeled or taught outweighs a loss of scale consistency.
    is_corrected = has_labels or any(answer.review is None for answer in learned)
    favored: Choice = "adapted" if findings.pretrained and is_corrected else findings.favored
    flicker = {"flicker": shown.flicker and Scores.of(shown.flicker), "smoothed": shown.smoothed}
    report = Report(
        format=3,
        findings=findings.model_copy(update=flicker),
        taught=taught,
        predictions=predictions.id,
        review=estimate,
        kept="adapted" if force else _choice(estimate, favored),
        # The model card is the user's to edit.
        checksums={which: checksums(model_folder(new, which), without=[CARD]) for which in _choices(findings)},
    )
    put_in_use(model_folder(new, report.kept), new)
    page = adaptation_page(title, _section(out, report), shown, footage, labels, findings.class_table())
    write_page(new / PAGE, page)
    report.write(new)
    return report


def take_review(out: Path, review: Review) -> Report:
    """Record a review in its adaptation's report and page, and keep the better model if the difference is clear.

    Raises:
        UserError: `crossfade adapt` has written other models into the folder during the review.
    """
    with locked(out):
        report, estimate = Report.read(out), review.estimate()
        if report.predictions != review.predictions.id:
            raise UserError(f"the models in {out} have changed during the review: start crossfade review again")
        if estimate == report.review:  # without new answers, a choice by --keep stands
            return report
        is_open = report.findings.has_source_model and not _repeats(estimate, report.review)
        kept = _choice(estimate, report.kept) if is_open else report.kept
        return _update(out, report.model_copy(update={"review": estimate, "kept": kept}))


def keep_model(out: Path, which: Choice) -> Report:
    """Make the folder hold the adapted model or the source model, without training."""
    with locked(out):
        report = Report.read(out)
        if which not in _choices(report.findings):
            raise UserError(f"{out} was made from classes, without a source model, so there is none to keep")
        return _update(out, report.model_copy(update={"kept": which}))


def _choices(findings: Findings) -> tuple[Choice, ...]:
    return ("adapted", "source") if findings.has_source_model else ("adapted",)


def _choice(estimate: Estimate | None, otherwise: Choice) -> Choice:
    if estimate is None or not estimate.is_clear:
        return otherwise
    return "adapted" if estimate.gain > 0 else "source"


def _repeats(estimate: Estimate | None, stored: Estimate | None) -> bool:
    """Tell whether an estimate favors the same model from as many answers as one that any version has stored."""
    if estimate is None or stored is None or estimate.answers != stored.answers:
        return False
    return stored.is_clear and (estimate.gain > 0) == (stored.gain > 0)


def _predictions(out: Path, report: Report) -> Predictions:
    predictions = Predictions.load(out / PREDICTIONS)
    if predictions.id != report.predictions:
        raise UserError(f"{out / PREDICTIONS} does not belong to {out / REPORT}: repeat crossfade adapt")
    return predictions


def _check_model(out: Path, report: Report, which: Choice) -> None:
    """Raise a UserError unless one of the two models is whole, and the one that the report is about."""
    folder = model_folder(out, which)
    if report.checksums is not None:
        damaged = first_damaged(folder, report.checksums[which])
    else:
        adapted, source = _predictions(out, report).models
        reviewed = adapted if which == "adapted" else source
        damaged = None if model_seems_whole(folder, reviewed.fingerprint) else folder
    if damaged is not None:
        raise UserError(f"{damaged} is damaged, missing, or not what {REPORT} describes: repeat crossfade adapt")


def _update(out: Path, report: Report) -> Report:
    _check_model(out, report, report.kept)
    with replacing(out, [REPORT, *MODEL_FILES]) as new:
        put_in_use(model_folder(out, report.kept), new)
        replace_result(out / PAGE, _section(out, report), new / PAGE)
        report.write(new)
    return report


def _section(out: Path, report: Report) -> Markup:
    command, other = f"crossfade review {quote(str(out))}", "source" if report.kept == "adapted" else "adapted"
    if report.review is None:
        check = f"`{command}` checks the gain in about two minutes, by asking you for the classes of a few points."
    else:
        check = (
            f"The gain rests on {report.review.answers} answers about {report.findings.frames} held-out frames, and "
            f"the margin is that of an approximate 90 % interval. `{command}` asks for more."
        )
    switch = f"`{command} --keep {other}` switches to the {other} model."
    advice = [f"{check} {switch}"]
    if not report.findings.has_source_model:
        advice = [
            f"If the model is wrong, `{command} --teach` lets you correct it by clicks. Synonyms or a description of a "
            f"class may help too. `{command}` compares the model with its teacher by asking you for the classes of a "
            "few points."
        ]
    if not report.findings.unseen:
        advice.append(
            "Every held-out clip has labels or answers that were learned, so these frames may flatter the adapted "
            f"model. `{command} VIDEO` compares the two models on other footage."
        )
    return result_section(report.summary, [*report.findings.warnings(out), *advice], report.table())
