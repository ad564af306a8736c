"""`crossfade adapt` without a source model, and with either student."""

import json
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.small_adaptation import make_small, part, write_pan
from helpers.toy_photos import UPRIGHT, write_photos
from torch import nn

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.dataset import fitted_size
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.report import Report
from crossfade.pipeline.config.schema import read_params
from crossfade.teachers.regions.sam import RegionFinder

pytestmark = [pytest.mark.slow, pytest.mark.long]

CLASSES = ["water", "reef = coral, rock", "<b>fish</b>: a small fish"]
NAMES = ("water", "reef", "<b>fish</b>")
OPTIONS = ["--out", "adapted", "--device", "cpu", "--workers", "1", "--steps", "4"]


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "dive.mp4", 36)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert main(["adapt", str(folder / "dive.mp4"), "--classes", *CLASSES, *OPTIONS]) == 0
    return folder


@pytest.fixture
def video(place, tmp_path, monkeypatch):
    """The video, with a copy of its result in the current folder."""
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    shutil.copytree(place / "adapted", "adapted")
    return str(place / "dive.mp4")


def test_classes_alone_give_a_model_and_a_page_without_a_comparison(video, capsys):
    before = part("adapted", "adapted").joinpath("run.json").stat().st_mtime_ns
    assert main(["adapt", video, "--classes", *CLASSES, *OPTIONS]) == 0
    assert part("adapted", "adapted").joinpath("run.json").stat().st_mtime_ns == before
    said = capsys.readouterr().out
    assert "There is no source model" in said
    assert cv2.imread("adapted/teacher_preview.jpg") is not None
    model, page = cf.load_model("adapted"), Path("adapted/index.html").read_text()
    assert (model.classes, model.config.frame.kind, model.steady) == (NAMES, "frozen_vit", True)
    assert model.description["trained_on"]["recipe"] == "adapted"
    assert "What the teacher knows" in page
    assert "&lt;b&gt;fish" in page
    assert not any(text in page for text in ("<b>fish", "Before and after", "--keep"))
    assert not Path("adapted/models/source").exists()
    assert not part("adapted", "cache").joinpath("streets").exists()


def test_python_gives_the_same_model_and_another_description_another_teacher(video):
    adapted = cf.adapt(video, classes=CLASSES, out="again", device="cpu", steps=4)
    assert module_hash(adapted.model.network) == module_hash(cf.load_model("adapted").network)
    assert adapted.report.deployed
    assert "no source model" in adapted.report.summary
    cf.adapt(videos=[video], classes=[*CLASSES[:2], "<b>fish</b>: a red fish"], out="again", device="cpu", steps=4)
    assert module_hash(cf.load_model("again/models/teacher").network) != module_hash(
        cf.load_model("adapted/models/teacher").network
    )


@pytest.mark.parametrize(("student", "kind"), [("dinov2-small", "frozen_vit"), ("lite0", "deeplab")])
def test_either_student_serves_the_other_commands(video, student, kind):
    assert main(["adapt", video, "--classes", *CLASSES, "--student", student, *OPTIONS]) == 0
    assert cf.load_model("adapted").config.frame.kind == kind
    assert main(["predict", video, "--model", "adapted", "--out", "overlay.mp4", "--quiet"]) == 0
    assert main(["pick", "adapted", "--frames", "2", "--out", "picked"]) == 0
    assert [label["name"] for label in json.loads(Path("picked/cvat/labels.json").read_text())] == [*NAMES]
    assert main(["export", "adapted", "--out", "graph.pt2"]) == 0


def test_there_is_no_source_model_to_keep(video, capsys):
    assert main(["review", "adapted", "--keep", "source"]) == 2
    assert "without a source model" in capsys.readouterr().err


def test_one_class_gets_a_background_whose_words_are_shown(video, capsys):
    assert main(["adapt", video, "--classes", "fish", *OPTIONS]) == 0
    assert cf.load_model("adapted").classes == ("background", "fish")
    said = capsys.readouterr().out
    assert "assumed: 'fish' is one class, and the rest of the picture is `background`" in said
    assert all("words that are read" in text for text in (said, Path("adapted/index.html").read_text()))


def write_source(folder, ids, classes):
    """Three striped images, whose dark and bright stripes have these two ids."""
    stripes = np.repeat(np.array([[0, 1, 0, 1]], np.uint8), 48, 0).repeat(16, 1)
    for kind, image in (("images", np.dstack([200 * stripes + 20] * 3)), ("labels", np.array(ids, np.uint8)[stripes])):
        Path(folder, kind).mkdir(parents=True)
        for k in range(3):
            cv2.imwrite(f"{folder}/{kind}/{k}.png", np.roll(image, k, 1))
    Path(folder, "classes.txt").write_text(classes)


def test_the_classes_of_a_source_need_not_be_typed_and_their_ids_do_not_matter(video, capsys):
    shutil.rmtree("adapted")
    write_source("sim", (0, 1), "wall\nsofa\nlamp\n")
    assert main(["adapt", video, "--source", "sim", *OPTIONS]) == 0
    said = capsys.readouterr().out
    assert "assumed: the classes are those of sim/classes.txt" in said
    assert "  wall   your labels" in said
    assert "rendered streets" not in said
    assert cf.load_model("adapted").classes == ("wall", "sofa", "lamp")
    assert Report.read(Path("adapted")).findings.pretrained
    write_source("other", (1, 255), "0 void\n1 wall\n255 sofa\n2 lamp\n")
    assert main(["adapt", video, "--source", "other", *OPTIONS, "--out", "renumbered"]) == 0
    assert module_hash(cf.load_model("renumbered").network) == module_hash(cf.load_model("adapted").network)


def test_a_module_can_be_replaced_by_a_new_student(video):
    module = nn.Conv2d(3, 3, 1)
    given = {"classes": ["water", "reef", "fish"], "size": (48, 64), "student": "dinov2-small", "force": True}
    adapted = cf.adapt(module, video, out="new", device="cpu", steps=4, **given)
    assert adapted.model.config.frame.kind == "frozen_vit"
    assert Report.read(Path("new")).findings.has_source_model
    assert Path("new/models/source/model.safetensors").is_file()


def test_a_frozen_student_is_adapted_further_as_a_source_model(video):
    cf.adapt(cf.load_model("adapted"), video, out="further", device="cpu", steps=4, force=True)
    assert read_params(Path("further/params.yaml")).recipes["adapted"].method.name == "frozen_head"
    assert "the source model" in part("further", "labels").joinpath("labels.json").read_text()


def test_a_memory_is_a_model_of_its_own_that_comes_on_request(video):
    assert not Path("adapted/models/memory").exists()
    before = part("adapted", "adapted").joinpath("run.json").read_bytes()
    adapted = cf.adapt(video, out="adapted", device="cpu", memory=True)
    assert (adapted.model.network.memory, cf.load_model("adapted").network.memory) == (None, None)
    assert cf.load_model(adapted.report.memory).config.temporal.kind == "memory"
    assert part("adapted", "adapted").joinpath("run.json").read_bytes() == before
    cf.adapt(video, out="adapted", device="cpu", memory=False)
    assert not Path("adapted/models/memory").exists()


def test_a_memory_is_refused_for_photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("crossfade.media.video.reader.time_taken", lambda file: file.stem)  # as a camera notes it
    write_photos("photos", [f"{k}.jpg" for k in range(6)])
    with pytest.raises(UserError, match="these are photos: leave out --memory"):
        cf.adapt("photos", classes=CLASSES, out="other", memory=True)


def test_photos_of_many_sizes_are_footage(video, capsys):
    Path("photos").mkdir()
    for k, frame in enumerate(result.frame for result in cf.predict(cf.load_model("adapted"), video)):
        cv2.imwrite(f"photos/{k:02d}.png", frame[: 60 if k % 3 == 0 else None])
    assert main(["adapt", "photos", "--classes", *CLASSES, *OPTIONS, "--out", "other"]) == 0
    assert "found 36 photos, kept 36" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"classes": ["background"]}, "needs two classes or more"),
        ({"classes": CLASSES, "mean": [0.5]}, "--mean describes a model of your own"),
        ({"classes": CLASSES, "student": "lite"}, "lite0"),
    ],
)
def test_mistakes_are_refused_before_anything_is_written(video, options, message):
    with pytest.raises(UserError, match=message):
        cf.adapt(video, out="refused", **options)
    assert not Path("refused").exists()


@pytest.mark.parametrize("given", ["photos", "photos/[0-4].jpg"])
def test_photos_are_learned_from_and_picked_in_their_own_shapes(given, video, monkeypatch):
    write_photos("photos", [f"{k}.jpg" for k in range(6)], upright=[0, 2])
    shapes, regions = set(), RegionFinder.regions
    monkeypatch.setattr(RegionFinder, "regions", lambda self, image: shapes.add(image.shape) or regions(self, image))
    model = cf.adapt(given, classes=CLASSES, out="of_photos", device="cpu", steps=4).model
    assert shapes == {(48, 64, 3), (*fitted_size(UPRIGHT, (48, 64)), 3)}
    assert (model.size, model.network.memory) == ((48, 64), None)
    assert main(["pick", "of_photos", "--frames", "3", "--out", "picked"]) == 0
    assert len({file.stem for file in Path("picked").rglob("[0-4].*")}) == 3
