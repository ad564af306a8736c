"""A video of colored squares, and a tiny head on a frozen transformer with a memory for it."""

import cv2
import numpy as np
import torch
from helpers.toy_video import COLORS, SPACE

from crossfade.data.clip import Clip
from crossfade.methods import build_method
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.training.optim import OptimizerConfig, build_optimizer, set_learning_rate

SIZE, SPEED = (96, 128), 4


def squares(count, seed=0):
    """Frames of a camera that pans over textured squares of three colors, and their classes."""
    rng = np.random.default_rng(seed)
    classes = np.kron(rng.integers(0, 3, (3, 10)), np.ones((32, 32), int))
    texture = cv2.resize(rng.uniform(0, 90, (24, 80)), classes.shape[::-1])
    world = (160 * np.eye(3)[classes] + texture[..., None]).astype(np.uint8)
    seen = [np.s_[:, SPEED * k : SPEED * k + SIZE[1]] for k in range(count)]
    return [world[part].copy() for part in seen], np.stack([classes[part] for part in seen])


def as_clip(frames, name, labels=None):
    return Clip(torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2)[None] / 255, labels, {}, (name,))


def labeled():
    for seed in range(10, 18):
        frames, classes = squares(1, seed)
        yield as_clip(frames, str(seed), torch.from_numpy(classes)[None])


def train(method, source, target):
    """Follow a method's schedule as the trainer does, on clips in memory."""
    method.prepare(source, target)
    steps, lr, warmup = method.schedule
    config = OptimizerConfig(lr=lr, head_multiplier=1.0, warmup=warmup, power=1.0)
    optimizer = build_optimizer(method.network, config)
    for step in range(steps):
        set_learning_rate(optimizer, config, step, steps)
        optimizer.zero_grad()
        sum(method.step(step, steps, None, None).terms.values()).backward()
        optimizer.step()
    method.finish(None, None)


def remembering_model(carriers=("davss", "tmanet", "dtern"), patches=False, **options):
    torch.manual_seed(0)
    frame = {"kind": "frozen_vit", "encoder": "test_vit", "pretrained": False, "channels": 32}
    temporal = {"kind": "memory", "carriers": list(carriers), "patches": patches, "interval": 6}
    config = VideoNetworkConfig(frame=frame, temporal=temporal)
    network = build_video_network(config, len(SPACE.classes))
    train(build_method("frozen_head", network.without_memory(), SPACE.classes, steps=60, lr=0.02), labeled(), None)
    method = build_method("memory", network, SPACE.classes, **{"steps": 20} | options)
    clips = [as_clip(squares(4, seed)[0], str(seed)) for seed in (20, 21, 22)]
    train(method, method.source_needs and labeled(), clips)
    return Model(network.eval(), SIZE, SPACE.name, SPACE.classes, COLORS, {"model": config.model_dump()})
