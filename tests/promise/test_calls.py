"""Calls that were written against release 0.1.0 give the results that it gave."""

import json

import pytest
from promise.calls import CALLS, EXPECTED, made


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("calls")


def nearly(value):
    if isinstance(value, dict):
        return {key: nearly(each) for key, each in value.items()}
    if isinstance(value, list):
        return [nearly(each) for each in value]
    return pytest.approx(value, rel=1e-3, abs=1e-9, nan_ok=True) if isinstance(value, float) else value


@pytest.mark.parametrize("call", CALLS, ids=lambda call: call.__name__)
def test_the_results_are_those_of_the_release(call, folder):
    assert made(call, folder) == nearly(json.loads(EXPECTED.read_text())[call.__name__])
