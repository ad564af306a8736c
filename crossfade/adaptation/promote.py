"""Promotion of registered models: the alias `champion` names the version in use, and moves only to a better one."""

import shlex

from crossfade.adaptation.verdict import Verdict, comparison_frames, decide, evidence, view
from crossfade.config.schema import Params
from crossfade.errors import UserError
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import Workspace
from crossfade.review.estimate import Estimate
from crossfade.review.predictions import fingerprint
from crossfade.tracking.provenance import read_run
from crossfade.tracking.registry import aliases, download_model, set_alias
from crossfade.tracking.reviews import find_review

CANDIDATE, CHAMPION = "candidate", "champion"


def promote(workspace: Workspace, params: Params, name: str) -> str:
    """Compare the newest registered model of a pair with the champion, and promote it if it is better.

    The first version is compared with the model that its training started from. If MLflow has a `crossfade review` of
    the two models, its answers decide, and otherwise a label-free score does.

    Returns:
        What was decided, and why.

    Raises:
        UserError: no model is registered, or the pair has no source or is not indexed.
    """
    pair, known = indexed_pair(workspace, params, name), aliases(name)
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
    champion = load_model(before, pair.label_space)
    if (review := find_review(fingerprint(candidate), fingerprint(champion))) is not None:
        verdict = Verdict.of_review(Estimate(review["gain"], review["margin"], round(review["answers"])))
        checked = f"The gain is {verdict.points} points of mIoU."
    else:
        frames = comparison_frames(pair, start=champion.network)
        verdict = decide(evidence(view(champion.network, frames), view(candidate.network, frames)))
        command = shlex.join(["crossfade", "review", f"models:/{name}@{CANDIDATE}", "VIDEO", "--beside", rival])
        checked = f"The gain in mIoU is not checked. To check it: {command}"
    if verdict.deploy:
        set_alias(name, CHAMPION, known[CANDIDATE])
    outcome = "is the champion now" if verdict.deploy else "is not promoted"
    return f"{name} version {known[CANDIDATE]} {outcome}: {verdict.words} ({'; '.join(verdict.reasons)}). {checked}"
