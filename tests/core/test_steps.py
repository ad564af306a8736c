"""A step is skipped when it is done, resumed when it was interrupted, and begun anew for other inputs."""

import os

import numpy as np
import pytest

from crossfade.core.files import write_png
from crossfade.core.steps import inputs_of, make_once


def test_a_folder_is_made_once_for_its_inputs(tmp_path):
    folder, found = tmp_path / "step", []

    def make(interrupted=False):
        found.append((folder / "part").exists())
        (folder / "part").touch()
        if interrupted:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        make_once(folder, {"seed": 0}, lambda: make(interrupted=True))
    for seed in (0, 0, 1):
        make_once(folder, {"seed": seed}, make)
    assert found == [False, True, False]
    assert inputs_of(folder) == {"seed": 1}


def test_an_interrupted_step_keeps_only_its_readable_files(tmp_path):
    def interrupted():
        for name in ("whole", "damaged"):
            write_png(tmp_path / f"{name}.png", np.zeros((4, 4), np.uint8))
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        make_once(tmp_path, {}, interrupted)
    os.truncate(tmp_path / "damaged.png", 50)
    make_once(tmp_path, {}, lambda: None)
    assert [file.name for file in tmp_path.glob("*.png")] == ["whole.png"]
