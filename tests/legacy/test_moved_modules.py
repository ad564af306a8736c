"""Under its earlier name, a module is the present one and no copy of it, however it is imported."""

import sys
from importlib import import_module

import pytest

from crossfade.legacy.modules import MODULES, present_module

pytestmark = pytest.mark.filterwarnings("ignore:crossfade.*renamed:DeprecationWarning")
OF_MOVED_PACKAGES = [name for name in MODULES if name.rpartition(".")[0] in MODULES]


@pytest.mark.parametrize("name", OF_MOVED_PACKAGES)
def test_a_module_of_a_moved_package_is_loaded_once(name):
    present = import_module(f"crossfade.{present_module(name)}")
    package, _, module = f"crossfade.{name}".rpartition(".")
    assert getattr(__import__(package, fromlist=[module]), module) is present
    assert import_module(f"crossfade.{name}") is present


def test_the_warning_names_the_present_module(monkeypatch):
    monkeypatch.delitem(sys.modules, "crossfade.models.own.probe", raising=False)
    with pytest.warns(
        DeprecationWarning, match=r"own\.probe has been renamed to crossfade\.models\.third_party\.probe"
    ):
        import_module("crossfade.models.own.probe")
