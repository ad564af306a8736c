"""A stage is done when dvc.lock says so, whatever an engine reports; what killed stages leave behind is removed."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from prefect.logging import disable_run_logger

from crossfade.core.errors import UserError
from crossfade.pipeline.engines.base import Engine, Log
from crossfade.pipeline.engines.graph import Resources, is_done, read_graph, release
from tasks.stage import run_stage

pytestmark = pytest.mark.slow

DVC = Path(sys.executable).with_name("dvc")
GRAPH = """
stages:
  made: {cmd: echo 1 > made, outs: [made], meta: {gpu: 2, cpus: 8, memory: 0.5, resumes: true, pair: street}}
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("dvc.yaml").write_text(GRAPH)
    subprocess.run(["git", "init", "-q"], check=True)
    Path(".dvc/tmp").mkdir(parents=True)
    Path(".dvc/config").touch()
    return tmp_path


class Reporting(Engine):
    """Runs a command and reports nothing but these lines."""

    def __init__(self, *lines, command=("true",)):
        self.lines, self.command = lines, command

    def check(self, stages):
        pass

    def run(self, stage):
        subprocess.run(self.command, check=False, capture_output=True)
        yield from self.lines

    def stop(self):
        pass


def test_a_lost_node_is_no_success(project):
    (stage,) = read_graph()
    with disable_run_logger():
        lost = run_stage.fn(stage, Reporting("srun: error: Node failure on n1"), str)
        done = run_stage.fn(stage, Reporting("ERROR: killed while it ended", command=(DVC, "repro", "made")), str)
        again = run_stage.fn(stage, Reporting(command=("rm", "made")), str)
    assert lost.is_failed()
    assert "Node failure on n1" in lost.message
    assert done.is_completed()
    assert again.is_completed()
    assert is_done("made")  # so that the engine was not asked again
    Path("made").write_text("2")
    assert not is_done("made")


FRAME = ['  File "stages/teach.py", line 3, in main', "    keys = torch.cat(parts)", "           ^^^^^^^^^^^^^^^^"]
CAUSE, OF_DVC = "RuntimeError: wrong type", "ERROR: failed to reproduce 'made': failed to run: teach, exited with 1"
CRASH = ["Traceback (most recent call last):", *FRAME, *FRAME, CAUSE]


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        ([*CRASH, OF_DVC], CAUSE),
        (CRASH, CAUSE),
        ([*CRASH, *["Hint: more of the message"] * 9, OF_DVC], CAUSE),
        ([*FRAME, "KeyError: 1", "During handling of the above exception:", *CRASH, OF_DVC], CAUSE),
        ([*CRASH, "Exception ignored in: <function close>", *FRAME, "OSError: closed", OF_DVC], CAUSE),
        ([*(f"[rank1]: {line}" for line in CRASH), *FRAME, "errors.ChildFailedError:", OF_DVC], CAUSE),
        ([*FRAME * 100, "AssertionError", OF_DVC], "AssertionError"),
        (["step 1 of 9", "Killed", OF_DVC], OF_DVC),
        ([*CRASH, "error: no labels", OF_DVC], "error: no labels"),
    ],
)
def test_the_message_of_a_failed_stage_begins_with_its_cause(project, lines, cause):
    (stage,) = read_graph()
    with disable_run_logger():
        message = run_stage.fn(stage, Reporting(*lines), str).message
    assert message.splitlines()[0] == cause
    assert lines[-1] in message


def test_what_a_stage_needs_is_in_its_meta(project):
    (stage,) = read_graph()
    assert stage.resources == Resources(gpu=2, cpus=8, memory=0.5, hours=None, resumes=True)
    Path("dvc.yaml").write_text(GRAPH.replace("gpu: 2", "gpu: two"))
    with pytest.raises(UserError, match="`gpu: two` in the meta of made"):
        read_graph()


def test_files_of_a_killed_stage_are_released_and_no_others(project):
    ours = {"pid": 1, "cmd": "/lost/node/dvc --wait-for-lock repro --single-item made"}
    other = {"pid": 1, "cmd": "dvc repro made"}
    file = project / ".dvc/tmp/rwlock"
    file.write_text(
        json.dumps({"write": {"made": ours, "else": other}, "read": {"data": [ours, other], "more": [ours]}})
    )
    release("made")
    assert json.loads(file.read_text()) == {"write": {"else": other}, "read": {"data": [other]}}
    file.write_text('{"write": {"ma')  # killed while it wrote this
    release("made")
    assert is_done("made") is False


def test_a_log_yields_whole_lines_once(tmp_path):
    log = Log(tmp_path / "log")
    assert [*log.lines()] == []
    for added, lines in (("one\ntw", ["one"]), ("o\n\n", ["two", ""]), ("", [])):
        with log.path.open("a") as file:
            file.write(added)
        assert [*log.lines()] == lines
