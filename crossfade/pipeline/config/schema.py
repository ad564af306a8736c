"""The schema of params.yaml. Each section is validated by the pydantic model of the package that uses it."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import reduce
from operator import or_
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self

from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    PositiveInt,
    PrivateAttr,
    SerializeAsAny,
    ValidatorFunctionWrapHandler,
    WrapValidator,
    field_validator,
    model_validator,
)

from crossfade.core.errors import UserError, error_context, unknown_key, unknown_name
from crossfade.core.migrations.params import is_outdated
from crossfade.core.migrations.projects import check_project
from crossfade.core.validation import validated
from crossfade.core.yaml_files import FILE as FILE
from crossfade.core.yaml_files import parse, read_text
from crossfade.data.flips import sided_classes
from crossfade.data.label_space import LabelSpace, label_space_names, load_label_space
from crossfade.datasets import DATASETS, check_places, data_set_spec
from crossfade.evaluation.config import EvaluationConfig
from crossfade.evaluation.published import read_published
from crossfade.labels.classes.class_list import ClassList, find_label_space
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.methods import METHODS, MethodConfig, method_config, reads_too_much, trains_no_key_frames
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.models.checkpoint_io import read_description
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.frame import FRAME_MODELS, FrameModelConfig
from crossfade.models.shipped import model_path
from crossfade.models.temporal import TEMPORAL_MODULES, TemporalModuleConfig
from crossfade.models.temporal.base import TemporalModule
from crossfade.pipeline.config.copies import with_originals
from crossfade.pipeline.config.extensions import import_extensions
from crossfade.pipeline.config.paths import FILE as PATHS
from crossfade.pipeline.config.paths import NO_SOURCE as NO_SOURCE
from crossfade.pipeline.config.paths import Paths, read_paths, with_path
from crossfade.pipeline.config.presets import merged, with_presets
from crossfade.pipeline.config.students import CONTROL
from crossfade.pipeline.config.trainings import training_values
from crossfade.teachers import TEACHERS
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.vote import CANDIDATES
from crossfade.training.config import TrainingConfig

NAME = re.compile(r"[A-Za-z0-9_][\w-]*", re.ASCII)
"""Valid names of pairs, data sets, networks and recipes: they become folders, names of stages and options."""

CAPTIONS = ("frame", "truth")
"""The captions of the report's image and label panels, which recipes therefore cannot use as names."""


def _or_extension(key: str, known: Mapping[str, Any], config: str) -> WrapValidator:
    """Return a validator for a section of params.yaml that also accepts the kinds that the user's extensions register.

    The section's value under `key` names an entry of the registry `known`. `config` is the name of that entry's
    attribute that holds its pydantic model.
    """
    included = frozenset(known)

    def validate(raw: Any, included_ones: Callable[[Any], BaseModel]) -> BaseModel:
        name = str(raw.get(key) if isinstance(raw, Mapping) else getattr(raw, key, None))
        if name not in known or name in included:
            return included_ones(raw)
        model: type[BaseModel] = getattr(known[name], config)
        try:
            return raw if isinstance(raw, model) else validated(model, raw)
        except UserError as error:
            raise ValueError(str(error)) from error

    return WrapValidator(validate)


if TYPE_CHECKING:
    AnyDataSet = BaseModel
    AnyMethod = MethodConfig
    AnyTeacher = TeacherOptions
else:
    _data_sets = reduce(or_, [spec.config for spec in DATASETS.values()])
    _methods = reduce(or_, [kind.config_class for kind in METHODS.values()])
    AnyDataSet = SerializeAsAny[
        Annotated[_data_sets, Field(discriminator="kind"), _or_extension("kind", DATASETS, "config")]
    ]
    AnyMethod = SerializeAsAny[
        Annotated[_methods, Field(discriminator="name"), _or_extension("name", METHODS, "config_class")]
    ]
    _teachers = reduce(or_, [kind.config_class for kind in TEACHERS.values()])
    AnyTeacher = SerializeAsAny[
        Annotated[_teachers, Field(discriminator="kind"), _or_extension("kind", TEACHERS, "config_class")]
    ]


class _Section(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class Pair(_Section):
    """A domain pair: a labeled source, an unlabeled target, and the label space they share.

    Attributes:
        source: the labeled data, a key of `data_sets`. With `none` there is no source data, and every network starts
            from a model (`start`), or learns from a teacher alone.
        target: the data to adapt to, a key of `data_sets`.
        label_space: a name that `crossfade labels` lists, an entry of `label_spaces`, or a file that lists classes.
        size: the input size [H, W] in pixels, to which frames are resized.
        source_split: the split of the source that is trained on.
        adapt_on: the splits of the target that methods see, without labels.
        evaluate_on: the split of the target that is scored.
        evaluation: the evaluation protocol, for publications that deviate from the default.
        published: the name of published results that come with crossfade; the comparison shows them beside
            the measured ones.
        flip: false turns off every horizontal flip of trainings and teachers, for classes that a mirror would exchange;
            null: they are off if the name of a class has a side, such as "left line".
    """

    source: str
    target: str
    label_space: str
    size: tuple[PositiveInt, PositiveInt]
    source_split: str = "train"
    adapt_on: tuple[str, ...] = ("train",)
    evaluate_on: str = "val"
    evaluation: EvaluationConfig = EvaluationConfig()
    published: str | None = None
    flip: bool | None = Field(default=None, repr=False)
    _space: LabelSpace | None = PrivateAttr(None)

    @field_validator("adapt_on")
    @classmethod
    def _different_splits(cls, splits: tuple[str, ...]) -> tuple[str, ...]:
        if not splits or len(set(splits)) < len(splits):
            raise ValueError("name at least one split, and none twice")
        return splits

    @model_validator(mode="after")
    def _evaluation_not_trained_on(self) -> Self:
        if self.source == self.target and self.source_split == self.evaluate_on:
            raise ValueError(
                f"the labels of {self.target}'s split '{self.evaluate_on}' would be trained on and scored: set another "
                "source_split or evaluate_on"
            )
        return self

    @field_validator("published")
    @classmethod
    def _known_results(cls, name: str | None) -> str | None:
        read_published(name)
        return name

    @property
    def space(self) -> LabelSpace:
        """Return the label space that `label_space` names."""
        known = self._space
        return known if known is not None and known.name == self.label_space else load_label_space(self.label_space)

    @property
    def allows_flips(self) -> bool:
        """Return whether a flipped frame has the same classes."""
        return not sided_classes(self.space.classes) if self.flip is None else self.flip

    @property
    def data_sets(self) -> tuple[str, ...]:
        """Return the names of the source and target data sets, or only the target's if there is no source."""
        return (self.target,) if self.source == NO_SOURCE else (self.source, self.target)

    @property
    def notes(self) -> list[str]:
        """Return the caveats that the report shows for this pair, such as a transductive evaluation."""
        if self.evaluate_on not in self.adapt_on:
            return self.evaluation.notes
        return [
            *self.evaluation.notes,
            f"The evaluation split '{self.evaluate_on}' of {self.target} was seen, unlabeled, during adaptation "
            "(transductive); the oracle never trains on its labels.",
        ]


class Pretraining(_Section):
    """Supervised training of a network on the source, before any adaptation; `method` must not read the target."""

    method: AnyMethod = method_config({"name": "supervised", "domain": "source"})
    training: TrainingConfig = TrainingConfig()


class OwnPretraining(_Section):
    """What a network replaces of the section `pretraining`; None: it takes that of the section."""

    method: AnyMethod | None = None
    training: TrainingConfig | None = None


class Network(FrameModelConfig):
    """A frame model and the temporal module that is pretrained together with it.

    Attributes:
        start: a model folder, or the name of a model that comes with crossfade, whose weights pretraining starts from;
            None: ImageNet weights of the encoder. With `start`, the other keys may be left out: they are that model's.
            A `detailed_vit` can also take the encoder and the head of a `frozen_vit`.
        temporal: the temporal module.
        pretraining: its own `method` and `training`, in place of the section `pretraining`; or `{name: frozen_head}`,
            to train the head of a `frozen_vit` on cached features of the source.
        adaptation: recipes train the network with the `training` of its own `pretraining`, if it has one, and with
            these changes; both override the section `adaptation`. None: that section alone holds.
    """

    start: str | None = None
    pretraining: FrozenHeadConfig | OwnPretraining | None = None
    adaptation: dict[str, Any] | None = Field(default_factory=dict)
    temporal: TemporalModuleConfig = TemporalModuleConfig()

    @field_validator("pretraining", mode="before")
    @classmethod
    def _one_form(cls, given: Any) -> Any:
        """Choose the form by its keys, so that a mistake is reported for that one alone."""
        is_whole = isinstance(given, OwnPretraining) or (
            isinstance(given, Mapping) and {"method", "training"} & {*given}
        )
        return None if given is None else (OwnPretraining if is_whole else FrozenHeadConfig).model_validate(given)

    @property
    def own_training(self) -> TrainingConfig | None:
        """Return the training that pretrains it in place of the section's, if it has one."""
        return self.pretraining.training if isinstance(self.pretraining, OwnPretraining) else None

    @property
    def model(self) -> VideoNetworkConfig:
        """Return this section as the configuration of a video network."""
        return VideoNetworkConfig(frame=FrameModelConfig(kind=self.kind, **self.arguments), temporal=self.temporal)


class Recipe(_Section):
    """A recipe: a network, an adaptation method and its hyperparameters. It is one row of the comparison.

    Attributes:
        network: a key of `networks`; training starts from that network pretrained on the source.
        temporal: a temporal module that is added to the pretrained network; it must either start as the identity or be
            trained by the method.
        method: the method's name and its options.
        train_labels: how many labeled frames of the target the method learns from beside the source; evenly spread over
            those of the splits `adapt_on` other than `evaluate_on`. None: no label of the target is read, except by the
            oracle, which reads all of them.
        training: the training hyperparameters that override its network's, and those in `adaptation`.
        steady: whether the model uses temporal smoothing by default, also in evaluation; training is unaffected.
        control: the recipe of the same network over which its gain is taken; training is unaffected. None: that of
            the recipe that it continues, `source_only`, or the first one that learns from the source alone.
        fine_tuning: if the target has `labels_apart`, a second training on these follows, with this share of the steps.
            They take the place of the pseudo-labels, or join the source if the method has no stored ones. Then
            `train_labels` limits the frames of that training, and the first one reads none.
        start_from: with `best_student`, the training goes on from the student that has scored best in the vote on its
            pseudo-labels, or from the source model if there was no vote.
    """

    network: str
    temporal: TemporalModuleConfig | None = None
    method: AnyMethod
    train_labels: PositiveInt | None = None
    training: dict[str, Any] = Field(default_factory=dict)
    steady: bool = False
    control: str | None = Field(default=None, repr=False, exclude=True)  # a recipe's dump identifies its training
    fine_tuning: float = Field(default=0.0, ge=0.0, repr=False, exclude=True)
    start_from: Literal["source_model", "best_student"] = Field(default="source_model", repr=False, exclude=True)
    _own_network: Network | None = PrivateAttr(None)

    @property
    def own_network(self) -> Network | None:
        """Return the network that a continued recipe states in place; `network` is then the recipe's name."""
        return self._own_network


class _InPlace(BaseModel):
    network: Network


class Continued(Recipe):
    """A recipe that starts from another recipe's model, such as STCL after TPS.

    During training, that model's BatchNorm statistics take the role of the source statistics in `batch_norm`. The
    statistics of the final model are estimated again.

    Attributes:
        name: the recipe's key in `continued`; it is not written in the entry.
        network: a key of `networks`. If `start` is the teacher, it may instead be a mapping like an entry of that
            section: such a network is not pretrained, and starts from its initial weights.
        start: the key in `recipes` whose model (of the same pair and seed) provides the initial weights. This recipe's
            `temporal` replaces that model's temporal module. With a teacher of kind "recipe", that model is the teacher
            instead, and training starts from the source model.
        size: (height, width) at which this recipe's network reads frames, if not at the pair's. An `offline` teacher
            still labels at the pair's.
    """

    name: str
    start: str
    size: tuple[PositiveInt, PositiveInt] | None = Field(default=None, repr=False)

    @model_validator(mode="wrap")
    @classmethod
    def _network_in_place(cls, given: Any, validate: ValidatorFunctionWrapHandler) -> Any:
        if not isinstance(given, Mapping) or not isinstance(given.get("network"), Mapping):
            return validate(given)
        recipe = validate({**given, "network": given.get("name")})
        recipe._own_network = _InPlace(network=given["network"]).network
        return recipe

    @property
    def continues(self) -> bool:
        """Return True if the model of `start` is trained further, and False if it serves as the teacher."""
        teacher = self.method.other_teacher
        return teacher is None or teacher.kind != "recipe"


class Params(_Section):
    """The whole params.yaml.

    Attributes:
        seeds: the random seeds; every recipe is trained once with each seed.
        pairs: the domain pairs, by name; every recipe is trained on each of them.
        data_sets: the data sets, by names that pairs refer to; paths.yaml says where their files are.
        optical_flow: how the optical flow of each data set is estimated, by the data set's name.
        networks: the networks that are pretrained on the source, by names that recipes refer to.
        recipes: the rows of the comparison, by name; each is a network and a method.
        pretraining: the supervised training of all networks on the source.
        adaptation: the training hyperparameters of all recipes, unless they or their networks override them.
        continued: recipes that start from another one's model, by name.
        extensions: the user's Python modules that add methods, networks, teachers, kinds of data sets or metrics, found
            in the project's folder or among installed packages.
        label_spaces: user-defined class lists, by names that pairs refer to.
        teachers: models that write pseudo-labels of the target before a training, by names that recipes refer to.
    """

    seeds: list[Annotated[int, Field(ge=0, strict=True)]] = Field(min_length=1)
    pairs: dict[str, Pair]
    data_sets: dict[str, AnyDataSet]
    optical_flow: dict[str, OpticalFlowConfig]
    networks: dict[str, Network]
    pretraining: Pretraining
    adaptation: TrainingConfig
    recipes: dict[str, Recipe]
    continued: dict[str, Continued] = Field(default_factory=dict)
    extensions: list[str] = Field(default_factory=list)
    label_spaces: dict[str, ClassList] = Field(default_factory=dict)
    teachers: dict[str, AnyTeacher] = Field(default_factory=dict)

    @field_validator("seeds")
    @classmethod
    def _different_seeds(cls, seeds: list[int]) -> list[int]:
        if len(set(seeds)) < len(seeds):
            raise ValueError("a seed occurs twice")
        return seeds

    @field_validator("continued", mode="before")
    @classmethod
    def _named_by_keys(cls, entries: Any) -> Any:
        if not isinstance(entries, Mapping):
            return entries
        for name, entry in entries.items():
            if isinstance(entry, Mapping) and entry.get("name", name) != name:
                raise ValueError(f"the recipe '{name}' is named by its key: remove its `name`")
        return {name: {"name": name, **each} if isinstance(each, Mapping) else each for name, each in entries.items()}

    @property
    def recipe_names(self) -> list[str]:
        """Return the names of all recipes, with those of `continued` last."""
        return [*self.recipes, *self.continued]

    @property
    def learned(self) -> set[tuple[str, str]]:
        """Return the names (teacher, network) of the pseudo-labels that some recipe learns from."""
        teachers = ((recipe.method.other_teacher, recipe.network) for recipe in map(self.recipe, self.recipe_names))
        return {(teacher.name, network) for teacher, network in teachers if teacher and teacher.name}

    def recipe(self, name: str) -> Recipe:
        """Return the recipe with this name, from `recipes` or `continued`."""
        return self.continued.get(name) or self.recipes[name]

    def network_of(self, recipe_name: str) -> Network:
        """Return a recipe's network: the one that it states in place, or its entry of `networks`."""
        return self._network(self.recipe(recipe_name))

    def _network(self, recipe: Recipe) -> Network:
        return recipe.own_network or self.networks[recipe.network]

    def pretraining_of(self, network: str) -> tuple[MethodConfig, TrainingConfig]:
        """Return the method and the training that pretrain a network."""
        entry = self.networks[network]
        if isinstance(entry.pretraining, FrozenHeadConfig):
            return entry.pretraining, self.pretraining.training
        method = entry.pretraining and entry.pretraining.method
        shared, own = self.pretraining.training, []
        if entry.own_training is not None:
            shared, own = TrainingConfig(), [entry.own_training.model_dump(exclude_unset=True)]
        values = training_values(shared, entry.model.frame, entry.start is not None, *own)
        return method or self.pretraining.method, TrainingConfig.model_validate(values)

    def training_of(self, recipe: str) -> TrainingConfig:
        """Return a recipe's training configuration: the section `adaptation`, its network's, and its own."""
        return TrainingConfig.model_validate(self.training_values(self.recipe(recipe)))

    def training_values(self, recipe: Recipe) -> dict[str, Any]:
        """Return the values of `training_of` as a dictionary, before validation."""
        if not METHODS[recipe.method.name].trains:  # it has rates of its own, or needs none
            return merged(self.adaptation.model_dump(), recipe.training)
        network, own = self._network(recipe), [recipe.training]
        if network.adaptation is not None:
            pretraining = network.own_training or TrainingConfig()
            own = [pretraining.model_dump(exclude_unset=True), network.adaptation, *own]
        return training_values(self.adaptation, network.model.frame, network.start is not None, *own)

    def start_of(self, recipe: Recipe) -> Recipe | None:
        """Return the recipe whose model this one continues, or None if it starts from the source model."""
        return self.recipes[recipe.start] if isinstance(recipe, Continued) and recipe.continues else None

    def temporal_of(self, recipe: Recipe) -> TemporalModuleConfig:
        """Return the temporal module of the network that a recipe trains."""
        start = self.start_of(recipe)
        earlier = None if start is None else start.temporal
        return recipe.temporal or earlier or self._network(recipe).temporal


def read_params(path: Path = FILE, only: Iterable[str] | None = None) -> Params:
    """Read and validate params.yaml and the paths.yaml beside it; the first mistake raises a UserError.

    `only` restricts the result to the sections ("networks") and entries ("data_sets.street_plain") that a stage depends
    on. Reading another section then raises AttributeError, and another entry KeyError. `continued` is empty unless it
    is listed.
    """
    check_project(path.parent)
    params = check_params(read_text(path), read_paths(path.with_name(PATHS.name)), path.parent)
    if only is None:
        return params
    return Params.model_construct(**_restricted(vars(params), only))


def check_params(text: str, paths: Paths | None = None, root: Path = Path()) -> Params:
    """Validate the text of a params.yaml with the content of paths.yaml; the first mistake raises a UserError.

    Relative model folders are relative to the project's folder `root`. Presets are resolved first, so the result is
    that of a file in which they are written out.
    """
    raw = parse(text)
    if not isinstance(raw, dict):
        raise UserError(f"{FILE} has no sections: it needs {', '.join(Params.model_fields)}")
    try:
        return _checked(raw, paths or {}, root)
    except UserError as error:
        if is_outdated(parse(text)):
            raise UserError(f"{FILE} has keys of an earlier release: run `crossfade update`") from error
        raise


def _checked(raw: dict[str, Any], paths: Paths, root: Path) -> Params:
    with error_context(str(FILE)):
        raw = with_presets(raw)
        import_extensions(raw, root)
    _add_paths(raw, paths)
    raw |= {name: with_originals(raw[name], root) for name in ("data_sets", "optical_flow", "networks") if name in raw}
    for recipe in _entries(raw, "continued").values():
        if isinstance(recipe.get("network"), dict):
            recipe["network"] = with_originals(recipe["network"], root)
    try:
        _add_start_models(raw, root)
        params = validated(Params, raw)
        _find_label_spaces(params, root)
        _check_references(params, root)
    except UserError as error:
        raise UserError(f"{FILE}: {error}") from error
    return params


def data_set_fields(section: Mapping[str, Any]) -> list[str]:
    """Return the keys that a data set's kind accepts, including paths; raises UserError for an unknown kind."""
    return list(data_set_spec(section).config.model_fields)


def _entries(raw: Mapping[str, Any], section: str) -> dict[str, dict[str, Any]]:
    """Return the entries of a section that are mappings; malformed ones are left for the validation to report."""
    entries = raw.get(section)
    return {k: v for k, v in entries.items() if isinstance(v, dict)} if isinstance(entries, dict) else {}


def _add_paths(raw: dict[str, Any], paths: Paths) -> None:
    """Merge the entries of paths.yaml into the data sets' sections, in place."""
    for name, section in _entries(raw, "data_sets").items():
        if str(section.get("kind")) in DATASETS:
            raw["data_sets"][name] = with_path(name, section, data_set_fields(section), paths)


def _add_start_models(raw: dict[str, Any], root: Path) -> None:
    """Fill in, from the model's own configuration, each network that has a `start` model but no `kind`."""
    networks: dict[str, Any] = {f"networks.{name}": section for name, section in _entries(raw, "networks").items()}
    networks |= {f"continued.{name}.network": each.get("network") for name, each in _entries(raw, "continued").items()}
    for where, section in networks.items():
        if isinstance(section, dict) and isinstance(section.get("start"), str) and "kind" not in section:
            with error_context(f"{where}.start"):
                model = read_description(model_path(section["start"], root))["model"]
            temporal = model.get("temporal", {"kind": "none"})
            if temporal["kind"] == "memory":  # it would not fit the frame model after a training
                temporal = {"kind": "none"}
            section |= {**model["frame"], "temporal": temporal, **section}


def _find_label_spaces(params: Params, root: Path) -> None:
    """Resolve every pair's label space, which is built in, defined in params.yaml, or a file in the project."""
    for name in params.label_spaces.keys() & {*label_space_names()}:
        raise UserError(f"label_spaces: '{name}' comes with crossfade: choose another name")
    for name, pair in params.pairs.items():
        with error_context(f"pairs.{name}.label_space"):
            pair._space = find_label_space(pair.label_space, params.label_spaces, root)


def _restricted(sections: Mapping[str, Any], only: Iterable[str]) -> dict[str, Any]:
    """Select the sections and entries that the dotted keys in `only` name."""
    kept: dict[str, Any] = {"continued": {}}
    for key in only:
        section, _, entry = key.partition(".")
        if entry:
            kept.setdefault(section, {})[entry] = sections[section][entry]
        else:
            kept[section] = sections[section]
    return kept


def _check_references(params: Params, root: Path = Path()) -> None:
    """Check everything that involves more than one section.

    The first problem is a UserError: "<section>.<entry>.<key>: …".
    """
    _check_names(params)
    check_places(params.data_sets, root)
    _check_data_sets(params)
    for name, network in params.networks.items():
        _check_network(f"networks.{name}", network)
    for name, options in params.teachers.items():
        for candidate in options.vote.candidates if options.vote else ():
            if candidate not in CANDIDATES:
                raise unknown_name(f"candidate (teachers.{name}.vote)", candidate, CANDIDATES, extensible=True)
        for candidate, student in options.vote.students.items() if options.vote else ():
            where, method = f"teachers.{name}.vote.students.{candidate}", str(student.method.get("name"))
            _check_known(f"method ({where}.method.name)", method, METHODS)
            validated(METHODS[method].config_class, student.method, f"{where}.method")
            validated(TrainingConfig, {"steps": 1} | student.training, f"{where}.training")
    _check_pretraining("pretraining", params.pretraining.method)
    for name, recipe in params.recipes.items():
        _check_recipe(params, f"recipes.{name}", recipe)
        teacher = recipe.method.other_teacher
        if teacher is not None and teacher.kind == "recipe":
            raise UserError(
                f"recipes.{name}.method: a recipe whose teacher is another recipe's model must run after it: move this "
                "recipe to `continued`, and name its teacher there as `start`"
            )
    for name, continued in params.continued.items():
        where = f"continued.{name}"
        if continued.start not in params.recipes and continued.start in params.recipe_names:
            raise UserError(f"{where}.start: '{continued.start}' is itself a continued recipe: name one of `recipes`")
        _check_known(f"recipe ({where}.start)", continued.start, params.recipes)
        if name in params.recipes:
            raise UserError(f"{where}: there is a recipe '{name}' already; choose another name")
        if continued.own_network is not None:
            _check_own_network(params, where, continued, continued.own_network)
        if continued.continues and continued.network != params.recipes[continued.start].network:
            raise UserError(f"{where}.network: the model of '{continued.start}' has another network; name that one")
        _check_recipe(params, where, continued)


def _check_own_network(params: Params, where: str, recipe: Continued, network: Network) -> None:
    if recipe.continues:
        raise UserError(f"{where}.network: this recipe trains the model of '{recipe.start}' on: name its network")
    if recipe.name in params.networks:
        raise UserError(f"{where}.network takes the recipe's name, which `networks` has too: rename one of them")
    if network.pretraining is not None:
        raise UserError(f"{where}.network.pretraining: only an entry of `networks` is pretrained; move it there")
    _check_network(f"{where}.network", network)


def _check_names(params: Params) -> None:
    for section in ("pairs", "data_sets", "networks", "recipes", "label_spaces", "teachers"):
        for name in params.recipe_names if section == "recipes" else getattr(params, section):
            if not NAME.fullmatch(name):
                raise UserError(f"{section}: '{name}' cannot be a name: use letters, digits, _ and -")
    for name in CAPTIONS:
        if name in params.recipe_names:
            raise UserError(f"recipes: '{name}' is the name of another column of the report: choose another name")
    if "none" in params.data_sets:
        raise UserError("data_sets: 'none' stands for a missing source and cannot be a name: rename the data set")
    labels = [f"{teacher}-{network}" for teacher in params.teachers for network in params.networks]
    for what, parts in (("recipe", set(params.recipe_names)), ("network", set(params.networks)), ("teacher", labels)):
        stages = Counter(f"{pair}-{part}" for pair in params.pairs for part in parts)
        stage, count = stages.most_common(1)[0] if stages else ("", 0)
        if count > 1:
            raise UserError(f"pairs and {what}s: two combinations are called '{stage}': rename a pair or a {what}")


def _check_data_sets(params: Params) -> None:
    for name, pair in params.pairs.items():
        for data_set in pair.data_sets:
            _check_known(f"data set (pairs.{name})", data_set, params.data_sets)
            config = params.data_sets[data_set]
            with error_context(f"data_sets.{data_set}"):
                data_set_spec(vars(config)).check_classes(config, pair.space)
        if len(pair.data_sets) == 1:
            _check_without_source(params, name)
    for name in params.data_sets:
        if name not in params.optical_flow:
            raise UserError(
                f"optical_flow has no entry for the data set '{name}': add `{name}: {{estimator: dis}}` there"
            )


def _check_without_source(params: Params, pair: str) -> None:
    """Check a source-free pair: a network needs a `start` model or a teacher, and pretraining has zero steps."""
    for name, network in params.networks.items():
        if network.pretraining is not None:
            raise UserError(f"networks.{name}.pretraining: the pair '{pair}' has no source to train on: remove the key")
        if network.start is None and not params.teachers:
            raise UserError(
                f"networks.{name}: the pair '{pair}' has no source to train a network on: add `start`, a model folder "
                "or the name of a model that comes with crossfade"
            )
    if params.pretraining.training.steps > 0:
        raise UserError(f"pretraining.training.steps: the pair '{pair}' has no source to train on: set it to 0")


def _check_pretraining(where: str, method: MethodConfig | None) -> None:
    if method is None or method.is_source_only:
        return
    if method.name != "supervised" or getattr(method, "domain", None) != "source":
        raise UserError(
            f"{where}.method must be {{name: supervised, domain: source}}: put other methods into `recipes`"
        )


def _check_network(where: str, network: Network) -> None:
    _check_known(f"network kind ({where}.kind)", network.kind, FRAME_MODELS)
    config = FRAME_MODELS[network.kind].config_class
    for key in network.arguments:
        if key not in config.model_fields:
            raise UserError(unknown_key(f"{where}.{key}", [*config.model_fields, *Network.model_fields]))
    _check_at(where, lambda: validated(config, network.arguments))
    if network.kind == "hrda":
        _check_network(f"{where}.inner", validated(Network, network.arguments["inner"], f"{where}.inner"))
    _check_temporal(f"{where}.temporal", network.temporal)
    any_crop = {"crop": (1, 1)}  # `keep_aspect` needs one, which another place may state
    validated(TrainingConfig, any_crop | (network.adaptation or {}), f"{where}.adaptation")
    if isinstance(network.pretraining, OwnPretraining):
        _check_pretraining(f"{where}.pretraining", network.pretraining.method)
    elif network.pretraining is not None and (network.kind != "frozen_vit" or network.pretraining.teacher is not None):
        raise UserError(f"{where}.pretraining is for the kind frozen_vit, and learns from the source without a teacher")
    method = TEMPORAL_MODULES[network.temporal.kind].trained_by
    if method is not None and network.start is None:
        raise UserError(
            f"{where}.temporal: '{network.temporal.kind}' can only be added after pretraining: make it the key "
            f"`temporal` of a recipe whose method is {method}"
        )


def _check_temporal(where: str, temporal: TemporalModuleConfig) -> None:
    _check_known(f"temporal module ({where})", temporal.kind, TEMPORAL_MODULES)
    known = list(TEMPORAL_MODULES[temporal.kind].config_class.model_fields)
    for key in temporal.arguments:
        if key not in known:
            raise UserError(unknown_key(f"{where}.{key}", known))
    _check_at(where, temporal.checked)


def _check_recipe(params: Params, where: str, recipe: Recipe) -> None:
    if recipe.own_network is None:
        _check_known(f"network ({where}.network)", recipe.network, params.networks)
    peers = [n for n in params.recipe_names if (r := params.recipe(n)) is not recipe and r.network == recipe.network]
    is_removed = recipe.control == CONTROL and CONTROL not in params.recipe_names  # the table says that it has none
    if recipe.control not in (None, *peers) and not is_removed:
        raise UserError(f"{where}.control: name another recipe of the network '{recipe.network}', or remove the key")
    teacher = recipe.method.other_teacher
    if teacher is not None and teacher.name is not None:
        _check_known(f"teacher ({where}.method.teacher.name)", teacher.name, params.teachers)
    if recipe.start_from == "best_student" and (isinstance(recipe, Continued) or not (teacher and teacher.name)):
        raise UserError(
            f"{where}.start_from: best_student is for an entry of `recipes` whose method has `teacher: {{kind: "
            "pseudo_labels, name: …}`: set it to source_model"
        )
    start = params.start_of(recipe)
    if recipe.temporal is not None:
        own = TemporalModuleConfig() if start is not None else params._network(recipe).temporal
        _check_added_module(where, recipe, recipe.temporal, own)
    kind = params.temporal_of(recipe).kind
    _check_trainable(where, recipe.method.name, kind)
    training = validated(TrainingConfig, params.training_values(recipe), f"{where}.training")
    has_steps = training.steps > 0 and METHODS[recipe.method.name].trains
    if has_steps:
        with error_context(f"{where}.training"):
            recipe.method.check_training(training.batch, training.keep_aspect)
    if recipe.train_labels is not None and not has_steps and not isinstance(recipe.method, FrozenHeadConfig):
        raise UserError(f"{where}.train_labels: this recipe has no training steps and uses no labels; remove it")
    before = params._network(recipe).temporal if start is None else params.temporal_of(start)
    has_no_steps = METHODS[recipe.method.name].trains and training.steps == 0
    if TEMPORAL_MODULES[kind].trained_by is not None and before.kind != kind and has_no_steps:
        raise UserError(f"{where}.training.steps: 0 would leave the temporal module '{kind}' untrained; set it above 0")


def _check_added_module(where: str, recipe: Recipe, added: TemporalModuleConfig, own: TemporalModuleConfig) -> None:
    """Check that a recipe may add a temporal module: its network has none, and the new one needs no pretraining."""
    _check_temporal(f"{where}.temporal", added)
    if own.kind != "none":
        raise UserError(f"{where}.temporal: the network has temporal module '{own.kind}' already; remove the key")
    method = TEMPORAL_MODULES[added.kind].trained_by
    if method is not None and recipe.method.name != method:
        raise UserError(
            f"{where}.temporal: '{added.kind}' can only be trained by method {method}; set {where}.method to it"
        )
    if method is None and not TEMPORAL_MODULES[added.kind].starts_as_identity:
        raise UserError(
            f"{where}.temporal: '{added.kind}' has to be pretrained together with its network: make it the key "
            "`temporal` of an entry under `networks`, and let the recipe name that network"
        )


def _check_trainable(where: str, method: str, kind: str) -> None:
    """Check that a method can train a network with a temporal module of that kind."""
    if TEMPORAL_MODULES[kind].light is not TemporalModule.light and not METHODS[method].trains_key_frames:
        raise UserError(f"{where}.method: {trains_no_key_frames(method)}")
    if kind == "memory" and method != "memory":
        raise UserError(f"{where}.start: a memory is added last; start from the recipe without it")
    if METHODS[method].single_frames and kind != "none":
        raise UserError(f"{where}.temporal: {reads_too_much(method)}")
    trained = [known for known, module in TEMPORAL_MODULES.items() if module.trained_by == method]
    if trained and kind not in trained:
        raise UserError(
            f"{where}.temporal: method '{method}' trains the temporal module '{trained[0]}': set it to that"
        )


def _check_known(what: str, name: str, known: Iterable[str]) -> None:
    if name not in known:
        raise unknown_name(what, name, known)


def _check_at(where: str, check: Callable[[], object]) -> None:
    """Run a check, and prefix the key in its error message with the location `where`."""
    try:
        check()
    except UserError as error:
        raise UserError(f"{where}.{error}") from error
