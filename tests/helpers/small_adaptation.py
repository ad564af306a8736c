"""`crossfade adapt` in seconds: tiny frames, a few steps, and a tiny random transformer as the teacher's encoder."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
from helpers.tiny_sam import tiny_sam
from helpers.tiny_siglip import tiny_siglip

from crossfade.datasets.street import towns
from crossfade.media.video.writer import FAST_CODEC, VideoWriter
from crossfade.pipeline import in_process
from crossfade.pipeline.adaptation import compare, page, plan, sizes, start
from crossfade.pipeline.adaptation.plan import read_plans
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.named_models import load_named_model
from crossfade.teachers import sources
from crossfade.teachers.published import Helper

TEACHER = {
    "kind": "foundation",
    "encoder": "test_vit",
    "pretrained": False,
    "size": [48, 64],
    "source_frames": 3,
    "frames": 4,
    "head": {"source_steps": 3, "target_steps": 2, "batch": 16},
}
VIT, CNN = ({"encoder": name, "pretrained": False} for name in ("test_vit", "test_efficientnet"))
SMALL = {
    "always": {
        "size": [48, 64],
        "streets": {"size": [48, 64], "splits": {"train": {"videos": 3}}},
        "teacher": TEACHER,
        "memory": {"method": {"steps": 2, "clips": 2}},
        "distilled": {"network": CNN | {"channels": 8}},
    },
    "recipes": {
        "source": {"network": VIT | {"trained_blocks": 6}},
        "names": {"network": VIT},
        "model": {"network": CNN, "adapted": {"training": {"steps": 4, "crop": [48, 64]}}},
    },
    "cases": {"other_library": {"adapted": {"training": {"steps": 4}}}},
}
"""What changes in plans.yaml."""

PARTS = {
    "footage": "data/footage",
    "source": "data/source",
    "teacher": "pretrained/own/seed-0/dinov2.teacher",
    "uncorrected": "checkpoints/uncorrected/own/dinov2-0",
    "cache": "checkpoints/predictions",
    **{name: f"models/own/{name}/seed-0" for name in ("control", "adapted", "distilled", "memory")},
}
OF_NETWORK = {"pretrained": "{}", "candidates": "dinov2.{}.candidates", "labels": "dinov2.{}.labels"}


def part(out, name):
    """The folder in which a stage of a result writes."""
    artifacts = Path(out) / "artifacts"
    if name in PARTS:
        return artifacts / PARTS[name]
    network = "dinov2_small" if "dinov2_small" in (Path(out) / "params.yaml").read_text() else "student"
    return artifacts / "pretrained/own/seed-0" / OF_NETWORK[name].format(network)


def small_model(name, **given):
    """A model by its name; street-lite0 as if it had been made for tiny frames."""
    model = load_named_model(name, **given)
    return replace(model, size=(36, 48)) if name == "street-lite0" else model


def change_plans(patch, changes):
    """Until the patch ends, plans.yaml has further changes."""
    changed = merged(plan.read_plans(), changes)
    patch.setattr(plan, "read_plans", lambda: plan._plain(changed))


def make_small(patch, whole=False):
    """Until the patch ends, adaptations are small. Unless they are `whole`, they skip DVC, the scores and the table."""
    patch.setattr(plan, "read_plans", read_plans)
    change_plans(patch, SMALL)
    patch.setattr(sizes, "TEACHER_PIXELS", (48 * 64, 96 * 128))
    patch.setattr(compare, "MAX_HELD_OUT_FRAMES", 3)
    patch.setattr(start, "load_named_model", small_model)
    patch.setattr(towns, "SIZE", (48, 64))
    patch.setattr(Helper, "folder", lambda self, name, root: tiny_siglip() if self.option == "names" else tiny_sam())
    patch.setattr(sources, "MIN_RESEMBLANCE", -1.0)  # random features say nothing about the scene
    patch.setattr(page, "BROWSER_CODEC", FAST_CODEC)
    if not whole:
        patch.setattr(in_process, "entered_into_graph", lambda *_: nullcontext([]))
        patch.setattr(in_process, "score", lambda *_, **__: "not scored")
        patch.setattr(in_process, "compare_pair", lambda workspace, params, pair: workspace.report(pair))
        patch.setattr(in_process, "record_report", lambda *_: None)


def finished_steps(out):
    """When each step of an adaptation has last finished, without the copies that a source model passes through."""
    notes = {step: part(out, step) / "manifest.parquet" for step in ("footage", "source")}
    notes |= {step: part(out, step) / "inputs.json" for step in ("teacher", "labels")}
    notes |= {step: part(out, step) / "run.json" for step in ("adapted", "memory")}
    return {step: note.stat().st_mtime_ns for step, note in notes.items() if note.is_file()}


def write_pan(path, frames):
    """A video of a pan over a smooth random picture, at 12 frames a second."""
    wide = np.random.default_rng(0).integers(0, 255, (5, 24), np.uint8)
    wide = cv2.resize(wide, (96 * 6, 72), interpolation=cv2.INTER_CUBIC)
    with VideoWriter(path, 12.0) as writer:
        for t in range(frames):
            writer.add(np.repeat(wide[:, 3 * t : 3 * t + 96, None], 3, 2))
