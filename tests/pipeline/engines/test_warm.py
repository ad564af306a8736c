"""The warm `python` runs a module as a new Python would, and leaves to a new one what it cannot run in that way."""

import json
import os
import signal
import subprocess
import sys
import tempfile

import psutil
import pytest
import torch
from helpers.slow_project import wait_for

from crossfade.core.errors import UserError
from crossfade.pipeline.engines import threads, warm_server
from crossfade.pipeline.engines.graph import Resources, Stage
from crossfade.pipeline.engines.threads import Threads
from crossfade.pipeline.engines.warm import warm_python

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(torch.accelerator.is_available(), reason="beside a GPU, all modules start cold"),
]

PROGRAM = """
import json, os, select, signal, sys, time

seen = {"warm": "torch" in sys.modules, "words": sys.argv[1:], "folder": os.getcwd(), "process": os.getpid()}
if seen["warm"]:
    import numpy, torch
    seen |= {"threads": torch.get_num_threads(), "drawn": numpy.random.rand()}
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGTERM, lambda *_: sys.exit("saved"))
print(json.dumps(seen | {"device": os.environ.get("CROSSFADE_DEVICE")}), flush=True)
while not select.select([sys.stdin], [], [], 0.05)[0]:  # a signal just before a blocking read would not end it
    pass
exec(sys.stdin.read())
"""


ENVIRONMENT = dict(os.environ)
"""The environment of the server and its programs; pytest changes `os.environ` for every test."""


@pytest.fixture(scope="module")
def warm():
    with warm_python(ENVIRONMENT) as folder:
        yield folder / "python"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "stages").mkdir()
    (tmp_path / "stages/__init__.py").touch()
    for name in ("stages/look.py", "look.py"):
        (tmp_path / name).write_text(PROGRAM)
    monkeypatch.chdir(tmp_path)


def run(python, *words, module="stages.look", then="", **variables):
    command = [python, "-m", module, *words]
    done = subprocess.run(command, input=then, env=ENVIRONMENT | variables, capture_output=True, text=True, check=False)
    return json.loads(done.stdout), done


def test_a_module_has_the_words_folder_and_environment_of_its_caller(warm, tmp_path):
    first, _ = run(warm, "a b", "$HOME", "", CROSSFADE_DEVICE="cpu", OMP_NUM_THREADS="1")
    assert first["warm"]
    assert (first["words"], first["folder"], first["device"]) == (["a b", "$HOME", ""], str(tmp_path), "cpu")
    second, _ = run(warm, OMP_NUM_THREADS="2")
    assert (first["threads"], second["threads"]) == (
        1,
        min(2, psutil.cpu_count(logical=False), threads.available_cores()),
    )
    assert second["device"] is None
    assert first["drawn"] != second["drawn"]


@pytest.mark.parametrize(
    ("end", "status", "said"),
    [("", 0, ""), ("sys.exit(2)", 2, ""), ("1 / 0", 1, "ZeroDivisionError"), ("os.kill(os.getpid(), 9)", -9, "")],
)
def test_it_ends_as_the_module_does(warm, end, status, said):
    seen, done = run(warm, then=end)
    assert (seen["warm"], done.returncode) == (True, status)
    assert said in done.stderr


LAST_WORDS = {
    "a line without its end": "sys.stdout = open(2, 'w', closefd=False); print('last', end='')",
    "a function for the exit": "import atexit; atexit.register(print, 'last', file=sys.stderr)",
    "a thread": "import threading; threading.Timer(0.2, print, ['last'], {'file': sys.stderr}).start()",
    "a finalizer": "import weakref; weakref.finalize(sys, print, 'last', file=sys.stderr)",
    "an open file": "sys.left = open(os.dup(2), 'w'); sys.left.write('last')",
    "a stream of its own": "sys.left = open(2, 'w', closefd=False); sys.left.write('last')",
}


@pytest.mark.parametrize("left", LAST_WORDS)
def test_what_a_module_leaves_to_its_end_is_done(warm, left):
    seen, done = run(warm, then=LAST_WORDS[left])
    assert (seen["warm"], done.returncode, done.stderr.strip()) == (True, 0, "last")


@pytest.mark.parametrize("other", [{"module": "look"}, {"HF_HOME": "/elsewhere"}, {"OMP_NUM_THREADS": "4,2"}], ids=str)
def test_other_modules_and_variables_that_libraries_have_read_get_a_new_python(warm, other):
    seen, done = run(warm, then="sys.exit(3)", **other)
    assert (seen["warm"], done.returncode) == (False, 3)


def waiting(command, **variables):
    """A program that waits for its input, and the process that does."""
    caller = subprocess.Popen(
        command,
        env=ENVIRONMENT | variables,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # also under nohup
    )
    seen = json.loads(caller.stdout.readline())
    assert seen["warm"]
    return caller, psutil.Process(seen["process"])


@pytest.mark.parametrize(
    ("number", "status", "said"), [(signal.SIGTERM, 1, b"saved"), (signal.SIGHUP, -1, b""), (signal.SIGKILL, -9, b"")]
)
def test_signals_reach_the_module(warm, number, status, said):
    caller, program = waiting([warm, "-m", "stages.look"])
    with caller:
        caller.send_signal(number)
        assert caller.stderr.read().strip() == said
        assert caller.wait() == status
    wait_for(lambda: not program.is_running(), 10)


def test_a_stage_is_asked_to_stop_when_dvc_is_killed(warm):
    dvc, _ = waiting(["sh", "-c", '"$0" -m stages.look; true', warm], DVC_STAGE="look")
    with dvc:
        dvc.kill()
        assert dvc.stderr.read().strip() == b"saved"


def test_without_torch_modules_start_cold_and_nothing_is_left(tmp_path):
    (tmp_path / "lacking").mkdir()
    (tmp_path / "lacking/torch.py").write_text("raise ImportError")
    with warm_python(os.environ | {"PYTHONPATH": str(tmp_path / "lacking")}) as folder:
        seen, done = run(folder / "python")
    assert (seen["warm"], done.returncode, done.stderr) == (False, 0, "")
    assert not folder.exists()


def test_there_is_none_where_a_socket_cannot_be(tmp_path, monkeypatch):
    (tmp_path / ("long" * 30)).mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / ("long" * 30)))
    with warm_python(os.environ) as folder:
        assert folder is None


def test_a_wrong_value_of_the_switch_is_refused(monkeypatch):
    monkeypatch.setenv("CROSSFADE_FORK_SERVER", "0")
    with pytest.raises(UserError, match="CROSSFADE_FORK_SERVER is '0': set it to on or off"):
        Threads()


@pytest.mark.parametrize(
    ("gpus", "switch", "servers"), [(None, "on", 1), ([], "on", 1), (["0"], "on", 0), (None, "off", 0)]
)
def test_stages_without_gpus_share_one_server_unless_it_is_off(gpus, switch, servers, tmp_path, monkeypatch):
    monkeypatch.setenv("CROSSFADE_FORK_SERVER", switch)
    (tmp_path / "torch.py").write_text("raise ImportError")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    engine, paths = Threads(1, gpus), []
    monkeypatch.setattr(engine, "call", lambda _, variables: paths.append(variables["PATH"].split(":")[0]) or iter(()))
    stage = Stage("any", (), (), (), Resources(), local=False, alone=False)
    with Threads(1, gpus).prepared():
        assert [*engine.run(stage)] == []
        with engine.prepared():
            assert [*engine.run(stage)] == []
    assert [*engine.run(stage)] == []
    assert paths[0] == paths[1]
    assert (paths[1] != paths[2], paths[2]) == (bool(servers), os.path.dirname(sys.executable))  # noqa: PTH120


def test_the_server_sets_what_crossfade_would_have_set(monkeypatch):
    from crossfade.training.tracking.send import quiet_environment

    monkeypatch.setattr(os, "environ", {})
    quiet_environment()
    code = "import crossfade, os; print(os.environ['OMP_WAIT_POLICY'], end='')"
    policy = subprocess.run([sys.executable, "-c", code], env={}, capture_output=True, text=True, check=True).stdout
    assert warm_server.SET_BY_CROSSFADE.items() <= (os.environ | {"OMP_WAIT_POLICY": policy}).items()
