"""`crossfade adapt` in about a second, for tests that repeat it often."""

from pathlib import Path

import cv2
import numpy as np
import torch
from helpers.small_adaptation import change_plans, make_small
from torch.optim.swa_utils import update_bn

from crossfade.core.files import write_png
from crossfade.data.label_space import load_label_space
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.pipeline.adaptation import page
from crossfade.pipeline.adaptation.adapt import adapt_footage
from crossfade.training.config import Runtime


def make_quick(patch):
    """Until the patch ends, adaptations are small, show two frames, and hold out a clip of each video of three."""
    make_small(patch)
    change_plans(patch, {"always": {"footage": {"validation": 0.34}}})
    patch.setattr(page, "VIDEO_FRAMES", 2)


def write_model(folder, seed=0):
    """Write a tiny random model with the classes of streets."""
    frame = FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=8, skip_channels=4)
    built, space = VideoNetworkConfig(frame=frame), load_label_space("cityscapes19")
    torch.manual_seed(seed)
    network = build_video_network(built, len(space.classes))
    # With its initial BatchNorm statistics, the network would predict one class everywhere.
    update_bn([torch.from_numpy(np.stack(pan(0))).permute(0, 3, 1, 2) / 255], network.frame)
    save_model(Path(folder), network, built, space, (48, 64))


def pan(seed, count=12):
    """Frames of a pan over a smooth random picture."""
    wide = cv2.resize(np.random.default_rng(seed).integers(0, 255, (5, 24, 3), np.uint8), (96 * 6, 72))
    return [np.ascontiguousarray(wide[:, 3 * t : 3 * t + 96]) for t in range(count)]


def write_video(path, frames):
    """Write a video at 12 frames a second, or a folder of frames if the path has no suffix."""
    path = Path(path)
    if path.suffix:
        path.parent.mkdir(parents=True, exist_ok=True)
        with VideoWriter(path, 12.0) as writer:
            for frame in frames:
                writer.add(frame)
    else:
        for k, frame in enumerate(frames):
            write_png(path / f"{k:03d}.png", frame)


def adapt(folder, *videos, steps=1, **options):
    """Adapt the model `start` in a folder to videos there, by default drive.mp4, and write `adapted` there."""
    paths, runtime = [str(folder / video) for video in videos or ["drive.mp4"]], Runtime(device="cpu")
    model = str(folder / "start")
    return adapt_footage(paths, folder / "adapted", 3.0, 0, runtime, 0, True, model, steps=steps, **options)
