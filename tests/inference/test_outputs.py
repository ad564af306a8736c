"""What `crossfade predict` writes is read by viewers, by pycocotools, by supervision and by crossfade itself."""

import codecs
import csv
import io
import re
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pandas as pd
import pytest
import supervision as sv
from helpers.toy_video import COLORS, reader
from PIL import Image
from pycocotools import mask as coco_masks
from pycocotools.coco import COCO

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_png
from crossfade.inference.outputs.masks import palette_png
from crossfade.inference.outputs.polygons import regions_of
from crossfade.inference.predict import Request, predict_video
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning:pycocotools")

IDS = np.zeros((200, 300), np.uint8)
IDS[20:120, 30:130], IDS[50:70, 60:90], IDS[10:90, 200:] = 1, 2, 2
PHOTOS = {"=reef": IDS, "empty": 0 * IDS}
MODEL = Model(reader(), IDS.shape, "own", ("background", "рыба", "sea, deep", "rov"), COLORS, {})


@pytest.fixture(autouse=True)
def photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    noise = np.random.default_rng(0).integers(0, 16, (*IDS.shape, 3), np.uint8)
    for name, ids in PHOTOS.items():
        write_png(Path("photos", f"{name}.png"), COLORS[ids] ^ noise)


def predict(video="photos", model=MODEL, renew=False, **outputs):
    paths = {name: Path(out) for name, out in outputs.items()}
    return predict_video(Request(Path(video), model, device="cpu", renew=renew, **paths), progress=False)


def test_masks_have_ids_and_colors_and_their_photos_names():
    predict("photos/=reef.png", masks="masks", labels="ids")
    with Image.open("masks/=reef.png") as mask, Image.open("ids/000000.png") as gray:
        assert np.array_equal([np.array(mask), np.array(gray)], [IDS, IDS])
        assert np.array_equal(mask.convert("RGB"), COLORS[IDS])


def test_crossfade_reads_its_own_masks(capsys):
    assert main(["predict", "photos", "--model", "tiny-random", "--masks", "masks"]) == 0
    assert main(["evaluate", "tiny-random", "--frames", "photos", "--labels", "masks", "--json", "scores.json"]) == 0
    assert read_json(Path("scores.json"))["pixel_accuracy"] > 0.98
    capsys.readouterr()
    assert main(["labels", "masks"]) == 0
    assert "bicyclist" in capsys.readouterr().out


def test_a_photo_gives_a_picture_with_a_legend_of_what_it_shows():
    predict("photos/=reef.png", out="seen.png")
    predict(out="seen")
    assert sorted(file.name for file in Path("seen").glob("[!.]*")) == ["=reef.jpg", "empty.jpg"]
    edge = np.array(Image.open("seen.png"))[-15:]
    assert [(edge == color).all(2).sum() > 50 for color in COLORS] == [False, True, True, False]


def test_areas_are_listed_by_photo_or_by_time():
    with VideoWriter(Path("dive.mp4"), 4.0) as writer:
        for _ in range(3):
            writer.add(COLORS[IDS])
    predict(areas="photos.csv")
    predict("dive.mp4", areas="dive.csv")
    photos, dive = ([*csv.reader(Path(f"{n}.csv").read_text("utf-8-sig").splitlines())] for n in ("photos", "dive"))
    assert photos[0] == ["frame", "seconds", "pixels", *MODEL.classes, "file"]
    assert photos[1] == ["'=reef", "", "60000", "0.7", "0.156667", "0.143333", "0", "./=reef.png"]
    assert [(row[1], row[-1]) for row in dive[1:]] == [(time, "dive.mp4") for time in ("0.000", "0.250", "0.500")]


def test_rows_match_their_photos_in_pandas_and_stay_text_in_a_spreadsheet():
    names, plain = ["1.10.png", "1.1.png", "0012.png", "-20C.png"], replace(MODEL, classes=("a", "b", "c", "d"))
    for name in names:
        write_png(Path("named", name), COLORS[IDS])
    predict("named", plain, areas="a.csv")
    assert sorted(Path(each).name for each in pd.read_csv("a.csv")["file"]) == sorted(names)
    assert Path("a.csv").read_bytes().startswith(b'"frame"')
    write_png(Path("named/Straße;=1+1.png"), COLORS[IDS])
    predict("named", plain, areas="a.csv", renew=True)
    assert Path("a.csv").read_bytes().startswith(codecs.BOM_UTF8)
    assert not re.search('(^|[;,])"?[=+@-]', Path("a.csv").read_text("utf-8"), re.MULTILINE)


@pytest.mark.parametrize("file", ["coco/annotations.json", "coco/annotations/instances_default.json"])
def test_coco_is_read_by_pycocotools_and_supervision(file):
    predict(coco="coco")
    coco = COCO(file)
    assert {each["iscrowd"] for each in coco.anns.values()} == {0}
    assert np.array_equal(sum(each["category_id"] * coco.annToMask(each) for each in coco.imgToAnns[1]), IDS)
    data = sv.DetectionDataset.from_coco("coco/images", file, True, mask_rasterizer="pycocotools")
    (_, _, found), (_, _, nothing) = data
    assert (data.classes, len(found), len(nothing)) == ([*MODEL.classes[1:]], 3, 0)
    assert (np.asarray(found.mask).any(0) == (IDS > 0)).all()


def test_specks_and_pinholes_are_left_out_of_the_objects_and_counted():
    ids = IDS.copy()
    ids[150:153, 10:13], ids[100:102, 100:102] = 1, 2
    write_png(Path("specks.png"), COLORS[ids])
    assert "leaves out 2 regions and 1 holes of fewer than 25" in predict("specks.png", coco="coco").notes[-1]
    for file, expected in (("annotations/instances_default.json", IDS), ("annotations.json", ids)):
        coco = COCO(f"coco/{file}")
        assert np.array_equal(sum(each["category_id"] * coco.annToMask(each) for each in coco.anns.values()), expected)
    assert main(["predict", "photos", "--model", "tiny-random", "--coco", "large", "--min-area", "500"]) == 0
    assert min(each["area"] for each in COCO("large/annotations/instances_default.json").anns.values()) >= 500


@pytest.mark.parametrize("share", [0.3, 0.6, 0.8, 0.95, 1.0])
def test_any_mask_is_described_exactly(share):
    mask = np.random.default_rng(0).random((30, 40)) < share
    shapes = (coco_masks.frPyObjects([region.polygon()], 30, 40) for region in regions_of(mask))
    assert sum(region.area for region in regions_of(mask)) == mask.sum()
    assert np.array_equal(sum(coco_masks.decode(shape).reshape(30, 40) for shape in shapes), mask)


def test_a_prediction_goes_into_supervision():
    found, nothing = (sv.Detections(**each.detections()) for each in cf.predict(MODEL, "photos", device="cpu"))
    assert (found["class_name"].tolist(), found.area.tolist(), len(nothing)) == (["рыба", "sea, deep"], [9400, 8600], 0)
    assert np.array_equal(found.xyxy, sv.mask_to_xyxy(found.mask))


def test_photos_that_shrink_much_get_a_note():
    assert "are segmented at 48 by 32" in predict(model=replace(MODEL, size=(32, 48)), masks="masks").notes[0]


@pytest.mark.parametrize(
    "outputs, message",
    [
        ({}, "say what to write"),
        ({"out": "one.png", "masks": "masks"}, "there are several frames"),
        ({"out": "photos"}, "is the input"),
        ({"masks": "photos"}, "not an empty folder"),
        ({"areas": "photos/empty.png"}, "must end in .csv"),
        ({"coco": "out", "areas": "out/areas.csv"}, "inside it"),
    ],
)
def test_a_mistake_leaves_nothing_behind(outputs, message):
    with pytest.raises(UserError, match=message):
        predict(**outputs)
    assert [*Path().iterdir()] == [Path("photos")]


@pytest.mark.parametrize(("size", "classes"), [((1, 1), 1), ((5, 3), 2), ((300, 401), 256)])
def test_pillow_reads_the_ids_of_a_mask_and_opencv_its_colors(size, classes):
    random = np.random.default_rng(0)
    labels, colors = random.integers(0, classes, size, np.uint8).T, random.integers(0, 256, (classes, 3), np.uint8)
    content = palette_png(labels, colors)
    Image.open(io.BytesIO(content)).verify()
    assert np.array_equal(Image.open(io.BytesIO(content)), labels)
    assert np.array_equal(cv2.imdecode(np.frombuffer(content, np.uint8), cv2.IMREAD_COLOR)[..., ::-1], colors[labels])
    assert Image.open(io.BytesIO(content)).getpalette() == colors.ravel().tolist()
