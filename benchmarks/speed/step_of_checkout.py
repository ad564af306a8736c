"""Measure the steps of the project in a folder, and write its step.json; it also runs with crossfade 0.8.0.

The host's own work is the time of its thread outside of calls that launch kernels. What `torch.compile` gets counts as
one launch. A tiny transformer of six blocks takes the encoder's place, and true labels that of pseudo-labels. The
source has so few frames that the first step decodes most.
"""

import json
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import Any
from unittest.mock import patch

import torch
import yaml
from helpers import simulated_gpu
from torch.overrides import TorchFunctionMode, _pop_mode_temporarily

import crossfade as cf
from crossfade.cli.command import collect_garbage_rarely, keep_freed_memory
from crossfade.models.factory import build_video_network
from crossfade.pipeline.prepare import prepare_pair
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains

FRAMES, STEPS = 4, 14
PHASES = {"on crops": slice(2, 6), "on whole frames": slice(8, 13)}
"""The steps that are measured: none is the first of its phase, and the last one is logged."""


class Launches(TorchFunctionMode):
    """Sums up the seconds of all calls that compute on the device."""

    seconds = 0.0

    def __torch_function__(self, function: Callable[..., Any], _: Any, given: Any = (), named: Any = None) -> Any:
        start = time.thread_time()
        result = function(*given, **named or {})
        first = given[0] if given else None
        first = first[0] if isinstance(first, list | tuple) and first else first
        if any(isinstance(each, torch.Tensor) and not each.is_cpu for each in (first, result)):
            self.seconds += time.thread_time() - start
        return result

    def as_one(self, function: Callable[..., Any], **_: Any) -> Callable[..., Any]:
        """Stand in for `torch.compile`."""

        def launch(*given: Any, **named: Any) -> Any:
            start = time.thread_time()
            with _pop_mode_temporarily():
                result = function(*given, **named)
            self.seconds += time.thread_time() - start
            return result

        return launch


def measure(folder: Path) -> dict[str, str]:
    """Train the default recipe, and describe its steps."""
    raw = yaml.safe_load((folder / "params.yaml").read_text("utf-8"))
    raw["networks"]["dinov2_base"] |= {"encoder": "test_vit", "pretrained": False, "channels": 16, "start": None}
    for each in raw["data_sets"].values():
        each["frames"] = FRAMES
    (folder / "params.yaml").write_text(yaml.safe_dump(raw, sort_keys=False), "utf-8")
    params = sys.modules[cf.DomainPair.__module__].read_params(folder / "params.yaml")
    prepare_pair(cf.Workspace(folder), params, "own")
    pair, device = cf.DomainPair.open(cf.Workspace(folder), "own", params), simulated_gpu.install()
    name = next(name for name in params.recipes if params.recipe(name).method.has_pseudo_labels)
    network = build_video_network(params.networks["dinov2_base"].model, len(pair.classes))
    method = cf.build_method(params.recipe(name).method, network, pair.classes)
    training, launches, marks = params.training_of(name).model_copy(update={"steps": STEPS}), Launches(), []
    after = method.after_step

    def mark(step: int) -> None:
        after(step)
        marks.append((time.thread_time() - launches.seconds, seen["wait"].total(), seen["upload"].total()))

    runtime = Runtime(device=device, compile=True, log_every=STEPS, figure_every=0)
    domains = Domains(pair.source, replace(pair.source, taught=True), pair.class_pixels)
    method.after_step = mark
    with patch("torch.compile", launches.as_one), simulated_gpu.counted() as seen, launches:
        cf.Trainer(training, runtime).fit(method, domains)
    found = {"frames": "{1}×{0}".format(*pair.source.size), "crops": "{1}×{0}".format(*training.crop)}
    for phase, steps in PHASES.items():
        changes = [[b - a for a, b in zip(marks[k - 1], marks[k], strict=True)] for k in range(STEPS)[steps]]
        seconds, waits, uploads = zip(*changes, strict=True)
        found[f"{phase}: the host's ms"] = f"{1000 * median(seconds):.1f}"
        found[f"{phase}: most transfers to the host"] = str(max(waits))
        found[f"{phase}: most uploads"] = str(max(uploads))
    return found


if __name__ == "__main__":
    collect_garbage_rarely()
    keep_freed_memory()
    torch.set_num_threads(1)
    project = Path(sys.argv[1]).absolute()
    (project / "step.json").write_text(json.dumps(measure(project)), "utf-8")
