"""A training that takes a second, for tests that interrupt it."""

import multiprocessing
import os
import time
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import torch
from torch import nn

from crossfade.data.clip import ClipNeeds
from crossfade.data.dataset import Domain
from crossfade.data.label_space import LabelSpace
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.ema_teacher import update_ema
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.run import Run
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.optim import OptimizerConfig
from crossfade.training.trainer import Trainer

STEPS = 60


class ToyNetwork(FrameModel):
    def __init__(self):
        super().__init__()
        self.num_classes = 3
        self.body = nn.Sequential(nn.Conv2d(3, 8, 3, 2, 1), nn.BatchNorm2d(8), nn.ReLU())
        self.head = nn.Sequential(nn.Dropout2d(0.2), nn.Conv2d(8, 3, 1))

    channels = {2: 8}  # noqa: RUF012
    embedding_channels = 8

    def encode(self, image, edits=None):
        return {2: self.body(image)}

    def decode(self, features):
        return FrameOutput(self.head(features[2]), features, features[2])

    def parameter_groups(self):
        return {"encoder": list(self.body.parameters()), "head": list(self.head.parameters())}


class ToyMethod(Method):
    """Random augmentation, a teacher and a value kept from the step before: the state that resuming must restore."""

    def __init__(self, network):
        super().__init__(MethodConfig(name="toy"), network, ("a", "b", "c"))
        self.teacher = VideoNetwork(ToyNetwork(), NoMemory())
        self.teacher.load_state_dict(network.state_dict())
        self.before = torch.zeros(1)

    @property
    def source_needs(self):
        return ClipNeeds(labels=True)

    @property
    def target_needs(self):
        return None

    def step(self, step, total, source, target, draw=False):
        self.network.train()
        noisy = source.now + 0.1 * torch.randn_like(source.now)
        logits = self.network.frame(noisy).logits
        loss = nn.functional.cross_entropy(logits, source.labels_now[:, ::2, ::2])
        kept = (logits.mean() - self.before) ** 2
        self.before = logits.mean().detach().view(1)
        return StepOutput({"ce": loss, "kept": kept.squeeze()}, {"mean": self.before})

    def after_step(self, step):
        update_ema(self.teacher, self.network, 0.9, buffers=True)

    def state_dict(self):
        return {"teacher": self.teacher.state_dict(), "before": self.before}

    def load_state_dict(self, state):
        self.teacher.load_state_dict(state["teacher"])
        self.before = state["before"]

    @property
    def rule(self):
        return "last step"


class ToyDomain(Domain):
    """Twelve labeled frames of 16 by 16 pixels that are made when they are read."""

    def image(self, video, k):
        rng = np.random.default_rng(k)
        return (255 * rng.random((16, 16, 3)) * 0.7 + 40 * self.label_of(video, k)[..., None]).astype(np.uint8)

    def label_of(self, video, k):
        return np.random.default_rng(k).integers(0, 3, (8, 8), np.uint8).repeat(2, 0).repeat(2, 1)


class ToyPair:
    """A domain pair without a target, which `ToyMethod` does not need."""

    class_pixels = ()

    def __init__(self):
        frames = tuple(Frame(f"{k}.png", f"{k}-label.png", float(k)) for k in range(12))
        manifest = Manifest("toy", "toy", Path(), (Video("toy", "train", (16, 16), frames),))
        space = LabelSpace("toy", ("a", "b", "c"), np.zeros((3, 3), np.uint8), {})
        self.source = ToyDomain(manifest, None, space, (16, 16), ("train",))


def toy_method():
    torch.manual_seed(0)
    return ToyMethod(VideoNetwork(ToyNetwork(), NoMemory()))


def toy_run(place, config):
    """The pretraining of a network on a pair without frames, in a workspace."""
    pair = SimpleNamespace(
        name="toy",
        workspace=place,
        sides=(),
        config=SimpleNamespace(model_dump=dict, source="toy", target="toy", size=(16, 16)),
        source=SimpleNamespace(manifest=SimpleNamespace(videos=[SimpleNamespace(truth=None)])),
        facts=lambda reads_labels: {},
        class_pixels=(),
        label_space=LabelSpace("toy", ("a", "b", "c"), np.zeros((3, 3), np.uint8), {}),
    )
    network = VideoNetworkConfig(frame="deeplab")
    return Run("pretrain", pair, "tiny", "tiny", 0, network, MethodConfig(name="toy"), config, {})


def main(folder, out, pause=0.0, accumulate=2):
    torch.set_num_threads(1)
    config = TrainingConfig(
        steps=STEPS, batch=2, accumulate=accumulate, deterministic=True, optimizer=OptimizerConfig(lr=1e-2, warmup=5)
    )
    trainer = Trainer(config, Runtime(device="cpu", checkpoint_every=7, log_every=20, figure_every=0))
    method = toy_method()
    if pause:
        after = method.after_step
        method.after_step = lambda step: (after(step), time.sleep(pause))[0]
    first = trainer.fit(method, ToyPair(), seed=3, checkpoints=folder)
    state = {"network": method.network.state_dict(), "method": method.state_dict(), "resumed": first}
    torch.save(state, out.with_suffix(f".{trainer.accelerator.process_index}"))


def start(folder, out, **environment):
    """Start `main` in a process of its own, which is forked from one that has imported torch."""
    fresh = multiprocessing.get_context("forkserver")
    fresh.set_forkserver_preload(["crossfade.pipeline.train", "accelerate", "torch._dynamo"])
    process = fresh.Process(target=_main_with, args=(folder, out, environment))
    process.start()
    return process


def _main_with(folder, out, environment):
    os.environ.update(environment)
    main(folder, out, float(environment.get("PAUSE", "0")), int(environment.get("ACCUMULATE", "2")))
