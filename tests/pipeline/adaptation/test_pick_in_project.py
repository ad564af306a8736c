"""`crossfade pick` on a project, and the way of its frames back into `crossfade init --labels`."""

from contextlib import chdir
from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.exports import cvat_export
from helpers.quick_adaptation import pan, write_video
from helpers.small_adaptation import TEACHER, make_small
from helpers.toy_lines import draw_lines, write_source

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.media.images import read_image
from crossfade.pipeline.adaptation.pick import pick_frames
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.label import label
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.teach import teach
from crossfade.pipeline.train import pretrain
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

SHAPE = (72, 96)
PICK = ["pick", "mine", "--frames", "2", "--out"]


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    write_source(Path("sim"), SHAPE)
    Path("sim/classes.txt").write_text("background\nwire\n")


def init(project, *words):
    assert main(["init", project, "--source", "sim", "--target", "footage", "--lean", *words]) == 0


def prepared(project):
    place, params = Workspace(Path(project).absolute()), read_params(Path(project, "params.yaml"))
    prepare_pair(place, params, "own", 1)
    return indexed_pair(place, params, "own")


def write_pseudo_labels():
    raw = yaml.safe_load(Path("mine/params.yaml").read_text())
    raw["teachers"]["dinov2"] = TEACHER
    raw["networks"]["dinov2_small"]["pretraining"]["training"]["steps"] = 0
    Path("mine/params.yaml").write_text(yaml.safe_dump(raw))
    prepared("mine")
    with chdir("mine"):
        given, runtime = (Workspace(), read_params(), "own"), Runtime(device="cpu")
        pretrain(*given, "dinov2_small", 0, runtime)
        teach(*given, "dinov2", 0, runtime)
        label(*given, "dinov2", "dinov2_small", 0, runtime)


@pytest.mark.parametrize("scored", [False, True])
@pytest.mark.parametrize("kind", ["video", "photos", "folders"])
def test_the_picked_frames_come_back_as_labels_to_train_on(kind, scored):
    if kind == "video":
        write_video("footage/a.mp4", pan(1, 48))
    for k, folder in enumerate({"video": [], "photos": [""], "folders": ["a", "b"]}[kind]):
        write_video(f"footage/{folder}", [pan(10 * k + n, 1)[0] for n in range(6)])
    name = {"video": "a_40", "photos": "003", "folders": "a/003"}[kind]
    write_png(Path(f"scored/{name}.png"), draw_lines(0, SHAPE)[1])
    words = ["--target-labels", "scored"] * scored
    init("mine", *words)
    write_pseudo_labels()
    assert main([*PICK, "picked"]) == 0
    export = cvat_export(Path("picked"), Path("export.zip"), ("wire", [(10, 10), (40, 10), (40, 30), (10, 30)]))
    init("next", *words, "--labels", str(export))
    pair = prepared("next")
    target = pair.labeled_target
    trained, held_out = (
        [frame for clip in domain.videos for frame in clip.frames if frame.label]
        for domain in (target, pair.evaluation)
    )
    assert (len(trained), len(held_out)) == (2, scored)
    assert all((pair.evaluation.label(frame.label) == draw_lines(0, SHAPE)[1]).all() for frame in held_out)
    for file in Path("picked/images").iterdir():
        picture = read_image(Path(), str(file)).astype(int)
        (frame,) = [each for each in trained if np.abs(picture - target.manifest.image(each.image)).mean() < 3]
        assert (target.label(frame.label)[10:30, 10:40] == 1).all()


def test_missing_and_outdated_pseudo_labels_name_their_stage(capsys):
    write_video("footage/a.mp4", pan(1, 24))
    init("mine")
    assert main([*PICK, "early"]) == 2
    write_pseudo_labels()
    write_video("footage/b.mp4", pan(2, 24))
    prepared("mine")
    assert main([*PICK, "late"]) == 2
    assert capsys.readouterr().err.count("run `dvc repro label@own-dinov2-dinov2_small-0`") == 2


def test_a_rendered_target_is_refused(capsys):
    assert main(["init", "mine"]) == 0
    assert main([*PICK, "picked"]) == 2
    assert "create a project with `crossfade init --source" in capsys.readouterr().err


def test_frames_near_scored_ones_are_not_picked():
    write_video("footage/a.mp4", pan(1, 48))
    for k in (scored := (11, 29, 47)):
        write_png(Path(f"scored/a_{k}.png"), draw_lines(0, SHAPE)[1])
    init("mine", "--target-labels", "scored")
    write_pseudo_labels()
    assert min(abs(k - each) for _, k in pick_frames(Path("mine"), 6, "cpu") for each in scored) >= 5
