"""Adapt a model to videos of the user, without labels (`crossfade adapt`).

A larger model labels some of their frames, and the start model learns from these labels, as in the experiment
`footage`. The result replaces the start model only if the verdict is for it (`crossfade.adaptation.verdict`).
The work is done in a project inside the result's folder, so that an interrupted adaptation resumes where it stopped.
"""

import json
import logging
import math
import os
import shutil
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from typing import Any

import yaml
from torch import nn

from crossfade.adaptation.page import adaptation_page, write_before_after, write_first_look
from crossfade.adaptation.verdict import COMPARED, THIRD_MODEL, Verdict, comparison_frames, decide, evidence, view
from crossfade.config.experiments import experiment_text
from crossfade.config.load import parse
from crossfade.config.schema import Params, check_params
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import fitted_size
from crossfade.data.label_space import OWN, LabelSpace, label_space_names, load_label_space
from crossfade.data.synonyms import with_synonyms
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import listing, open_videos
from crossfade.datasets.footage.index import SELECTION
from crossfade.datasets.street.dataset import LABELS
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.evaluation.difference import sentence
from crossfade.io.files import atomic_path, expanded, read_json, temporary_folder, write_json
from crossfade.legacy.verdicts import WithSecondRound
from crossfade.methods import build_method
from crossfade.models.checkpoint_io import (
    CARD,
    DESCRIPTION,
    WEIGHTS,
    Model,
    annotate_model,
    load_model,
    read_description,
)
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.own import OwnModel
from crossfade.models.own import CONFIG, save_own_model, trained_own_model, write_start
from crossfade.models.shipped import SMALLER, model_path, shipped_models
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.named_models import load_named_model, model_folder, own_source
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import train_run
from crossfade.pipeline.workspace import Workspace
from crossfade.tracking.base import NoTracker
from crossfade.tracking.provenance import read_run
from crossfade.training.config import Runtime
from crossfade.training.trainer import Trainer

_log = logging.getLogger(__name__)

EXPERIMENT, PAIR, DATA_SET, NETWORK = "footage", "street_footage", "footage", "street"
RECIPE = "self_training"
"""Not `adabn_half`, because the verdict has missed the harm that it did to one target, and not `second_round`, whose
labels are nearly the same."""
RECIPES = (RECIPE,)
"""The keys of `Adapted.verdicts`."""
WORK = ".work"
"""The project inside the result's folder."""
LARGEST_CROP = 384 * 768
"""Pixels of the windows that a network for larger frames trains on."""
OTHER_OPTIMIZER = {"lr": 6e-4, "head_multiplier": 1.0}
"""For other start models than that of the experiment, whose higher rates were chosen for it alone."""
OWN_STEPS = 1600
"""Steps, if there is time, for a model of one's own, which has more to learn than one that comes with crossfade."""
TEACHER_PIXELS = 480 * 640, 512 * 1024
"""The smallest and the largest frames of the teacher: its patches are 16 pixels wide, and its time grows with the
square of their number."""
FEWEST, TIMED = 20, 12
"""Steps below which a training hardly changes the model, and how many are timed; the first few take longer."""
USUAL = 3.0
"""Minutes for which the experiment's number of steps is meant; in more of them, a training has more steps."""


@dataclass(frozen=True)
class Adapted:
    """The result of an adaptation.

    Attributes:
        model: the model folder; it holds the adapted model if that is better, or else the start model.
        page: index.html, with the reasons, the video and the classes' shares.
        video: the first video before and after the adaptation, side by side.
        recipe: the recipe of the adapted model.
        deployed: whether `model` holds it.
        verdicts: recipe → how its model compares with the start model.
        shares: class → its share of the pixels of the first video before and after, in [0, 1].
        loaded: the model of the folder, as `crossfade.load_model` returns it.
    """

    model: Path
    page: Path
    video: Path
    recipe: str
    deployed: bool
    verdicts: Mapping[str, Verdict]
    shares: Mapping[str, tuple[float, float]]
    loaded: Model

    @property
    def summary(self) -> str:
        """Which model the folder holds and why, in a sentence."""
        verdict = self.verdicts[self.recipe]
        result = sentence("The adapted model", verdict.words, "the one it started from")
        estimate = f"an estimated {verdict.points} points of mIoU"
        if verdict.deploy:
            return f"{result}, by {estimate}."
        kept = "it was kept as requested" if self.deployed else "the folder holds the start model"
        return f"{result} ({estimate}), and {kept}."


def adapt_footage(
    videos: Sequence[str],
    out: Path,
    minutes: float,
    seed: int,
    runtime: Runtime,
    workers: int = 1,
    force: bool = False,
    model: str | Model | None = None,
    classes: Sequence[str] | None = None,
) -> Adapted:
    """Adapt a model to videos and write it, with a page and a before/after video, to a folder.

    A picture of the first frames as the start model sees them, `first_look.png`, is written before the training.

    Args:
        videos: files, patterns, folders of videos or folders of frames; they need no labels.
        out: the model folder, new or empty, or one of an earlier call, which is then resumed or updated.
        minutes: limit of the time of the training steps.
        seed: determines everything random.
        runtime: where and how the trainings run.
        workers: processes that render and read data; their number changes no result.
        force: keep the adapted model even if it is not clearly better than the start model.
        model: the start model: a name or folder as for `crossfade.load_model`, or what that returns; None:
            `street-lite0`. A model of one's own is written in the format of its library.
        classes: the names of its classes, for the name or folder of a model of one's own that does not say them.

    Raises:
        UserError: a video cannot be read, `out` holds something else, there is too little footage, or the model knows
            nothing of streets.
    """
    if isinstance(model, str) and expanded(model).resolve() == out.resolve():
        raise UserError("--model and --out are the same folder: choose a new --out, so that the start model is kept")
    if isinstance(model, str) and (classes is not None or own_source(model, Workspace()) is not None):
        model = load_named_model(model, classes=classes)
    workspace = _open_workspace(out)
    name = str(workspace.artifacts / "start") if isinstance(model, Model) else model
    if isinstance(model, Model):
        write_start(workspace.artifacts / "start", model)
    runtime = replace(runtime, track="MLFLOW_TRACKING_URI" in os.environ)  # else a database would appear beside `out`

    # The videos, as the start model sees them.
    patterns = [str(expanded(video).absolute()) for video in videos]
    paths = [*open_videos(patterns)[0]]
    params = footage_params(patterns, name)
    origin = model_path(str(params.networks[NETWORK].start))
    write_first_look(paths[:4], load_model(origin), out / "first_look.png", runtime.device)

    # Clips of them, and the rendered towns that the verdict needs.
    prepare_pair(workspace, params, PAIR, workers, runtime.device)
    pair = indexed_pair(workspace, params, PAIR)

    # Labels by the larger model, and the training on them.
    params = footage_params(patterns, name, _within(minutes, workspace, pair, params, seed, runtime))
    start = train_run(Run.pretraining(pair, params, NETWORK, seed), runtime, keep=True)
    adapted = train_run(Run.adaptation(pair, params, RECIPE, seed), runtime, keep=True)

    # The verdict: which model the folder gets. Each reads frames of its own size.
    device = choose_device(runtime.device)
    before, after = load_model(start), load_model(adapted)
    before = replace(before, size=fitted_size(before.size, tuple(read_description(origin)["size"])))
    frames = comparison_frames(pair, device, start=before.network.to(device))
    views = [view(each.network.to(device), frames.resized(each.size)) for each in (before, after)]
    verdicts = WithSecondRound({RECIPE: decide(evidence(*views))}, pair, params, seed, runtime)
    deployed = verdicts[RECIPE].deploy or force
    kept = after if deployed else before
    if isinstance(model, Model) and isinstance(model.network.frame, OwnModel):
        loaded = _write_own_model(out, trained_own_model(model, kept.network))
    else:
        loaded = _write_model(out, adapted if deployed else start, kept.size, paths if deployed else [], origin)

    # The page.
    shown = write_before_after(paths[0], before, after, out / "before_after.mp4", runtime.device)
    result = Adapted(out, out / "index.html", shown.video, RECIPE, deployed, verdicts, shown.shares, loaded)
    title = paths[0].name + (f" and {len(paths) - 1} more" if len(paths) > 1 else "")
    footage = read_json(workspace.data(DATA_SET) / SELECTION)["sentences"]
    text = adaptation_page(title, result.summary, verdicts, shown, footage, _taught(pair.label_space, adapted))
    with atomic_path(result.page) as temporary:
        temporary.write_text(text, encoding="utf-8")
    return result


def _taught(space: LabelSpace, adapted: Path) -> str:
    """The sentence on what has labeled the frames that an adapted model learned from."""
    names = {read_description(folder)["weights"]["sha256"]: name for name, folder in shipped_models().items()}
    teacher = names.get(read_run(adapted)["pretrained"].get("teacher"))
    if teacher is None:  # it could not be downloaded
        return "The start model itself has labeled the frames that the adapted one learned from."
    known = space.table(LABELS)
    own = [name for k, name in enumerate(space.classes) if k not in known]
    if not own:
        return f"{teacher} has labeled the frames that the adapted model learned from."
    others = [name for name in space.classes if name not in own]
    return (
        f"{teacher} has labeled {', '.join(others)}, and the comparison counts these classes alone. The start "
        f"model itself has labeled {', '.join(own)}."
    )


def _open_workspace(out: Path) -> Workspace:
    """The project in the result's folder; raises a UserError if the folder holds something else."""
    ours = (out / WORK).is_dir()
    if out.exists() and not ours and (not out.is_dir() or any(out.iterdir())):
        raise UserError(f"{out} exists and is not the result of an earlier `crossfade adapt`: choose a new --out")
    (out / WORK).mkdir(parents=True, exist_ok=True)
    return Workspace(out / WORK)


def footage_params(videos: Sequence[str], model: str | None, steps: int | None = None) -> Params:
    """The experiment with the user's videos, in the aspect ratio of the first one.

    Args:
        videos: files, patterns or folders.
        model: the start model, see `model_folder`; None: that of the experiment.
        steps: of the training, with more labeled frames where there are more; None: as many as the experiment has.

    Raises:
        UserError: a video cannot be read, there is no such model, or it knows nothing of streets.
    """
    raw: dict[str, Any] = parse(experiment_text(EXPERIMENT))
    usual = model is None or model == raw["networks"][NETWORK]["start"]
    network = None if usual else _start_from(raw, model_folder(str(model)).absolute())
    if steps is not None:
        offline = raw["recipes"][RECIPE]["method"]["teacher"]["offline"]
        offline["frames"] = round(offline["frames"] * max(1.0, steps / raw["adaptation"]["steps"]) ** 0.5)
        raw["adaptation"]["steps"] = steps
    ((height, width),) = (source.size for source in open_videos(videos, most=1)[0].values())
    pair, source = raw["pairs"][PAIR], raw["data_sets"][raw["pairs"][PAIR]["source"]]
    for section, key in ((pair, "size"), (source, "size"), (raw["adaptation"], "crop")):
        section[key] = list(fitted_size((height, width), tuple(section[key])))
    frames = 2 if network is not None and network.past > 0 else 1  # a network with a memory reads no single images
    source["splits"] = {"train": {"videos": COMPARED, "frames": frames}}  # for the verdict; no recipe reads the source
    if network is None or not network.uses_optical_flow:
        raw["optical_flow"][DATA_SET] = {"estimator": "none"}
    raw["data_sets"][DATA_SET]["validation"] = 0.01  # a single clip
    pair["adapt_on"] = ["train", "val"]  # that one too, because nothing is scored here
    section = raw["data_sets"][DATA_SET] | {"videos": list(videos)}
    paths = {DATA_SET: {"videos": list(videos), "found": listing(section)}}
    return check_params(yaml.safe_dump(raw, sort_keys=False), paths)


def _start_from(raw: dict[str, Any], folder: Path) -> VideoNetwork:
    """Let the experiment start from another model, with its classes and its size, and return the model's network."""
    if folder in (model_path(name).absolute() for name in (THIRD_MODEL, *SMALLER)):
        raise UserError(
            f"{folder.name} labels the videos that others learn from, so it cannot be adapted: use it as it is"
        )
    model = load_model(folder)
    if isinstance(model.network.temporal.schedule, KeyFrames):
        raise UserError(
            f"the model in {folder} segments most frames from key frames, which cannot be adapted: adapt a model "
            "without a temporal module"
        )
    pair, training = raw["pairs"][PAIR], raw["adaptation"]
    _name_classes(raw, model)
    raw["networks"][NETWORK] = {"start": str(folder)}
    pair["size"] = raw["data_sets"][pair["source"]]["size"] = model.size
    share = min(0.75, (LARGEST_CROP / math.prod(model.size)) ** 0.5)
    training["crop"] = [int(side * share) for side in model.size]
    training["optimizer"] |= OTHER_OPTIMIZER | {"frozen_stride": _frozen_stride(model.network.frame)}
    if any(isinstance(layer, nn.LayerNorm) for layer in model.network.frame.modules()):
        training["optimizer"]["encoder_multiplier"] = 0.1  # usual for transformers
    if isinstance(model.network.frame, OwnModel):
        training["steps"] = max(training["steps"], OWN_STEPS)
    offline = raw["recipes"][RECIPE]["method"]["teacher"]["offline"]
    least, most = ((pixels / math.prod(model.size)) ** 0.5 for pixels in TEACHER_PIXELS)
    offline["scales"] = [max(0.25, min(4.0, most, max(1.0, least)))]
    raw["data_sets"][DATA_SET]["height"] = max(model.size[0], FootageConfig.model_fields["height"].default)
    return model.network


def _name_classes(raw: dict[str, Any], model: Model) -> None:
    """Set the label space of the pair to the classes of a model, by their names where no label space has them."""
    pair = raw["pairs"][PAIR]
    if model.label_space in label_space_names() and load_label_space(model.label_space).knows(LABELS):
        pair["label_space"] = model.label_space
        return
    own = with_synonyms(model.classes, model.colors.tolist())
    if all(k == IGNORE for k in own.label_space(OWN).table(LABELS)):
        raise UserError(
            f"nothing in a street is called like one of the model's classes ({', '.join(model.classes[:5])}), so no "
            "other model can teach it or tell whether it got better: give them names such as 'road' with --classes, or "
            "in Python with classes"
        )
    pair["label_space"], raw["label_spaces"] = OWN, {OWN: own.model_dump(mode="json")}


def _frozen_stride(frame: FrameModel) -> int:
    """The highest stride up to which a part of the encoder can be frozen, of those that save time; 0: none."""
    for stride in (8, 4):
        frame.requires_grad_(True)
        try:
            frame.freeze(stride)
        except UserError:
            continue
        if any(parameter.requires_grad for parameter in frame.parameter_groups()["encoder"]):
            return stride
    return 0


def _within(minutes: float, workspace: Workspace, pair: DomainPair, params: Params, seed: int, runtime: Runtime) -> int:
    """The number of steps that take at most `minutes`; it is saved, so that a resumed adaptation has the same."""
    note = workspace.checkpoints("steps") / "minutes.json"
    inputs = {"minutes": minutes, "seed": seed, "params": json.loads(params.model_dump_json())}
    if note.is_file() and (known := read_json(note))["inputs"] == inputs:
        return int(known["steps"])
    seconds = _seconds_per_step(pair, params, seed, runtime)
    fitting = int(60 * minutes / seconds)
    steps = min(round(params.adaptation.steps * max(1.0, minutes / USUAL)), max(1, fitting))
    if fitting < FEWEST:
        _log.warning(
            "%d training steps fit into %g min, and fewer than %d hardly change the model: allow %.1f min or more",
            steps, minutes, FEWEST, FEWEST * seconds / 60,
        )  # fmt: skip
    write_json(note, {"inputs": inputs, "steps": steps})
    return steps


def _seconds_per_step(pair: DomainPair, params: Params, seed: int, runtime: Runtime) -> float:
    """The time of a step on the source alone, which trains on as many frames as a step of the recipe."""
    config = params.adaptation.model_copy(update={"steps": TIMED})
    network = Run.pretraining(pair, params, NETWORK, seed).built_network()
    recipe = params.recipes[RECIPE].method.model_dump()
    alike = {key: recipe[key] for key in ("batch_norm", "dice_weight")} | {"photometric": recipe["mix_photometric"]}
    method, watch = build_method("supervised", network, pair.classes, **alike), _Stopwatch()
    Trainer(config, replace(runtime, log_every=1), watch).fit(method, pair, seed)
    return min(end - start for start, end in pairwise(watch.times))  # without what the first step does beside


class _Stopwatch(NoTracker):
    """Keeps the times at which a training reports a step."""

    def __init__(self) -> None:
        self.times: list[float] = []

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """See Tracker."""
        self.times.append(time.perf_counter())


def _write_own_model(out: Path, model: Model) -> Model:
    """Write a model of one's own to `out`, in the format of its library and beside the page, and return it."""
    with temporary_folder(out / WORK / "model") as temporary:
        save_own_model(temporary / "model", model)
        for name in (DESCRIPTION, CARD, CONFIG, "preprocessor_config.json", "run.json"):  # of an earlier result
            (out / name).unlink(missing_ok=True)
        _copy((temporary / "model").iterdir(), out)
    return model


def _copy(files: Iterable[Path], out: Path) -> None:
    for file in files:
        with atomic_path(out / file.name) as temporary:
            shutil.copyfile(file, temporary)


def _write_model(out: Path, folder: Path, size: tuple[int, int], videos: Sequence[Path], origin: Path) -> Model:
    """Make `out` a model folder with the content of another one, and a card that tells where the model comes from.

    There are `videos` if it was adapted to them; `origin` is the folder of the start model, whose training data and
    licenses the card names.
    """
    start = read_description(origin)
    (out / CONFIG).unlink(missing_ok=True)  # of an earlier result for a model of another library
    _copy((folder / name for name in (WEIGHTS, "run.json", DESCRIPTION)), out)
    notes = {name: start.get(name) for name in ("class_pixels", "licenses")}
    if videos:
        names = ", ".join(video.name for video in videos[:10]) + (", …" if len(videos) > 10 else "")
        facts = dict(read_description(folder)["trained_on"]) | {"target": f"{names}, without labels"}
        facts.pop("source", None)  # it was never read
        known = start.get("licenses") or {"data of the start model": "not recorded"}
        notes |= {"licenses": known | {DATA_SET: "the license of your videos"}, "trained_on": facts}
    else:
        notes |= {name: start[name] for name in ("trained_on", "checkpoint", "imported") if name in start}
    annotate_model(out, size=list(size), **notes)
    return load_model(out)
