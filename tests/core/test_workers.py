"""No worker outlives its parent."""

import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

import crossfade

PARENT = """
import multiprocessing, os, sys, time
from crossfade.core.workers import in_processes

def work():
    print("working", flush=True)
    time.sleep(100)

if __name__ == "__main__":
    list(in_processes(work, [(), ()], 2, multiprocessing.get_context(sys.argv[1])))
"""


def is_running(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@pytest.mark.parametrize("method", ["spawn", "forkserver"])
def test_workers_and_their_helpers_end_when_the_parent_is_killed(tmp_path, method):
    (tmp_path / "parent.py").write_text(PARENT)
    with subprocess.Popen([sys.executable, tmp_path / "parent.py", method], stdout=subprocess.PIPE) as parent:
        parent.stdout.read(2 * len("working\n"))
        children = psutil.Process(parent.pid).children(recursive=True)
        parent.kill()
    for _ in range(200):
        if left := [*filter(is_running, children)]:
            psutil.wait_procs(left, timeout=0.1)
    for child in left:
        child.kill()
    assert (len(children) >= 3, left) == (True, [])


def test_the_library_starts_no_other_pool():
    texts = {file.name: file.read_text() for file in Path(crossfade.__file__).parent.rglob("*.py")}
    starting = {name for name, text in texts.items() if re.search(r"(ProcessPoolExecutor|Pool|DataLoader)\(", text)}
    assert starting == {"workers.py"}
