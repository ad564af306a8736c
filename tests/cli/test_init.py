"""`crossfade init` makes a project that DVC can read, from a source checkout and from an installed wheel alike."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
import yaml

from crossfade.cli.main import main
from crossfade.pipeline.config.experiments import experiment_text

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
FILES = {
    "params.yaml", "paths.yaml", "dvc.yaml", "prefect.yaml", ".gitignore", ".dvcignore", ".dvc/config",
    "flows/benchmark.py", "tasks/stage.py", "stages/adapt.py", "artifacts/versions.json",
    "artifacts/data/none/about.json",  # DVC warns of empty folders
}  # fmt: skip


def call(folder, *command, path):
    environment = os.environ | {"PYTHONPATH": str(path)}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
    return done.stdout


def files_below(folder):
    return {path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()}


def test_a_project_has_all_files_and_the_chosen_experiment(tmp_path):
    assert main(["init", str(tmp_path / "project"), "--experiment", "viper_cityscapes"]) == 0
    made = files_below(tmp_path / "project")
    assert made >= FILES
    assert not [name for name in made if "__pycache__" in name or name.startswith(("crossfade", "tests"))]
    assert (tmp_path / "project/params.yaml").read_text() == experiment_text("viper_cityscapes")
    assert yaml.safe_load((tmp_path / "project/paths.yaml").read_text()) == {"viper": {}, "cityscapes": {}}
    assert (tmp_path / "project/.git").is_dir()


def test_inside_a_repository_no_other_is_made(tmp_path):
    subprocess.run(["git", "init", "-q", str(tmp_path)], check=True)
    assert main(["init", str(tmp_path / "project")]) == 0
    assert not (tmp_path / "project/.git").exists()


def test_nothing_is_overwritten(tmp_path, capsys):
    (tmp_path / "dvc.yaml").write_text("mine")
    assert main(["init", str(tmp_path)]) == 2
    assert "dvc.yaml exists already" in capsys.readouterr().err
    assert files_below(tmp_path) == {"dvc.yaml"}


def test_an_unknown_experiment_is_an_error(tmp_path, capsys):
    assert main(["init", str(tmp_path / "project"), "--experiment", "sreet"]) == 2
    assert "did you mean 'street'" in capsys.readouterr().err
    assert not (tmp_path / "project").exists()


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """The wheel of the files that git knows or would take, built without the network."""
    source, out = tmp_path_factory.mktemp("source"), tmp_path_factory.mktemp("wheel")
    listed = subprocess.run(
        ["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    for name in listed.stdout.splitlines():
        if (ROOT / name).is_file() and not name.startswith(("tests/", "docs/")):
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, source / name)
    command = [sys.executable, "-m", "pip", "wheel", "-q", "--no-build-isolation", "--no-deps", "-w", str(out), "."]
    call(source, *command, path=source)
    (built,) = out.glob("*.whl")
    return built


def test_the_wheel_installs_crossfade_alone_and_whole(wheel):
    names = zipfile.ZipFile(wheel).namelist()
    assert {name.split("/")[0] for name in names if ".dist-info/" not in name} == {"crossfade"}
    package = {path.relative_to(ROOT).as_posix() for path in (ROOT / "crossfade").rglob("*") if path.is_file()}
    assert {name for name in package if "__pycache__" not in name} <= set(names)


@pytest.mark.timeout(300)
def test_a_project_from_the_wheel_works_without_the_source(wheel, tmp_path):
    installed = tmp_path / "installed"
    pip = [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--no-compile", "--no-index", "--target"]
    call(tmp_path, *pip, str(installed), str(wheel), path="")
    where = "import crossfade; print(crossfade.__file__)"
    assert call(tmp_path, sys.executable, "-c", where, path=installed).startswith(str(installed))
    call(tmp_path, sys.executable, "-m", "crossfade.cli.main", "init", "project", path=installed)
    project = tmp_path / "project"
    assert files_below(project) >= FILES
    stages = call(project, "dvc", "stage", "list", "--name-only", path=installed)
    assert {"versions", "download@street_plain", "adapt@street-stcl-0", "compare@street"} <= set(stages.split())
    call(project, "dvc", "repro", "versions", path=installed)  # runs a stage of the project with the library
    status = call(project, "dvc", "status", "versions", path=installed)
    assert status.split() == ["versions:", "always", "changed"]
