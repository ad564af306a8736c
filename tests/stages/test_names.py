"""Names and values of params.yaml never run as commands, although DVC builds commands before they are checked."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
NAMES = ("a;touch X;#", "$(touch X)", "`touch X`", "a'\ntouch X\n'", "--help")


def dvc(folder, *words):
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(["dvc", *words], cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.fixture
def project(tmp_path):
    for name in ("dvc.yaml", "stages", ".dvc/config"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        copy = shutil.copytree if (ROOT / name).is_dir() else shutil.copy2
        copy(ROOT / name, tmp_path / name)
    subprocess.run(["git", "init", "-q", str(tmp_path)], check=True)
    return tmp_path


def write(folder, name):
    """A params.yaml in which every name, and a seed, is `name`."""
    raw = yaml.safe_load((ROOT / "crossfade/pipeline/config/experiments/street.yaml").read_text("utf-8"))
    recipe = raw["recipes"]["source_only"]
    for section in ("data_sets", "optical_flow"):
        raw[section] = {name: raw[section]["street_plain"]}
    raw |= {"pairs": {name: raw["pairs"]["street"] | {"source": name, "target": name}}, "seeds": [name]}
    raw |= {"recipes": {name: recipe}, "continued": {f"b{name}": recipe | {"start": name}}}
    (folder / "params.yaml").write_text(yaml.safe_dump(raw), "utf-8")


def test_dvc_repro_stops_at_a_name_that_is_a_command(project):
    write(project, NAMES[0])
    done = dvc(project, "repro")
    assert done.returncode
    assert "error: params.yaml: " in done.stderr
    assert not list(project.rglob("X"))


def test_no_command_holds_a_name_as_it_is(project, monkeypatch):
    """The commands of all stages, run by a shell in which `python` does nothing."""
    from dvc.repo import Repo

    (project / "bin").mkdir()
    (project / "bin/python").symlink_to("/bin/true")
    monkeypatch.chdir(project)
    for name in NAMES:
        write(project, name)
        with Repo() as repo:
            commands = [stage.cmd.splitlines() for stage in repo.index.stages]
        assert len(commands) == 10
        path = {"PATH": f"{project}/bin:/bin:/usr/bin"}
        for lines in commands:  # as in DVC: line by line, up to the first one that fails
            all(subprocess.run(["/bin/sh", "-c", line], env=path, check=False).returncode == 0 for line in lines)
        assert not list(project.rglob("X")), name
