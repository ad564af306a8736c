"""Carry out a training run with its checkpoints and its run in MLflow, and write its model."""

from dataclasses import replace
from pathlib import Path

from crossfade.core.files import atomic_folder
from crossfade.methods.base import Method
from crossfade.models.checkpoint_io import read_description, save_head, save_model
from crossfade.pipeline.logged import log_model
from crossfade.pipeline.oracle import SEEN, labeled_checksums, oracle_target
from crossfade.pipeline.run import Run
from crossfade.pipeline.unrecorded_results import keep_until_recorded
from crossfade.training.checkpoint import fingerprint, training_inputs
from crossfade.training.domains import TrainingPair
from crossfade.training.mirror import mirrored
from crossfade.training.tracking.base import NoTracker, Tracker
from crossfade.training.tracking.mlflow import open_tracker
from crossfade.training.tracking.provenance import write_run
from crossfade.training.trainer import Trainer


def train(run: Run, trainer: Trainer, method: Method, domains: TrainingPair) -> Path:
    """Train a model, write its folder with the run's records, mark the checkpoints for deletion; return the folder.

    `method` already holds the network to train. Errors are those of `Trainer.fit`.
    """
    inputs = run.inputs()
    every = training_inputs(method, trainer.config, run.seed, trainer.accelerator, inputs)
    digest = fingerprint(every, run.checkpoints)
    with mirrored(run.checkpoints, digest):
        trainer.accelerator.wait_for_everyone()  # until the first process has fetched mirrored checkpoints
        tracker: Tracker = NoTracker()
        if trainer.runtime.track:
            memo = run.checkpoints / f"mlflow-{digest}.txt"
            tracker = open_tracker(
                run.pair.workspace.experiment(run.pair.name), f"{run.prefix}{run.name} seed-{run.seed}", memo=memo
            )
        trainer = replace(trainer, tracker=tracker, runtime=replace(trainer.runtime, title=run.title))
        try:
            run.announce(tracker)
            trainer.fit(method, domains, run.seed, run.checkpoints, inputs)
            trainer.accelerator.wait_for_everyone()
            if trainer.accelerator.is_main_process:
                _write_model(run, method, trainer)
        except Exception:
            tracker.close("FAILED")
            raise
        except BaseException:  # a request to stop
            tracker.close("KILLED")
            raise
        if trainer.accelerator.is_main_process:
            if (name := tracker.close()) != tracker.name:
                _write_run(run.folder, run, method, trainer, name)
            keep_until_recorded(run.pair.workspace, run.checkpoints, digest, run.output)
        trainer.accelerator.wait_for_everyone()
    return run.folder


def _write_model(run: Run, method: Method, trainer: Trainer) -> None:
    """Write a run's model folder, and log it. The run still has its provisional name."""
    pair, size = run.pair, run.size or run.pair.config.size
    card = run.card(method) | ({SEEN: seen} if (seen := _scored_frames_seen(run, method)) else {})
    with atomic_folder(run.folder) as temporary:
        save = save_head if run.stage == "candidates" else save_model
        save(temporary, method.deployed(), run.model, pair.label_space, size, **card)
        _write_run(temporary, run, method, trainer, trainer.tracker.name)
    log_model(trainer.tracker, run.folder)


def _write_run(folder: Path, run: Run, method: Method, trainer: Trainer, name: str | None) -> None:
    facts = run.facts() | {"precision": trainer.precision(method)}
    if run.teacher is not None and run.teacher.warnings:  # the later stages may run where the pseudo-labels are not
        facts["warnings"] = run.teacher.warnings
    write_run(folder, trainer.accelerator.device, **facts, mlflow_run=name)


def _scored_frames_seen(run: Run, method: Method) -> list[str]:
    """List the scored frames whose labels a model has learned, as the oracle or from a recipe that it continues."""
    pair, needs = run.pair, method.target_needs
    if needs and needs.labels and not pair.target_with_labels.labeled_frames:
        return labeled_checksums(oracle_target(pair))
    start = run.parameters.get("recipe", {}).get("start")
    return [*read_description(pair.workspace.model(pair.name, start, run.seed)).get(SEEN, ())] if start else []
