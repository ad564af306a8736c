"""`crossfade adapt` in seconds: tiny frames, a few steps, and a tiny random transformer as the teacher's encoder."""

from dataclasses import replace

import cv2
import numpy as np
import yaml
from helpers.tiny_sam import tiny_sam
from helpers.tiny_siglip import tiny_siglip

from crossfade.core.yaml_files import parse
from crossfade.datasets.street import towns
from crossfade.media.video.writer import FAST_CODEC, VideoWriter
from crossfade.pipeline.adaptation import compare, config, page, settings, start, steps
from crossfade.pipeline.config import presets
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.presets import merged, preset, read_presets
from crossfade.pipeline.config.students import DETAILED, FROZEN, LITE, MEMORY_RECIPE, STUDENTS, TUNED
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


def small_experiment(name):
    raw = parse(experiment_text(name))
    pair = raw["pairs"]["street_footage"]
    source = raw["data_sets"][pair["source"]]
    pair["size"] = source["size"] = raw["adaptation"]["crop"] = [48, 64]
    source["splits"]["train"]["videos"] = 3
    raw["recipes"]["dinov2_stcl"]["training"] = {"steps": 4}
    raw["teachers"]["dinov2"] |= TEACHER
    return yaml.safe_dump(raw, sort_keys=False)


def small_preset(section, name):
    if name == MEMORY_RECIPE:
        return preset(section, name) | {"method": {"steps": 2, "clips": 2}}
    return preset(section, name)


def small_presets():
    small = {"any_classes": {"teacher": {"encoder": TEACHER["encoder"]}}, "other_library": {"training": {"steps": 4}}}
    return merged(read_presets(), {"adapt": small})


def small_model(name, **given):
    """A model by its name; street-lite0 as if it had been made for tiny frames."""
    model = load_named_model(name, **given)
    return replace(model, size=(36, 48)) if name == "street-lite0" else model


def make_small(patch):
    """Until the patch ends, adaptations are small."""
    patch.setattr(config, "experiment_text", small_experiment)
    patch.setattr(settings, "read_presets", small_presets)
    patch.setattr(settings, "TEACHER_PIXELS", (48 * 64, 96 * 128))
    patch.setattr(compare, "MAX_HELD_OUT_FRAMES", 3)
    patch.setattr(start, "load_named_model", small_model)
    patch.setattr(steps, "TIMED_STEPS", 2)
    patch.setattr(towns, "SIZE", (48, 64))
    patch.setattr(settings, "preset", small_preset)
    patch.setattr(Helper, "folder", lambda self, name, root: tiny_siglip() if self.option == "names" else tiny_sam())
    patch.setattr(sources, "MIN_RESEMBLANCE", -1.0)  # random features say nothing about the scene
    for name, encoder in ((DETAILED, "test_vit"), (FROZEN, "test_vit"), (LITE, "test_efficientnet")):
        network = {**STUDENTS[name].network, "encoder": encoder, "pretrained": False}
        patch.setitem(STUDENTS, name, STUDENTS[name]._replace(network=network))
    tuned = {**STUDENTS[TUNED].network, "encoder": "test_vit", "pretrained": False, "trained_blocks": 6}
    patch.setitem(STUDENTS, TUNED, STUDENTS[TUNED]._replace(network=tuned))
    patch.setattr(page, "BROWSER_CODEC", FAST_CODEC)


def make_distilled_small(patch):
    """Until the patch ends, the distilled model has a tiny random encoder, which needs no download."""
    tiny = {"networks": {"mobilenet": {"encoder": "test_efficientnet", "pretrained": False, "channels": 8}}}
    patch.setattr(presets, "read_presets", lambda: merged(read_presets(), tiny))


def finished_steps(out):
    """When each step of an adaptation has last finished, without the copies that a source model passes through."""
    notes = [out / ".work" / step / "inputs.json" for step in ("footage", "source", "teacher", "labels")]
    notes += [out / ".work" / step / "run.json" for step in ("student", "memory")]
    return {note.parent.name: note.stat().st_mtime_ns for note in notes if note.is_file()}


def write_pan(path, frames):
    """A video of a pan over a smooth random picture, at 12 frames a second."""
    wide = np.random.default_rng(0).integers(0, 255, (5, 24), np.uint8)
    wide = cv2.resize(wide, (96 * 6, 72), interpolation=cv2.INTER_CUBIC)
    with VideoWriter(path, 12.0) as writer:
        for t in range(frames):
            writer.add(np.repeat(wide[:, 3 * t : 3 * t + 96, None], 3, 2))
