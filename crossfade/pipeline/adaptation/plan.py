"""The planner of `crossfade init` and `crossfade adapt`, which turns what is `Given` into a params.yaml.

It merges the parts of config/plans.yaml that apply, and fits sizes and steps to the data. The stages then read that
file and nothing else.
"""

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from pathlib import Path
from typing import Any

from pydantic import BaseModel
from torch import nn

from crossfade.core.errors import UserError, error_context, unknown_name
from crossfade.core.yaml_files import dump, parse, read_text
from crossfade.data.dataset import fitted_size
from crossfade.data.flips import ordered_classes
from crossfade.data.label_space import OWN
from crossfade.data.rest import rest_class
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.places import make_portable
from crossfade.labels.classes.class_list import listed
from crossfade.methods.frozen_head import USEFUL_STEPS
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.frozen.encoder import ENCODERS
from crossfade.pipeline.adaptation.feasible import check_feasible, check_teachable
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES, Given
from crossfade.pipeline.adaptation.sizes import Values, fit_sizes
from crossfade.pipeline.adaptation.start import DEFAULT_MODEL, is_default_model
from crossfade.pipeline.config import presets
from crossfade.pipeline.config.paths import NO_SOURCE, Paths, location_keys
from crossfade.pipeline.config.presets import KEY, merged, preset, shortened
from crossfade.pipeline.config.students import (
    ADAPTED,
    CONTROL,
    DISTILLED,
    FOOTAGE,
    MEMORY,
    PAIR,
    SOURCE,
    START,
    STCL,
    TARGET,
    TEACHER,
)
from crossfade.pipeline.named_models import model_folder
from crossfade.teachers.answers.file import ANSWERS

FILE = presets.FILE.with_name("plans.yaml")
SECTIONS = {"network": "networks", "teacher": "teachers"} | dict.fromkeys(
    (ADAPTED, CONTROL, DISTILLED, MEMORY), "recipes"
)
"""The keys of a plan that can name a preset, each with the section of presets.yaml that has it."""
SHOWN = ("steps", "batch", "crop", "frames", "source_frames")
"""The keys that are written even if a preset has their value, since `dvc exp run -S` needs a + for others."""
TRAININGS = "pretraining", "adaptation"
"""The keys of a network that hold for a given model too."""
SOURCE_FRAMES_PER_TARGET = 25
"""So many frames of the user's source are indexed for each frame that the teacher labels."""
DISTILLED_SCALE = 2 / 3
"""The sides of the small network's input, as a share of the student's."""
LONG_STEPS, LONG_START_SHARE = 1200, 0.25
"""From so many steps on, rendered streets keep a student from forgetting, so it keeps less of its first weights."""
TITLE = f"""The experiment that crossfade has planned for your data; paths.yaml says where these are.
#
# `{ADAPTED}` is the default recipe. With a source, `{CONTROL}` learns from that alone for as many steps, and so long
# does any other method train. Add seeds before you trust a small difference.
# The sections `pretraining` and `adaptation` give networks and recipes whatever they and their presets do not state.
# docs/params.md in crossfade's repository explains the keys and the presets"""


@dataclass(frozen=True)
class Plan:
    """A planned project.

    Attributes:
        sections, paths: the content of its params.yaml and of its paths.yaml.
        size: (H, W) at which the student reads frames. For a model of another library, it also knows that one's rule.
        reasons: sentences on how the data have chosen that size.
    """

    sections: Mapping[str, Any]
    paths: Paths
    size: tuple[int, int]
    reasons: Sequence[str]

    @property
    def text(self) -> str:
        """The text of params.yaml."""
        return as_text(TITLE, self.sections)


def as_text(title: str, content: Mapping[str, Any]) -> str:
    """Write YAML below a comment."""
    text = dump(_plain(content), sort_keys=False, default_flow_style=None, allow_unicode=True, width=120)
    return f"# {title}.\n{text}"


def read_plans() -> Values:
    """Return the content of plans.yaml."""
    plans: Values = parse(read_text(FILE), FILE.name)
    return plans


def make_plan(given: Given) -> Plan:
    """Plan a project; raises a UserError if the source model cannot be adapted, or the options do not fit the data."""
    check_feasible(given)
    values = _merged_parts(given)
    values["source"] = {"frames": SOURCE_FRAMES_PER_TARGET * values["teacher"]["frames"]}
    usual = fitted_size(given.shape, values["size"])
    reasons = fit_sizes(values, given)
    if given.flip is None and (sided := ordered_classes(given.source_labels, given.start.space.classes)):
        given = replace(given, flip=False)
        reasons = [*reasons, "no frame is flipped, because the source always has {} to the left of {}".format(*sided)]
    values["network"], values["teacher"] = _network(values, given), _teacher(values["teacher"], given)
    check_teachable(values["teacher"], given)
    factor = _fit_steps(values, given)
    _fit_distilled(values, given, factor, usual)
    _add_labels(values, given)
    _add_others(values, given)
    data_sets, paths = _data_sets(values, given)
    return Plan(_sections(values, given, data_sets), paths, values["size"], reasons)


def _merged_parts(given: Given) -> Values:
    """Merge the parts of plans.yaml that apply, and write out their presets."""
    plans, start, model = read_plans(), given.start, given.fine_tuned
    frame = None if model is None or is_default_model(model) else model.network.frame
    has_labels = given.renders_source or given.source is not None or given.labeled > 0
    cases = {
        "street_model": start.is_street,
        "street_names": start.is_street and not given.renders_source,
        "street_head": given.uses_street_models,
        "joined_streets": given.streets and not given.renders_source,
        "trained_head": given.recipe == "names" and not given.is_new,
        "target_alone": given.recipe == "names" and not has_labels,
        "new_lite0": given.recipe == "model" and given.is_new,
        "other_model": frame is not None,
        "transformer": frame is not None and any(isinstance(layer, nn.LayerNorm) for layer in frame.modules()),
        "other_library": isinstance(frame, OwnModel),
        "distilled_source": given.source is not None,
        "distilled_objects": given.source is None and rest_class(start.space.classes) is not None,
        "distilled_street": given.has_street_classes,
    }
    parts = [plans["always"], plans["recipes"][given.recipe], *(plans["cases"][k] for k in cases if cases[k])]
    parts += [plans["gpu"]["always"], plans["gpu"][given.recipe]] if given.budget == "gpu" else []
    values: Values = reduce(merged, parts)
    for key, section in SECTIONS.items():
        if KEY in values.get(key, ()):
            values[key] = merged(preset(section, values[key][KEY]), values[key])
    return _plain(values) | {"size": tuple(values["size"])}


def _network(values: Values, given: Given) -> Values:
    """Describe the student: a new network, a copy of the source model, or one that starts from a street model."""
    network: Values = values["network"]
    if given.is_new:
        return network
    if given.start.student is None:
        return {"start": START} | {key: network[key] for key in TRAININGS if given.recipe == "source"}
    return {"start": values["street_model"]} | (network if given.recipe == "source" else {})


def _teacher(planned: Values, given: Given) -> Values:
    """Describe the teacher, which the user may choose by an encoder's short name, by a model, or by its options."""
    chosen, teacher = given.teacher, planned
    vote = {"vote": planned["vote"]} if "vote" in planned else {}  # it suits the student, whoever the teacher is
    if isinstance(chosen, BaseModel):
        teacher = {"kind": chosen.kind, "frames": chosen.frames, **vote, **_stated(chosen)}
    elif chosen in ENCODERS:
        teacher = planned | {"encoder": chosen}
    elif chosen is not None:
        with error_context(f"--teacher, if it is none of {', '.join(ENCODERS)}"):
            folder = model_folder(chosen, copies=given.copies).absolute()
        kept = {key: planned[key] for key in ("frames", "refine", "propagate")}
        teacher = {"kind": "model", "folder": str(folder), **kept, **vote}
    for key in {"names", "regions", "folder"} & teacher.keys():  # a stage would look for such files in the project
        if teacher[key] is not None and Path(teacher[key]).exists():
            teacher = teacher | {key: str(Path(teacher[key]).absolute())}
    if given.answers:
        teacher = teacher | {"answers": ANSWERS}
    return teacher if given.start.model is None else teacher | {"source_model": START}


def _fit_steps(values: Values, given: Given) -> float:
    """Scale the trainings, and the frames that they need, by `steps` or `minutes`; return the factor."""
    recipe, teacher = values[ADAPTED], values["teacher"]
    counted = recipe["method" if given.recipe == "names" else "training"]
    factor = given.minutes / DEFAULT_MINUTES if given.steps is None else given.steps / counted["steps"]
    teacher["frames"] = round(teacher["frames"] * max(1.0, factor) ** 0.5)
    if given.recipe == "names":  # a head takes seconds, which leaves no need for fewer steps
        counted["steps"] = given.steps or min(round(counted["steps"] * max(1.0, factor)), USEFUL_STEPS)
        batches = len({*vars(given.target).get("batches", ())})
        counted["frames"] = max(counted["frames"], teacher["frames"] * max(1, batches))
        return factor
    steps = counted["steps"] = max(1, round(counted["steps"] * factor))
    if given.recipe == "source":
        values["network"]["pretraining"]["training"]["steps"] = 2 * steps
        values["network"]["adaptation"]["steps"] = steps  # for a recipe that the user adds
        shared = {key: counted[key] for key in ("steps", "batch", "crop")}
        shared["optimizer"] = {"warmup": counted["optimizer"]["warmup"]}
        values[CONTROL]["training"] = merged(values[CONTROL]["training"], shared)
        # Indexing more frames than the trainings draw would be in vain.
        values["source"] |= {
            "frames": max(2 * steps * counted["batch"], values["source"]["frames"]),
            "sequences": False,
        }
    elif given.renders_source and steps >= LONG_STEPS and recipe["method"]["guards"]["start_share"] > 0:
        recipe["method"]["guards"]["start_share"] = LONG_START_SHARE
    return factor


def _fit_distilled(values: Values, given: Given, factor: float, usual: tuple[int, int]) -> None:
    """Fit the recipe of the small network to the student's size, and to a training that is `factor` times as long."""
    recipe, size = values[DISTILLED], values["size"]
    if given.recipe == "names" and not given.start.is_sized:  # a small network needs small frames enlarged
        size = max(size, usual, key=math.prod)
    offline, training = recipe["method"]["distillation"]["teacher"]["offline"], recipe["training"]
    recipe["size"] = [32 * max(2, round(DISTILLED_SCALE * side / 32)) for side in size]
    kept = FootageConfig(videos=(), **values["footage"]).expected_frames(given.opened)
    if 0 < (share := kept / offline["frames"]) < 1:
        # Many passes over few frames harm the network in other scenes; the preset's own steps suit a short clip.
        training["steps"] = max(preset("recipes", DISTILLED)["training"]["steps"], share * training["steps"])
    offline["frames"] = round(offline["frames"] * max(1.0, factor))
    training["steps"] = max(1, round(training["steps"] * factor))
    training["crop"] = [*map(min, training["crop"], recipe["size"])]
    if given.has_street_classes:
        recipe["network"] = {"start": DEFAULT_MODEL}


def _add_labels(values: Values, given: Given) -> None:
    """Let the labeled frames fine-tune a student of the source, and reach any other and its teacher from the start."""
    if not given.labeled:
        return
    values[DISTILLED]["train_labels"] = given.labeled
    if given.recipe == "source":
        values["footage"]["labels_apart"], values[ADAPTED]["train_labels"] = True, None  # for `dvc exp run -S`
    else:
        values["teacher"]["train_labels"] = values[ADAPTED]["train_labels"] = given.labeled


def _add_others(values: Values, given: Given) -> None:
    """Add the methods that the default is compared with, and the clips and the optical flow that these read."""
    plans, values["others"] = read_plans()["others"], {}
    of_clips = plans["target_video"] | plans["both_video"] if given.source_is_video else plans["target_video"]
    of_clips = of_clips if given.target_is_video else {}
    for name in given.others:
        if name not in (known := plans["single_frames"] | plans["both_video"]):
            raise unknown_name("--recipe", name, known)
        if (recipe := (plans["single_frames"] | of_clips).get(name)) is None:
            side = "--source" if given.target_is_video else "--target"
            raise UserError(
                f"--recipe {name} trains on clips of both domains, and {side} has no frames that follow each other: "
                f"choose another one, such as {STCL}, or give the frames of videos there, as image files"
            )
        training = {key: values[CONTROL]["training"][key] for key in ("steps", "batch", "crop")}
        values["others"][name] = recipe | {"training": training, "steady": True, "control": CONTROL}
    if of_clips.keys() & given.others:
        if given.source_is_video:
            values["source"] |= plans["source"]
            values["source_optical_flow"] = values["optical_flow"] | {"size": values["size"]}
        values["optical_flow"] = values["optical_flow"] | {"spans": plans["spans"]}


def _data_sets(values: Values, given: Given) -> tuple[Values, Paths]:
    """Say how much of the data is kept; return the entries of `data_sets`, the target last, and of paths.yaml."""
    target, kept = given.target, values["footage"]
    if not isinstance(target, FootageConfig):
        of_clips = ("clip_frames", "joined_frames", "validation", "height") if target.clip_frames else ()
        frames = target.frames or kept["clips"] * kept["clip_frames"]
        kept = {key: kept[key] for key in (*of_clips, "labels_apart") if key in kept} | {"frames": frames}
    configs = [(SOURCE, given.source, values["source"])] if given.source else []
    data_sets, paths = {SOURCE: values["streets"]} if given.renders_source else {}, Paths()
    for name, config, planned in (*configs, (FOOTAGE if isinstance(target, FootageConfig) else TARGET, target, kept)):
        section = {"kind": config.kind} | config.model_copy(update=planned).model_dump(
            mode="json", exclude_defaults=True
        )
        paths[name] = {key: section.pop(key) for key in location_keys(type(config).model_fields) if key in section}
        make_portable(section, paths[name])
        data_sets[name] = section
    return data_sets, paths


def _sections(values: Values, given: Given, data_sets: Values) -> Values:
    """Arrange a plan as params.yaml, with each entry as its preset and what differs from that."""
    values, name, space, target = _plain(values), values["network_name"], given.start.space, [*data_sets][-1]
    entries = {
        key: shortened(values[key], section, values[key][KEY], SHOWN) if KEY in values[key] else values[key]
        for key, section in SECTIONS.items()
        if key in values
    }
    recipes = {ADAPTED: {"network": name, **entries[ADAPTED]}}
    if CONTROL in entries:
        recipes = {CONTROL: {"network": name, **entries[CONTROL]}, ADAPTED: recipes[ADAPTED] | {"control": CONTROL}}
    recipes |= {key: {"network": name, **recipe} for key, recipe in values["others"].items()}
    of_source = values.get("source_optical_flow", {"estimator": "none"})
    wanted = [key for key, is_wanted in ((DISTILLED, given.distill), (MEMORY, given.memory)) if is_wanted]
    source = SOURCE if SOURCE in data_sets else NO_SOURCE
    pair: Values = {"source": source, "target": target, "label_space": space.name}
    pair |= {"size": values["size"], "evaluate_on": given.scored} | ({} if given.flip is None else {"flip": given.flip})
    return {
        "seeds": [given.seed],
        "pairs": {PAIR: pair},
        "data_sets": data_sets,
        "optical_flow": dict.fromkeys(data_sets, of_source) | {target: values["optical_flow"]},
        "networks": {name: entries["network"]},
        "teachers": {TEACHER: entries["teacher"]},
        "pretraining": {} if given.recipe == "source" else {"training": {"steps": 0}},
        "adaptation": {},
        "recipes": recipes,
        "continued": {key: {"start": ADAPTED, "network": name, **entries[key]} for key in wanted},
        "label_spaces": {OWN: listed(space)} if space.name == OWN else {},
    }


def _stated(config: BaseModel) -> Values:
    return config.model_dump(mode="json", exclude_unset=True)


def _plain(content: Mapping[str, Any]) -> Values:
    """Copy some values with lists for tuples, and without shared parts, which YAML would write as aliases."""
    copied: Values = json.loads(json.dumps(content))
    return copied
