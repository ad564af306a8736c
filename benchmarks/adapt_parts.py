"""What keeps the student of the recipe `dinov2_stcl` from forgetting, on consecutive real video.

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
from typing import Any

import crossfade as cf
from benchmarks.adapt import DRIVES, kept
from benchmarks.drives import (
    CLIP,
    Drive,
    add_arguments,
    as_teacher,
    find_drives,
    print_table,
    scores,
    steadiness,
)
from crossfade.adaptation.config import DEFAULT_MODEL, updated
from crossfade.adaptation.settings import NO_SOURCE, Given, resolve
from crossfade.adaptation.start import Start
from crossfade.adaptation.steps import Work
from crossfade.cli.command import run
from crossfade.frozen.features import VARIABLE
from crossfade.methods.components.ema_teacher import update_ema
from crossfade.models.checkpoint_io import Model
from crossfade.training.config import Runtime

STUDENTS: dict[str, dict[str, Any]] = {
    "whole": {},
    "no_source": {},
    "no_optical_flow": {"propagate": 0},
}
"""The options of the teacher for each student. `no_source` is `--source none`: target frames are mixed with each
other."""
KEY_FRAMES = 5


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--students", nargs="*", choices=STUDENTS, default=[*STUDENTS])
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
    return 0


def _student(name: str, drives: Mapping[str, Drive], work: Path) -> dict[str, Any]:
    """The scores of a student; of the whole recipe also without the interpolation, and those of the source model."""
    start, video = cf.load_model(DEFAULT_MODEL), drives[CLIP].first_half.linked(work / "frames" / CLIP)
    source = NO_SOURCE if name == "no_source" else None
    config = resolve(Given([str(video)], Start.of(start, {}, None, source), start.size, source=source))
    share = config.method.guards.start_share
    config = replace(
        config,
        teacher=updated(config.teacher, frames=KEY_FRAMES, **STUDENTS[name]),
        method=updated(config.method, guards={"start_share": 0.0}),
    )
    place = Work(work / "parts" / name, config, start, 0, Runtime(device="cpu", track=False))
    place.prepare([video])
    place.teach()
    place.label()
    trained = replace(start, network=place.train().network, size=config.size)
    final = replace(trained, network=copy.deepcopy(trained.network))
    update_ema(final.network, start.network, 1.0 - share, buffers=True)  # as the method does after its last step
    models = {"source model": start, name: final, "no_interpolation": trained} if name == "whole" else {name: final}
    return {title: _scored(model, drives) for title, model in models.items()}


def _scored(model: Model, drives: Mapping[str, Drive]) -> dict[str, Any]:
    clip = steadiness(model, drives[CLIP].second_half, (False,))["plain"]
    return {"clip": clip, "scores": scores(as_teacher(model), {name: drives[name] for name in DRIVES})}


if __name__ == "__main__":
    sys.exit(run(main, "error"))
