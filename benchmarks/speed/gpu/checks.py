"""The checks of a device. Each returns a few words on what it has found, or raises an error."""

import copy
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path

import numpy as np
import torch

import crossfade as cf
from benchmarks.speed.gpu.project import NETWORK, PAIR, TOY, Scale, params_text
from benchmarks.speed.gpu.watch import Watch
from crossfade.core.files import read_json
from crossfade.data.dataset import ClipDataset
from crossfade.methods import METHODS
from crossfade.methods.base import Method
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.losses.cross_entropy import cross_entropy
from crossfade.pipeline.config.project import create_project
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import run_stage, stages_of
from crossfade.training.domains import Domains, resized

TEMPORAL = dict.fromkeys(("stcl", "tps", "da_vsn", "temporal_only"), "fusion") | {"davss": "davss", "memory": "memory"}
"""The temporal module of each method that trains one."""
ON_FEATURES = ("frozen_head", "memory", "temporal_only")
"""The methods that need a frozen transformer."""
OPTIONS = {"memory": {"clips": 2}, "mic": {"feature_distance": {"to": "start"}}}
"""What saves time, or the download of an ImageNet encoder."""
SMALL = 256, 384
"""The largest frames on which the other methods train."""

Check = Callable[[Watch], str]


class WrongResultError(Exception):
    """A check has run to its end, and found a wrong result."""


def _at_least(found: float, least: float, what: str) -> str:
    if not found >= least:  # NaN fails too
        raise WrongResultError(f"{what} is {found:.3f}, and should be at least {least}")
    return f"{what} is {found:.3f}"


@dataclass(frozen=True)
class Checks:
    """Checks a device with the project in a folder."""

    folder: Path
    scale: Scale
    device: torch.device

    def __iter__(self) -> Iterator[tuple[str, Check]]:
        """Yield the checks with their names; later ones need the results of the default recipe."""
        yield "default recipe: data and optical flow", self.prepare
        for stage in stages_of(self._params, "adapted"):
            yield f"default recipe: {stage[0]}", partial(self.stage, stage)
        yield "default recipe: evaluate", self.evaluate
        yield "predict, beside the CPU", self.predict
        yield "gradients, beside the CPU", self.gradients
        yield "a stopped training resumes", self.resume
        for name in METHODS:
            yield f"method {name}", partial(self.method, name)
        yield "adapted, in plain steps", partial(self.steps, False)
        yield "adapted, compiled as one graph", partial(self.steps, True)
        yield "the flow, at toy size", self.flow

    @property
    def _params(self) -> Params:
        return cf.read_params(self.folder / "params.yaml")

    @property
    def _pair(self) -> cf.DomainPair:
        return cf.DomainPair.open(cf.Workspace(self.folder), PAIR, self._params)

    @property
    def _runtime(self) -> cf.Runtime:
        return cf.Runtime(device=str(self.device), track=False, figure_every=0, log_every=min(10, self.scale.steps - 1))

    @property
    def _model(self) -> cf.Model:
        return cf.load_model(cf.Workspace(self.folder).model(PAIR, "adapted", 0))

    def prepare(self, _: Watch) -> str:
        """Render the data sets, and estimate their optical flow."""
        prepare_pair(cf.Workspace(self.folder), self._params, PAIR, 1, str(self.device))
        return ""

    def stage(self, stage: tuple[str, ...], _: Watch) -> str:
        """Run a stage of the default recipe."""
        run_stage(cf.Workspace(self.folder), self._params, PAIR, stage, 0, self._runtime)
        return ""

    def evaluate(self, _: Watch) -> str:
        """Score the adapted model."""
        score(cf.Workspace(self.folder), self._params, PAIR, "adapted", 0, str(self.device))
        return ""

    def predict(self, _: Watch) -> str:
        """Segment two frames on the device and on the CPU."""
        domain = self._pair.evaluation
        frames = [domain.image(domain.videos[0], k) for k in range(2)]
        own, cpu = ([each.labels for each in cf.predict(self._model, frames, device=on)] for on in (self.device, "cpu"))
        return _at_least(float(np.mean(np.equal(own, cpu))), 0.98, "the share of equal pixels")

    def gradients(self, _: Watch) -> str:
        """Compute the gradient of one crop on the device and on the CPU."""
        clip, found = ClipDataset(self._pair.source.at(self.scale.crop), labels=True)[0], []
        for device in (self.device, torch.device("cpu")):
            network, own = copy.deepcopy(self._model.network).to(device).eval(), clip.to(device)
            cross_entropy(network.frame(own.now).logits, own.labels_now).backward()
            found.append(torch.cat([x.grad.flatten().cpu() for x in network.parameters() if x.grad is not None]))
        return _at_least(float(torch.cosine_similarity(*(each.double() for each in found), 0)), 0.99, "their cosine")

    def _adapted(self) -> tuple[Method, Domains]:
        """Build the default recipe's method with all its phases; true labels stand in for pseudo-labels."""
        torch.manual_seed(0)
        pair, config = self._pair, self._params.recipe("adapted").method.model_copy(update={"anchor": 0.25})
        network = cf.load_model(cf.Workspace(self.folder).pretrained(PAIR, NETWORK, 0)).network
        domains = Domains(pair.source, replace(pair.labeled_target, taught=True), pair.class_pixels)
        return cf.build_method(config, network, pair.classes), domains

    def resume(self, _: Watch) -> str:
        """Train six steps, then the last two again from a checkpoint, and compare their losses."""
        training, watch = self._params.training_of("adapted").model_copy(update={"steps": 6}), Watch()
        trainer = cf.Trainer(training, replace(self._runtime, checkpoint_every=4, log_every=6), watch)
        trainer.fit(*self._adapted(), checkpoints=(folder := self.folder / "resumed"))
        max(folder.glob("*.ckpt")).unlink()
        if not (first := trainer.fit(*self._adapted(), checkpoints=folder)):
            raise WrongResultError("it has started anew")
        return f"at step {first}; " + _at_least(min(watch.losses) / max(watch.losses), 0.98, "the last losses' ratio")

    def method(self, name: str, watch: Watch) -> str:
        """Train a method with its defaults on a small network; the trainer stops if a loss is not finite."""
        scale, pair, fields = self.scale, self._pair, METHODS[name].config_class.model_fields
        frame = {"kind": "deeplab", **scale.encoders["cnn"]}
        frame = {"kind": "frozen_vit", **scale.encoders["teacher"]} if name in ON_FEATURES else frame
        config = {"frame": frame | {"pretrained": False}, "temporal": TEMPORAL.get(name, "none")}
        fewer = {"steps": scale.steps, "frames": 2, "source_frames": 2, "batch_norm": {"batches": 1}}
        options = {key: value for key, value in fewer.items() if key in fields} | OPTIONS.get(name, {})
        torch.manual_seed(0)
        network = build_video_network(VideoNetworkConfig.model_validate(config), len(pair.classes))
        method = cf.build_method(name, network, pair.classes, **options)
        training = cf.TrainingConfig(steps=scale.steps, batch=2, precision="fastest")
        cf.Trainer(training, self._runtime, watch).fit(method, resized(pair, min(SMALL, scale.size)))
        return f"loss {watch.losses[-1]:.2f}" if watch.losses else "it takes no steps"

    def steps(self, is_compiled: bool, watch: Watch) -> str:
        """Train all phases of the default recipe. A break in the graph is an error here."""
        changes = {"steps": self.scale.compiled_steps // (1 if is_compiled else 2)}
        changes |= {"precision": "fp32"} if self.device.type == "cpu" else {}  # its int8 does not compile
        method, domains = self._adapted()
        if is_compiled:
            torch.compiler.reset()
            method.compile(fullgraph=True, backend="inductor" if self.device.type == "cuda" else "aot_eager")
        training = self._params.training_of("adapted").model_copy(update=changes)
        trainer = cf.Trainer(training, replace(self._runtime, compile=False), watch)
        trainer.fit(method, domains)
        height, width = training.crop
        return f"{training.batch} + {training.batch} crops of {width}×{height}, {trainer.precision(method)['steps']}"

    def flow(self, _: Watch) -> str:
        """Run the control of a new project as a flow, whose stages choose their device themselves."""
        if missing := [name for name in ("prefect", "dvc", "mlflow") if find_spec(name) is None]:
            return f"left out: it needs {', '.join(missing)}"
        create_project(folder := self.folder.with_name("flow"), text=params_text(TOY)[0])
        command = [sys.executable, "-m", "crossfade.cli.main", "run", f"adapt@{PAIR}-control-0"]
        subprocess.run(command, cwd=folder, stdout=sys.stderr, check=True)
        return f"it has trained on {read_json(cf.Workspace(folder).model(PAIR, 'control', 0) / 'run.json')['device']}"
