"""The benchmark that times whole commands."""

from pathlib import Path

import pytest

from benchmarks.speed.paired import Command, paired_rows, predicting
from crossfade.cli.main import verb_parser


def checkout(folder, program):
    (folder / "crossfade/cli").mkdir(parents=True)
    (folder / "crossfade/__init__.py").touch()
    (folder / "crossfade/cli/main.py").write_text(program)
    return predicting(Path("video"), Path("model"), checkout=folder)


def test_each_checkout_runs_its_own_code_and_its_masks_are_counted(tmp_path):
    program = "import sys\nfor k in range(%d): open(f'{sys.argv[-1]}/{k}.png', 'x')"
    ours, other = (checkout(tmp_path / str(count), program % count) for count in (2, 3))
    rows = paired_rows(ours, {"other": other, "same": ours}, tmp_path)
    assert [row[:2] for row in rows] == [["other", "3"], ["same", "2"]]
    assert verb_parser("predict").parse_intermixed_args([*map(str, ours.words[3:]), "out"]).masks == Path("out")


def test_nothing_is_timed_that_fails_or_is_no_checkout(tmp_path):
    with pytest.raises(SystemExit, match="failed: no model"):
        Command(["-c", "raise SystemExit('no model')"], tmp_path).run(tmp_path)
    with pytest.raises(SystemExit, match="is not a checkout"):
        predicting(Path("video"), Path("model"), checkout=tmp_path)
