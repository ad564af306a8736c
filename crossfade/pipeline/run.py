"""Describe one training run, resolved from params.yaml and from its initial model.

The same description is recorded in run.json, in the model card and in MLflow.
"""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

import torch

from crossfade.core.files import read_json, read_note
from crossfade.core.migrations.projects import WITHOUT_TEACHERS, lacks_stage
from crossfade.core.versions import TRAINED_BY, VOTING, options_of, up_to_date
from crossfade.data.flips import without_flips
from crossfade.data.label_space import OWN
from crossfade.methods import MethodConfig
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
from crossfade.pipeline.config.schema import Continued, Params, Recipe
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.logged import log_data
from crossfade.pipeline.offline import runnable_recipe
from crossfade.pipeline.teachers import LoadedTeacher, load_teacher
from crossfade.pipeline.versions import label_space_version
from crossfade.pipeline.workspace import LEFT_OUT, SOURCE
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.label import reading_version
from crossfade.teachers.teach import LABELS
from crossfade.teachers.vote.base import SOURCE_MODEL, CandidateTraining
from crossfade.training.checkpoint import fingerprint
from crossfade.training.config import TrainingConfig
from crossfade.training.tracking.base import Tracker
from crossfade.training.tracking.provenance import read_run

RENDERED_LICENSE, OTHER_LICENSE = "rendered by crossfade, Apache-2.0", "see the terms of this data set"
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
    size: tuple[int, int] | None = field(default=None, repr=False)
    place: Path | None = field(default=None, repr=False)

    @staticmethod
    def pretraining(pair: DomainPair, params: Params, network: str, seed: int) -> "Run":
        """Describe the supervised training of a network on the source, from ImageNet weights or its `start` model."""
        section, (method, training) = params.networks[network], params.pretraining_of(network)
        method = method if pair.config.allows_flips else without_flips(method)
        model, start, pretrained, initial = section.model, None, None, section.initial_weights()
        if section.start is not None:
            start = _starting_model(pair, section.start, model, seed)
            pretrained = {"start": section.start, "weights": start.description["weights"]}
            model = model.model_copy(update={"merging": class_merging(start, pair.label_space)})
            initial = f"model {section.start}"
        elif section.weight_file is not None:
            digest = weights_hash(Path(section.weight_file))
            pretrained = {"encoder_weights": section.weight_file, "weights": {"sha256": digest}}
        given = {"method": method.model_dump(exclude_unset=True), "training": options_of(training)}
        parameters = {"network": options_of(model), "pretraining": given}
        return Run(
            "pretrain", pair, network, network, seed, model, method, training, parameters, start, pretrained, initial
        )

    @staticmethod
    def candidate(
        pair: DomainPair, pretrained: Path, teacher: str, config: TeacherOptions, own: CandidateTraining, place: Path
    ) -> "Run":
        """Describe the training of a candidate in a teacher's vote, by what the source model's folder records."""
        before, start = read_run(pretrained), load_model(pretrained, pair.label_space)
        training = TrainingConfig(**before["parameters"]["pretraining"]["training"])
        training = training.model_copy(update={"seed_offset": training.seed_offset + 1})  # for other crops
        parameters = {
            "method": options_of(own.method),
            "training": options_of(training),
            "teacher": {"frames": config.frames, "train_labels": config.train_labels},
            "voting": VOTING,
        }
        return Run(
            stage="candidates",
            pair=pair,
            name=f"{teacher}.{before['network']}.{place.name}",
            network=before["network"],
            seed=before["seed"],
            model=start.config.model_copy(update={"temporal": TemporalModuleConfig()}),
            method=own.method,
            training=training,
            parameters=parameters,
            start=start,
            pretrained={"mlflow_run": before.get("mlflow_run"), "weights": start.description["weights"]},
            initial_weights=start.description.get("trained_on", {}).get("initial_weights", UNKNOWN),
            train_labels=config.train_labels,
            place=place,
        )

    @staticmethod
    def adaptation(pair: DomainPair, params: Params, recipe_name: str, seed: int) -> "Run":
        """Describe the adaptation of a source model, or of another recipe's model, to the target.

        Raises:
            LeftOutError: the initial model or the teacher was left out, so this run cannot be trained either.
        """
        workspace, training = pair.workspace, params.training_of(recipe_name)
        recipe = runnable_recipe(workspace.root, params, recipe_name, pair.config.size)
        recipe = recipe if pair.config.allows_flips else without_flips(recipe)
        recipe, origin = _after_vote(pair, recipe, seed)
        continues = isinstance(recipe, Continued) and recipe.continues
        if isinstance(recipe, Continued) and recipe.continues:
            origin = workspace.model(pair.name, recipe.start, seed)
        folder, source = None, recipe.method.other_teacher
        if source is not None and source.kind == "recipe" and isinstance(recipe, Continued):
            folder = workspace.model(pair.name, recipe.start, seed)
        elif source is not None and source.name is not None:
            folder = workspace.pseudo_labels(pair.name, source.name, recipe.network, seed)
            if not folder.is_dir() and lacks_stage(workspace.root, "teach"):
                raise LeftOutError(WITHOUT_TEACHERS)
        elif source is not None and source.kind != "labels":
            folder = model_path(str(source.folder), workspace.root)
        for needed in (origin, folder):
            if needed is not None and (needed / LEFT_OUT).is_file():
                raise LeftOutError(read_json(needed / LEFT_OUT)["reason"])
        start = load_model(origin, pair.label_space)
        model = params.networks[recipe.network].model
        temporal = recipe.temporal or (start.config.temporal if continues else model.temporal)
        model = model.model_copy(update={"merging": start.config.merging, "temporal": temporal})
        parameters = {
            "network": options_of(model),
            "recipe": recipe.model_dump(exclude_unset=True),
            "training": options_of(training),
        }
        pretrained = {"mlflow_run": read_run(origin).get("mlflow_run"), "weights": start.description["weights"]}
        teacher = load_teacher(pair, source, folder)
        if teacher is not None:
            pretrained["teacher"] = teacher.sha256
        initial = start.description.get("trained_on", {}).get("initial_weights", UNKNOWN)
        return Run(
            "adapt", pair, recipe_name, recipe.network, seed, model, recipe.method, training, parameters, start,
            pretrained, initial, recipe.train_labels, teacher, recipe.steady,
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
        return self.folder if self.place is None else self.place.parent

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
        }
        return facts if self.pretrained is None else facts | {"pretrained": self.pretrained}

    def inputs(self) -> dict[str, Any]:
        """Return the inputs that a checkpoint must match to be resumed, besides method, training options and seed."""
        known = {
            "pair": options_of(self.pair.config),
            "network": options_of(self.model),
            "data": self._data,
            **self._own_classes,
        }
        if self.pretrained is not None:
            known["pretrained"] = self.pretrained["weights"]["sha256"]
            known |= {key: self.pretrained[key] for key in ("teacher",) if key in self.pretrained}
        if self.stage == "candidates":
            known["candidate"] = self.parameters
        known |= {key: self.parameters[key] for key in (FINE_TUNING,) if key in self.parameters}
        known |= {} if self.size is None else {"size": [*self.size]}
        return known if self.train_labels is None else known | {"train_labels": self.train_labels}

    @property
    def _data(self) -> dict[str, dict[str, Any]]:
        return self.pair.facts(*self.sides, reads_labels=self.train_labels is not None or self.step == FINE_TUNING)

    @property
    def _own_classes(self) -> dict[str, Any]:
        """Return the hash of a user-defined label space, whose name alone does not identify its classes."""
        space = self.pair.label_space
        is_taught = self.method is not None and self.method.has_pseudo_labels  # legacy/kept/run.py gives it later
        reading = reading_version(space) if is_taught else {}
        return {"label_space": label_space_version(space), **reading} if OWN in space.tables else {}

    def card(self, method: Method) -> dict[str, Any]:
        """Return the model card's description of the run; `method` is the training method in its final state."""
        pair, steps = self.pair, method.kept_step(self.training.steps)
        manifests = [getattr(pair, side).manifest for side in self.sides]
        # Where an encoder's weights come from is known only after their download.
        is_new = self.stage == "pretrain" and self.start is None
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
        origin = (self.pretrained or {}).get("mlflow_run")
        tracker.tags(tags | ({"pretrained_run": origin} if origin else {}))
        log_data(tracker, self.pair, facts["data"])


def _starting_model(pair: DomainPair, name: str, model: VideoNetworkConfig, seed: int) -> Model:
    """Load the model that a network's `start` names, with a new detail branch if it lacks the network's."""
    start = load_model(model_path(name, pair.workspace.root))
    if (start.config.frame.kind, model.frame.kind) == ("frozen_vit", "detailed_vit"):
        return with_detail(start, pair.label_space, model.frame, seed)
    return start


def _after_vote(pair: DomainPair, recipe: Recipe, seed: int) -> tuple[Recipe, Path]:
    """Return a recipe and the model that it starts from; `mean_teacher` takes that and its anchor from the vote."""
    place, method = pair.workspace, recipe.method
    origin = place.pretrained(pair.name, recipe.network, seed)
    if not isinstance(method, MeanTeacherConfig) or method.teacher is None:
        return recipe, origin
    names = pair.name, str(method.teacher.name), recipe.network, seed
    summary = read_note(place.pseudo_labels(*names) / LABELS) or {}  # `load_teacher` reports missing labels
    if method.anchor is None:
        method = method.model_copy(update={"anchor": summary.get("teacher_share", 1.0)})
    if (best := summary.get("best_student", SOURCE_MODEL)) != SOURCE_MODEL:
        origin = place.candidates(*names) / best
    return recipe.model_copy(update={"method": method}), origin


class LeftOutError(Exception):
    """A recipe cannot be trained on this data; the comparison shows the message in place of its result."""
