"""The folder that `crossfade adapt` writes, and how a review or the user changes which model it holds."""

from collections.abc import Sequence
from pathlib import Path
from shlex import quote

from markupsafe import Markup

from crossfade.adaptation.page import BeforeAfter, adaptation_page, replace_result, result_section, write_page
from crossfade.adaptation.report import REPORT, Findings, Report, Scores
from crossfade.adaptation.steps import PseudoLabels
from crossfade.adaptation.write import MODELS, TEACHER_MODEL, Choice, model_folder, put_in_use
from crossfade.errors import UserError
from crossfade.review.estimate import Estimate
from crossfade.review.predictions import PREDICTIONS, Predictions
from crossfade.review.session import Review

PAGE = "index.html"


def is_result(folder: Path) -> bool:
    """Return whether a folder is a finished adaptation that can be reviewed."""
    return (folder / REPORT).is_file() and (folder / PREDICTIONS).is_file()


def baseline_folder(out: Path) -> Path:
    """Return the folder of the model that the adapted one is compared with: the source model, or else the teacher."""
    folder = model_folder(out, "source") if Report.read(out).findings.has_source_model else out / MODELS / TEACHER_MODEL
    if not folder.is_dir():
        raise UserError(f"{out} holds no model to compare the adapted one with: name one by --beside")
    return folder


def write_result(
    out: Path,
    findings: Findings,
    predictions: Predictions,
    shown: BeforeAfter,
    title: str,
    footage: Sequence[str],
    taught: str,
    force: bool,
    labels: PseudoLabels | None = None,
) -> Report:
    """Choose one of the two models that are in `out` already, and write the report and the page.

    Answers that were given about the same predictions before still count. `footage` and `taught` are sentences for the
    page, which also shows the pseudo-`labels`. `force` keeps the adapted model whatever the verdict is.
    """
    predictions.save(out / PREDICTIONS)
    estimate, force = Review(predictions, out).estimate(), force or not findings.has_source_model
    report = Report(
        findings=findings.model_copy(update={"flicker": shown.flicker and Scores.of(shown.flicker)}),
        taught=taught,
        predictions=predictions.id,
        review=estimate,
        kept="adapted" if force else _choice(estimate, "adapted" if findings.verdict.deploy else "source"),
    )
    put_in_use(out, report.kept)
    write_page(out / PAGE, adaptation_page(title, _section(out, report), shown, footage, labels))
    report.write(out)
    return report


def take_review(out: Path, review: Review) -> Report:
    """Record a review in its adaptation's report and page, and keep the better model if the difference is clear.

    Raises:
        UserError: `crossfade adapt` has written other models into the folder during the review.
    """
    report, estimate = Report.read(out), review.estimate()
    if report.predictions != review.predictions.id:
        raise UserError(f"the models in {out} have changed during the review: start crossfade review again")
    if estimate == report.review:  # without new answers, a choice by --keep stands
        return report
    kept = _choice(estimate, report.kept) if report.findings.has_source_model else report.kept
    return _update(out, report.model_copy(update={"review": estimate, "kept": kept}))


def keep_model(out: Path, which: Choice) -> Report:
    """Make the folder hold the adapted model or the source model, without training."""
    report = Report.read(out)
    if which == "source" and not report.findings.has_source_model:
        raise UserError(f"{out} was made from classes, without a source model, so there is none to keep")
    return _update(out, report.model_copy(update={"kept": which}))


def _choice(estimate: Estimate | None, otherwise: Choice) -> Choice:
    if estimate is None or not estimate.is_clear:
        return otherwise
    return "adapted" if estimate.gain > 0 else "source"


def _update(out: Path, report: Report) -> Report:
    put_in_use(out, report.kept)
    replace_result(out / PAGE, _section(out, report))
    report.write(out)
    return report


def _section(out: Path, report: Report) -> Markup:
    command, other = f"crossfade review {quote(str(out))}", "source" if report.kept == "adapted" else "adapted"
    if report.review is None:
        check = f"`{command}` checks it in about two minutes, by asking you for the classes of a few points."
    else:
        check = (
            f"This rests on {report.review.answers} answers about {report.findings.frames} held-out frames, and the "
            f"margin is that of a 90 % interval. `{command}` asks for more."
        )
    switch = f"`{command} --keep {other}` switches to the {other} model."
    advice = [f"{check} {switch}"]
    if not report.findings.has_source_model:
        advice = [
            "If a class is wrong, give it synonyms or a description, or correct a few frames: "
            f"`crossfade pick {quote(str(out))} --out picked` chooses them. `{command}` compares the model with its "
            "teacher by asking you for the classes of a few points, and the next `crossfade adapt` learns from them."
        ]
    if not report.findings.unseen:
        advice.append(
            "The teacher has learned from answers about every held-out clip, so these frames may flatter the adapted "
            f"model. `{command} VIDEO` compares the two models on other footage."
        )
    return result_section(report.summary, advice, report.table())
