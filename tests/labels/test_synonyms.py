"""The classes of a model are found in the labels of other data sets by their names."""

import pytest

from crossfade.data.label_space import IGNORE, OWN, load_label_space
from crossfade.labels.classes.synonyms import with_synonyms

CITY = load_label_space("cityscapes19").classes


def found(*classes):
    """{class of Cityscapes: class of the model}, without those that it lacks."""
    space = with_synonyms(classes, [(k, 0, 0) for k in range(len(classes))]).label_space(OWN)
    return {name: space.classes[k] for name, k in zip(CITY, space.table("cityscapes19"), strict=False) if k != IGNORE}


def test_names_are_found_in_any_order_and_as_others_write_them():
    assert found(*reversed([name.title() for name in CITY])) == {name: name.title() for name in CITY}
    assert found("lane marking", "Tree", "car") == {"vegetation": "Tree", "terrain": "Tree", "car": "car"}


def test_classes_that_a_data_set_tells_apart_are_not_merged():
    """Some count a truck as a car, and a rider as a person."""
    assert found("car", "person") == {"car": "car", "person": "person"}


def test_groups_and_plurals():
    """Their pixels would be taught as background otherwise."""
    assert found("background", "vehicles", "people", "trees", "bus, coach") == {
        **dict.fromkeys(CITY, "background"),
        **dict.fromkeys(("car", "truck", "train", "motorcycle", "bicycle"), "vehicles"),
        **dict.fromkeys(("person", "rider"), "people"),
        **dict.fromkeys(("vegetation", "terrain"), "trees"),
        "bus": "bus, coach",
    }


def test_everything_else_is_background():
    """But not what may be part of another class."""
    meant = found("background", "car")
    assert meant["road"] == meant["sky"] == "background"
    assert meant["car"] == "car"
    assert "truck" not in meant


@pytest.mark.parametrize("name", ["unlabeled", "void"])
def test_every_class_of_the_model_keeps_its_place(name):
    classes = with_synonyms(["road", name, "car"], [(0, 0, 0)] * 3).label_space(OWN).classes
    assert classes == ("road", f"{name} pixels", "car")


def test_outputs_of_one_name_are_one_class():
    space = with_synonyms(["road", "tree", "sky", "Tree"], [(k, 0, 0) for k in range(4)]).label_space(OWN)
    assert space.classes == ("road", "tree", "sky")
    assert space.tables[OWN] == {0: 0, 1: 1, 2: 2, 3: 1}
    assert found("road", "tree", "sky", "tree")["vegetation"] == "tree"
