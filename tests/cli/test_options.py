"""Types of the values that several commands take."""

import argparse
from pathlib import Path

import pytest
import torch

from crossfade.cli.options import a_path, runtime_of
from crossfade.core import device


@pytest.mark.parametrize(("workers", "processes", "each"), [(128, 1, 8), (16, 1, 8), (16, 4, 2), (2, 4, 1), (0, 1, 0)])
def test_reading_processes_are_shared_out(workers, processes, each, monkeypatch):
    """Each process of a training reads source and target."""
    monkeypatch.setattr(device, "choose_device", lambda name: torch.device("cuda"))
    monkeypatch.setenv("LOCAL_WORLD_SIZE", str(processes))
    assert runtime_of(argparse.Namespace(device=None, workers=workers)).workers == each


def test_the_home_folder_is_found_where_the_shell_did_not_replace_it(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    assert a_path("~/drives/a.mp4") == tmp_path / "drives/a.mp4"
    assert a_path("~") == tmp_path
    assert a_path("~a.mp4") == Path("~a.mp4")
    assert a_path("drives/~/a.mp4") == Path("drives/~/a.mp4")
