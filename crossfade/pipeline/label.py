"""The stage `label`: write the pseudo-labels of a teacher, or those of the vote among the stored candidates."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from crossfade.config.schema import Params
from crossfade.data.dataset import Place
from crossfade.io.files import read_json, sha256, write_json
from crossfade.io.steps import NOTE, make_once
from crossfade.pipeline.candidates import PREDICTIONS, Labeling, store_candidates
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.label import write_labels
from crossfade.teachers.overview import PREVIEW, class_lines
from crossfade.teachers.refine import surfaces_of, without_islands
from crossfade.teachers.teach import LABELS, Labeler
from crossfade.threads import parallel_map
from crossfade.tracking.mlflow import open_tracker
from crossfade.tracking.provenance import read_run
from crossfade.training.config import Runtime
from crossfade.training.distributed import make_accelerator
from crossfade.versions import options_of
from crossfade.vote.base import SOURCE_MODEL
from crossfade.vote.count import Vote
from crossfade.vote.predictions import StoredPredictions


def label(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    teacher: str,
    network: str,
    seed: int,
    runtime: Runtime,
    shown: bool = True,
) -> Path:
    """Pseudo-label the target with a fitted teacher and the source model `network`, and return the labels' folder.

    If the labels are `shown`, it prints what each class was learned from.

    Raises:
        UserError: the pair is not indexed, the teacher is not fitted, or the network is not pretrained.
    """
    labeling = Labeling(indexed_pair(workspace, params, pair_name), params.teachers[teacher], teacher, network, seed)
    folder, processes = workspace.pseudo_labels(pair_name, teacher, network, seed), make_accelerator(runtime.device)
    if (labeling.pretrained / LEFT_OUT).is_file():  # no recipe will read its labels
        with processes.main_process_first():
            make_once(folder, read_json(labeling.pretrained / LEFT_OUT), lambda: None)
        return folder
    inputs = labeling.inputs()
    if labeling.vote is not None:
        # It has work to do only for a program or a dvc.yaml that lacks the stage `candidates`.
        stored = store_candidates(workspace, params, pair_name, teacher, network, seed, runtime)
        inputs |= {"predictions": sha256(stored / PREDICTIONS / NOTE), "vote": options_of(labeling.vote)}
    elif labeling.config.vote is None:
        inputs["vote"] = None

    def write() -> None:
        runtime.announce("label")
        labeler = labeling.labeler(runtime)
        if labeling.vote is None:
            summary = labeler.label(labeling.pair.target, folder)
        else:
            summary = _label_by_vote(labeling, labeling.vote, labeler, folder)
        if runtime.track:
            _log(labeling, folder, summary)
        if shown:
            print(*class_lines(summary), f"check the teacher on {folder / PREVIEW}", sep="\n", flush=True)

    with processes.main_process_first():  # the other processes reuse its result
        make_once(folder, inputs, write)
    return folder


def _label_by_vote(labeling: Labeling, config: VoteConfig, labeler: Labeler, folder: Path) -> dict[str, Any]:
    """Write the labels, and their summary with the result of the vote."""
    target, (chosen, labeled) = labeling.pair.target, labeling.frames
    stored = StoredPredictions(labeling.candidates / PREDICTIONS, target)
    vote = Vote.of(config, stored.read, chosen, labeling.pair.class_pixels, target.size, labeling.few_labels)

    def count(place: Place) -> NDArray[np.uint8]:
        labels = vote.labels(stored.read(place), place)
        return without_islands(labels, surfaces_of(target), labeling.config.refine.islands)

    def count_all(places: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        return parallel_map(count, places, True)

    summary = labeler.finish(write_labels(count_all, target, [*chosen, *labeled], folder, "pseudo-labels"), folder)
    summary["notes"] += vote.notes(sum(share for *_, share in summary["classes"]))
    summary["vote"] = {name: {"score": each, "weight": vote.weights.get(name, 0)} for name, each in vote.scores.items()}
    summary["teacher_share"] = vote.teacher_share(stored.read(chosen[0]))
    students = [name for name in vote.scores if name == SOURCE_MODEL or (labeling.candidates / name).is_dir()]
    summary["best_student"] = max(students, key=vote.scores.__getitem__, default=SOURCE_MODEL)
    write_json(folder / LABELS, summary)
    return summary


def _log(labeling: Labeling, folder: Path, summary: Mapping[str, Any]) -> None:
    """Add the preview, the summary and the result of the vote to the teacher's run."""
    if (run := read_run(labeling.fitted).get("mlflow_run")) is None:
        return
    experiment = labeling.pair.workspace.experiment(labeling.pair.name)
    tracker = open_tracker(experiment, f"teach {labeling.teacher} seed-{labeling.seed}", run)
    for name in (PREVIEW, LABELS):
        tracker.file(folder / name, f"pseudo-labels for {labeling.network}")
    for name, values in summary.get("vote", {}).items():
        tracker.metrics({f"vote/{labeling.network}/{name}/{key}": value for key, value in values.items()})
    tracker.close()
