"""The tables of earlier names fit today's code, and a program of today loads none of the earlier code."""

import os
import pkgutil
import subprocess
import sys
import warnings
from pathlib import Path

import pytest

import crossfade
from crossfade.legacy import kept
from crossfade.legacy.modules import MODULES, REMOVED, present_module
from crossfade.legacy.names import CALLS, MEMBERS, NAMES, RESULTS

pytestmark = pytest.mark.slow

PACKAGE = Path(crossfade.__file__).parent
TODAY = """
import sys
from crossfade.legacy.modules import present_module
from crossfade.legacy.names import CALLS, MEMBERS, NAMES, RESULTS

for key in (*NAMES, *MEMBERS, *CALLS, *RESULTS):
    if not key.startswith("legacy.kept."):  # a class that only earlier programs use
        __import__("crossfade." + present_module(key.partition(":")[0]))

import crossfade as cf

model = cf.load_model("tiny-random")
cf.build_method("stcl", model.network, model.classes)
cf.build_method("advent", model.network, model.classes)
print([name for name in sys.modules if name.startswith("crossfade.legacy.kept")])

from crossfade.legacy import kept
import pkgutil

for module in pkgutil.iter_modules(kept.__path__, "crossfade.legacy.kept."):
    __import__(module.name)
"""


def test_present_programs_load_no_earlier_code_and_no_code_uses_earlier_names():
    command = [sys.executable, "-W", "error:crossfade.:DeprecationWarning", "-W", "error:This call", "-c", TODAY]
    environment = os.environ | {"PYTHONPATH": str(PACKAGE.parent)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.strip()) == (0, "[]"), done.stderr


def test_no_earlier_module_is_a_file_and_each_leads_to_one():
    def exists(name):
        path = PACKAGE.joinpath(*name.split("."))
        return path.with_suffix(".py").is_file() or (path / "__init__.py").is_file()

    assert [name for name in (*MODULES, *REMOVED) if exists(name) or not exists(present_module(name))] == []


def test_every_entry_has_its_code_and_all_earlier_code_is_named():
    entries = [entry for table in (REMOVED, NAMES, MEMBERS, CALLS, RESULTS) for entry in table.values()]
    assert all(entry.load() is not None for entry in entries)
    named = {entry.place.partition(":")[0] for entry in entries} | {"legacy.kept.second_round"}
    assert {module.name for module in pkgutil.iter_modules(kept.__path__, "legacy.kept.")} <= named


def test_an_earlier_call_says_the_present_way_in_one_line():
    from crossfade.evaluation.evaluator import Options

    with pytest.warns(DeprecationWarning, match="Options is deprecated; give reference by name") as lines:
        earlier = Options("mine", "theirs", 2)
    assert len(lines) == 1
    with warnings.catch_warnings(action="error"):
        assert earlier == Options("mine", 2, reference="theirs")


def test_results_that_had_another_type_are_still_the_present_mappings():
    import torch

    from crossfade.metrics.pseudo_label_quality import refinement

    labels = torch.tensor([0, 1])
    counts = refinement(labels, torch.tensor([0, 255]), labels)
    assert counts == {"known": 2, "labeled": 1, "true": 2, "kept": 1}
    assert counts.kept == 0.5
