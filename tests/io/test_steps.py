"""A step is skipped when it is done, resumed when it was interrupted, and begun anew for other inputs."""

import pytest

from crossfade.io.steps import inputs_of, make_once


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
