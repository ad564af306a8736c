"""The flow on a small graph of its own: failures, retries, order, assignment of GPUs, engines and servers."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from pathlib import Path

import httpx
import pytest
from helpers import slow_project
from prefect.logging import disable_run_logger
from prefect.settings import PREFECT_API_URL, temporary_settings

import flows.benchmark
from crossfade.cli.run import run_flow
from crossfade.core.errors import UserError
from crossfade.pipeline.engines import flow_run
from crossfade.pipeline.engines.base import environment
from crossfade.pipeline.engines.graph import read_graph
from crossfade.pipeline.engines.server import _ignore_proxies
from crossfade.pipeline.engines.threads import Threads
from tasks.stage import run_stage

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(sys.executable).parent

STAGE = """
import json, os, signal, sys, time
from pathlib import Path

SEEN = {"gpu": "CUDA_VISIBLE_DEVICES", "threads": "OMP_NUM_THREADS", "launched": "LAUNCHED"}
name, behavior = sys.argv[1:]
start = time.time()
if behavior == "refuse" and not Path("mended").exists():
    sys.exit(print("error: there is no weather here", file=sys.stderr) or 2)
if behavior == "die once" and not Path("died").exists():
    Path("died").touch()
    os.kill(os.getpid(), signal.SIGKILL)
if behavior == "meet":  # ends only once two have begun
    Path(name + ".begun").touch()
    while len(list(Path().glob("*.begun"))) < 2:
        if time.time() > start + 60:
            sys.exit(print("error: no other stage started", file=sys.stderr) or 2)
        time.sleep(0.05)
seen = {key: os.environ.get(name) for key, name in SEEN.items()}
Path(name).write_text(json.dumps({"start": start, "end": time.time(), **seen}))
"""

GRAPH = """
  sun: {cmd: python stage.py sun work, outs: [sun]}
  rain: {cmd: python stage.py rain refuse, outs: [rain]}
  rainbow: {cmd: python stage.py rainbow work, deps: [sun, rain], outs: [rainbow]}
  gold: {cmd: python stage.py gold work, deps: [rainbow], outs: [gold]}
  cat: {cmd: python stage.py cat die\\ once, deps: [sun], outs: [cat]}
  train:
    foreach: [a, b, c]
    do: {cmd: "python stage.py ${item} meet", deps: [sun], outs: ["${item}"], meta: {gpu: 1}}
"""

NEAR_AND_FAR = """
  near: {cmd: python stage.py near work, outs: [near]}
  far: {cmd: python stage.py far work, outs: [far], meta: {gpu: 1}}
"""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return slow_project.create(tmp_path_factory.mktemp("project"), GRAPH, STAGE)


def call(folder, *command, **environment):
    settings = {name: value for name, value in os.environ.items() if not name.startswith(("PREFECT", "OMP_"))}
    settings |= {"PYTHONPATH": str(ROOT), "PATH": f"{BIN}{os.pathsep}{os.environ['PATH']}", **environment}
    return subprocess.run(command, cwd=folder, env=settings, capture_output=True, text=True, timeout=280, check=False)


@pytest.fixture
def refused(monkeypatch, capsys):
    """Runs the command in this process, and returns what it says when it ends with status 2."""
    monkeypatch.setattr(flow_run, "complete", None)  # would start a server
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "5,7")

    def ended(folder, *options):
        monkeypatch.chdir(folder)
        monkeypatch.setattr(sys, "argv", ["flows.benchmark", *options])
        with pytest.raises(SystemExit) as end:
            run_flow(flows.benchmark.benchmark)
        assert end.value.code == 2
        return capsys.readouterr().err.strip().splitlines()[-1]

    return ended


@pytest.fixture(scope="module")
def first(project):
    """Run without $HOME and by a user who is not in /etc/passwd, as in many containers, if that can be had here."""
    unnamed = ["unshare", "--user", "--map-user=54321", "env", "-u", "HOME", "-u", "USER", "-u", "LOGNAME"]
    if not shutil.which("unshare") or subprocess.run([*unnamed, "true"], capture_output=True, check=False).returncode:
        unnamed = []
    proxy = dict.fromkeys(("http_proxy", "HTTP_PROXY", "https_proxy"), "http://127.0.0.1:9")
    proxy["ALL_PROXY"] = "socks5://127.0.0.1:9"
    command = [*unnamed, sys.executable, "-m", "flows.benchmark", "--workers", "4", "--gpus", "2"]
    return call(project, *command, CUDA_VISIBLE_DEVICES="5,7", **proxy)


def test_a_failure_stops_only_its_dependents_and_is_named(project, first):
    assert first.returncode == 1
    last = first.stderr.strip().splitlines()[-1]
    assert last == "error: failed or not reached: rain (Failed), rainbow (NotReady), gold (NotReady)"
    assert "error: there is no weather here" in first.stderr + first.stdout
    assert {path.name for path in project.iterdir()} >= {"sun", "cat", "a", "b", "c"}
    assert not {path.name for path in project.iterdir()} & {"rain", "rainbow", "gold"}


def test_the_output_has_no_noise(first):
    output = first.stdout + first.stderr
    for noise in ("Traceback", "NoneType", "Error logging", "emporary server", "dvc push"):
        assert noise not in output


def test_a_killed_stage_is_retried_and_a_user_error_is_not(project, first):
    output = first.stdout + first.stderr
    assert (project / "died").exists()
    assert output.count("Retry") == 1
    assert output.count("Running stage 'rain'") == 1


def test_no_two_stages_share_a_gpu(project, first):
    runs = [json.loads((project / name).read_text()) for name in "abc"]
    assert {run["gpu"] for run in runs} == {"5", "7"}
    assert all(run["threads"] for run in runs)
    for gpu in "57":
        mine = sorted((run["start"], run["end"]) for run in runs if run["gpu"] == gpu)
        assert all(end <= start for (_, end), (start, _) in pairwise(mine))
    # Two of them ran side by side.
    assert sum(a["start"] < b["end"] and b["start"] < a["end"] for a in runs for b in runs if a is not b) >= 2


def test_a_killed_server_is_started_again_and_ctrl_c_ends_in_one_sentence(tmp_path, project, first):
    shutil.copytree(project / ".prefect", tmp_path / ".prefect")  # its database, which takes long to create
    project = slow_project.create(tmp_path, "  long: {cmd: python stage.py long 200, outs: [long]}\n")
    with slow_project.flow(project) as process:
        slow_project.wait_for(lambda: slow_project.records(project, "long"))
        process.server().kill()
        slow_project.wait_for(lambda: "it is restarted" in process.log.read_text())
        process.send_signal(signal.SIGINT)
        output = slow_project.finish(process)
    assert process.returncode == -signal.SIGINT
    assert output.endswith("\ninterrupted; the same command continues where it was\n")
    assert not {"Traceback", "ERROR", "Crash"} & {*re.findall(r"\w+", output)}
    assert [line.split()[0] for line in slow_project.records(project, "long")] == ["started", "stopped"]


def test_the_next_run_runs_only_what_is_missing(project, first, monkeypatch):
    monkeypatch.chdir(project)
    monkeypatch.setenv("PATH", f"{BIN}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("PYTHONPATH", str(ROOT))  # of the stages, which start in the project
    monkeypatch.delenv("OMP_NUM_THREADS", raising=False)
    Path("mended").touch()
    with disable_run_logger():
        states = {stage.name: run_stage.fn(stage, Threads(2), str) for stage in read_graph(("gold",))}
    assert not [state.message for state in states.values() if not state.is_completed()]
    ran = {name for name, state in states.items() if "was up to date" not in state.message}
    assert ran == {"rain", "rainbow", "gold"}
    assert "Data and pipelines are up to date." in call(project, "dvc", "repro").stdout
    monkeypatch.setattr("sys.argv", ["benchmark"])
    monkeypatch.setattr(flow_run, "alone", lambda: pytest.fail("Prefect is started for nothing"))
    run_flow(flows.benchmark.benchmark)

    # No other stage can run beside the last one, which therefore gets all cores.
    cores = len(os.sched_getaffinity(0))
    threads = [int(json.loads(Path(name).read_text())["threads"]) for name in ("rain", "gold")]
    assert threads == [max(1, cores // 2), cores]


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (["--gpus", "3"], "--gpus 3, but 2 are found"),
        (["snow"], "'snow' is neither a stage nor an output"),
        (["--on", "slum"], "--on slum is unknown: choose threads, slurm"),
        (["--on", "slurm:gpu"], "'gpu' has no value: write it as partition=gpu"),
        (["--on", "slurm", "--gpus", "2"], "--gpus and --threads apply to this machine only"),
    ],
)
def test_a_mistake_is_one_sentence_before_a_server_is_started(project, refused, options, sentence):
    message = refused(project, *options, "sun")
    assert message.startswith("error: ")
    assert sentence in message


def test_the_server_of_the_active_profile_is_used(tmp_path):
    (tmp_path / ".prefect").mkdir()
    profile = 'active = "lab"\n[profiles.lab]\nPREFECT_API_URL = "http://prefect.lab:4200/api"\n'
    (tmp_path / ".prefect" / "profiles.toml").write_text(profile)
    program = "import flows; from prefect.settings import get_current_settings as s; print(s().api.url)"
    done = call(tmp_path, sys.executable, "-c", program, HOME=str(tmp_path))
    assert done.stdout.strip() == "http://prefect.lab:4200/api", done.stderr


@pytest.fixture
def unreachable(capfd, tmp_path, monkeypatch):
    """Runs a flow with a configured server, and returns the sentence with which it ends."""
    monkeypatch.chdir(tmp_path)
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.setenv(name, "")

    def ended(url):
        with temporary_settings(updates={PREFECT_API_URL: url}), pytest.raises(SystemExit), flow_run.as_command():
            flow_run.complete(None)
        printed = capfd.readouterr().err
        assert "Traceback" not in printed
        return printed.splitlines()[-1]

    return ended


def test_a_server_that_does_not_answer_is_one_sentence(unreachable):
    sentence = unreachable("http://127.0.0.1:9/api")
    assert sentence.startswith("error: there is no Prefect server at http://127.0.0.1:9/api")


def test_a_server_of_another_kind_is_one_sentence_without_its_password(unreachable, monkeypatch):
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    with ThreadingHTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as served:
        threading.Thread(target=served.serve_forever, daemon=True).start()
        address = f"127.0.0.1:{served.server_port}/api"
        sentence = unreachable(f"http://ann:secret@{address}")
        served.shutdown()
    assert sentence.startswith(f"error: there is no Prefect server at http://{address}")
    assert "501" in sentence  # the answer of that server, so that no proxy was asked


def test_a_server_behind_a_socks_proxy_needs_a_package(unreachable, monkeypatch):
    monkeypatch.setitem(sys.modules, "socksio", None)
    monkeypatch.setenv("ALL_PROXY", "socks5://127.0.0.1:9")
    sentence = unreachable("http://ann:secret@prefect.example:4200/api")
    assert sentence == (
        "error: Prefect cannot reach http://prefect.example:4200/api through your SOCKS proxy: "
        "pip install 'httpx[socks]'"
    )


def test_only_prefect_ignores_proxies(monkeypatch):
    monkeypatch.setenv("ALL_PROXY", "socks5://127.0.0.1:9")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.setenv(name, "corp.example")
    _ignore_proxies()
    assert httpx.Client()._mounts == {}
    assert not urllib.request.proxy_bypass("example.org")
    assert environment(1)["no_proxy"] == environment(1)["NO_PROXY"] == "corp.example,localhost,127.0.0.1,::1"


def test_without_a_repository_git_init_is_proposed(tmp_path, refused):
    slow_project.create(tmp_path, NEAR_AND_FAR, STAGE)
    shutil.rmtree(tmp_path / ".git")
    assert refused(tmp_path).endswith("type git init, then start again")


def test_the_flow_itself_looks_for_changed_data(tmp_path, monkeypatch):
    """Deployments and other flows call it without `run_flow`, and the stage `versions` alone counts as done."""

    def changed():
        raise UserError("the data have changed")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(flows.benchmark, "update_versions", changed)
    assert flows.benchmark.benchmark.fn().message == "the data have changed"
