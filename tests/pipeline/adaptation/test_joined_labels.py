"""Labels keep their classes: of several sources, of earlier weeks, of many classes, and after a move."""

import shutil
from contextlib import chdir
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick, pan, write_video

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json, write_png
from crossfade.data.labels_apart import APART
from crossfade.data.manifest import Manifest
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.prepare import make_data_set, prepare_pair
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

INIT = ["init", "mine", "--source", "sim", "--target", "data/footage"]


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    """Two weeks of video. An adaptation stops when its data are ready."""
    monkeypatch.chdir(tmp_path)
    make_quick(monkeypatch)
    monkeypatch.setattr("crossfade.pipeline.in_process.run_stage", Mock(side_effect=KeyboardInterrupt))
    for week in (1, 2):
        write_video(f"data/footage/week{week}.mp4", pan(week, 24))


def label(file, k=1):
    write_png(Path(file), np.pad(np.full((36, 96), k, np.uint8), ((0, 36), (0, 0))))


def source(folder, classes, k=1, suffix=""):
    write_video(f"{folder}/images{suffix}", pan(len(folder), 3))
    label(f"{folder}/labels/001.png", k)
    if classes:
        Path(folder, "classes.txt").write_text("\n".join(classes.split()))


def adapt(week, words=""):
    assert main(f"adapt data/footage/week{week}.mp4 {words} --steps 2 --out out --workers 1".split()) == 130
    Path("out/.work/history.json").unlink()  # so that the footage stays, as that of a finished result does


def shown(manifest, params):
    """The class in the upper half of each label."""
    manifest = Manifest.load(apart) if (apart := manifest.root / APART).is_dir() else manifest
    space, refs = params.pairs["own"].space, [f.label for clip in manifest.videos for f in clip.frames if f.label]
    names = dict(enumerate(space.classes))
    return sorted(names.get(space.map(manifest.label(ref), manifest.labels, ref)[0, 0], "ignored") for ref in refs)


def in_result(name):
    return shown(Manifest.load(Workspace("out").data(name)), read_params(Path("out/params.yaml")))


def in_project(name):
    with chdir("mine"):
        params = read_params()
        return shown(make_data_set(Workspace(), name, params.data_sets[name]), params)


def move(old, new):
    Path(old).rename(new)
    file = Path("mine/paths.yaml")
    file.write_text(file.read_text().replace(str(Path(old).absolute()), str(Path(new).absolute())))


@pytest.mark.parametrize(
    "words, second, suffix, expected",
    [
        ("sim/a --source sim/b", "table mug duck", "", "mug"),
        ("sim/a --source sim/b", "table mug duck", ".mp4", "mug"),
        ("sim/a --source sim/b", "", "", "drill"),
        ("sim/a --source sim/b --source sim/b/../a", "table mug duck", "", "mug"),
        ("sim", "table mug duck", "", "mug"),
        ("sim", "table drill duck", "", "drill"),
        ("sim --classes sim/a/classes.txt", "Table Duck Drill", "", "duck"),
    ],
)
def test_each_source_is_read_by_its_own_list(words, second, suffix, expected):
    source("sim/a", "table drill duck", suffix=suffix)
    source("sim/b", second, suffix=suffix)
    assert main(f"init mine --target data/footage --source {words}".split()) == 0
    adapt(1, f"--source {words}")
    assert in_project("source") == in_result("source") == ["drill", expected]


def test_a_folder_of_batches_may_begin_with_one():
    source("sim/b", "table drill duck")
    assert main(INIT) == 0
    adapt(1, "--source sim")
    assert in_project("source") == in_result("source") == ["drill"]
    source("sim/a", "table duck drill")
    adapt(2)
    assert in_project("source") == in_result("source") == ["drill", "duck"]


def test_a_second_source_moves_by_itself_and_is_not_forgotten():
    source("a", "table drill")
    source("b", "table duck")
    assert main(["init", "mine", "--target", "data/footage", "--source", "a", "--source", "b"]) == 0
    in_project("source")
    move("b", "data/far")
    with chdir("mine"):
        assert not update_versions(Workspace())
        manifest = Manifest.load(Workspace().data("source"))
    assert [Path(clip.frames[0].image).is_file() for clip in manifest.videos] == [True] * 6
    Path("mine/paths.yaml").write_text("source: {root: ../a}")
    with pytest.raises(UserError, match="it has 2 folders"):
        in_project("source")


@pytest.mark.parametrize("name", ["week{}_3.png", "000003.png"])
def test_labels_join_keep_their_classes_and_move_with_a_project(name):
    source("data/sim", "table drill duck")
    for week in (1, 2):
        label(f"data/labels{week}/{name.format(week)}", week)
    adapt(1, "--source data/sim --labels data/labels1")
    adapt(2, "--labels data/labels2")
    assert in_result("footage") == ["drill", "duck"]
    adapt(2, "--classes mug table drill duck")
    assert in_result("footage") == ["drill", "duck"]
    assert main(["init", "mine", "--from", "out"]) == 0
    assert str(Path.cwd()) not in Path("mine/params.yaml").read_text()
    shutil.rmtree("out")
    move("data", "elsewhere")
    assert (in_project("source"), in_project("footage")) == (["drill"], ["drill", "duck"])


@pytest.mark.parametrize("has_record", [True, False])
def test_a_source_without_a_list_keeps_its_classes_and_a_lost_class_is_named(has_record, caplog):
    source("sim", "", 2)
    label("few/week1_3.png")
    adapt(1, "--source sim --labels few --classes table drill duck")
    known = read_note(file := Path("out/.work/arguments.json"))
    write_json(file, {key: value for key, value in known.items() if has_record or key != "labels"}, checked=True)
    adapt(1, "--classes duck mug table")
    assert (in_result("source"), in_result("footage")) == (["duck"], ["ignored"])
    assert "the pixels of drill in few are ignored" in caplog.text


def test_a_later_export_corrects_a_label_and_labels_can_go(capsys):
    label("few/week1_3.png")
    label("few/week1_5.png")
    export = {
        "images": [{"id": 1, "file_name": "week1_3.png", "height": 72, "width": 96}],
        "categories": [{"id": 1, "name": "duck"}],
        "annotations": [{"id": 1, "image_id": 1, "category_id": 1, "segmentation": [[0, 0, 30, 0, 0, 30]]}],
    }
    write_json(Path("export.json"), export)
    adapt(1, "--labels few --labels export.json --classes table drill duck")
    assert in_result("footage") == ["drill", "duck"]
    shutil.rmtree("few")
    assert main(["adapt", "data/footage/week1.mp4", "--out", "out"]) == 2
    assert "the earlier labels in few cannot be used" in capsys.readouterr().err
    adapt(1, "--labels none")
    assert in_result("footage") == []


def test_as_many_classes_work_as_a_label_has_ids_for(capsys):
    for count, status in ((256, 2), (255, 0)):
        source("sim", " ".join(f"part_{k}" for k in range(count)), 254)
        assert main(["init", "mine", "--target", "data/footage", "--source", "sim"]) == status
    assert "there are 256 classes, and a model can have 255" in capsys.readouterr().err
    adapt(1, "--source sim")
    assert in_project("source") == in_result("source") == ["part_254"]


@pytest.mark.parametrize("moved", ["result", "project", "copy"])
def test_the_data_are_found_if_they_move_along(moved):
    """With the result before it becomes a project, inside of the project, or from a queued experiment of that."""
    source("data/a", "table drill")
    source("data/b", "table duck")
    label("data/marked/few/week1_3.png")
    Path("old").mkdir()
    Path("data").rename("old/data")
    with chdir("old"):
        adapt(1, "--source data/a --source data/b --labels data/marked/few")
    if moved == "result":
        Path("old").rename("new")
        assert main(["init", "mine", "--from", "new/out"]) == 0
    else:
        assert main(["init", "old", "--from", "old/out"]) == 0
        Path("old").rename("mine")
    place = Path("mine/.dvc/tmp/exps" if moved == "copy" else ".")
    if moved == "copy":
        (place / "mine").mkdir(parents=True)
        shutil.copy("mine/params.yaml", place / "mine")
    with chdir(place):
        assert (in_project("source"), in_project("footage")) == (["drill", "duck"], ["drill"])


@pytest.mark.parametrize("option", ["--labels", "--target-labels"])
@pytest.mark.parametrize(
    "listed, expected", [("table duck drill", "duck"), ("table drill duck", "drill"), ("mesa taladro pato", "drill")]
)
def test_the_targets_labels_are_read_by_the_list_beside_them(option, listed, expected):
    source("sim", "table drill duck")
    label("few/week1_3.png")
    Path("few/classes.txt").write_text(listed.replace(" ", "\n"))
    assert main([*INIT, option, "few"]) == 0
    assert in_project("target") == [expected]


def test_the_targets_colors_are_read_by_the_list_beside_them():
    source("sim", "")
    source("real", "")
    Path("sim/classes.txt").write_text("0 table #101080\n1 drill #c02040\n2 duck #20c040")
    Path("real/classes.txt").write_text("0 table #101080\n1 drill #20c040\n2 duck #c02040")
    write_png(Path("real/labels/001.png"), np.uint8([[[192, 32, 64]], [[16, 16, 128]]]).repeat(36, 0).repeat(96, 1))
    assert main([*INIT[:-1], "real"]) == 0
    assert in_project("target") == ["duck"]


def test_two_label_mappings_of_the_target_are_refused(capsys):
    source("sim", "table drill duck")
    label("few/week1_3.png")
    label("scored/week2_3.png")
    Path("few/classes.txt").write_text("table\nduck\ndrill")
    assert main([*INIT, "--labels", "few", "--target-labels", "scored"]) == 2
    assert "few/classes.txt lists the classes of only a part" in capsys.readouterr().err


def test_a_list_that_is_overruled_or_has_changed_gets_a_warning(capsys):
    source("sim", "table drill duck")
    source("real", "table drill duck")
    Path("other.txt").write_text("table\nduck\ndrill")
    assert main([*INIT[:-1], "real", "--classes", "other.txt"]) == 0
    warning = "sim/classes.txt gives the classes other ids"
    assert warning in capsys.readouterr().out
    assert in_project("source") == in_project("target") == ["duck"]
    place, params = Workspace(Path("mine").absolute()), read_params(Path("mine/params.yaml"))
    prepare_pair(place, params, "own")
    for names, warns in (("table duck drill", False), ("table mug duck drill", True)):
        source("sim", names)
        assert (warning in " ".join(index_pair(place, "own", params.pairs["own"]))) == warns


def test_labels_that_a_new_round_has_replaced_get_a_warning(caplog):
    label("few/week1_3.png")
    adapt(1, "--labels few --classes table drill duck")
    Path("few/week1_3.png").rename("few/week1_9.png")
    adapt(1, "--labels few")
    assert "few no longer labels 1 of its earlier frames" in caplog.text
