"""Train the small network of a result of `crossfade adapt --distill` again, with other settings."""

import shutil
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import yaml
from crossfade.pipeline.adaptation.params import PAIR

from crossfade.data.clip import Clip
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.methods.base import Method, StepOutput
from crossfade.methods.components.mixing import class_mask, pick_classes, present_classes
from crossfade.models.checkpoint_io import save_model
from crossfade.pipeline.adaptation.footage import FOOTAGE
from crossfade.pipeline.adaptation.layout import WORK, ResultWorkspace
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.schema import FILE, read_params
from crossfade.pipeline.config.students import DISTILLED, SMALL_NETWORK
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.fit import method_and_domains
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import pretrain
from crossfade.training.checkpoint import fingerprint
from crossfade.training.config import Runtime
from crossfade.training.trainer import Trainer


@dataclass(frozen=True)
class Variant:
    """Changes of the result's params.yaml.

    Attributes:
        steps, frames: factors of the training steps, and of the frames that the large model labels.
        sides: factor of the input's height and width.
        pasted: whether half of the target's crops get half of the classes of another crop, as in ClassMix.
        recipe: merged into the recipe `distilled`, such as {"method": {"dice_weight": 0.0}}.
        network: merged into its network, such as {"encoder": "tf_efficientnet_lite0"}.
    """

    steps: float = 1
    frames: float = 1
    sides: float = 1
    pasted: bool = False
    recipe: Mapping[str, Any] = field(default_factory=dict)
    network: Mapping[str, Any] = field(default_factory=dict)

    def applied(self, params: str) -> str:
        values = yaml.safe_load(params)
        recipe = values["continued"][DISTILLED]
        training, offline = recipe["training"], recipe["method"]["distillation"]["teacher"]["offline"]
        training["steps"] = round(self.steps * training["steps"])
        offline["frames"] = round(self.frames * offline["frames"])
        recipe["size"] = [32 * round(self.sides * side / 32) for side in recipe["size"]]
        recipe |= merged(recipe, self.recipe)
        return yaml.safe_dump(merged(values, {"networks": {SMALL_NETWORK: self.network}}), sort_keys=False)


SOFT = {"teacher": {"offline": None}, "classes": 1.0}
NO_SOURCE = {"method": {"source_weight": 0.0}}
PLAIN = {"shapes": 0.0, "start_share": 0.0}
COLORS = {
    "brightness": 0.4, "contrast": 0.4, "saturation": 0.5, "hue": 0.2, "gamma": 0.3, "grayscale": 0.1, "blur": 0.2,
    "noise": 0.02,
}  # fmt: skip
VARIED = {"method": PLAIN | {"geometric": {"scale": [0.5, 2.0]}, "photometric": COLORS}}
VARIANTS = {
    "distilled4": Variant(steps=4, frames=4),
    "distilled16": Variant(steps=16, frames=16),
    "distilled_short": Variant(steps=1 / 12),
    "distilled_few": Variant(frames=1 / 4),
    "distilled_small": Variant(sides=3 / 4),
    "distilled_pasted": Variant(pasted=True),
    "distilled_temporal": Variant(recipe={"method": {"weight": 0.1, "shapes": 0.0}}),
    "distilled_no_source": Variant(recipe=NO_SOURCE),
    "distilled_large": Variant(sides=3 / 2, recipe=NO_SOURCE),
    # The large model reads every crop of these two, so they are short.
    "distilled_soft": Variant(steps=1 / 12, recipe={"method": PLAIN | {"distillation": SOFT}}),
    "distilled_affinities": Variant(steps=1 / 12, recipe={"method": PLAIN | {"distillation": SOFT | {"pair": 1.0}}}),
    "distilled_lite0": Variant(network={"encoder": "tf_efficientnet_lite0"}),
    "distilled_v3": Variant(network={"encoder": "mobilenetv3_small_100"}),
    "distilled_v3_large": Variant(network={"encoder": "mobilenetv3_large_100"}),
    "distilled_full_rate": Variant(recipe={"training": {"optimizer": {"encoder_multiplier": 1.0}}}),
    "distilled_plain": Variant(recipe={"method": PLAIN}),
    "distilled_varied": Variant(recipe=VARIED),
    "distilled_varied_pasted": Variant(pasted=True, recipe=VARIED),
}
"""Each is a row of the benchmark."""


def train_variant(result: Path, out: Path, seed: int, variant: Variant, labels: Path) -> dict[str, float]:
    """Write a variant's model to `out`, and return its steps, its frames, and the times of the training alone.

    The result stays as it is. Variants that label the same frames in the same way share a folder in `labels`.
    """
    with TemporaryDirectory() as folder:
        work, runtime = ResultWorkspace(Path(folder)), Runtime(title=out.name, track=False)
        for part in (result / WORK).absolute().iterdir():
            if work.root / part.name in (work.optical_flow(""), work.pair("")):
                shutil.copytree(part, work.root / part.name)
            elif part.name not in (FILE.name, SMALL_NETWORK, work.checkpoints().name):
                (work.root / part.name).symlink_to(part)
        (work.root / FILE).write_text(variant.applied((result / WORK / FILE).read_text()))
        params = read_params(work.root / FILE)
        config = params.recipe(DISTILLED).method
        if config.weight or not config.offline:  # its clips need optical flow, which a result may lack
            footage = Manifest.load(work.data(FOOTAGE))
            estimate_data_set(footage, params.optical_flow[FOOTAGE], work.optical_flow(FOOTAGE))
            index_pair(work, PAIR, params.pairs[PAIR], check_frames=False)
        pretrain(work, params, PAIR, SMALL_NETWORK, seed, runtime)
        run = Run.adaptation(pair := DomainPair(work, PAIR, params.pairs[PAIR]), params, DISTILLED, seed)
        frames = sum(len(video.frames) for video in pair.target.videos)
        if offline := run.method.offline:
            frames = min(frames, offline.frames)
            _share_labels(run, offline.model_dump(mode="json") | {"frames": frames}, labels)
        method, domains = method_and_domains(run, trainer := Trainer(run.training, runtime))
        if variant.pasted:
            _paste_classes(method, len(pair.classes))
        began, used = time.perf_counter(), time.process_time()
        trainer.fit(method, domains, seed)
        times = {"seconds": time.perf_counter() - began, "cpu_seconds": time.process_time() - used}
        save_model(out, method.deployed(), run.model, pair.label_space, run.size, **run.card(method))
    return times | {"steps": run.training.steps, "frames": frames}


def _paste_classes(method: Method, classes: int) -> None:
    plain = method.step

    def step(step: int, total: int, source: Clip | None, target: Clip, draw: bool = False) -> StepOutput:
        frames, labels = target.frames.roll(1, 0), target.labels.roll(1, 0)
        mask = class_mask(labels, pick_classes(present_classes(labels, classes), "half"))
        mask[::2] = False
        frames, labels = frames.where(mask[:, :, None], target.frames), labels.where(mask, target.labels)
        return plain(step, total, source, replace(target, frames=frames, labels=labels, uncropped=()), draw)

    method.step = step


def _share_labels(run: Run, settings: Mapping[str, Any], labels: Path) -> None:
    inputs = {"settings": settings, "teacher": run.teacher.sha256, "data": run.facts()["data"]["target"]["data_hash"]}
    if settings["start_weight"]:  # then the small network has a say in them
        inputs["start"] = run.pretrained["weights"]
    shared = labels.absolute() / fingerprint(inputs)
    shared.mkdir(parents=True, exist_ok=True)
    run.checkpoints.mkdir(parents=True)
    run.offline_labels.symlink_to(shared)
