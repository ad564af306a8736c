"""What the ids of labels mean is assumed only where the model's predictions confirm it."""

import json
from pathlib import Path

import numpy as np
import pytest
import torch

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.label_space import load_label_space
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.datasets.source_folder import source_config
from crossfade.evaluation.labeled_frames import find_labeled_frames
from crossfade.labels.classes.class_list import read_classes
from crossfade.labels.classes.id_table import table_for
from crossfade.pipeline.adaptation.label_check import check_labels
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.evaluate import score_labeled

pytestmark = pytest.mark.slow

CITY = load_label_space("cityscapes19")
SHOWN = [CITY.classes.index(name) for name in ("road", "sidewalk", "building", "sky", "vegetation")]
STRIPES = np.repeat(np.arange(5), (24, 8, 20, 6, 6))[:, None].repeat(64, 1)


def check_as_adapt(labels, table=None, source=None):
    labels = FootageLabels(folder=labels.absolute(), table=table_for(labels.absolute(), table))
    footage = FootageConfig(videos=(str(Path("frames").absolute()),), train_labels=labels)
    check_labels(Start.of(perfect(), {}, None, None), footage, source and source_config([source]), Path("sheet.png"))


def perfect(names=CITY.classes, colors=CITY.colors):
    """A model that predicts the class with the nearest color."""
    module, colors = torch.nn.Conv2d(3, len(names), 1), torch.tensor(colors / 255.0)
    module.weight.data[:], module.bias.data[:] = 200 * colors[..., None, None], -100 * (colors**2).sum(1)
    return cf.load_model(module, classes=list(names), size=(64, 64), mean=[0.0] * 3, std=[1.0] * 3)


@pytest.fixture(autouse=True)
def frames(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for k in range(2):
        noise = np.random.default_rng(k).integers(0, 4, (64, 64, 3), np.uint8)
        write_png(Path(f"frames/{k}.png"), CITY.colors[SHOWN][STRIPES] + noise)


def labeled(ids, table=None, model=None):
    """Label the five stripes with these ids or colors; return what is said, and the mIoU."""
    for k in range(2):
        write_png(Path(f"labels/{k}.png"), np.array(ids, np.uint8)[STRIPES])
    model = model or perfect()
    found = find_labeled_frames(["frames"], Path("labels"), table, [model])
    return "\n".join(found.sentences), score_labeled([model], found, "cpu")[0].metrics["miou"]


@pytest.mark.parametrize(
    "ids, origin",
    [
        (SHOWN, "the model's own class list|'cityscapes19'"),
        ([7, 8, 11, 23, 21], "'cityscapes_ids'"),
        ([3, 4, 1, 0, 5], "'camvid11'"),
        (load_label_space("camvid11").colors[[3, 4, 1, 0, 5]], "'camvid11'"),
    ],
)
def test_a_table_that_the_predictions_confirm_is_called_an_assumption(ids, origin):
    said, miou = labeled(ids)
    assert any(f"assumed: the label mapping is {each}," in said for each in origin.split("|"))
    assert miou == 1.0


@pytest.mark.parametrize("ids", [[0, 1, 2, 3, 4], [1, 2, 3, 11, 9], [0, 1, 1, 1, 1], [7, 8, 11, 0, 21]])
def test_labels_that_share_only_large_classes_with_a_table_are_refused(ids):
    with pytest.raises(UserError, match=rf"mostly predicts .*{ids[0]}: road \(100%\).* with --table"):
        labeled(ids)


def test_a_list_beside_the_labels_is_read_unless_the_predictions_contradict_it():
    Path("classes.txt").write_text("road\nsidewalk\nbuilding\nsky\nvegetation\n")
    said, miou = labeled(range(5))
    assert "assumed: the label mapping is classes.txt" in said
    assert miou == 1.0
    with pytest.raises(UserError, match=r"by classes\.txt, 3 would be sky, but looks like vegetation"):
        labeled([0, 1, 2, 4, 3])
    assert "warning: by classes.txt, 3 would be sky" in labeled([0, 1, 2, 4, 3], "classes.txt")[0]


def test_a_list_joins_classes_of_the_model():
    Path("list.txt").write_text("ground = road, sidewalk\nbuilding\nsky\nplants = vegetation, terrain\n")
    said, miou = labeled([0, 0, 1, 2, 3], "list.txt")
    assert "0 = ground (50%)" in said
    assert "this label space lacks wall, fence, pole," in said
    assert miou == 1.0
    Path("list.txt").write_text("road = sidewalk\nbuilding\nsky\nvegetation\n")
    assert labeled([0, 0, 1, 2, 3], "list.txt")[1] == 1.0


def test_outputs_of_one_name_are_scored_as_one_class():
    model = perfect(["road", "tree", "building", "sky", "tree"], CITY.colors[SHOWN])
    for ids, table in (([3, 5, 1, 0, 5], "camvid11"), (range(5), None)):
        said, miou = labeled(ids, table, model)
        assert "scored in the 4 classes" in said
        assert miou == 1.0


@pytest.mark.parametrize("white", [255, [255] * 3])
def test_white_is_the_second_class_of_a_binary_model(white):
    for k in range(2):
        write_png(
            Path(f"frames/{k}.png"),
            CITY.colors[[0, 10]][np.minimum(STRIPES, 1)] + np.eye(64, dtype=np.uint8)[..., None],
        )
    model, black = perfect(["background", "sky"], CITY.colors[[0, 10]]), 0 * np.array(white)
    said, miou = labeled([black, *[white] * 4], model=model)
    assert "assumed: the label mapping is the rule that black is background and white is sky" in said
    assert miou == 1.0
    with pytest.raises(UserError, match="would be sky, but looks like background"):
        labeled([white, *[black] * 4], model=model)


def test_a_model_that_sees_one_class_everywhere_contradicts_nothing():
    blind = perfect(["sky", "road", "car"], np.array([(0, 0, 0), (900, 900, 900), (900, 900, 900)]))
    assert "warning" not in labeled([0, 0, 0, 13, 13], "cityscapes19", blind)[0]


def test_a_model_that_finds_nothing_confirms_no_mapping_of_all_ids_to_the_background():
    blind = perfect(["background", "apple", "leaf"], np.array([(0, 0, 0), (900, 900, 900), (900, 900, 900)]))
    with pytest.raises(UserError, match="no built-in label mapping fits"):
        labeled([0, 0, 0, 1, 2], model=blind)


def test_init_checks_the_list_and_the_assumption_about_the_target(monkeypatch, capsys):
    def init(project, source, target, *words):
        for k in range(2):
            write_png(Path(f"sim/{k}.png"), np.array(source, np.uint8)[STRIPES])
            write_png(Path(f"real/{k}.png"), np.array(target, np.uint8)[STRIPES])
        given = "--source frames --source-labels sim --target frames --target-labels real --classes list.txt"
        return main(["init", project, *given.split(), *words]), "".join(capsys.readouterr())

    model = perfect()
    monkeypatch.setattr("crossfade.pipeline.named_models.load_named_model", lambda name: model)
    Path("list.txt").write_text("road\nsidewalk\nbuilding\nsky\nvegetation\n")
    status, said = init("a", range(5), [0, 1, 2, 4, 3])
    assert (status, Path("a").exists()) == (2, False)
    assert "do not seem to use the source's ids (3 would be sky, but looks like vegetation" in said
    status, said = init("b", range(5), [0, 1, 2, 4, 3], "--target-labels", "none")
    assert (status, Path("b/labels_preview.png").is_file()) == (0, True)
    assert "target: 2 images in frames; no labels" in said
    assert "warning: check the ids in the list" in init("c", [0, 1, 2, 4, 3], range(5))[1]


def test_adapt_refuses_ids_that_are_not_the_models(capsys):
    def check(ids, table=None):
        for k in range(2):
            write_png(Path(f"labels/{k}.png"), np.array(ids, np.uint8)[STRIPES])
        check_as_adapt(Path("labels"), table)
        return capsys.readouterr().out

    assert "--labels: assumed: the labels use the model's ids" in check(SHOWN)
    assert Path("sheet.png").is_file()
    with pytest.raises(UserError, match=r"--labels: .*3 would be wall, but looks like sky.*--table"):
        check(range(5))
    assert "23 = sky" in check([7, 8, 11, 23, 21], "cityscapes_ids")


def test_contradictions_of_an_export_are_warned_of(capsys):
    def said(names):
        rows = {name: np.flatnonzero(STRIPES[:, 0] == k) for k, name in enumerate(names) if name}
        corners = {name: [[0, own[0]], [64, own[0]], [64, own[-1]], [0, own[-1]]] for name, own in rows.items()}
        shapes = [{"label": name, "points": np.array(points).tolist()} for name, points in corners.items()]
        Path("0.json").write_text(json.dumps({"shapes": shapes, "imagePath": "0.png"}))
        model = perfect()
        check_as_adapt(Path("0.json"))
        return capsys.readouterr().out, "\n".join(
            find_labeled_frames(["frames"], Path("0.json"), None, [model]).sentences
        )

    assert all("0.json, sky looks like road" in each for each in said(["sky", "sidewalk", "building"]))
    assert not any("looks like" in each for each in said([None, "sidewalk", "building", "sky", "vegetation"]))


def test_a_simulators_large_ids_need_no_table(capsys):
    for k, shown in enumerate((STRIPES.clip(0, 3), STRIPES)):
        ids = np.roll([300, 2, 70_000, 5, 1000], k)
        np.save(f"frames/semantic_segmentation_{k}.npy", ids[shown].astype(np.uint32))
        table = {str(ids[c]): {"class": CITY.classes[SHOWN[c]]} for c in np.unique(shown)}
        Path(f"frames/semantic_segmentation_labels_{k}.json").write_text(json.dumps(table))
    shares = "road (38%), sidewalk (12%), building (31%), sky (14%), vegetation (5%)"
    model = perfect()
    assert shares in "\n".join(find_labeled_frames(["frames"], None, None, [model]).sentences)
    check_as_adapt(Path("frames"), source=Path("frames"))
    assert capsys.readouterr().out.count(shares) == 2
    listed = read_classes(Path("frames/semantic_segmentation_labels_0.json"))
    assert [entry.name for entry in listed.classes] == [CITY.classes[k] for k in SHOWN]


@pytest.mark.parametrize(("rest", "warns"), [("background", True), ("void", False)])
def test_a_background_that_cannot_be_scored_is_warned_of(rest, warns):
    for k in range(2):
        write_png(Path(f"masks/{k}.png"), (STRIPES == 0).astype(np.uint8))
    Path("masks/classes.txt").write_text(f"{rest}\nroad\n")
    said = find_labeled_frames(["frames"], Path("masks"), "masks/classes.txt", [perfect()]).sentences
    assert any("warning: the labels' background (62%" in line for line in said) == warns
