"""What users write about their classes reaches the teacher, in every form of a list."""

import cv2
import numpy as np
import pytest

from crossfade.cli.main import main
from crossfade.data.rest import rest_class
from crossfade.data.visualization import overlay
from crossfade.labels.classes.class_list import typed_classes

TEXT = "a pale, 3 cm long insect"
FORMS = {
    "typed.txt": f"leaf\nstem = stalk\npest: {TEXT}",
    "typed.names": f"leaf\nstem, stalk\npest: {TEXT}",
    "ids.txt": f"0: leaf\n1 stem = stalk\n2 pest #ff0000: {TEXT}",
    "table.csv": f'Name,Synonyms,Description\nleaf,,\nstem,stalk,\npest,,"{TEXT}"',
    "list.json": f'["leaf", {{"name": "stem", "also": ["stalk"]}}, {{"name": "pest", "description": "{TEXT}"}}]',
    "hex.yaml": f"classes: [leaf, {{name: stem, color: '#00ff00', also: stalk}}, {{name: pest, desc: '{TEXT}'}}]",
    "quoted.yaml": f"classes: [leaf, stem = stalk, 'pest: {TEXT}']",
    "items.yaml": f"classes:\n- leaf\n- stem = stalk\n- pest: {TEXT}",
    "mapping.yaml": f"leaf:\nstem = stalk:\npest: {TEXT}",
}


def space_of(*words):
    return typed_classes([*map(str, words)]).label_space("own")


@pytest.mark.parametrize("name", FORMS)
def test_descriptions_and_synonyms_are_kept_and_shown(name, tmp_path, capsys):
    (tmp_path / name).write_text(FORMS[name])
    space = space_of(tmp_path / name)
    assert space.classes == ("leaf", "stem", "pest")
    assert space.phrases == {"stem": ("stem", "stalk"), "pest": (TEXT,)}
    assert main(["labels", str(tmp_path / name)]) == 0
    assert f"pest is read as: {TEXT}" in capsys.readouterr().out


def test_a_line_may_have_both_and_a_category_is_no_synonym(tmp_path):
    (tmp_path / "a.txt").write_text("pest = aphid, mite: a tiny animal\nleaf, plant\nstem, plant")
    assert space_of(tmp_path / "a.txt").phrases == {"pest": ("a tiny animal", "aphid", "mite")}


@pytest.mark.parametrize("words", [["van . bus ."], ["van;bus"], ["van\N{FULLWIDTH COMMA}bus"], ["van", "", "bus"]])
def test_usual_separators_divide_typed_classes(words):
    assert space_of(*words).classes == ("van", "bus")


@pytest.mark.parametrize("word", ["__background__", "BG", "Hintergrund", "背景", "everything else", "no_crack", "none"])
def test_usual_words_stand_for_the_rest(word):
    assert rest_class(["cracks", word]) == 1


def test_other_words_do_not():
    assert rest_class(["helmet", "no helmet", "vest"]) is None
    assert rest_class(["nose", "restaurant"]) is None
    assert rest_class(["unknown", "other", "background"]) == 2


def test_the_rest_is_not_painted():
    image, colors = np.zeros((1, 2, 3), np.uint8), np.full((2, 3), 200, np.uint8)
    assert overlay(image, np.array([[0, 1]], np.uint8), colors, classes=["crack", "bg"])[0, :, 0].tolist() == [100, 0]


def test_overlay_colors_differ_clearly_unless_the_user_chose_them(tmp_path):
    colors = space_of("car", "truck", "bus", "building", *(f"part {k}" for k in range(8))).overlay_colors
    lab = cv2.cvtColor(colors[None].astype(np.float32) / 255, cv2.COLOR_RGB2LAB)[0]
    assert np.sort(np.linalg.norm(lab - lab[:, None], axis=2))[:, 1].min() > 35
    (tmp_path / "a.txt").write_text("car #101010\nbus #111111")
    assert space_of(tmp_path / "a.txt").overlay_colors.tolist() == [[16] * 3, [17] * 3]
