"""Stopping the engine ends its commands, even those that ignore interrupts; GPUs."""

import subprocess
import sys
import threading
import time

import psutil
import pytest

from crossfade.core.errors import UserError
from crossfade.pipeline.engines import threads as module
from crossfade.pipeline.engines.choice import choose
from crossfade.pipeline.engines.graph import Resources, Stage
from crossfade.pipeline.engines.threads import Threads, visible_gpus

pytestmark = pytest.mark.slow


def stage(name, gpus, after=()):
    return Stage(name, after, (), (), Resources(gpu=gpus), local=False, alone=False)


@pytest.mark.parametrize("heeds", [True, False])
def test_stopping_ends_running_commands_and_starts_no_others(heeds, monkeypatch):
    monkeypatch.setattr(module, "GRACE_SECONDS", 10.0 if heeds else 0.2)
    engine, printed, ended = Threads(1), threading.Event(), threading.Event()
    answer = "SIG_DFL" if heeds else "SIG_IGN"
    words = f"import signal as s, time; s.signal(s.SIGINT, s.{answer}); print('up', flush=True); time.sleep(60)"
    command = [sys.executable, "-c", words]

    def stage():
        for _ in engine.call(command, {}):
            printed.set()
        ended.set()

    thread = threading.Thread(target=stage)
    thread.start()
    assert printed.wait(5)
    started = time.monotonic()
    engine.stop()
    assert ended.wait(5)
    assert time.monotonic() - started < 5
    with pytest.raises(UserError, match="interrupted"):
        next(engine.call(["true"], {}))


def test_stages_that_others_need_start_first_then_the_last_and_none_waits_beside_a_free_slot(monkeypatch):
    """Four stages wait for the two slots that two others hold; one of them for a GPU that there is not yet."""
    monkeypatch.setattr(module, "SUBMIT_WAIT_SECONDS", 0)
    engine, began, may_end = Threads(2, ["0"]), [], threading.Semaphore(0)
    stages = [stage(name, gpus) for name, gpus in {"a": 0, "b": 0, "c": 0, "first": 0, "gpu": 1, "holder": 1}.items()]
    engine.check([*stages, stage("after a", 0, ("a",))])

    def call(command, _):
        began.append(command[-1])
        may_end.acquire()
        yield "done"

    monkeypatch.setattr(engine, "call", call)
    every = {each.name: threading.Thread(target=lambda each=each: [*engine.run(each)]) for each in stages}

    def wait_for(count):
        limit = time.monotonic() + 5
        while len(began) < count and time.monotonic() < limit:
            time.sleep(0.01)

    for count, name in enumerate(("holder", "first"), 1):
        every.pop(name).start()
        wait_for(count)
    for thread in every.values():
        thread.start()
    while len(engine._waiting) < len(every):
        time.sleep(0.01)
    for count in range(3, 7):  # one after the other
        may_end.release()
        wait_for(count)
    may_end.release(2)
    assert began[:2] == ["holder", "first"]
    assert began.index("a") < began.index("c") < began.index("b")


def test_the_most_urgent_stage_starts_first_even_if_its_task_is_late(monkeypatch):
    monkeypatch.setattr(module, "SUBMIT_WAIT_SECONDS", 0.3)
    engine, began = Threads(1), []
    engine.check([stage("short", 0), stage("long", 0)])
    monkeypatch.setattr(engine, "call", lambda command, _: began.append(command[-1]) or iter(()))
    every = [threading.Thread(target=lambda name=name: [*engine.run(stage(name, 0))]) for name in ("short", "long")]
    for thread in every:
        thread.start()
        time.sleep(0.1)
    for thread in every:
        thread.join()
    assert began == ["long", "short"]


@pytest.mark.parametrize(("output", "found"), [("0\\n1\\n", ["0", "1"]), ("NVIDIA-SMI has failed", [])])
def test_gpus_are_those_that_nvidia_smi_lists(output, found, tmp_path, monkeypatch):
    program = tmp_path / "nvidia-smi"
    program.write_text(f"#!/bin/sh\nprintf '{output}'\nexit {0 if found else 9}\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin:/usr/bin")
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    assert visible_gpus(None) == found


@pytest.mark.parametrize(("set_by_user", "found"), [("1,0", ["1", "0"]), ("-1", []), ("0,-1,1", ["0"]), ("", [])])
def test_gpus_are_those_that_cuda_sees(set_by_user, found, monkeypatch):
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", set_by_user)
    assert visible_gpus(None) == found


def test_options_count_more_than_the_environment(monkeypatch):
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "0,1")
    monkeypatch.setenv("OMP_NUM_THREADS", "1")
    engine, given = choose("threads", gpus=0, threads=4), {}
    monkeypatch.setattr(engine, "call", lambda _, variables: given.update(variables) or iter(()))
    assert [*engine.run(stage("any", gpus=1))] == []
    assert (given["CUDA_VISIBLE_DEVICES"], given["OMP_NUM_THREADS"]) == ("", "4")


def test_a_command_ends_with_an_engine_that_is_killed():
    code = (
        "from crossfade.pipeline.engines.threads import Threads\n"
        "[*map(print, Threads().call(['sh', '-c', 'echo up; exec sleep 60'], {}))]"
    )
    with subprocess.Popen([sys.executable, "-uc", code], stdout=subprocess.PIPE, text=True) as engine:
        assert engine.stdout.readline() == "up\n"
        (command,) = psutil.Process(engine.pid).children()
        engine.kill()
    psutil.wait_procs([command], timeout=30)
    assert not command.is_running()


@pytest.mark.parametrize("cores", [16, 1])
def test_a_stage_gets_the_share_of_cores_that_it_has_of_the_gpus(cores, monkeypatch):
    monkeypatch.setattr(module, "available_cores", lambda: cores)
    monkeypatch.setattr(module, "environment", lambda cpus: {"cpus": cpus})
    monkeypatch.delenv("OMP_NUM_THREADS", raising=False)
    engine, given = Threads(gpus=["0", "1"]), []
    monkeypatch.setattr(engine, "call", lambda _, variables: given.append(variables["cpus"]) or iter(()))
    assert [*engine.run(stage("any", gpus=1)), *engine.run(stage("rendering", gpus=0))] == []
    assert given == [max(1, cores // 2), 1]
