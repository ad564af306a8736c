"""Carry out a training run: build its method and domains, train with checkpoints and MLflow, and write its model."""

import logging
from dataclasses import replace
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder
from crossfade.data.checks import count_classes
from crossfade.data.dataset import Domain
from crossfade.methods import build_method
from crossfade.methods.base import Method
from crossfade.methods.mean_teacher import MeanTeacher
from crossfade.models.checkpoint_io import read_description, save_head, save_model
from crossfade.models.frozen.features import FEATURES
from crossfade.models.frozen.precision import in_int8
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.logged import log_model
from crossfade.pipeline.offline import offline_teacher
from crossfade.pipeline.oracle import SEEN, labeled_checksums, oracle_target
from crossfade.pipeline.run import LeftOutError, Run
from crossfade.pipeline.teachers import LoadedTeacher
from crossfade.pipeline.unrecorded_results import keep_until_recorded
from crossfade.teachers.label import overrule_labels
from crossfade.training.checkpoint import fingerprint, training_inputs
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains, TrainingPair, WithFewLabels, check_source, resized, with_pseudo_labels
from crossfade.training.mirror import mirrored
from crossfade.training.tracking.base import NoTracker, Tracker
from crossfade.training.tracking.mlflow import open_tracker
from crossfade.training.tracking.provenance import write_run
from crossfade.training.trainer import Trainer

_log = logging.getLogger(__name__)


def train_run(run: Run, runtime: Runtime, keep: bool = False) -> Path:
    """Carry out a training run, and return its model folder; with `keep`, a finished model is reused.

    Errors are those of `Trainer.fit`; a LeftOutError if the target lacks labels that the method needs.
    """
    if keep and run.is_done():
        return run.folder
    trainer = Trainer(run.training, runtime)
    return train(run, trainer, *method_and_domains(run, trainer))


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
            tracker = open_tracker(run.pair.name, f"{run.prefix}{run.name} seed-{run.seed}", memo=memo)
        test = None if isinstance(tracker, NoTracker) or run.stage != "adapt" else run.pair.test
        test = test and test.at(run.size or test.size)
        trainer = replace(trainer, tracker=tracker, test=test, runtime=replace(trainer.runtime, title=run.title))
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


def method_and_domains(run: Run, trainer: Trainer) -> tuple[Method, TrainingPair]:
    """Build a run's method around its initial network, and the domains that it trains on."""
    method = build_method(run.method, run.built_network().to(trainer.accelerator.device), run.pair.classes)
    method.share_features(run.pair.workspace.predictions / FEATURES)
    if run.pair.source is None and run.train_labels is None and run.training.steps > 0:
        check_source(method)
    # Labeled frames of the target join the source, or the teacher's masks if the method reads no source.
    among_masks = run.train_labels if method.source_needs is None and run.method.offline else None
    domains = _labeled_domains(run.pair, method, None if among_masks else run.train_labels)
    teacher = _teacher(run, method, trainer, among_masks)
    domains = domains if teacher is None else _taught(method, domains, teacher)
    return method, domains if run.size is None else resized(domains, run.size)


def _teacher(run: Run, method: Method, trainer: Trainer, train_labels: int | None) -> LoadedTeacher | None:
    """Return the run's teacher; one with the option `offline` is replaced by its pseudo-labels."""
    config, accelerator = run.method.offline, trainer.accelerator
    if config is None:
        return run.teacher
    title = f"{run.title}: pseudo-labels" if accelerator.is_local_main_process else ""
    teacher, folder, device = run.teacher, run.offline_labels, accelerator.device
    if teacher and teacher.network and not teacher.kept and run.training.precision == "fastest":
        teacher = replace(teacher, network=in_int8(teacher.network.to(device)))
    with accelerator.local_main_process_first():  # the other processes reuse its pseudo-labels
        teacher = offline_teacher(teacher, method.network, run.pair.target, config, folder, title, device)
        if train_labels is None:
            return teacher
        if run.pair.labels_apart:
            _log.warning("%s gets labels that are stored apart only through its teacher: remove train_labels", run.name)
            return teacher
        return replace(teacher, target=overrule_labels(run.pair.target, run.pair.few_labels(train_labels), folder))


def _taught(method: Method, domains: TrainingPair, teacher: LoadedTeacher) -> TrainingPair:
    """Give a teacher's network to the method, or its labels to the target; return the domains to train on."""
    if teacher.target is None:
        assert teacher.network is not None
        method.set_teacher(teacher.network)
        return domains
    if teacher.rehearsed is not None and isinstance(domains.source, Domain):
        domains = Domains(WithFewLabels(domains.source, teacher.rehearsed), domains.target, domains.class_pixels)
    if isinstance(method, MeanTeacher):
        method.set_teacher_share(teacher.share)
    if method.config.has_pseudo_labels:
        return with_pseudo_labels(method, domains, teacher.target, teacher.is_another)
    return Domains(domains.source, teacher.target, domains.class_pixels)  # label images of another program


def _labeled_domains(pair: DomainPair, method: Method, train_labels: int | None) -> TrainingPair:
    """Return the training domains, with only those ground-truth labels that the method may use.

    A supervised target baseline (the oracle) gets the labeled target, limited to `train_labels` frames if that is
    given. For other methods, `train_labels` labeled target frames are added to the source. Raises a LeftOutError if the
    method needs labels that the target does not have.
    """
    few = None if train_labels is None else pair.few_labels(train_labels)
    if method.target_needs is None or not method.target_needs.labels:
        if few is None:
            return pair
        if method.source_needs is None or not method.source_needs.labels:
            raise UserError(
                f"the method '{method.config.name}' uses no ground-truth labels with these options: set source_weight "
                "above 0, remove train_labels, or choose another method"
            )
        if pair.source is None:
            return Domains(few, pair.target, _class_pixels(few))
        return Domains(WithFewLabels(pair.source, few), pair.target, pair.class_pixels)
    target = few or oracle_target(pair)
    if not target.labeled_frames:
        splits = "+".join(pair.target_with_labels.splits) or "a split apart from evaluation"
        is_scored = bool(pair.held_out.labeled_frames)
        advice = "; all are scored, unless its `splits` (of footage: `for_oracle`) set some aside" if is_scored else ""
        raise LeftOutError(f"{pair.config.target} has no labels in {splits}{advice}")
    return Domains(pair.source, target, _class_pixels(target))


def _class_pixels(domain: Domain) -> tuple[int, ...]:
    """Count the labeled pixels of each class in a domain."""
    return tuple(count_classes(domain.manifest, domain.splits, domain.label_space).tolist())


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
