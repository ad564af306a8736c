"""`crossfade run` checks the project and starts its flow."""

import re
import sys
from pathlib import Path

import pytest

import flows.benchmark
from crossfade.cli import run
from crossfade.cli.main import main, verb_parser
from crossfade.core.errors import UserError
from crossfade.pipeline.config.experiments import experiment_text

pytestmark = pytest.mark.slow


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "params.yaml").write_text(experiment_text("street"))
    (tmp_path / "flows").mkdir()
    (tmp_path / "flows/benchmark.py").touch()
    return tmp_path


def test_options_and_targets_reach_the_flow(project):
    options = verb_parser("run").parse_args(["compare@street", "index", "--workers", "2", "--gpus=0"])
    assert run.flow_command(options) == [
        *(sys.executable, "-m", "flows.benchmark", "--on=threads", "--workers=2", "--gpus=0"),
        *("--", "compare@street", "index"),
    ]


def test_the_flow_reads_the_options_that_the_command_passes_on(project):
    parser = verb_parser("run")
    options = parser.parse_args(["index", "--on", "ray:head:6379", "--no-shared-disk", "--threads", "2"])
    assert parser.parse_args(run.flow_command(options)[3:]) == options


def test_it_says_at_once_that_it_starts(project, monkeypatch, capsys):
    monkeypatch.setattr(run.os, "execv", lambda *_: capsys.readouterr().out.index("starting Prefect"))
    run.main(verb_parser("run").parse_args([]))


def test_an_invalid_params_yaml_stops_the_flow_before_anything_runs(tmp_path, monkeypatch, capsys):
    (tmp_path / "params.yaml").write_text("seeds: []\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
    monkeypatch.setattr(sys, "argv", ["flows.benchmark"])
    with pytest.raises(SystemExit) as end:
        run.run_flow(flows.benchmark.benchmark)
    assert end.value.code == 2
    assert re.fullmatch(r"error: params\.yaml: .*\n", capsys.readouterr().err)


def test_outside_a_project_it_says_where_to_go(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["run"]) == 2
    assert "there is no flows/benchmark.py here" in capsys.readouterr().err


def test_a_missing_package_is_named(project, monkeypatch):
    find = run.importlib.util.find_spec
    monkeypatch.setattr(run.importlib.util, "find_spec", lambda name: None if name == "prefect" else find(name))
    with pytest.raises(UserError, match=r"needs prefect: pip install 'crossfade\[pipeline\]'"):
        run.flow_command(verb_parser("run").parse_args([]))
