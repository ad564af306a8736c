"""The stage `label`: write the pseudo-labels of a teacher, or those of the vote among the stored candidates."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.files import sha256, write_json
from crossfade.core.steps import NOTE, make_once
from crossfade.core.versions import options_of
from crossfade.data.dataset import Place
from crossfade.pipeline.candidates import REGIONS, Labeling
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.label import write_labels
from crossfade.teachers.overview import PREVIEW, class_lines
from crossfade.teachers.refine import surfaces_of, without_islands
from crossfade.teachers.teach import LABELS, Labeler
from crossfade.teachers.vote.base import SOURCE_MODEL
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.doubts import doubt_notes, draw_doubts, open_doubts
from crossfade.training.config import Runtime
from crossfade.training.distributed import make_accelerator
from crossfade.training.tracking.mlflow import open_tracker
from crossfade.training.tracking.provenance import read_run


def label(
    workspace: Workspace, params: Params, pair_name: str, teacher: str, network: str, seed: int, runtime: Runtime
) -> Path:
    """Pseudo-label the target with a fitted teacher and the source model `network`, and return the labels' folder.

    It prints what each class was learned from.

    Raises:
        UserError: the pair is not indexed, or the stage `teach`, `pretrain` or `candidates` has not run.
    """
    labeling = Labeling(indexed_pair(workspace, params, pair_name), params.teachers[teacher], teacher, network, seed)
    folder, processes = workspace.pseudo_labels(pair_name, teacher, network, seed), make_accelerator(runtime.device)
    inputs = labeling.inputs()
    if labeling.vote is not None:
        if not (regions := labeling.candidates / REGIONS / NOTE).is_file():
            stage = f"candidates@{pair_name}-{teacher}-{network}-{seed}"
            raise UserError(f"{labeling.candidates} holds no candidates: run dvc repro {stage} first")
        inputs |= {"candidates": sha256(regions), "vote": options_of(labeling.vote)}
    elif labeling.config.vote is None:
        inputs["vote"] = None

    def write() -> None:
        labeler = labeling.labeler(runtime)
        if labeling.vote is None:
            summary = labeler.label(labeling.pair.target, folder)
        else:
            summary = _label_by_vote(labeling, labeling.vote, labeler, folder)
        if runtime.track:
            _log(labeling, folder, summary)
        print(*class_lines(summary), f"check the pseudo-labels on {folder / PREVIEW}", sep="\n", flush=True)

    with processes.main_process_first():  # the other processes reuse its result
        make_once(folder, inputs, write)
    return folder


def _label_by_vote(labeling: Labeling, config: VoteConfig, labeler: Labeler, folder: Path) -> dict[str, Any]:
    """Write the labels, and their summary with the result of the vote."""
    target, (chosen, labeled) = labeling.pair.target, labeling.frames
    stored, disputes = labeling.stored(labeler.context.device), labeling.disputes()
    vote = Vote.of(config, stored.read, chosen, disputes, labeling.pair.class_pixels, target.size, labeling.few_labels)
    places = [*{video.frames[k].image: (video, k) for video, k in (*chosen, *labeled)}.values()]

    def count_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        wanted = {*missing}  # after an interruption, the other frames still vote on these
        for place, labels in zip(places, vote.label_all(stored.read, target, places), strict=True):
            if place in wanted:
                yield without_islands(labels, surfaces_of(target), labeling.config.refine.islands)

    written = write_labels(count_all, target, places, folder, "pseudo-labels")
    doubts = open_doubts(disputes, vote)
    summary = labeler.finish(written, folder, [draw_doubts(doubts, stored.read, written, chosen)] if doubts else [])
    summary["notes"] += vote.notes()
    summary["warnings"] = doubt_notes(doubts, labeling.pair.classes)
    summary["notes"] += summary["warnings"]
    summary["doubts"] = [[chosen[each.frame][0].name, chosen[each.frame][1], *each.point] for each in doubts]
    summary["vote"] = {
        name: {"score": each, "weight": vote.weights.get(name, 0), **vote.factors[name]}
        | {"prior_power": vote.powers.get(name, 0.0)}
        for name, each in vote.scores.items()
    }
    summary["teacher_share"] = vote.teacher_share(stored.read(chosen[0]))
    students = [name for name in vote.scores if name == SOURCE_MODEL or (labeling.candidates / name).is_dir()]
    summary["best_student"] = max(students, key=vote.scores.__getitem__, default=SOURCE_MODEL)
    write_json(folder / LABELS, summary)
    return summary


def _log(labeling: Labeling, folder: Path, summary: Mapping[str, Any]) -> None:
    """Add the preview, the summary and the result of the vote to the teacher's run."""
    if (run := read_run(labeling.fitted).get("mlflow_run")) is None:
        return
    tracker = open_tracker(labeling.pair.name, f"teach {labeling.teacher} seed-{labeling.seed}", run)
    for name in (PREVIEW, LABELS):
        tracker.file(folder / name, f"pseudo-labels for {labeling.network}")
    for name, values in summary.get("vote", {}).items():
        tracker.metrics({f"vote/{labeling.network}/{name}/{key}": value for key, value in values.items()})
    if "doubts" in summary:
        tracker.metrics({f"vote/{labeling.network}/doubts": len(summary["doubts"])})
    tracker.close()
