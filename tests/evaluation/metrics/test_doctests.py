"""The examples in docstrings of the metrics and of the report are right."""

import doctest
import importlib
import pkgutil

import pytest

import crossfade.core.markdown
import crossfade.evaluation.metrics

MODULES = [
    f"crossfade.evaluation.metrics.{module.name}"
    for module in pkgutil.iter_modules(crossfade.evaluation.metrics.__path__)
] + ["crossfade.data.confusion"]


@pytest.mark.parametrize("name", [*MODULES, "crossfade.core.markdown"])
def test_examples(name):
    assert doctest.testmod(importlib.import_module(name)).failed == 0


def test_metrics_have_examples():
    attempted = sum(doctest.testmod(importlib.import_module(name)).attempted for name in MODULES)
    assert attempted >= 10
