"""Runs crossfade on a stand-in for a GPU and writes the results as JSON: `python on_second_device.py FOLDER PART …`.

The stand-in computes on the CPU, refuses what CUDA refuses, and counts the operations for which the host would wait
and those that copy to the device. It stays registered with torch, so the tests start this file as a program.
"""

import json
import sys
import threading
import traceback
from collections import Counter
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import torch
import yaml
from helpers import simulated_gpu, toy_lines
from helpers.small_adaptation import make_small, write_pan
from helpers.toy_network import TOY, ToyFrame, decide
from helpers.toy_towns import STREET, TOWNS
from torch import nn

import crossfade as cf
import crossfade.core.threads
from crossfade.core.device import deterministic_algorithms
from crossfade.core.errors import UserError
from crossfade.data.dataset import Domain
from crossfade.inference.export import export
from crossfade.inference.stream import Segmenter, segment
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import build_estimator
from crossfade.media.video.reader import open_frames
from crossfade.methods import METHODS, build_method, method_config
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frozen.precision import Precision
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers import refine
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, with_pseudo_labels
from crossfade.training.trainer import Trainer

STEPS = 6
COUNTED = 3, 5
"""The first counted step, by which every frame has been drawn, and the one after the last. There are two because some
recipes alternate between two kinds of step, and the last step is left out because it logs the losses."""
SIZE = [64, 128]
"""The smallest frames that the light network of DAVSS takes."""


def recipes():
    """Return the temporal module, the method's options and the training's options of every case, by name."""
    temporal = {"stcl": "fusion", "tps": "fusion", "da_vsn": "fusion", "davss": "davss"}
    cases = {name: (temporal.get(name, "none"), method_config({"name": name}), {}) for name in METHODS}
    del cases["frozen_head"], cases["memory"]  # which need a transformer, and run in `from_classes`
    cases["temporal_only"] = "residual", cases["temporal_only"][1], {}
    method = check_params(experiment_text("footage")).recipes["dinov2_stcl"].method
    for module in ("none", "fusion"):
        cases[f"dinov2_stcl ({module})"] = module, method, {"crop": (32, 64), "balanced_crop": True}
    stcl = {
        "labels": {"over_optical_flow": "agreement", "mirror": 1.0},
        "alignment": {"kind": "prototype", "centroid_weights": "entropy"},
        "guards": {"collapse": {}},
        "target_style": {},
        "masked": {},
        "augment": "legacy_wrap",
        "self_training": 1.0,
        "temporal_weight": 0.1,
    }
    cases["stcl, other options"] = "fusion", method_config({"name": "stcl", **stcl}), {}
    cases["pixmatch, CutMix"] = "none", method_config({"name": "pixmatch", "perturbation": "fourier_cutmix"}), {}
    taught = {"name": "mean_teacher", "teacher": {"kind": "pseudo_labels", "name": "a"}, "anchor": 0.2, "recolor": 0.5}
    cases["mean_teacher, renewing"] = "none", method_config(taught), {"crop": (32, 64), "keep_aspect": True}
    return cases


def toy_pair(folder):
    """Render two tiny data sets with exact optical flow, and return them as a domain pair."""
    clips = {"train": {"videos": 1, "frames": 6}, "val": {"videos": 1, "frames": 3}}
    raw = TOWNS | {
        "pairs": {"town": TOWNS["pairs"]["town"] | {"size": SIZE}},
        "data_sets": {look: STREET | {"look": look, "splits": clips} for look in ("plain", "camera")},
        "optical_flow": {look: {"estimator": "exact"} for look in ("plain", "camera")},
        "recipes": {"plain": {"network": "small", "method": {"name": "supervised"}}},
    }
    (folder / "params.yaml").write_text(yaml.safe_dump(raw), encoding="utf-8")
    return DomainPair.open(Workspace(folder), "town")


def toy_method(pair, temporal, config):
    """Return a method around a toy network that is confident enough to give pseudo-labels, and its domains."""
    torch.manual_seed(0)
    frame = ToyFrame(len(pair.classes))
    decide(frame, torch.rand(4, 3, 24, 32))
    with torch.no_grad():
        frame.classifier.weight *= 6
        frame.classifier.bias *= 6
    if config.name == "temporal_only":
        frame = FrozenViT(FrozenViTConfig(encoder="test_vit", pretrained=False, channels=16), len(pair.classes))
    module = build_temporal_module(TemporalModuleConfig(kind=temporal, **TOY.get(temporal, {})), frame, 11)
    if hasattr(config, "batch_norm"):
        config = config.model_copy(update={"batch_norm": config.batch_norm.model_copy(update={"batches": 1})})
    method = build_method(config, VideoNetwork(frame, module), pair.classes)
    domains = Domains(pair.source, pair.target, pair.class_pixels)
    if config.has_pseudo_labels:  # true labels stand in for those of a teacher
        domains = with_pseudo_labels(method, domains, replace(pair.labeled_target, taught=True), True)
    return method, domains


def train(pair, case, device, counted, **options):
    """Train a case; return its losses and, by kind, what `counted` saw in an average step."""
    temporal, config, training = case
    method, domains = toy_method(pair, temporal, config)
    step, losses, marks = method.step, [], []
    with counted() as seen:

        def watched(*arguments, **named):
            output = step(*arguments, **named)
            losses.append(sum(term.detach().float() for term in output.terms.values()))
            return output

        after = method.after_step
        method.step = watched
        method.after_step = lambda k: (after(k), marks.append({kind: Counter(c) for kind, c in seen.items()}))
        runtime = Runtime(device=device, figure_every=0)
        Trainer(TrainingConfig(steps=STEPS, batch=2, **training, **options), runtime).fit(method, domains)
    found = {"losses": [float(loss) for loss in losses]}
    for kind in ("wait", "upload") if marks else ():
        before, after = (marks[k - 1].get(kind, Counter()) for k in COUNTED)
        found[kind] = {" ".join(key): n / (COUNTED[1] - COUNTED[0]) for key, n in (after - before).items()}
    return found | {kind: sorted(" ".join(key) for key in seen[kind]) for kind in ("float64", "nondeterministic")}


PROBES = {
    "arithmetic": (lambda x: (x * torch.tensor(2.0) + 1) % 2, "float32"),
    "mixed devices": (lambda x: x + torch.ones(2), "same device"),
    "mixed list": (lambda x: torch.stack([x.sum(), torch.tensor(1.0)]), "same device"),
    "index into the host": (lambda x: torch.ones(2)[x.long()], "same device"),
    "numpy": (lambda x: x.numpy(), "to numpy"),
    "generator": (lambda x: x.uniform_(generator=torch.Generator()), "generator of the CPU"),
    "product of integers": (lambda x: x.long() @ x.long(), "not implemented"),
    "item": (lambda x: x * x.sum().item(), "float32 wait"),
    "download": (lambda x: x.cpu(), "float32 wait"),
    "mask": (lambda x: x[x > 0], "float32 wait"),
    "upload": (lambda x: x.new_tensor([1.0]), "float32 upload"),
    "index from the host": (lambda x: x[torch.tensor([0])], "float32 upload"),
    "double": (lambda x: x.double().float(), "float32 float64"),
    "cumsum": (lambda x: x.cumsum(0), "float32 nondeterministic"),
    "deterministic cumsum": (deterministic_algorithms(True)(lambda x: x.cumsum(0)), "deterministic implementation"),
    "autocast down": (lambda x: x @ x, "bfloat16"),
    "autocast up": (lambda x: (x @ x).softmax(0), "float32"),
    "autocast to the widest": (lambda x: x[0].dot(x[0].bfloat16()), "float32"),
    "unsafe to autocast": (lambda x: nn.functional.binary_cross_entropy(x, x), "unsafe to autocast"),
}
"""Functions of a matrix under autocast, with the type of the result and the counted events, or words of the error."""


def probes(folder, device, counted):
    """Return what the stand-in makes of each of `PROBES`."""
    found = {}
    for name, (probe, _) in PROBES.items():
        with counted() as seen, torch.autocast(device, torch.bfloat16):
            try:
                kind = str(probe(torch.ones(2, 2, device=device)).dtype).removeprefix("torch.")
                found[name] = {"outcome": " ".join([kind, *seen])}
            except (RuntimeError, TypeError) as error:
                found[name] = {"error": str(error)}
    return found


def methods(folder, device, counted):
    """Train every case."""
    pair = toy_pair(folder)
    return {name: train(pair, case, device, counted) for name, case in recipes().items()}


def bf16(folder, device, counted):
    """Train `stcl` under CUDA's rules for autocast."""
    return train(toy_pair(folder), recipes()["stcl"], device, counted, precision="bf16")["losses"]


@contextmanager
def gpu_with(**formats):
    """Let the stand-in pass for a GPU that is fastest in some formats; yields the types that convolutions give."""
    types = set()

    def note(module, _, output):
        if isinstance(module, nn.Conv2d):
            types.add(str(output.dtype).removeprefix("torch."))

    with pytest.MonkeyPatch.context() as patch, nn.modules.module.register_module_forward_hook(note):
        patch.setattr(Precision, "fastest", lambda _: Precision(**formats))
        yield types


SGD = {"name": "sgd", "lr": 0.0003, "warmup": 0}
"""An optimizer whose steps, unlike Adam's, show whether the gradients have their true size."""


def fp16(folder, device, counted):
    """Train as on a T4: some methods, and a resumed training whose steps overflow."""
    pair, found, scalers, scaler = toy_pair(folder), {}, [], torch.GradScaler

    def starting_at(scale):
        return lambda *given, **named: scalers.append(scaler(*given, **named, init_scale=scale)) or scalers[-1]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(torch, "GradScaler", starting_at(256.0))
        for name in ("supervised", "self_training", "stcl", "da_vsn"):
            with gpu_with(fp16=True) as types:
                losses = train(pair, recipes()[name], device, counted, precision="fastest", optimizer=SGD)["losses"]
            found[name] = {"losses": losses, "fp16": "float16" in types}
        patch.setattr(torch, "GradScaler", starting_at(2.0**60))
        with gpu_with(fp16=True):
            found["resumed"] = resumed(folder, device, counted, "fastest")
        found["scales"] = [each.get_scale() for each in scalers[-2:]]
    return found


def with_detail_in_fp16(folder, device, counted):
    """Run `with_detail` as on a T4."""
    (folder / "t4").mkdir()
    with gpu_with(fp16=True):
        return with_detail(folder / "t4", device, counted)


def predicted_in_16_bits(folder, device, counted):
    """Segment frames with a transformer; return the types, the notes and the confidences for each GPU and runtime."""
    torch.manual_seed(0)
    model, found = cf.load_model("tiny-random"), {}
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    config = VideoNetworkConfig(frame=frame, temporal={"kind": "fusion"})
    model = replace(model, network=build_video_network(config, len(model.classes)), size=(32, 64))
    domain = toy_pair(folder).evaluation
    for name, runtime in (("bf16", None), ("fp16", None), ("bf16", "torch")):
        with gpu_with(**{name: True}) as types:
            segmenter = Segmenter(model, device, runtime=runtime, confidence=True, overlap=True)
            *_, last = segmenter(domain.image(domain.videos[0], k) for k in range(2))
        found[runtime or name] = {"types": [*types], "notes": segmenter.notes, "confidence": last.confidence.tolist()}
    return found


def resumed(folder, device, counted, precision="fp32"):
    """Return the weights' hash after an uninterrupted training of `stcl`, and after one that was resumed."""
    pair, hashes = toy_pair(folder), []
    temporal, config, _ = recipes()["stcl, other options"]
    training = TrainingConfig(steps=3, batch=2, crop=(32, 64), precision=precision)
    trainer = Trainer(training, Runtime(device=device, checkpoint_every=2))
    for _ in range(2):
        method, domains = toy_method(pair, temporal, config)
        first = trainer.fit(method, domains, checkpoints=folder / precision)
        hashes.append([first, module_hash(method.deployed())])
        max((folder / precision).glob("*.ckpt")).unlink()
    return hashes


def deterministic(folder, device, counted):
    """Return the error of each training with `deterministic: true`, or None, and whether it changed weights."""
    pair, found = toy_pair(folder), {}
    frames = {
        "psp": {"kind": "psp", "encoder": "test_resnet", "pretrained": False},
        "vit": {"kind": "segformer", "encoder": "test_vit", "pretrained": False, "channels": 8},
    }
    for name in ("stcl", "etc", "davss", *frames):
        method, domains = toy_method(pair, *recipes()["supervised" if name in frames else name][:2])
        if name in frames:
            network = build_video_network(VideoNetworkConfig(frame=frames[name]), len(pair.classes))
            method = build_method("supervised", network, pair.classes)
        before = module_hash(method.network)
        config = TrainingConfig(steps=1 if name == "stcl" else 100, batch=2, deterministic=True)
        with counted() as seen:
            try:
                Trainer(config, Runtime(device=device)).fit(method, domains)
                error = None
            except UserError as refusal:
                error = str(refusal)
        trained = module_hash(method.network) != before
        found[name] = {"error": error, "trained": trained, "met": len(seen["nondeterministic"])}
    return found


def inference(folder, device, counted):
    """Evaluate a model, segment a video with it, and estimate optical flow with RAFT."""
    from torchvision.models.optical_flow import raft_small

    pair, model = toy_pair(folder), cf.load_model("street-lite0")
    model = replace(model, size=(64, 96))
    frames = [pair.evaluation.image(pair.evaluation.videos[0], k) for k in range(3)]
    torch.manual_seed(0)
    torch.save(raft_small().state_dict(), folder / "raft.pt")
    raft = build_estimator(OpticalFlowConfig(estimator="raft", weights=str(folder / "raft.pt")), device)
    network = toy_method(pair, *recipes()["stcl"][:2])[0].network
    with counted() as seen:
        scores = cf.evaluate(network, pair.evaluation, device=device, steady=True).metrics
        predicted = [frame.labels.tolist() for frame in cf.predict(model, frames, device=device, steady=True)]
        flow = raft.estimate(*frames[:2])
    return {
        "miou": scores["miou"],
        "labels": predicted,
        "flow": float(abs(flow).mean()),
        "float64": sorted(" ".join(key) for key in seen["float64"]),
    }


def exported(folder, device, counted):
    """Export a model that was left on the device."""
    model = cf.load_model("tiny-random")
    model.network.to(device)
    difference = export(model, "onnx", folder / "left.onnx", labels=True).difference
    return {"difference": difference, "has_moved": next(model.network.parameters()).is_cpu}


def adapt(folder, device, counted):
    """Run `cf.adapt`; return whether the weights changed, and the threads that read the student's clips."""
    write_pan(folder / "drive.mp4", 36)
    threads, read = set(), Domain.image

    def watched(self, video, k):
        threads.add(threading.current_thread().name)
        return read(self, video, k)

    with pytest.MonkeyPatch.context() as patch, counted() as seen:
        make_small(patch)
        patch.setattr(Domain, "image", watched)
        module = nn.Sequential(nn.Conv2d(3, 8, 3, padding=1), nn.BatchNorm2d(8), nn.ReLU(), nn.Conv2d(8, 3, 1))
        adapted = cf.adapt(
            module, folder / "drive.mp4", out=folder / "adapted", classes=["road", "car", "sky"], size=(48, 64),
            device=device, steps=2, force=True,
        )  # fmt: skip
    return {
        "changed": module_hash(adapted.model) != module_hash(module),
        "threads": sorted(threads),
        "float64": sorted(" ".join(key) for key in seen["float64"]),
    }


def from_classes(folder, device, counted):
    """Run `cf.adapt` without a source model; return the classes of the result and what they were learned from."""
    write_pan(folder / "dive.mp4", 36)
    with pytest.MonkeyPatch.context() as patch, counted() as seen:
        make_small(patch)
        adapted = cf.adapt(folder / "dive.mp4", out=folder / "new", classes=["water", "fish"], device=device, steps=2)
    learned_from = cf.load_model(folder / "new/models/teacher").description["learned_from"]
    return {"classes": adapted.model.classes, "learned_from": learned_from, "float64": len(seen["float64"])}


def with_detail(folder, device, counted):
    """Run `cf.adapt` with a source, in two threads.

    Returns where the pseudo-labels got their edges, and how many frames the memory carries by default and if asked.
    """
    refined, snap = set(), refine.snapped_to_edges

    def watched(scores, *more):
        refined.add((scores.device.type, threading.current_thread().name.partition("_")[0]))
        return snap(scores, *more)

    toy_lines.write_pan(folder / "lines.mp4", (96, 128))
    toy_lines.write_source(folder / "sim", (96, 128))
    with pytest.MonkeyPatch.context() as patch, counted() as seen:
        make_small(patch)
        patch.setattr(refine, "snapped_to_edges", watched)
        patch.setattr(crossfade.core.threads, "most_workers", lambda: 2)
        given = {"classes": toy_lines.CLASSES, "source": folder / "sim", "device": device, "steps": 2}
        model = cf.load_model(cf.adapt(folder / "lines.mp4", out=folder / "fine", memory=True, **given).report.memory)
        carried = [
            sum(frame.is_carried for frame in segment(each, open_frames(folder / "lines.mp4"), device))
            for each in (model, model.with_interval(12))
        ]
    return {"kind": model.config.frame.kind, "carried": carried, "float64": len(seen["float64"]), "edges": [*refined]}


def main(folder, *parts):
    """Run the parts, and write the result of each, or its traceback, to FOLDER/PART.json.

    The names of all operations that ran on the device go into a file named after the first part.
    """
    device = simulated_gpu.install()
    for part in parts:
        try:
            found = {"result": globals()[part](Path(folder), device, simulated_gpu.counted)}
        except Exception:  # the test of this part fails with it, and the other parts still run
            found = {"traceback": traceback.format_exc()}
        Path(folder, f"{part}.json").write_text(json.dumps(found), encoding="utf-8")
    Path(folder, f"{parts[0]}.operations").write_text("\n".join(simulated_gpu.OPERATIONS), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
