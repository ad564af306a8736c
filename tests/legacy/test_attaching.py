"""How an entry of the tables of earlier names takes effect, shown with a module made for it."""

import sys
import warnings
from types import ModuleType

import pytest

from crossfade.legacy import attaching, modules
from crossfade.legacy.entries import Kept

TODAY = """
class Box:
    def __init__(self, size):
        self.size = size

def area(size, unit="m"):
    return size[0] * size[1]
"""
EARLIER = """
LIMIT = 3

def box(self, height, width):
    self.__init__((height, width))

def height(self):
    return self.size[0]

def area(height, width):
    return height * width
"""


@pytest.fixture
def shapes(monkeypatch):
    made = {"crossfade.shapes": TODAY, "crossfade.legacy.kept.shapes": EARLIER}
    for name, source in made.items():
        monkeypatch.setitem(sys.modules, name, ModuleType(name))
        exec(source, vars(sys.modules[name]))
    monkeypatch.setitem(modules.MODULES, "boxes", "figures")
    monkeypatch.setitem(modules.MODULES, "figures", "shapes")
    place = "legacy.kept.shapes"
    monkeypatch.setitem(attaching.NAMES, "boxes:LIMIT", Kept(f"{place}:LIMIT"))
    monkeypatch.setitem(attaching.NAMES, "shapes:Error", Kept("errors:UserError"))
    monkeypatch.setitem(attaching.MEMBERS, "shapes:Box.height", Kept(f"{place}:height", "read size", "property"))
    monkeypatch.setitem(attaching.CALLS, "shapes:Box.__init__", Kept(f"{place}:box", "give a size"))
    by_number = Kept(f"{place}:area", "give a size", when=lambda given: isinstance(given["size"], int))
    monkeypatch.setitem(attaching.CALLS, "shapes:area", by_number)
    attaching.attach(sys.modules["crossfade.shapes"])
    return sys.modules["crossfade.shapes"]


def test_a_name_follows_its_module_however_often_that_moves(shapes):
    with pytest.warns(DeprecationWarning, match="crossfade.shapes.LIMIT is deprecated$") as lines:
        assert shapes.LIMIT == 3
    assert [line.filename for line in lines] == [__file__]
    with pytest.warns(DeprecationWarning, match="Error has been renamed to crossfade.errors.UserError"):
        assert shapes.Error.__name__ == "UserError"
    assert not hasattr(shapes, "OTHER")


def test_earlier_calls_and_members_say_the_present_way(shapes):
    with pytest.warns(DeprecationWarning, match="give a size|read size") as lines:
        found = shapes.Box(2, width=3).height, shapes.area(2, 3)
    assert found == (2, 6)
    assert [line.filename for line in lines] == [__file__] * 3


def test_present_calls_say_nothing_and_have_their_own_errors(shapes):
    with warnings.catch_warnings(action="error"):
        assert shapes.area(shapes.Box((2, 3)).size, "cm") == 6
        with pytest.raises(TypeError, match="'size'"):
            shapes.area()


def test_a_star_import_gives_earlier_names_of_a_module_that_lists_its_own():
    names = {}
    with pytest.warns(DeprecationWarning, match="crossfade.evaluation.labeled_frames"):
        exec("from crossfade.evaluation.labeled_frames import *", names)
    assert names["MEMORY"] == names["MAX_CONTEXT_FRAMES"]
