"""Writes a plan as the params.yaml of `crossfade init`, with the recipes that it is compared with."""

from collections.abc import Mapping
from typing import Any

from crossfade.core.yaml_files import parse, read_text
from crossfade.data.dataset import fitted_size
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.pipeline.adaptation.config import AdaptConfig
from crossfade.pipeline.adaptation.params import PAIR, TEACHER, as_text, sections_of
from crossfade.pipeline.config import paths, presets
from crossfade.pipeline.config.presets import merged, shortened
from crossfade.pipeline.config.students import ADAPTED, CONTROL, LITE, ON_GPU, STUDENTS, TUNED, TUNED_CONTROL

BASELINES = presets.FILE.with_name("baselines.yaml")
NETWORKS = {"laptop": ("dinov2_small", STUDENTS[TUNED]), "gpu": ("dinov2_base", ON_GPU[TUNED])}
"""The name of the default network with each budget, and its student."""
SHOWN = ("steps", "batch", "crop", "frames", "source_frames", "towns", "islands")
"""The keys that are written even if a preset has their value, since `dvc exp run -S` needs a + for others."""
TITLE = f"""From your labeled images to your unlabeled ones, in your own classes.
#
# {ADAPTED} is the default recipe, as crossfade adapt plans it, and {CONTROL} its control on the source alone.
# They and their network have trainings of their own; the sections `pretraining` and `adaptation` are for all others.
# For a fair comparison, give the control that recipe's `steps` plus those of its pretraining.
# Add seeds before you trust a small difference.
# docs/params.md in crossfade's repository explains the keys and the presets, and paths.yaml says where the data are"""


def project_text(
    config: AdaptConfig, data: Mapping[str, OwnFolderConfig], scored: str, lean: bool, has_oracle: bool
) -> str:
    """Write a plan for the `data` source and target, of which the split `scored` is evaluated."""
    name, student = NETWORKS[config.budget]
    sections = {"budget": config.budget, **sections_of(config, 0, name, "target")}
    sections["pairs"][PAIR]["evaluate_on"] = scored
    for key, each in data.items():
        sections["data_sets"][key] = {"kind": each.kind} | each.model_dump(
            mode="json", exclude_defaults=True, exclude={*paths.KEYS}
        )
    # The plan's trainings go into its own entries, so that other networks and recipes can have the shared sections.
    network = sections["networks"][name] | {"pretraining": sections["pretraining"]}
    sections["networks"][name] = shortened(network, "networks", student.network["preset"], SHOWN)
    recipe = sections["recipes"][config.recipe] | {"training": sections["adaptation"], "control": CONTROL}
    sections["recipes"] = {
        ADAPTED: shortened(recipe, "recipes", config.recipe, SHOWN),
        CONTROL: shortened({"network": name, "training": _of_control(config)}, "recipes", TUNED_CONTROL, SHOWN),
    }
    for k, each in sections["continued"].items():
        after = {"start": ADAPTED, "training": each.get("training", sections["adaptation"])}
        sections["continued"][k] = shortened(each | after, "recipes", k, SHOWN if "training" in each else ())
    teacher, kind = sections["teachers"][TEACHER], "dinov2_names"
    if config.teacher.source_model:
        teacher["source_model"], kind = STUDENTS[LITE].for_streets, "dinov2"
    sections["teachers"][TEACHER] = shortened(teacher, "teachers", kind, SHOWN)
    if data["target"].train_labels:  # so that `dvc exp run -S` finds these keys
        sections["recipes"][ADAPTED]["train_labels"] = sections["teachers"][TEACHER]["train_labels"] = None
    others = _baselines(config)
    sections |= {key: others[key] for key in ("pretraining", "adaptation")}
    if not lean:
        optional = {key: each | {"optional": True} for key, each in sections["networks"].items()}
        sections["networks"] = others["networks"] | optional
        sections["recipes"] = others["recipes"] | sections["recipes"] | (others["with_labels"] if has_oracle else {})
    return as_text(TITLE, sections)


def _of_control(config: AdaptConfig) -> dict[str, Any]:
    """Give the control as many steps after the pretraining as the recolored student and the recipe have together."""
    assert config.pretraining is not None
    shared = config.training.model_dump(mode="json", include={"batch": True, "crop": True, "optimizer": {"warmup"}})
    return shared | {"steps": config.pretraining.training.steps + config.steps}


def _baselines(config: AdaptConfig) -> dict[str, Any]:
    values = parse(read_text(BASELINES), BASELINES.name)
    for training in (values["pretraining"]["training"], values["adaptation"]):
        training["crop"] = [*fitted_size(config.size, tuple(training["crop"]))]
    new = {"networks": {LITE: STUDENTS[LITE].network}}
    values = merged(values, values["for_streets"] if "start" in config.network else new)
    if config.budget == "gpu":  # shorter trainings than its own would flatter the default recipe
        taught = values["recipes"][STUDENTS[LITE].recipe]
        for each in (values["pretraining"]["training"], values["adaptation"], taught["training"]):
            each.update(steps=config.steps, batch=config.training.batch)
    return values
