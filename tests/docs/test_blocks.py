"""Every command in a code block of the manual runs here in its smallest form, or is listed with what it needs."""

import re
import shlex
import shutil
import subprocess
import zipfile
from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.manual import METHOD, PAGES, PARAMS, PROJECT, SIZE, commands

from crossfade.cli.main import main, verb_parser
from crossfade.cli.run import flow_command
from crossfade.core.files import write_png
from crossfade.media.video.writer import VideoWriter
from crossfade.models.pretrained import IMPORTERS
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.engines.graph import read_graph

pytestmark = pytest.mark.slow

NEEDS = {
    "cd": "a shell",
    "crossfade adapt": "minutes: tests/pipeline/adaptation/test_adapt.py",
    "crossfade pick": "an adaptation: tests/pipeline/adaptation/test_pick.py",
    "crossfade review": "a person at a browser: tests/review/test_command.py",
    "crossfade compare": "results of all recipes: tests/test_smallest.py",
    "crossfade predict drive.mp4 --model unet": "a model of smp: tests/pipeline/adaptation/test_model_families.py",
    "crossfade promote": "registered models: tests/pipeline/adaptation/test_promote.py",
    "pytest": "the clone, in which these tests run anyway",
    "crossfade init mine": "labeled images: tests/pipeline/config/test_init_experiment.py",
    "crossfade init project --from": "an adaptation: tests/pipeline/adaptation/test_next_week.py",
    "mlflow models serve": "a registered model: tests/flows/test_next_week.py",
    "crossfade init ../walk": "the rendered belt: tests/docs/test_programs.py",
    "crossfade import-weights": "a published checkpoint: tests/models/pretrained/test_import_weights.py",
    "cp": "a clone of crossfade next to the project",
    "dvc exp": "minutes",
    "dvc push": "a remote",
    "dvc remote": "a remote",
    "dvc repro": "minutes: tests/test_smallest.py",
    "docker": "Docker",
    "export": "a shell",
    "git add": "a change",
    "git commit": "a change",
    "mlflow ui": "a browser",
    "kubectl": "Kubernetes: tests/flows/test_deployment.py",
    "pip install": "a package index",
    "prefect": "a server: tests/flows/test_deployment.py",
    "python -m benchmarks": "minutes: tests/test_benchmarks.py",
    "python examples/render_belt.py": "seconds: tests/docs/test_programs.py",
    "python examples/render_drive.py": "half a minute: tests/docs/test_programs.py",
    "ray": "a cluster: tests/cluster/test_ray.py",
    "sbatch": "Slurm: tests/cluster/test_slurm.py",
    "squeue": "Slurm",
}
"""The beginnings of commands that are not run here, and why; where a test runs them, it is named."""

CASES = list(dict.fromkeys(command for page in PAGES for command in commands(page.read_text())))


def needs(command: str) -> list[str]:
    return [beginning for beginning in NEEDS if command.startswith(beginning)]


@pytest.fixture(scope="module")
def project(tmp_path_factory) -> Path:
    """A project with a small pair, one trained recipe, and what the commands of the manual name: videos and data."""
    folder = tmp_path_factory.mktemp("work") / "my-project"
    assert main(["init", str(folder)]) == 0
    recipes = PARAMS["recipes"] | {"stcl": {"network": "tiny", "method": METHOD}}
    (folder / "params.yaml").write_text(yaml.safe_dump(PARAMS | {"recipes": recipes}, sort_keys=False))
    (folder / "drives").mkdir()
    folder.with_name("footage").mkdir()
    for name in ("drive.mp4", "../footage/drive.mp4", "dive.mp4", "drives/1.mp4"):
        with VideoWriter(folder / name, 8.0) as writer:
            for _ in range(3):
                writer.add(np.indices(SIZE, np.uint8)[[0, 1, 0]].transpose(1, 2, 0).copy())
    for k in range(3):
        write_png(folder / f"photos/{k}.png", np.random.default_rng(k).integers(0, 255, (*SIZE, 3), np.uint8))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        assert main(["predict", "photos", "--model", "tiny-random", "--out", "photos.mp4", "--labels", "labels"]) == 0
        assert main(["predict", "drive.mp4", "--model", "tiny-random", "--labels", "large"]) == 0
        assert main(["train", "--pair", "street", "--recipe", "stcl", "--device", "cpu", "--workers", "1"]) == 0
    return folder


def run(words: list[str], project: Path) -> None:
    """Run a command of crossfade in its smallest form, or fail."""
    verb, arguments = words[0], words[1:]
    if verb in ("doctor", "shards"):  # the small pair stands in for the published one
        arguments = ["street" if word == "viper_cityscapes" else word for word in arguments]
    options = verb_parser(verb).parse_args(arguments)
    if verb == "use":
        other = project.with_name("other")
        if not other.exists():
            assert main(["init", str(other)]) == 0
            shutil.copytree(project / "drives", other / "drives")
        places = [re.sub(r"=/[\w/]+$", f"={other / 'drives'}", word) for word in arguments]
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(other)
            for archive in re.findall(r"=(\S+\.zip)", " ".join(arguments)):
                zipfile.ZipFile(archive, "w").close()
            assert main(["use", *places, "--force"]) == 0
    elif verb == "run":  # all but the start of Prefect; tests/test_smallest.py runs the graph
        assert "flows.benchmark" in flow_command(options)
        assert read_graph(tuple(options.targets))
    elif getattr(options, "pair", None) not in (None, "street"):
        params = check_params(experiment_text(options.pair))  # tests/pipeline/test_dry_run.py builds all of its recipes
        assert verb != "train" or options.recipe in params.recipe_names
    else:
        small = ["tiny-random" if "/seed-" in word and "street/" not in word else word for word in arguments]
        models = "adapted", "own/best", "reefs", "adapted/models/distilled", "street-lite0"
        small = ["tiny-random" if word in models else word for word in small]
        small = [str(project / word.strip("/")) if word.startswith("/") else word for word in small]
        assert main([verb, *small]) == 0


@pytest.mark.parametrize("command", [command for command in CASES if not needs(command)])
def test_a_command_of_a_code_block_runs(command, project, monkeypatch):
    monkeypatch.chdir(project)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    words = shlex.split(command)
    if words[0] == "make":
        subprocess.run(["make", "--dry-run", *words[1:]], cwd=PROJECT, check=True, capture_output=True)
    elif words[0] == "crossfade":
        run(words[1:], project)
    else:
        subprocess.run(words, check=True)


def test_the_list_of_needs_is_up_to_date():
    """Each beginning is that of a documented command, and each file is there."""
    assert {beginning for command in CASES for beginning in needs(command)} == set(NEEDS)
    assert all((PROJECT / file).exists() for reason in NEEDS.values() for file in re.findall(r"tests/\S+", reason))


def test_importers_of_code_blocks_exist():
    systems = {command.split()[2] for command in CASES if command.startswith("crossfade import-weights")}
    assert systems
    assert systems <= set(IMPORTERS)
