"""Describe one training run, resolved from params.yaml and from its initial model.

The same description is recorded in run.json, in the model card and in MLflow.
"""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal, NamedTuple

import torch

from crossfade.core.files import read_json, read_note
from crossfade.core.migrations.keys import without_retired
from crossfade.core.validation import validated
from crossfade.core.versions import TRAINED_BY, VOTING, options_of, up_to_date
from crossfade.data.flips import without_flips
from crossfade.data.label_space import OWN
from crossfade.methods import MethodConfig, method_config
from crossfade.methods.base import Method
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.models.checkpoint_io import Model, is_whole, load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.model_card import UNKNOWN
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import class_merging, network_with_weights, with_detail
from crossfade.models.temporal import TemporalModuleConfig
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import weights_hash
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.schema import Continued, Network, Params, Recipe
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.logged import log_data
from crossfade.pipeline.teachers import LoadedTeacher, load_teacher
from crossfade.pipeline.versions import code_hashes, label_space_version
from crossfade.pipeline.workspace import LEFT_OUT, SOURCE
from crossfade.teachers.config import StudentConfig, TeacherOptions
from crossfade.teachers.label import reading_version
from crossfade.teachers.teach import LABELS
from crossfade.teachers.vote.base import SOURCE_MODEL
from crossfade.training.checkpoint import fingerprint
from crossfade.training.config import TrainingConfig
from crossfade.training.tracking.base import Tracker
from crossfade.training.tracking.provenance import read_run

RENDERED_LICENSE, OTHER_LICENSE = "rendered by crossfade, Apache-2.0", "see the terms of this data set"
EXTENSIONS = "extensions"
"""The key among the facts of a run with the hashes of the user's code that it trains with."""
FINE_TUNING = "fine_tuning"
"""The key among the parameters of a run on the labeled frames, with its "steps" and the number of these "frames"."""


@dataclass(frozen=True)
class Run:
    """The complete description of one training run of the pipeline.

    Attributes:
        stage: the stage of dvc.yaml that the run belongs to.
        name: the name of the network (pretrain), of the candidate (candidates) or of the recipe (adapt).
        parameters: the sections of params.yaml that determine the result, besides the pair's.
        start: the model that provides the initial weights; None for ImageNet weights or an encoder's weight file.
        pretrained: the hash of the initial weights, the MLflow run that produced them, and the teacher's hash; None if
            the weights come from neither a file nor a model.
        initial_weights: the origin of the weights before any training here, for the model card.
        train_labels: the number of labeled target frames that the run may use, if it is limited.
        teacher: a separate teacher model or its pseudo-labels; None if the student or its EMA is the teacher.
        steady: whether the resulting model uses temporal smoothing by default.
        size: (H, W) at which its network reads frames, if not at the pair's.
        place: the model folder, if it is not the stage's usual one, as for a candidate.
    """

    stage: Literal["pretrain", "candidates", "adapt"]
    pair: DomainPair
    name: str
    network: str
    seed: int
    model: VideoNetworkConfig
    method: MethodConfig
    training: TrainingConfig
    parameters: dict[str, Any]
    start: Model | None = None
    pretrained: dict[str, Any] | None = None
    initial_weights: str = UNKNOWN
    train_labels: int | None = None
    teacher: LoadedTeacher | None = None
    steady: bool = False
    size: tuple[int, int] | None = None
    place: Path | None = None

    @staticmethod
    def pretraining(pair: DomainPair, params: Params, network: str, seed: int) -> "Run":
        """Describe the supervised training of a network on the source, from ImageNet weights or its `start` model."""
        method, training = params.pretraining_of(network)
        method = method if pair.config.allows_flips else without_flips(method)
        model, start, pretrained, initial = _initial_weights(pair, params.networks[network], seed)
        given = {"method": method.model_dump(exclude_unset=True), "training": options_of(training)}
        parameters = {"network": options_of(model), "pretraining": given}
        return Run(
            "pretrain", pair, network, network, seed, model, method, training, parameters, start, pretrained, initial
        )

    @staticmethod
    def candidate(
        pair: DomainPair, source_model: Path, teacher: str, config: TeacherOptions, own: StudentConfig, place: Path
    ) -> "Run":
        """Describe the training of a student of a teacher's vote; what `own` does not state is the source model's."""
        before = read_run(source_model)
        pretraining = {key: without_retired(each, key) for key, each in before["parameters"]["pretraining"].items()}
        kind = type(method_config(own.method))
        shared = method_config(pretraining["method"]).model_dump(include={*kind.model_fields}, exclude_unset=True)
        method = validated(kind, shared | own.method, "method")
        other_crops = {"seed_offset": pretraining["training"].get("seed_offset", 0) + 1}
        training = validated(TrainingConfig, merged(pretraining["training"] | other_crops, own.training), "training")
        parameters = {
            "method": options_of(method),
            "training": options_of(training),
            "teacher": {"frames": config.frames, "train_labels": config.train_labels},
            "voting": VOTING,
        }
        if own.restyle != (place.name == "restyled"):  # only a departure, so that stored students stay up to date
            parameters["restyle"] = own.restyle
        model, start, pretrained, initial = _trained_weights(pair, source_model)
        model = model.model_copy(update={"temporal": TemporalModuleConfig()})
        name = f"{teacher}.{before['network']}.{place.name}"
        return Run(
            "candidates", pair, name, before["network"], before["seed"], model, method, training, parameters, start,
            pretrained, initial, config.train_labels, place=place,
        )  # fmt: skip

    @staticmethod
    def adaptation(pair: DomainPair, params: Params, recipe_name: str, seed: int) -> "Run":
        """Describe the adaptation of a source model, or of another recipe's model, to the target.

        Raises:
            LeftOutError: the initial model or the teacher was left out, so this run cannot be trained either.
        """
        recipe, network = params.recipe(recipe_name), params.network_of(recipe_name)
        recipe = recipe if pair.config.allows_flips else without_flips(recipe)
        training, taught_by = params.training_of(recipe_name), _teacher_folder(pair, recipe, seed)
        origin = _start_folder(pair, recipe, taught_by, seed)
        for needed in (origin, taught_by):
            if needed is not None and (needed / LEFT_OUT).is_file():
                raise LeftOutError(read_json(needed / LEFT_OUT)["reason"])
        weights = _initial_weights(pair, network, seed) if origin is None else _trained_weights(pair, origin)
        continues = isinstance(recipe, Continued) and recipe.continues
        temporal = recipe.temporal or (weights.model if continues else network).temporal
        model = network.model.model_copy(update={"merging": weights.model.merging, "temporal": temporal})
        parameters = {
            "network": options_of(model),
            "recipe": recipe.model_dump(exclude_unset=True),
            "training": options_of(training),
        }
        pretrained, teacher = weights.record, load_teacher(pair, recipe.method.other_teacher, taught_by)
        if teacher is not None:
            pretrained = (pretrained or {}) | {"teacher": teacher.sha256}
            parameters["recipe"]["method"] |= _carried_anchor(recipe.method, teacher)
        return Run(
            "adapt", pair, recipe_name, recipe.network, seed, model, recipe.method, training, parameters, weights.start,
            pretrained, weights.title, recipe.train_labels, teacher, recipe.steady,
            size=recipe.size if isinstance(recipe, Continued) else None,
        )  # fmt: skip

    def built_network(self) -> VideoNetwork:
        """Build the network and load its initial weights."""
        torch.manual_seed(self.seed)
        if self.start is None:
            return build_video_network(self.model, len(self.pair.classes))
        return network_with_weights(self.model, self.start, self.pair.label_space)

    @property
    def sides(self) -> tuple[str, ...]:
        """Return the domains that the run reads: the source in pretraining, and otherwise both."""
        return self.pair.sides[:-1] if self.stage == "pretrain" else self.pair.sides

    @property
    def folder(self) -> Path:
        """Return the model folder that the run writes."""
        place = self.pair.workspace
        of_stage = place.model if self.stage == "adapt" else place.pretrained
        return self.place or of_stage(self.pair.name, self.name, self.seed)

    @property
    def output(self) -> Path:
        """Return the output in dvc.yaml that holds the model folder."""
        return replace(self, place=None).folder if self.stage != "candidates" else self.folder.parent

    @property
    def title(self) -> str:
        """Return the run's title for progress messages."""
        return f"{self.prefix}{self.pair.name} {self.name} seed {self.seed}"

    @property
    def prefix(self) -> str:
        """Return what tells the run from a recipe of the same name, such as "pretrain "."""
        return {"pretrain": "pretrain ", "candidates": "candidate ", FINE_TUNING: "fine-tune ", "adapt": ""}[self.step]

    @property
    def step(self) -> str:
        """Return the stage, or `FINE_TUNING` for the second run of one."""
        return FINE_TUNING if FINE_TUNING in self.parameters else self.stage

    @property
    def checkpoints(self) -> Path:
        """Return the folder of the run's checkpoints."""
        return self.pair.workspace.checkpoints(self.step, self.pair.name, self.name, f"seed-{self.seed}")

    @property
    def offline_labels(self) -> Path:
        """Return the folder of pseudo-labels written before training, which is deleted with the checkpoints."""
        return self.checkpoints / f"labels-{fingerprint(self.facts())}"

    def is_done(self) -> bool:
        """Return whether the model folder already holds the complete result of an identical run."""
        facts, known = self.facts() | {"code": TRAINED_BY}, read_note(self.folder / "run.json") or {}
        known = self._own_code | known  # models up to 0.8.0 do not record it
        return up_to_date({key: known[key] for key in facts if key in known}, facts) and is_whole(self.folder)

    def facts(self) -> dict[str, Any]:
        """Return the provenance that run.json and the tracker record: names, seed, data hashes and parameters."""
        facts: dict[str, Any] = {"stage": self.stage, "pair": self.pair.name}
        if self.stage == "adapt":
            facts["recipe"] = self.name
        facts |= {
            "network": self.network,
            "seed": self.seed,
            "data": self._data,
            "parameters": {"pair": options_of(self.pair.config), **self.parameters},
            **self._own_classes,
            **self._own_code,
        }
        return facts if self.pretrained is None else facts | {"pretrained": self.pretrained}

    def inputs(self) -> dict[str, Any]:
        """Return the inputs that a checkpoint must match to be resumed, besides method, training options and seed."""
        known = {
            "pair": options_of(self.pair.config),
            "network": options_of(self.model),
            "data": self._data,
            **self._own_classes,
            **self._own_code,
        }
        pretrained = self.pretrained or {}
        if "weights" in pretrained:
            known["pretrained"] = pretrained["weights"]["sha256"]
        if self.teacher is not None:
            known["teacher"] = pretrained["teacher"]
            if anchor := _carried_anchor(self.method, self.teacher):
                known["method"] = options_of(self.method.model_copy(update=anchor))
        if self.stage == "candidates":
            known["candidate"] = self.parameters
        known |= {key: self.parameters[key] for key in (FINE_TUNING,) if key in self.parameters}
        known |= {} if self.size is None else {"size": [*self.size]}
        return known if self.train_labels is None else known | {"train_labels": self.train_labels}

    @property
    def _data(self) -> dict[str, dict[str, Any]]:
        return self.pair.facts(*self.sides, reads_labels=self.train_labels is not None or self.step == FINE_TUNING)

    @property
    def _own_code(self) -> dict[str, list[str]]:
        return {EXTENSIONS: hashes} if (hashes := code_hashes(self.method, self.model.frame)) else {}

    @property
    def _own_classes(self) -> dict[str, Any]:
        """Return the hash of a user-defined label space, whose name alone does not identify its classes."""
        space = self.pair.label_space
        reading = reading_version(space) if self.method.has_pseudo_labels else {}
        return {"label_space": label_space_version(space), **reading} if OWN in space.tables else {}

    def card(self, method: Method) -> dict[str, Any]:
        """Return the model card's description of the run; `method` is the training method in its final state."""
        pair, steps = self.pair, method.kept_step(self.training.steps)
        manifests = [getattr(pair, side).manifest for side in self.sides]
        # Where an encoder's weights come from is known only after their download.
        is_new = self.start is None
        card: dict[str, Any] = {
            "checkpoint": {"which": f"step {steps}", "rule": method.rule},
            "trained_on": {
                **({"source": f"{pair.config.source}, with labels"} if SOURCE in self.sides else {}),
                **self._target(method),
                "pair": pair.name,
                "recipe" if self.stage == "adapt" else "network": self.name,
                "initial_weights": self.model.frame.initial_weights() if is_new else self.initial_weights,
                "steps": steps,
                "seed": self.seed,
            },
            "licenses": {  # only rendered videos have exact optical flow
                data.data_set: OTHER_LICENSE if data.videos[0].truth is None else RENDERED_LICENSE for data in manifests
            },
        }
        if pair.class_pixels:
            card["class_pixels"] = dict(zip(pair.classes, pair.class_pixels, strict=True))
        return card | ({"steady": True} if self.steady else {})

    def _target(self, method: Method) -> dict[str, str]:
        """Describe for the model card which target data and target labels the run used."""
        target = self.pair.config.target
        if self.train_labels is not None:
            return {"target": f"{target}, with the labels of {self.train_labels} frames"}
        if tuned := self.parameters.get(FINE_TUNING):
            first = f"{self.parameters['training']['steps']} steps without labels"
            return {"target": f"{target}, with the labels of {tuned['frames']} frames", "adaptation": first}
        if start := self.parameters.get("recipe", {}).get("start"):
            before = read_run(self.pair.workspace.model(self.pair.name, start, self.seed)).get("parameters", {})
            if tuned := before.get(FINE_TUNING):
                return {"target": f"{target}, after {start} was fine-tuned with the labels of {tuned['frames']} frames"}
        if self.teacher is not None and self.teacher.train_labels is not None:
            return {"target": f"{target}, whose teacher has read the labels of {self.teacher.train_labels} frames"}
        if method.target_needs is not None and method.target_needs.labels:
            return {"target": f"{target}, with labels"}
        return {} if self.stage == "pretrain" else {"target": f"{target}, without labels"}

    def announce(self, tracker: Tracker) -> None:
        """Log the run's parameters, tags and data sets to the tracker."""
        facts = self.facts()
        tracker.parameters(facts["parameters"])
        tags = {key: str(facts[key]) for key in ("stage", "pair", "recipe", "network", "seed") if key in facts}
        if self.stage != "adapt" or self.place is not None:  # the latter is a model before its fine-tuning
            tracker.nest()
            tags["stage"] = self.stage.replace("adapt", "before_fine_tuning")
        origin = (self.pretrained or {}).get("mlflow_run")
        tracker.tags(tags | ({"pretrained_run": origin} if origin else {}))
        log_data(tracker, self.pair, facts["data"])


class _Weights(NamedTuple):
    """What a run starts from; the fields are its `model`, `start`, `pretrained` and `initial_weights`."""

    model: VideoNetworkConfig
    start: Model | None
    record: dict[str, Any] | None
    title: str


def _initial_weights(pair: DomainPair, network: Network, seed: int) -> _Weights:
    """Find the weights of a network before any training here: its `start` model, or those of its encoder."""
    if network.start is None:
        file = network.weight_file
        record = None if file is None else {"encoder_weights": file, "weights": {"sha256": weights_hash(Path(file))}}
        return _Weights(network.model, None, record, network.initial_weights())
    start = load_model(model_path(network.start, pair.workspace.root))
    if (start.config.frame.kind, network.kind) == ("frozen_vit", "detailed_vit"):
        start = with_detail(start, pair.label_space, network.model.frame, seed)
    model = network.model.model_copy(update={"merging": class_merging(start, pair.label_space)})
    record = {"start": network.start, "weights": start.description["weights"]}
    return _Weights(model, start, record, f"model {network.start}")


def _trained_weights(pair: DomainPair, folder: Path) -> _Weights:
    """Load the model of an earlier run."""
    start = load_model(folder, pair.label_space)
    record = {"mlflow_run": read_run(folder).get("mlflow_run"), "weights": start.description["weights"]}
    title = start.description.get("trained_on", {}).get("initial_weights", UNKNOWN)
    return _Weights(start.config, start, record, title)


def _teacher_folder(pair: DomainPair, recipe: Recipe, seed: int) -> Path | None:
    """Return the folder of the model or of the pseudo-labels that a recipe learns from, if it has one."""
    source, workspace = recipe.method.other_teacher, pair.workspace
    if source is None or source.kind == "labels":
        return None
    if source.kind == "recipe" and isinstance(recipe, Continued):
        return workspace.model(pair.name, recipe.start, seed)
    if source.name is not None:
        return workspace.pseudo_labels(pair.name, source.name, recipe.network, seed)
    return model_path(str(source.folder), workspace.root)


def _start_folder(pair: DomainPair, recipe: Recipe, taught_by: Path | None, seed: int) -> Path | None:
    """Return the folder of the model that a recipe trains on; None for a network that it states in place."""
    source, workspace = recipe.method.other_teacher, pair.workspace
    if recipe.own_network is not None:
        return None
    if isinstance(recipe, Continued) and recipe.continues:
        return workspace.model(pair.name, recipe.start, seed)
    if recipe.start_from == "best_student" and source is not None and taught_by is not None:
        summary = read_note(taught_by / LABELS) or {}  # `load_teacher` reports missing labels
        if (best := summary.get("best_student", SOURCE_MODEL)) != SOURCE_MODEL:
            return workspace.candidates(pair.name, str(source.name), recipe.network, seed) / str(best)
    return workspace.pretrained(pair.name, recipe.network, seed)


def _carried_anchor(method: MethodConfig, teacher: LoadedTeacher) -> dict[str, float]:
    """Return, for a run's records, the anchor that `mean_teacher` gets from its pseudo-labels if it states none."""
    return {"anchor": teacher.share} if isinstance(method, MeanTeacherConfig) and method.anchor is None else {}


class LeftOutError(Exception):
    """A recipe cannot be trained on this data; the comparison shows the message in place of its result."""
