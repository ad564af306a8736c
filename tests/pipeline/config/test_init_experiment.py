"""`crossfade init` with data and classes of one's own: the experiment runs, and what does not fit is refused first."""

import re
import shutil

import numpy as np
import pytest
import yaml
from datasets.test_footage import drive
from helpers.quick_adaptation import pan, write_video

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.core.yaml_files import parse
from crossfade.data.dataset import ClipDataset
from crossfade.data.labels_apart import APART
from crossfade.data.manifest import Manifest
from crossfade.datasets import prepare_data_set
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.names.phrases import class_phrases

pytestmark = pytest.mark.slow

IDS = np.repeat(np.array([[1, 2, 7, 0]], np.uint8), 64, 0).repeat(32, 1)
"""ground, plants, sky, void."""


@pytest.fixture
def here(tmp_path, monkeypatch):
    """Labeled images of a simulator, and others without labels."""
    noise = np.random.default_rng(0)
    for folder, count in (("sim", 6), ("drives", 5)):
        for k in range(count):
            image = 30 * IDS[..., None] + noise.integers(0, 20, (64, 128, 3), np.uint8)
            image[:, 8 * k :][: 8 + 16 * (folder == "sim"), :8] = 255
            write_png(tmp_path / folder / f"images/{k}.png", image.astype(np.uint8))
    for k in range(6):
        write_png(tmp_path / f"sim/labels/{k}.png", IDS)
    (tmp_path / "classes.txt").write_text("0 void\n1 ground\n2 plants\n7 sky\n")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def init(*words):
    return main(["init", "mine", "--source", "sim", "--target", "drives", "--classes", "classes.txt", *words])


def test_from_folders_to_a_pair(here, capsys):
    for k in range(5):
        write_png(here / f"real/{k}.png", np.where(IDS == 7, 0, 2 * IDS + 1).astype(np.uint8))
    (here / "real.txt").write_text("1,nothing\n3,road\n5,tree\n0,sky\n")
    (here / "classes.txt").write_text("0 void\n1 ground = road\n2 vegetation\n7 sky\nignored = nothing\n")
    assert init("--target-labels", "real", "--target-classes", "real.txt", "--recipe", "oracle") == 0
    assert "'tree' counts as 'vegetation'" in capsys.readouterr().out
    place, params = Workspace(here / "mine"), read_params(here / "mine/params.yaml")
    assert "oracle" in params.recipes
    prepare_pair(place, params, "own")
    pair = DomainPair.open(place, "own", params)
    assert pair.classes == ("ground", "vegetation", "sky")
    for domain in (pair.source, pair.evaluation):
        clip = ClipDataset(domain, labels=True)[0]
        assert clip.labels_now[0, 8, domain.size[1] // 8 :: domain.size[1] // 4].tolist() == [0, 1, 2, 255]
    assert all(frame.label is None for video in pair.target.videos for frame in video.frames)


@pytest.mark.parametrize(
    ("names", "words", "said"),
    [
        ("1 melt\n2 slag\n7 wall_of_the_ladle", [], "your source and the class names; it reads them with google"),
        ("1 class_1\n2 class_2\n7 class_7", [], "the teacher is trained on your source alone"),
        ("1 road\n2 tree\n7 sky", [], "your source and the class names"),
        ("1 road\n2 crate\n7 sky", ["--source", "rendered-streets"], "rendered-streets shows road, sky: the teacher"),
        ("1 road\n2 tree\n7 sky", ["--source", "rendered-streets"], "it counts vegetation as tree"),
    ],
)
def test_rendered_streets_join_the_source_only_if_they_are_named(here, capsys, names, words, said):
    (here / "classes.txt").write_text(f"0 void\n{names}\n")
    assert init(*words) == 0
    assert said in capsys.readouterr().out
    params = read_params(here / "mine/params.yaml")
    assert params.recipe_names == ["control", "adapted", "stcl"]
    assert params.networks["dinov2_small"].start == ("street-dinov2" if words and "tree" in names else None)
    assert (params.teachers["dinov2"].towns > 0) == bool(words)


def test_synonyms_and_descriptions_reach_the_teacher_as_they_were_written(here):
    listed = [
        {"name": "melt", "id": 1, "also": ["liquid steel"]},
        {"name": "slag", "id": 2, "description": "gray crust"},
    ]
    (here / "classes.yaml").write_text(yaml.safe_dump({"classes": [*listed, {"name": "rim", "id": 7}], "ignored": [0]}))
    assert main(["init", "mine", "--source", "sim", "--target", "drives", "--classes", "classes.yaml"]) == 0
    space = read_params(here / "mine/params.yaml").pairs["own"].space
    assert class_phrases(space) == [("melt", "liquid steel"), ("gray crust",), ("rim",)]


def test_a_target_without_labels(here, capsys):
    assert init() == 0
    assert "the target has no labels, so the table will have no mIoU" in capsys.readouterr().out
    raw = parse((here / "mine/params.yaml").read_text())
    assert raw["label_spaces"]["own"]["ignored"] == [0]
    assert raw["data_sets"]["target"] == {
        "kind": "folder",
        "frames": 600,
        "score_all": True,
        "clip_frames": 4,
        "joined_frames": 48,
        "validation": 0.08,
    }


def test_other_ids_make_another_training(here):
    """A finished or interrupted one of before has learned something else."""
    assert init() == 0
    file, place, runs = here / "mine/params.yaml", Workspace(here / "mine"), []
    text = file.read_text()
    for written in (text, re.sub(r"\bid: ([12])\b", lambda found: f"id: {3 - int(found[1])}", text)):
        file.write_text(written)
        params = read_params(file)
        prepare_pair(place, params, "own")
        runs.append(Run.pretraining(DomainPair.open(place, "own", params), params, "dinov2_small", 0))
    assert runs[0].facts() != runs[1].facts()
    assert runs[0].inputs() != runs[1].inputs()


def test_masks_in_black_and_white(here, capsys):
    """White is the id 255, which is ignored unless a class has it."""
    for k in range(6):
        write_png(here / f"sim/labels/{k}.png", np.where(IDS == 1, 255, 0).astype(np.uint8))
    (here / "classes.txt").write_text("background\nroad\n")
    assert init() == 0
    assert "absent from the sampled source labels: road; if" in capsys.readouterr().out
    (here / "classes.txt").write_text("0 background\n255 road\n")
    assert main(["init", "black & white", "--source", "sim", "--target", "drives", "--classes", "classes.txt"]) == 0
    said = capsys.readouterr().out
    assert "absent from the sampled" not in said
    assert "cd 'black & white' && crossfade run" in said


def test_a_target_with_a_split_for_tests(here):
    (here / "drives/images").rename(here / "drives/train")
    write_png(here / "drives/test/9.png", np.zeros((64, 128, 3), np.uint8))
    assert init() == 0
    assert read_params(here / "mine/params.yaml").pairs["own"].evaluate_on == "test"


def test_all_of_the_source_is_trained_on_and_a_rare_thin_class_decides_the_size(here, capsys):
    for k in range(100):
        ids = np.ones((960, 1280), np.uint8) if k == 99 else np.ones((48, 64), np.uint8)
        ids[:, ::40] = 7 if k == 99 else 1
        write_png(here / f"sim/labels/{k}.png", ids)
        write_png(here / f"sim/images/{k}.png", np.full((*ids.shape, 3), k, np.uint8))
    (here / "classes.txt").write_text("1 ground\n7 wire\n")
    assert init() == 0
    assert "small things" in (said := capsys.readouterr().out)
    assert "absent from" not in said
    place, params = Workspace(here / "mine"), read_params(here / "mine/params.yaml")
    prepare_pair(place, params, "own")
    assert len(DomainPair.open(place, "own", params).source.videos) == 100


def test_one_upright_photo_does_not_decide_the_size(here):
    write_png(here / "drives/images/0.png", np.zeros((128, 64, 3), np.uint8))
    assert init() == 0
    height, width = read_params(here / "mine/params.yaml").pairs["own"].size
    assert height < width


def test_video_is_stored_at_the_size_of_a_gpus_teacher(here):
    shutil.rmtree(here / "drives")
    write_video(here / "drives/a.mp4", [np.zeros((720, 1280, 3), np.uint8)] * 3)
    assert init("--budget", "gpu") == 0
    assert yaml.safe_load((here / "mine/params.yaml").read_text())["data_sets"]["target"]["height"] >= 544


def test_frames_that_are_too_few_for_two_clips_are_read_in_place(here):
    shutil.rmtree("drives")
    write_video("drives/images", pan(0, 4) + pan(1, 2))
    assert init() == 0
    clips = prepare_data_set(read_params(here / "mine/params.yaml").data_sets["target"], here / "target")
    assert sum(len(clip.frames) for clip in clips.videos) == 6


def test_a_target_of_videos(here):
    (here / "videos").mkdir()
    drive(here / "videos/a.mp4", [(30, 2)])
    assert main(["init", "mine", "--source", "sim", "--target", "videos", "--classes", "classes.txt"]) == 0
    assert read_params(here / "mine/params.yaml").pairs["own"].size == (272, 368)  # the least, for frames so small


def test_what_does_not_fit_is_refused_before_anything_is_written(here, capsys):
    def refused(*words) -> str:
        assert init(*words) == 2
        assert not (here / "mine").exists()
        return capsys.readouterr().err

    (here / "classes.txt").write_text("0 void\n1 ground\n2 plants\n")
    assert "has id 7, which no class of 'own' has (it has 0, 1, 2): add it" in refused()
    (here / "classes.txt").write_text("0 void\n1 ground\n2 plants\n7 sky\n")
    assert "have classes that classes.txt lacks (building, pole, road" in refused("--target-classes", "camvid11")
    assert main(["init", "mine", "--source", "sim", "--target", "drives"]) == 2
    assert "no file in sim lists the classes" in capsys.readouterr().err
    assert "there is no folder" in refused("--target-labels", "nowhere")
    assert "--experiment has data of its own" in refused("--experiment", "street_camvid")
    write_png(here / "sim/labels/3.png", IDS[:32])
    assert "is 128x32, its frame 128x64" in refused()
    for file in (here / "sim/labels").iterdir():
        file.rename(file.with_name(f"x{file.name}"))
    assert "none of 6 images has a label of its name" in refused()
    assert main(["init", "mine", "--source", "sim"]) == 2
    assert "need two domains" in capsys.readouterr().err


@pytest.mark.parametrize("is_video", [False, True])
@pytest.mark.parametrize(("few", "is_scored"), [("few", False), ("few", True), ("drives/labels", False)])
def test_a_few_labels_are_trained_on_and_never_scored(here, is_video, few, is_scored):
    shutil.rmtree("drives")
    write_video("drives/a.mp4" if is_video else "drives/images", pan(0, 72))
    name = ("a_{}.png" if is_video else "{:03d}.png").format
    for folder, frames, label in ((few, (2, 71), 7), ("scored", (20, 50), 2)):
        for k in frames:
            write_png(here / folder / name(k), np.full((72, 96), label, np.uint8))
    assert init("--labels", few, *["--target-labels", "scored"] * is_scored) == 0
    place, params = Workspace(here / "mine"), read_params(here / "mine/params.yaml")
    assert [key for key, each in params.recipes.items() if each.train_labels or each.fine_tuning] == ["adapted"]
    main = prepare_data_set(params.data_sets["target"], place.data("target"))
    found = (
        [int(clips.label(frame.label).max()) for clip in clips.split(split) for frame in clip.frames if frame.label]
        for clips, split in ((Manifest.load(main.root / APART), "train"), (main, "train"), (main, "val"))
    )
    assert [*found] == [[7, 7], [], [2, 2] * is_scored]
