"""What each part of the recipe `dinov2_stcl` adds on consecutive real video.

    python -m benchmarks.adapt_parts --camvid PATH --carla PATH --work FOLDER

The steps of `crossfade adapt` run on the first half of CamVid's validation clip, with one part changed at a time. The
teacher labels only five frames, so that optical flow has neighbors to carry their labels to. Models are scored on the
second half of the clip, and on the drives of `benchmarks.adapt`.
"""

import argparse
import copy
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Any

import crossfade as cf
from benchmarks.adapt import DRIVES, kept
from benchmarks.drives import (
    CLIP,
    Drive,
    add_arguments,
    as_teacher,
    find_drives,
    load_teacher,
    print_table,
    scores,
    steadiness,
)
from crossfade.adaptation.config import DEFAULT_MODEL, NO_SOURCE, AdaptConfig, updated
from crossfade.adaptation.steps import Work, fit_student, label, select_frames, teach
from crossfade.cli.command import run
from crossfade.methods.components.ema_teacher import update_ema
from crossfade.models.checkpoint_io import Model
from crossfade.models.starting_weights import network_with_weights
from crossfade.models.temporal import TemporalModuleConfig
from crossfade.teachers.features import VARIABLE
from crossfade.training.config import Runtime

STUDENTS: dict[str, dict[str, Any]] = {
    "whole": {},
    "no_source": {},
    "no_alignment": {"method": {"alignment": {"kind": "off"}}},
    "no_optical_flow": {"teacher": {"propagate": 0}},
    "fusion": {},
}
"""The options in which each student differs from the recipe. `no_source` is `--source none`: target frames are mixed
with each other. `fusion` has that temporal module, so that STCL mixes clips with their optical flow and aligns classes
over two frames."""
TEACHERS: dict[str, dict[str, Any]] = {
    "whole": {},
    "not_adapted": {"head": {"target_steps": 0}},
    "no_mixing": {"head": {"source_weight": 0.0}},
    "with_alignment": {"head": {"alignment": 0.01}},
}
"""The same for the teacher, which is adapted to the first half of each drive and scored on the second."""
KEY_FRAMES = 5


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--students", nargs="*", choices=STUDENTS, default=[*STUDENTS])
    parser.add_argument("--teachers", nargs="*", choices=TEACHERS, default=[*TEACHERS])
    options = parser.parse_args(words)
    drives, work = find_drives(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    found: dict[str, Any] = {}
    for name in options.students:
        found |= kept(work / f"student-{name}.json", partial(_student, name, drives, work))
    rows = [
        [
            name,
            *(f"{each['clip'][key]:.1f}" for key in ("miou", "tc")),
            *(f"{each['scores'][d]['miou']:.1f}" for d in DRIVES),
        ]
        for name, each in found.items()
    ]
    print_table(["student", "rest of the clip", "TC", *DRIVES], rows)
    teachers = {
        name: kept(work / f"teacher-{name}.json", partial(_teacher, name, drives, work)) for name in options.teachers
    }
    rows = [
        [name, *(f"{value:.1f}" for value in (*each.values(), mean(each.values())))] for name, each in teachers.items()
    ]
    print_table(["teacher", *DRIVES, "mean"], rows)
    return 0


def _student(name: str, drives: Mapping[str, Drive], work: Path) -> dict[str, Any]:
    """The scores of a student; of the whole recipe also without the interpolation, and those of the source model."""
    config, start = (
        AdaptConfig.of_recipe([str(drives[CLIP].first_half.linked(work / "frames" / CLIP))]),
        cf.load_model(DEFAULT_MODEL),
    )
    if name == "fusion":
        fused = start.config.model_copy(update={"temporal": TemporalModuleConfig(kind="fusion")})
        network = network_with_weights(fused, start).eval()
        start = replace(start, network=network, description=start.description | {"model": fused.model_dump()})
    share, changes = config.method.guards.start_share, STUDENTS[name]
    config = replace(
        config.for_model(start),
        teacher=updated(config.teacher, frames=KEY_FRAMES, **changes.get("teacher", {})),
        method=updated(config.method, guards={"start_share": 0.0}, **changes.get("method", {})),
    )
    config = config.with_data(NO_SOURCE if name == "no_source" else None, labels=None)
    place = Work(work / "parts" / name, 0, Runtime(device="cpu", track=False))
    frames = select_frames(config, place)
    labels = label(teach(frames, config, place), start, frames, config, place)
    trained = replace(start, network=fit_student(start, frames, labels, config, place), size=config.size)
    final = replace(trained, network=copy.deepcopy(trained.network))
    update_ema(final.network, start.network, 1.0 - share, buffers=True)  # as the method does after its last step
    models = {"source model": start, name: final, "no_interpolation": trained} if name == "whole" else {name: final}
    return {title: _scored(model, drives) for title, model in models.items()}


def _scored(model: Model, drives: Mapping[str, Drive]) -> dict[str, Any]:
    clip = steadiness(model, drives[CLIP].second_half, (False,))["plain"]
    return {"clip": clip, "scores": scores(as_teacher(model), {name: drives[name] for name in DRIVES})}


def _teacher(name: str, drives: Mapping[str, Drive], work: Path) -> dict[str, float]:
    found = {}
    for drive in DRIVES:
        config = AdaptConfig.of_recipe([str(drives[drive].first_half.linked(work / "frames" / drive))])
        config = replace(config, teacher=updated(config.teacher, **TEACHERS[name]))
        place = Work(work / "parts" / drive, 0, Runtime(device="cpu", track=False))
        teacher = load_teacher(teach(select_frames(config, place), config, place), work)
        found[drive] = scores(teacher, {drive: drives[drive]})[drive]["miou"]
    return found


if __name__ == "__main__":
    sys.exit(run(main, "error"))
