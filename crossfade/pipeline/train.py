"""The pipeline's two trainings: pretraining a network on the source, and adapting it to the target with a recipe."""

import logging
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from crossfade.core.device import choose_device
from crossfade.core.environment import is_on
from crossfade.core.errors import DownloadError, NoVideoError, UserError, unknown_name
from crossfade.core.files import atomic_folder, write_json
from crossfade.core.migrations.projects import lacks_stage
from crossfade.data.checks import count_classes
from crossfade.data.dataset import Domain
from crossfade.methods import build_method
from crossfade.methods.base import Method
from crossfade.models.frozen.features import FEATURES
from crossfade.models.frozen.precision import in_int8
from crossfade.pipeline.budget import warn_of_laptop_budget
from crossfade.pipeline.candidates import store_candidates
from crossfade.pipeline.config.schema import Continued, Params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.fine_tuning import fine_tune
from crossfade.pipeline.fit import train as train
from crossfade.pipeline.label import label
from crossfade.pipeline.offline import offline_teacher, teacher_without_stages
from crossfade.pipeline.oracle import oracle_target
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import LeftOutError, Run
from crossfade.pipeline.teach import teach
from crossfade.pipeline.teachers import LoadedTeacher
from crossfade.pipeline.unrecorded_results import entered_into_graph
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.teachers.label import overrule_labels
from crossfade.training.config import Runtime
from crossfade.training.diagnosis import PseudoLabelMonitor
from crossfade.training.distributed import make_accelerator
from crossfade.training.domains import Domains, TrainingPair, WithFewLabels, check_source, resized, with_pseudo_labels
from crossfade.training.tracking.provenance import read_run
from crossfade.training.trainer import Trainer

_log = logging.getLogger(__name__)

Stage = tuple[str, ...]
"""A stage of dvc.yaml and the entries of params.yaml that it works on, such as ("label", teacher, network)."""


def train_recipe(
    workspace: Workspace, params: Params, pair: str, recipe: str, seed: int, runtime: Runtime, workers: int = 1
) -> Path:
    """Prepare the pair, pretrain the network and adapt it with a recipe; results that are up to date are reused.

    Args:
        pair: a key of `pairs` in params.yaml.
        recipe: the name of a recipe in `recipes` or `continued` of params.yaml.
        seed: the random seed.
        workers: processes that render and read data; their number changes no result.

    Returns:
        The model folder.

    Raises:
        UserError: an unknown pair or recipe, missing or damaged data, or a training that fails.
    """
    if pair not in params.pairs:
        raise unknown_name("pair (of those that are active in params.yaml)", pair, params.pairs)
    if recipe not in params.recipe_names:
        raise unknown_name("recipe", recipe, params.recipe_names)
    data_sets = params.pairs[pair].data_sets
    with entered_into_graph(workspace, params) as outputs:
        prepare_pair(workspace, params, pair, workers, runtime.device)
        outputs += [folder(name) for name in data_sets for folder in (workspace.data, workspace.optical_flow)]
        outputs.append(workspace.pair(pair))
        models = [
            run_stage(workspace, params, pair, each, seed, runtime) for each in stages_of(workspace, params, recipe)
        ]
        outputs += models if seed in params.seeds else []  # dvc.yaml has no stages for other seeds
    return models[-1]


def stages_of(workspace: Workspace, params: Params, name: str) -> list[Stage]:
    """List the stages that lead from an indexed pair to a recipe's model, in the order in which they run."""
    recipe = params.recipe(name)
    earlier = stages_of(workspace, params, recipe.start) if isinstance(recipe, Continued) else []
    own: list[Stage] = [("pretrain", recipe.network)]
    teacher = recipe.method.other_teacher
    if teacher and teacher.name and not teacher_without_stages(workspace.root, params, recipe):
        own.insert(0, ("teach", teacher.name))
        if not lacks_stage(workspace.root, "candidates"):
            own.append(("candidates", teacher.name, recipe.network))
        own.append(("label", teacher.name, recipe.network))
    return [*dict.fromkeys([*earlier, *own, ("adapt", name)])]


def run_stage(
    workspace: Workspace, params: Params, pair: str, stage: Stage, seed: int, runtime: Runtime, **options: Any
) -> Path:
    """Run a stage unless its result is up to date, and return its folder; `options` are for `teach` or `label`."""
    kind, name, *more = stage
    if kind == "teach":
        with make_accelerator(runtime.device).main_process_first():  # the other processes reuse its results
            return teach(workspace, params, pair, name, seed, runtime, **options)
    if kind == "candidates":
        return store_candidates(workspace, params, pair, name, more[0], seed, runtime)
    if kind == "label":
        return label(workspace, params, pair, name, more[0], seed, runtime, **options)
    return (pretrain if kind == "pretrain" else adapt)(workspace, params, pair, name, seed, runtime, keep=True)


def pretrain(
    workspace: Workspace, params: Params, pair_name: str, network: str, seed: int, runtime: Runtime, keep: bool = False
) -> Path:
    """Train a network on the labeled source of a pair, from ImageNet weights or from the model that it names.

    It returns the model folder, and raises a UserError if the pair is not indexed. With `keep`, an existing finished
    model is reused. An optional network that cannot be downloaded is left out, as in `adapt`.
    """
    pair = indexed_pair(workspace, params, pair_name)
    if choose_device(runtime.device).type == "cuda":
        warn_of_laptop_budget(workspace.root)
    try:
        return train_run(Run.pretraining(pair, params, network, seed), runtime, keep)
    except DownloadError as reason:
        if not params.networks[network].optional:
            raise
        _log.warning("the recipes of the network '%s' are left out, because %s", network, reason)
        return _leave_out(workspace.pretrained(pair_name, network, seed), f"'{network}' cannot be downloaded", runtime)


def adapt(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    recipe_name: str,
    seed: int,
    runtime: Runtime,
    keep: bool = False,
) -> Path:
    """Adapt a pretrained network, or the model of another recipe, to a pair's target; return the model folder.

    A recipe that needs labels or video which the target lacks is left out: its model folder then contains only
    left_out.json, with the reason. With CROSSFADE_DIAGNOSE=on the pseudo-labels are compared with the ground-truth
    labels during the training (see `crossfade.training.diagnosis`).
    """
    diagnose = is_on("CROSSFADE_DIAGNOSE", default=False)  # read first, so that an invalid value fails early
    pair = indexed_pair(workspace, params, pair_name)
    if diagnose:
        runtime = replace(runtime, monitor=PseudoLabelMonitor(pair.target_with_labels))
    try:
        run, share = Run.adaptation(pair, params, recipe_name, seed), params.recipe(recipe_name).fine_tuning
        if share and pair.labels_apart:
            return fine_tune(run, share, partial(train_run, runtime=runtime, keep=keep), keep, runtime.device)
        return train_run(run, runtime, keep)
    except (LeftOutError, NoVideoError) as reason:
        return _leave_out(workspace.model(pair_name, recipe_name, seed), str(reason), runtime)


def _leave_out(folder: Path, reason: str, runtime: Runtime) -> Path:
    """Write the reason why there is no model in place of a model folder, and return the folder."""
    if make_accelerator(runtime.device).is_main_process:
        with atomic_folder(folder) as temporary:
            write_json(temporary / LEFT_OUT, {"reason": reason})
    return folder


def train_run(run: Run, runtime: Runtime, keep: bool = False) -> Path:
    """Carry out a training run, and return its model folder; with `keep`, a finished model is reused.

    Errors are those of `Trainer.fit`; a LeftOutError if the target lacks labels that the method needs.
    """
    if keep and run.is_done():
        return run.folder
    runtime.announce(run.step)
    trainer = Trainer(run.training, runtime)
    return train(run, trainer, *method_and_domains(run, trainer))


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
    if run.teacher is None and run.method.other_teacher is not None:  # an optional one that could not be downloaded
        config = config.for_start_model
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
        is_scored = bool(pair.evaluation.labeled_frames)
        advice = "; all are scored, unless its `splits` (of footage: `for_oracle`) set some aside" if is_scored else ""
        raise LeftOutError(f"{pair.config.target} has no labels in {splits}{advice}")
    return Domains(pair.source, target, _class_pixels(target))


def _class_pixels(domain: Domain) -> tuple[int, ...]:
    """Count the labeled pixels of each class in a domain."""
    return tuple(count_classes(domain.manifest, domain.splits, domain.label_space).tolist())


def is_newer_than_its_start(workspace: Workspace, folder: Path) -> bool:
    """Tell whether an adapted model was made after its pretrained network, which `dvc repro --force` makes anew."""
    run = read_run(folder)
    start = read_run(workspace.pretrained(run["pair"], run["network"], run["seed"])) if "network" in run else {}
    return "finished" in start and bool(start["finished"] <= run["finished"])
