"""The timing of the route from init to the scores, with a checkout whose commands only pretend."""

import numpy as np
import pytest

from benchmarks.domain_sets import LabeledSet
from benchmarks.speed.route import INIT, measure
from crossfade.cli.main import verb_parser
from crossfade.core.errors import UserError
from crossfade.core.files import write_png

REPRO = """
from pathlib import Path
for stage in ("download@source", "download@target", "adapt@own-distilled-0"):
    print(f"Running stage '{stage}':")
for recipe in ("distilled", "detail_source"):
    Path(f"artifacts/scores/own/{recipe}").mkdir(parents=True)
    Path(f"artifacts/scores/own/{recipe}/seed-0.json").write_text('{"miou": 0.5}')
"""


@pytest.fixture
def frames(tmp_path):
    pairs = [(tmp_path / f"images/clip/{k}.png", tmp_path / f"labels/clip/{k}.png") for k in range(4)]
    for image, label in pairs:
        write_png(image, np.zeros((4, 4, 3), np.uint8))
        write_png(label, np.ones((4, 4), np.uint8))
    return LabeledSet(["floor", "box"], pairs)


def checkout(folder, repro):
    command = "import os, sys\nif sys.argv[1] == 'init': os.mkdir('mine')"
    files = {"crossfade/__init__.py": "", "crossfade/cli/main.py": command, "dvc.py": repro}
    for name, program in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(program)
    return folder


def test_its_command_exists():
    verb, *arguments = INIT.split()
    assert verb_parser(verb).parse_args(arguments)


def test_stages_of_one_kind_are_timed_together_and_only_the_second_half_has_labels(tmp_path, frames):
    result = measure(frames, frames, checkout(tmp_path / "checkout", REPRO), tmp_path / "route")
    assert [*result["seconds"]] == ["init", "DVC's start", "download", "adapt"]
    assert result["scores"] == {"control": {"miou": 0.5}, "distilled": {"miou": 0.5}}
    assert sorted(file.name for file in (tmp_path / "route/annotations/clip").iterdir()) == ["2.png", "3.png"]


def test_a_route_that_fails_has_no_time(tmp_path, frames):
    with pytest.raises(UserError, match="`repro` failed"):
        measure(frames, frames, checkout(tmp_path / "checkout", "raise SystemExit(1)"), tmp_path / "route")
