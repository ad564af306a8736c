"""Training and inference on one GPU: ``python -m benchmarks.speed gpu [--minutes N] [--device D] [--toy]``.

The first rows are the recipe of `--budget gpu` as the trainer runs it, in the GPU's fastest format and in float32.

Other steps are measured in two forms: plain (fp32, contiguous tensors, AdamW parameter by parameter) and tuned as
`precision: bf16` trains (mixed precision, channels last, fused AdamW). Both train on the same clips from the same
weights; the loss at the end stands beside that of the plain form with another seed, so that a loss that is off shows.

Needs torch and the core dependencies, and renders its data itself. Rows that do not fit into the minutes are left out
by name. --toy runs everything once at a tiny size, on a CPU if need be: its numbers mean nothing.
"""

import argparse
import gc
import itertools
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Literal

import cv2
import numpy as np
import torch

from crossfade.core.cores import MAX_LOADERS, available_cores
from crossfade.core.device import choose_device, device_name
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Domain
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.sampler import collate
from crossfade.datasets.renderer.render import render_video
from crossfade.media.optical_flow.archive import OpticalFlowWriter
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import build_estimator
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method, method_config
from crossfade.methods.base import Method
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.adaptation.plan import read_plans
from crossfade.pipeline.config.presets import preset, resolved_network
from crossfade.pipeline.config.schema import Network
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, dataset_for, with_pseudo_labels
from crossfade.training.optim import OptimizerConfig, build_optimizer
from crossfade.training.tracking.base import NoTracker
from crossfade.training.trainer import Trainer

LABELS = load_label_space("cityscapes19")
METHODS: Mapping[str, tuple[str, dict[str, Any]]] = {
    "supervised": ("none", {}),
    "self_training": ("none", {}),
    "mic": ("none", {"feature_distance": {"to": "start"}}),  # the same cost as the distance to an ImageNet encoder
    "stcl": ("fusion", {}),
}
"""The methods, each with its temporal module and options."""


@dataclass(frozen=True)
class Scale:
    """What is measured.

    Attributes:
        networks: frame models by the name in the table.
        size: (H, W) of the frames that are trained on.
        stored: how many times as large the frames on disk are, and the frames of a live video.
        batch: clips of each side per step.
        steps: measured steps, after `warm` others.
        frames: measured frames of a live video, after `warm` others.
        workers: processes that read ahead where training reads from files.
        student, training: what is changed in the network and the training of the recipe.
    """

    networks: Mapping[str, dict[str, Any]]
    size: tuple[int, int] = (512, 1024)
    stored: int = 2
    batch: int = 2
    steps: int = 12
    warm: int = 4
    frames: int = 30
    workers: int = min(MAX_LOADERS, available_cores())
    student: Mapping[str, Any] = field(default_factory=dict)
    training: Mapping[str, Any] = field(default_factory=dict)


LITE0 = {"kind": "deeplab", "pretrained": False}
FULL = Scale(
    {
        "lite0": LITE0,
        "DeepLab-v2 ResNet-101": {"kind": "deeplab_v2", "pretrained": False},
        "SegFormer MiT-B5": {"kind": "segformer", "encoder": "mit_b5", "channels": 768},
    }
)
"""The networks and sizes of the table."""
TOY = Scale(
    {"lite0": LITE0},
    (64, 96),
    stored=2,
    batch=2,
    steps=1,
    warm=1,
    frames=1,
    workers=0,
    student={"encoder": "test_vit", "trained_blocks": 2},
    training={"batch": 2, "crop": (64, 64)},
)


@dataclass(frozen=True)
class Measured:
    """Some training steps.

    Attributes:
        seconds: per step.
        peak: largest allocated GPU memory, MiB; 0 on a CPU.
        loss: mean of the measured steps.
    """

    seconds: float
    peak: float
    loss: float


@dataclass
class Times(NoTracker):
    """A tracker that keeps the time and the loss of every entry."""

    entries: list[float] = field(default_factory=list)
    losses: list[float] = field(default_factory=list)

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """Keep the time and the loss."""
        self.entries.append(time.perf_counter())
        self.losses.append(values["loss/total"])

    def seconds_per_step(self, warm: int) -> float:
        """The mean time between the entries that follow the first `warm`."""
        return (self.entries[-1] - self.entries[warm - 1]) / (len(self.entries) - warm)


def synchronize(device: torch.device) -> None:
    """Wait until the device has finished what it was given."""
    if device.type == "cuda":
        torch.cuda.synchronize(device)


def mixed_precision(device: torch.device, tuned: bool) -> torch.autocast:
    """What `precision: bf16` does; nothing on a CPU, most of which compute bf16 many times more slowly."""
    return torch.autocast(device.type, torch.bfloat16, tuned and device.type == "cuda")


def rendered_domain(folder: Path, look: str, scale: Scale) -> Domain:
    """Two short videos as JPEG files, with labels and optical flow; they are rendered small and enlarged."""
    height, width = scale.size
    small, stored = (height // 2, width // 2), (height * scale.stored, width * scale.stored)
    videos = []
    for v in range(2):
        frames = []
        with OpticalFlowWriter(folder / f"train/{v}.optical_flow", stored, str(v), 3) as writer:
            for frame in render_video((7, v), look, 3, small, spans=(1, 2)):
                image, label = f"{v}_{frame.index}.jpg", f"{v}_{frame.index}.png"
                enlarged = cv2.resize(frame.image, stored[::-1], interpolation=cv2.INTER_CUBIC)
                cv2.imwrite(str(folder / image), cv2.cvtColor(enlarged, cv2.COLOR_RGB2BGR))
                labels = cv2.resize(frame.labels, stored[::-1], interpolation=cv2.INTER_NEAREST)
                cv2.imwrite(str(folder / label), labels)
                frames.append(Frame(image, label, frame.time))
                for (i, j), (flow, valid) in frame.optical_flow.items():
                    larger = cv2.resize(flow.transpose(1, 2, 0), stored[::-1]).transpose(2, 0, 1) * stored[0] / small[0]
                    known = cv2.resize(valid.astype(np.uint8), stored[::-1], interpolation=cv2.INTER_NEAREST)
                    writer.add(i, j, np.ascontiguousarray(larger, np.float32), known.astype(bool))
        videos.append(Video(str(v), "train", stored, tuple(frames)))
    manifest = Manifest(look, "cityscapes19", folder, tuple(videos), files={})
    return Domain(manifest, folder, LABELS, scale.size, ("train",))


def batch_of(domain: Domain, needs: ClipNeeds | None, scale: Scale, device: torch.device) -> Clip | None:
    """A batch that stays on the device; None if the method needs nothing of this side."""
    clips = None if needs is None else dataset_for(domain, needs)
    if clips is None:
        return None
    return collate([clips[k % len(clips)] for k in range(scale.batch)]).to(device)


def prepared_method(name: str, frame: dict[str, Any], device: torch.device, tuned: bool = True) -> Method:
    """A method with a network that always begins with the same weights."""
    gc.collect()  # what earlier rows allocated would count as memory of this one
    torch.manual_seed(0)
    temporal, options = METHODS[name]
    config = VideoNetworkConfig.model_validate({"frame": frame, "temporal": temporal})
    network = build_video_network(config, len(LABELS.classes))
    if not tuned:
        network.to(memory_format=torch.contiguous_format)  # type: ignore[call-overload]
    method = build_method(name, network, LABELS.classes, **options)
    method.set_class_pixels((1,) * len(LABELS.classes))
    method.to(device)
    return method


def train(
    name: str, frame: dict[str, Any], domains: Domains, scale: Scale, device: torch.device, tuned: bool, seed: int = 0
) -> Measured:
    """Train some steps on one batch."""
    method = prepared_method(name, frame, device, tuned)
    optimizer = build_optimizer(method.network, OptimizerConfig(lr=1e-4))
    if not tuned:
        for group in optimizer.param_groups:
            group.update(fused=False, foreach=False)
    assert isinstance(domains.source, Domain)
    source = batch_of(domains.source, method.source_needs, scale, device)
    target = batch_of(domains.target, method.target_needs, scale, device)
    method.prepare(*(None if clip is None else itertools.repeat(clip, 2) for clip in (source, target)))
    if device.type == "cuda":
        torch.cuda.reset_peak_memory_stats(device)
    total, losses, start = scale.warm + scale.steps, [], 0.0
    for step in range(total):
        if step == scale.warm:
            synchronize(device)
            start = time.perf_counter()
        torch.manual_seed(1000 * seed + step)
        optimizer.zero_grad(set_to_none=True)
        with mixed_precision(device, tuned):
            terms = method.step(step, total, source, target).terms
            loss = torch.stack([term.float() for term in terms.values()]).sum()
        loss.backward()  # type: ignore[no-untyped-call]
        optimizer.step()
        method.after_step(step)
        losses.append(loss.detach())
    synchronize(device)
    seconds = (time.perf_counter() - start) / scale.steps
    peak = torch.cuda.max_memory_allocated(device) / 2**20 if device.type == "cuda" else 0.0
    return Measured(seconds, peak, float(torch.stack(losses[scale.warm :]).mean()))


def training_rows(domains: Domains, scale: Scale, device: torch.device) -> Iterator[tuple[str, Callable[[], str]]]:
    """A row for each network and method: its name, and the function that measures the rest."""

    def row(method: str, frame: dict[str, Any]) -> str:
        tuned = train(method, frame, domains, scale, device, tuned=True)
        plain, other = (train(method, frame, domains, scale, device, tuned=False, seed=seed) for seed in (0, 1))
        return (
            f"{1e3 * tuned.seconds:.0f} ms | {plain.seconds / tuned.seconds:.2f} | {tuned.peak:.0f} MiB "
            f"| {plain.peak / max(tuned.peak, 1):.2f} | {tuned.loss:.3f}; {plain.loss:.3f}, {other.loss:.3f}"
        )

    for network, frame in scale.networks.items():
        for method in METHODS:
            name = f"{method}, {network}, {scale.batch} + {scale.batch} clips of {scale.size[1]}x{scale.size[0]}"
            yield name, lambda method=method, frame=frame: row(method, frame)


def recipe_rows(domains: Domains, scale: Scale, device: torch.device) -> Iterator[tuple[str, Callable[[], str]]]:
    """The recipe of `--budget gpu`, from random weights. Each format has a row, since float32 may not fit."""
    plan = read_plans()["gpu"]["source"]
    recipe = preset("recipes", plan["adapted"]["preset"])
    options = recipe["method"] | {"anchor": 0.25}  # as after a vote, so that the averaged network runs too

    def row(config: TrainingConfig) -> str:
        gc.collect()  # what earlier rows allocated would count as memory of this one
        if device.type == "cuda":
            torch.cuda.reset_peak_memory_stats(device)
        torch.manual_seed(0)
        model = Network(**resolved_network({**plan["network"], **scale.student})).model.untrained()
        method = build_method(method_config(options), build_video_network(model, len(LABELS.classes)), LABELS.classes)
        taught = with_pseudo_labels(method, domains, replace(domains.target, taught=True), by_another=True)
        times = Times()
        trainer = Trainer(config, Runtime(device=str(device), log_every=1, figure_every=0), times)
        trainer.fit(method, taught)
        peak = torch.cuda.max_memory_allocated(device) / 2**20 if device.type == "cuda" else 0.0
        return (
            f"{1e3 * times.seconds_per_step(scale.warm):.0f} ms in {trainer.precision(method)['steps']} | "
            f"| {peak:.0f} MiB | | {np.mean(times.losses[scale.warm :]):.3f}"
        )

    for precision in ("fastest", "fp32"):
        training = recipe["training"] | {"steps": scale.warm + scale.steps, "precision": precision, **scale.training}
        height, width = training["crop"]
        name = f"adapted, {precision}, {training['batch']} + {training['batch']} crops of {width}x{height}"
        yield name, partial(row, TrainingConfig(**training))


def live(temporal: str, scale: Scale, device: torch.device, tuned: bool) -> float:
    """Seconds per frame of a live video, without decoding and without estimating optical flow."""
    size = (scale.size[0] * scale.stored, scale.size[1] * scale.stored)
    torch.manual_seed(0)
    config = VideoNetworkConfig.model_validate({"frame": LITE0, "temporal": temporal})
    network: VideoNetwork = build_video_network(config, len(LABELS.classes)).eval().to(device)
    if not tuned:
        network.to(memory_format=torch.contiguous_format)  # type: ignore[call-overload]
    frame = torch.rand(1, 3, *size, device=device)
    still = OpticalFlow(torch.zeros(1, 2, *size), torch.ones(1, 1, *size, dtype=torch.bool)).to(device)
    state, start = network.stream(), 0.0
    with torch.inference_mode(), mixed_precision(device, tuned):
        for k in range(scale.warm + scale.frames):
            if k == scale.warm:
                synchronize(device)
                start = time.perf_counter()
            state.step(frame, still)
    synchronize(device)
    return (time.perf_counter() - start) / scale.frames


def other_rows(domains: Domains, scale: Scale, device: torch.device) -> Iterator[tuple[str, Callable[[], str]]]:
    """Live video, training from files, and optical flow."""
    size = f"{scale.size[1] * scale.stored}x{scale.size[0] * scale.stored}"

    def streamed(temporal: str) -> str:
        tuned, plain = (live(temporal, scale, device, form) for form in (True, False))
        return f"{1 / tuned:.1f} frames/s | {plain / tuned:.2f} | | |"

    for temporal, name in (("none", "lite0"), ("fusion", "lite0 with fusion")):
        yield f"{name}, live video of {size}", lambda temporal=temporal: streamed(temporal)  # type: ignore[misc]

    def busy() -> str:
        alone = train("supervised", LITE0, domains, scale, device, tuned=True).seconds
        times = Times()
        method = prepared_method("supervised", LITE0, device)
        precision: Literal["bf16", "fp32"] = "bf16" if device.type == "cuda" else "fp32"
        config = TrainingConfig(steps=scale.warm + scale.steps, batch=scale.batch, precision=precision)
        runtime = Runtime(device=str(device), workers=scale.workers, log_every=1, figure_every=0)
        Trainer(config, runtime, times).fit(method, domains._replace(class_pixels=(1,) * len(LABELS.classes)))
        step = times.seconds_per_step(scale.warm)
        return f"{1e3 * step:.0f} ms | {alone / step:.2f} (share of a step that is not waiting) | | |"

    yield f"supervised, lite0, read from JPEG files of {size}", busy

    def pairs(estimate: Callable[[], object]) -> str:
        estimate()
        start = time.perf_counter()
        for _ in range(3):
            estimate()
        return f"{3 / (time.perf_counter() - start):.1f} pairs/s | | | |"

    images = [np.random.default_rng(k).integers(0, 255, (*scale.size, 3), np.uint8) for k in range(2)]

    def raft() -> str:
        from torchvision.models.optical_flow import raft_large

        network = raft_large(weights=None).eval().to(device)  # untrained: the weights do not change the time
        first, second = (torch.rand(1, 3, *(max(128, n) for n in scale.size), device=device) for _ in range(2))

        def estimate() -> None:
            with torch.inference_mode():
                network(first, second)[-1].cpu()

        return pairs(estimate)

    yield f"optical flow, RAFT large, {scale.size[1]}x{scale.size[0]}", raft
    dis = build_estimator(OpticalFlowConfig(estimator="dis"))
    yield f"optical flow, DIS on the CPU, {scale.size[1]}x{scale.size[0]}", lambda: pairs(lambda: dis.estimate(*images))


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure everything that fits into the time, and print each row when it is known."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=8.0, help="no row is begun after these; default: 8")
    parser.add_argument("--device", help="default: the GPU")
    parser.add_argument("--toy", action="store_true", help="run everything once at a tiny size")
    options = parser.parse_args(arguments)
    if options.device is None and not options.toy and not torch.cuda.is_available():
        print("benchmarks.speed.gpu: torch finds no GPU; --toy runs the same code on a CPU", file=sys.stderr)
        return 2
    device, scale, end = choose_device(options.device), TOY if options.toy else FULL, 60 * options.minutes
    start, left_out = time.perf_counter(), []
    print(f"{device_name(device)}, torch {torch.__version__}\n")
    print("| what | tuned | plain / tuned | memory | plain / tuned | loss: tuned; plain, plain with another seed |")
    print("|---|---:|---:|---:|---:|---|", flush=True)
    with tempfile.TemporaryDirectory() as name:
        folders = [Path(name, look) for look in ("plain", "camera")]
        for folder in folders:
            folder.mkdir()
        source, target = (rendered_domain(folder, folder.name, scale) for folder in folders)
        domains = Domains(source, target)
        groups = (rows(domains, scale, device) for rows in (recipe_rows, other_rows, training_rows))
        for what, measure in itertools.chain.from_iterable(groups):
            if time.perf_counter() - start > end:
                left_out.append(what)
                continue
            try:
                print(f"| {what} | {measure()} |", flush=True)
            except torch.OutOfMemoryError:
                print(f"| {what} | out of memory | | | | |", flush=True)
    if left_out:
        print(f"\nnot measured within {options.minutes:g} minutes: {'; '.join(left_out)}")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
