"""Promotion of registered models: the alias `champion` names the version in use, and moves only to a better one."""

from dataclasses import replace

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.evaluation.difference import NO_DIFFERENCE, difference
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.pipeline.adaptation.compare import judge, vote_on
from crossfade.pipeline.adaptation.verdict import Answer, Verdict
from crossfade.pipeline.candidate import register_candidate
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.evaluate import score_model
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.teach import TEACHER, load_fitted
from crossfade.training.tracking.provenance import is_untrained, read_run
from crossfade.training.tracking.registry import CANDIDATE, CHAMPION, aliases, download_model, set_alias


def promote(workspace: Workspace, params: Params, name: str, model: str | None = None) -> str:
    """Register a model of a pair, compare it with the champion, and promote it if it is better.

    Without a `model`, which is named as for `crossfade.load_model`, that is the project's model of the recipe that was
    registered last, or else of the best one. The first version is compared with the model that its training started
    from, if that had learned anything. The labels of the pair's evaluation decide, or without any, the agreement with
    a teacher, as in `adapt`.

    Returns:
        What was decided, and why.

    Raises:
        UserError: there is no model, or the pair is not indexed.
    """
    pair = indexed_pair(workspace, params, name)
    register_candidate(pair, model)
    known = aliases(name)
    if CANDIDATE not in known:
        raise UserError(f"no version of {name} has the alias '{CANDIDATE}' in MLflow: give it to the one to promote")
    if known[CANDIDATE] == known.get(CHAMPION):
        return f"{name} version {known[CHAMPION]} is the champion already"
    folder = download_model(f"models:/{name}@{CANDIDATE}")
    candidate, run = load_model(folder, pair.label_space), read_run(folder)
    if CHAMPION in known:
        before = download_model(rival := f"models:/{name}/{known[CHAMPION]}")
    else:
        rival = str(before := workspace.pretrained(name, run["network"], run["seed"]))
        if is_untrained(before):
            set_alias(name, CHAMPION, known[CANDIDATE])
            return f"{name} version {known[CANDIDATE]} is the champion now: there is no earlier model to compare with."
    champion = load_model(before)
    if champion.classes != candidate.classes:
        if model is None:
            raise UserError(
                f"the champion has other classes than {name} version {known[CANDIDATE]}: to replace it all the same, "
                f"add --model models:/{name}/{known[CANDIDATE]}"
            )
        set_alias(name, CHAMPION, known[CANDIDATE])
        return f"{name} version {known[CANDIDATE]} is the champion now: {rival} has other classes, and is not compared."
    verdict = _by_labels(pair, champion, candidate) or judge_on_pair(pair, params, run["seed"], champion, candidate)
    checked = f"The gain is {verdict.points} points of mIoU over {rival}."
    if not verdict.checked:
        checked = f"The gain in mIoU is not checked: that needs labels for two frames of '{pair.config.evaluate_on}'."
    if verdict.deploy:
        set_alias(name, CHAMPION, known[CANDIDATE])
    outcome = "is the champion now" if verdict.deploy else "is not promoted"
    return f"{name} version {known[CANDIDATE]} {outcome}: {verdict.words} ({'; '.join(verdict.reasons)}). {checked}"


def _by_labels(pair: DomainPair, before: Model, after: Model) -> Verdict | None:
    """Compare two models by their mIoU; None if the pair's evaluation has fewer than two labeled frames."""
    labeled = sum(frame.label is not None for video in pair.evaluation.videos for frame in video.frames)
    if labeled < 2:
        return None
    found = difference(*(score_model(each, pair.evaluation, choose_device(None)) for each in (after, before)))
    answer: Answer = "no clear difference" if found.words == NO_DIFFERENCE else "better" if found.gain > 0 else "worse"
    return Verdict(answer, found.gain, found.margin, (f"{labeled} labeled frames",))


def judge_on_pair(pair: DomainPair, params: Params, seed: int, before: Model, after: Model) -> Verdict:
    """Compare two models by their agreement with a teacher on the pair's evaluation split, whose labels are not read.

    The teacher is the first of params.yaml that is fitted, whichever the models have learned from, so that all versions
    of a model are measured against the same one. Without a fitted teacher, neither model is called better.
    """
    place = pair.workspace
    context = TeacherContext(pair.label_space, place.root, place.predictions, choose_device(None))
    for name in params.teachers:
        folder = place.teacher(pair.name, name, seed)
        if (folder / TEACHER).is_file() and (teacher := load_fitted(folder, context)) is not None:
            break
    else:
        return Verdict.without_labels(0.0, ("the project has fitted no teacher to compare the two models with",))
    voted = vote_on(pair, params, seed, teacher, context)
    verdict = judge(before, after, teacher, pair.held_out, None, voted, pair.class_pixels, pair.target)
    return replace(verdict, reasons=(*verdict.reasons, f"the teacher is {name}"))
