"""Classes of the user's own: the files that tools write, label spaces in params.yaml, and what is refused."""

import json

import numpy as np
import pytest

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.labels.classes.class_list import ClassList, find_label_space, read_classes
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace

NAMES = {"road": 1, "car": 2}


@pytest.mark.parametrize(
    "name, text",
    [
        ("classes.txt", "void\nRoad\nCar\n"),
        ("classes.txt", "road,1\ncar,2\n"),
        ("data.yaml", "path: data\nnc: 3\nnames:\n  0: void\n  1: road\n  2: car\n"),
        ("data.yaml", "names: ['void', 'road', 'car']\n"),
        ("labelmap.txt", "# label:color_rgb:parts:actions\nvoid:0,0,0::\nroad:128,64,128::\ncar:0,0,142::\n"),
        ("_classes.csv", "Pixel Value, Class\n0, void\n1, road\n2, car\n"),
        ("config.json", '{"model_type": "segformer", "id2label": {"0": "void", "1": "road", "2": "car"}}'),
        ("classes.json", '{"0": null, "1": "road", "2": "car"}'),
        ("class_dict.csv", "name,r,g,b\nvoid,0,0,0\nroad,128,64,128\ncar,0,0,142\n"),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-8"])
def test_lists_as_other_tools_write_them(tmp_path, name, text, encoding):
    (tmp_path / name).write_bytes(text.replace("\n", "\r\n").encode(encoding))
    space = read_classes(tmp_path / name).label_space("mine")
    table = space.tables["own"]
    assert {space.classes[k].lower(): raw for raw, k in table.items() if k != 255} == NAMES
    if "128" in text:
        assert space.colors.tolist() == [[128, 64, 128], [0, 0, 142]]


@pytest.mark.parametrize(
    "text, ids",
    [
        ("0 void\n5 car\n100 road\n", {"car": [5], "road": [100]}),
        ("1 road\n2 car\nplants = tree, Tree\n", {"road": [1], "car": [2], "plants": []}),
        ("name\nroad\ncar\n", {"road": [0], "car": [1]}),
    ],
)
def test_ids_of_a_text(tmp_path, text, ids):
    (tmp_path / "classes.csv").write_text(text)
    space = read_classes(tmp_path / "classes.csv").label_space("mine")
    assert {
        name: [raw for raw, to in space.tables["own"].items() if to == k] for k, name in enumerate(space.classes)
    } == ids


def read(tmp_path, name, text):
    (tmp_path / name).write_text(text, encoding="utf-8")
    return read_classes(tmp_path / name)


@pytest.mark.parametrize(
    "name, text",
    [
        ("a.txt", "road 2\nsky 0\ntraffic sign 1\n"),
        ("a.txt", "My classes\nroad 2\nsky 0\ntraffic sign 1\n"),
        ("a.txt", "road = 2\nsky = 0\ntraffic sign = 1\n"),
        ("a.txt", "2 = road\n0 = sky\n1 = traffic sign\n"),
        ("a.txt", "2 - road\n0 - sky\n1 - traffic sign\n"),
        ("a.txt", "road -> 2\nsky -> 0\ntraffic sign -> 1\n"),
        ("a.txt", "road (2)\nsky (0)\ntraffic sign (1)\n"),
        ("a.txt", "road: 2  # asphalt\nsky: 0\ntraffic sign: 1\n"),
        ("a.txt", "0. sky\n1. traffic sign\n2. road\n"),
        ("a.txt", "- sky\n- traffic sign\n- road\n"),
        ("a.txt", "Classes of the simulator:\nsky\ntraffic sign\nroad\n"),
        ("a.txt", "sky, traffic sign, road\n"),
        ("a.txt", "__ignore__\nsky\ntraffic sign\nroad\n"),
        ("a.txt", "-1 plate\n0 sky\n1 traffic sign\n2 road\n"),
        ("a.txt", "id name\n2 road\n0 sky\n1 traffic sign\n"),
        ("a.txt", "{2: 'road',\n 0: 'sky',\n 1: 'traffic sign'}\n"),
        ("a.txt", "Idx\tRatio\tTrain\tName\n2\t0.15\t11664\troad\n0\t0.1\t6046\tsky\n1\t0.08\t8265\ttraffic sign\n"),
        ("a.txt", "| id | class |\n|---|---|\n| 2 | road |\n| 0 | sky |\n| 1 | traffic sign |\n"),
        ("a.csv", "label,name\n2.0,road\n0.0,sky\n1.0,traffic sign\n"),
        ("a.csv", "category,name,id\nflat,road,2\nsky,sky,0\nobject,traffic sign,1\n"),
        ("a.csv", "name,pixel count\nsky,12\ntraffic sign,3\nroad,40\n"),
        ("a.csv", "Nr;Klasse\n2;road\n0;sky\n1;traffic sign\n"),
        ("a.json", '{"2": {"class": "road"}, "0": {"class": "sky"}, "1": {"class": "traffic sign"}}'),
        ("a.json", '{"road": {"id": 2}, "sky": {"id": 0}, "traffic sign": {"id": 1}}'),
        ("a.json", '{"classes": ["__ignore__", "sky", "traffic sign", "road"]}'),
        ("a.json", '["__ignore__", "sky", "traffic sign", "road"]'),
        ("a.json", '{"labels": {"road": 2, "sky": 0, "traffic sign": 1}, "channels": 3}'),
        ("a.json", '[{"name": "road", "id": 2, "x": 1}, {"name": "sky", "id": 0}, {"name": "traffic sign", "id": 1}]'),
    ],
)
def test_every_class_has_the_id_that_the_list_states(tmp_path, name, text):
    assert dict(read(tmp_path, name, text).ids()) == {0: "sky", 1: "traffic sign", 2: "road"}


@pytest.mark.parametrize(
    "name, text, ids",
    [
        ("a.txt", "128 64 128\troad\n0 0 142\tcar\n", [0, 1]),
        ("a.txt", "road = 128, 64, 128\ncar = 0, 0, 142\n", [0, 1]),
        ("a.txt", "road (128, 64, 128)\ncar (0, 0, 142)\n", [0, 1]),
        ("a.txt", "Category r g b\nroad 128 64 128\ncar 0 0 142\n", [0, 1]),
        ("a.txt", "7 road 128 64 128 255\n26 car 0 0 142 255\n", [7, 26]),
        ("a.csv", "road,128,64,128,255\ncar,0,0,142,255\n", [0, 1]),
        ("a.csv", "car,7,0,0,142\nroad,26,128,64,128\n", [7, 26]),
        ("a.csv", "road,128,64,128,7\ncar,0,0,142,26\n", [7, 26]),
        ("a.csv", "name,b,g,r,id\nroad,128,64,128,7\ncar,142,0,0,26\n", [7, 26]),
        ("a.csv", 'id,name,color\n7,road,"(128, 64, 128)"\n26,car,00008e\n', [7, 26]),
        ("a.json", '{"(128, 64, 128, 255)": {"class": "road"}, "(0, 0, 142, 255)": {"class": "car"}}', []),
        ("a.json", '{"road": [128, 64, 128], "car": "#00008e"}', [0, 1]),
        ("a.json", '{"classes": ["road", "car"], "palette": [[128, 64, 128], [0, 0, 142]]}', [0, 1]),
    ],
)
def test_colors_are_told_from_ids(tmp_path, name, text, ids):
    found = read(tmp_path, name, text)
    assert {entry.name: entry.color for entry in found.classes} == {"road": (128, 64, 128), "car": (0, 0, 142)}
    assert [k for k, _ in found.ids()] == ids


@pytest.mark.parametrize("names", [["road", "lane 1", "lane 2"], ["class 1", "class 2"], ["car (parked)", "3d sign"]])
def test_numbers_that_belong_to_names(tmp_path, names):
    assert dict(read(tmp_path, "a.txt", "\n".join(names)).ids()) == dict(enumerate(names))


@pytest.mark.parametrize(
    "name, text, message",
    [
        ("a.txt", "1. road\n2. sky\n", "write `1 road` if its id is 1, or `road` if it is 0"),
        ("a.csv", "name,id,trainId\nroad,7,0\nsky,23,10\n", "two columns of ids, `id` and `trainId`"),
        ("a.csv", "name,wert\nroad,7\nsky,23\n", "numbers in the column `wert`: call it `id`"),
        ("a.csv", "name,id\nroad,7\nsky,\n", "none to 'sky'"),
        ("a.csv", "name,id\nroad,7\nsky,x\n", "has 'x' as `id`"),
        ("a.csv", "road,7,0\nsky,23,10\n", "line 1 of .* several numbers that may be its id"),
        ("a.txt", "7 road 0\n23 sky 10\n", "several numbers that may be its id"),
        ("a.txt", "1\t0.15\twall\n2\t0.10\tsky\n", "has a number that is not an id"),
        ("a.txt", "1 road\ncar\n3 sky\n", "line 2 of .*'car', has no id"),
        ("a.txt", "road\nsky\n4 wheeler\n", "has no id, but other lines have one"),
        ("a.txt", "Project Nord\n\nroad\nsky\n", "may be a title or a class"),
        ("a.txt", "item {\n id: 1\n name: 'road'\n}\n", "is not the name of a class"),
        ("a.txt", "1000 road\n1 sky\n", "ids are at most 255"),
        ("a.json", '{"road": 1, "sky": 1}', "the id 1 twice"),
        ("a.json", '{"0": {"kind": "road"}}', "no column or key with the names"),
        ("a.json", '{"0": ["road", 3]}', "should look like"),
    ],
)
def test_what_is_not_understood_is_refused(tmp_path, name, text, message):
    with pytest.raises(UserError, match=message):
        read(tmp_path, name, text)


def test_a_color_that_the_user_gives_belongs_to_no_other_class():
    """Label images that store colors are read by them."""
    space = ClassList.model_validate([{"name": "car", "color": [128, 64, 128]}, "road"]).label_space("mine")
    assert space.names["804080"] == 0


def params(**sections):
    raw = parse(experiment_text("street")) | sections
    raw["pairs"]["street"] |= {"label_space": "mine"}
    return json.dumps(raw)


def test_a_label_space_in_params():
    classes = [
        {"name": "ground", "id": [3, 4], "color": [9, 9, 9], "also": ["road", "sidewalk"]},
        {"name": "vehicle", "id": 7, "also": ["car"]},
    ]
    others = ["building", "fence", "pole", "sign", "vegetation", "sky", "person", "rider", "terrain", "wall"]
    others += ["traffic light", "traffic sign", "truck", "bus", "train", "motorcycle", "bicycle"]
    found = check_params(params(label_spaces={"mine": {"classes": classes, "ignored": [0, *others]}}))
    space = found.pairs["street"].space
    assert space.classes == ("ground", "vehicle")
    assert space.map(np.array([[0, 3, 4, 7, 255]], np.uint8), "own", "")[0].tolist() == [255, 0, 0, 1, 255]
    assert space.map(np.array([[0, 1, 2, 13]], np.uint8), "cityscapes19", "")[0].tolist() == [0, 0, 255, 1]
    with pytest.raises(UserError, match=r"label image a\.png has id 9, which no class of 'mine' has \(it has 0, 3, 4"):
        space.map(np.array([[9]], np.uint8), "own", "a.png")


def test_a_list_of_names_is_enough():
    space = check_params(params(label_spaces={"mine": ["road", "car"]})).pairs["street"].space
    assert (space.classes, space.tables) == (("road", "car"), {"own": {0: 0, 1: 1}})
    assert space.colors.tolist() == [[128, 64, 128], [0, 0, 142]]  # as in Cityscapes
    message = r"'person' in table\.json is not a class of mine\. It has: road, car\. Add such names to `also`"
    with pytest.raises(UserError, match=message):
        space.own_table({"0": "Road", "3": "person"}, "table.json")
    with pytest.raises(UserError, match=r"'Car' in table\.json is not a class of mine; did you mean 'truck'"):
        find_label_space("mine", check_params(params(label_spaces={"mine": ["road", "truck"]})).label_spaces).own_table(
            {"0": "Car"}, "table.json"
        )


def test_a_file_in_the_project(tmp_path, monkeypatch, capsys):
    (tmp_path / "classes.txt").write_text("road\ncar\n")
    text = params().replace('"mine"', '"classes.txt"')
    assert check_params(text, root=tmp_path).pairs["street"].space.classes == ("road", "car")
    monkeypatch.chdir(tmp_path)
    assert main(["labels", "classes.txt"]) == 0
    lines = [line.split() for line in capsys.readouterr().out.splitlines()]
    assert ["1", "car", "#00008e", "1"] in lines
    assert lines[-1][:3] == ["ignored", "ids:", "255;"]


def test_the_graph_knows_the_version_of_every_file(tmp_path):
    """DVC reads a name with dots as a path."""
    raw = parse(params().replace('"mine"', '"classes.txt"'))
    raw["pairs"]["other"] = raw["pairs"]["street"] | {"label_space": "classes.csv"}
    for name in ("classes.txt", "classes.csv"):
        (tmp_path / name).write_text("road\ncar\n")
    (tmp_path / "params.yaml").write_text(json.dumps(raw))
    update_versions(Workspace(tmp_path))
    assert json.loads(Workspace(tmp_path).versions.read_text())["label_spaces"]["classes"].keys() == {"txt", "csv"}


@pytest.mark.parametrize(
    "classes, message",
    [
        (["road", "Road"], "the list has the name road twice"),
        ([{"name": "road", "id": 1}, "car"], "the list has the id 1 twice"),
        (["road"], "needs two classes or more, and has 1"),
        (
            [{"name": "road", "colr": 1}, "car"],
            "unknown key 'label_spaces.mine.classes.0.colr'; did you mean 'color'",
        ),
    ],
)
def test_lists_that_cannot_be_used(classes, message):
    with pytest.raises(UserError, match=message):
        check_params(params(label_spaces={"mine": classes}))


def test_names_are_not_taken():
    with pytest.raises(UserError, match="'camvid11' comes with crossfade: choose another name"):
        check_params(params(label_spaces={"camvid11": ["road", "car"]}))
    with pytest.raises(UserError, match=r"pairs\.street\.label_space: unknown label space 'mine'"):
        check_params(params())


def test_ids_that_a_text_ignores(tmp_path):
    (tmp_path / "classes.txt").write_text("road\ncar\nignored = pole, 11\n")
    space = read_classes(tmp_path / "classes.txt").label_space("mine")
    assert space.classes == ("road", "car")
    assert space.tables == {"own": {0: 0, 1: 1, 11: 255}}


def test_names_that_differ_in_a_sign_are_two_classes(tmp_path):
    names = ["Ki67+", "Ki67-", "<5 mm", ">5 mm"]
    (tmp_path / "classes.json").write_text(json.dumps(names))
    assert list(read_classes(tmp_path / "classes.json").label_space("own").classes) == names
