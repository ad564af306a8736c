"""Commands and leases work without the calls that only Linux has."""

import os
import pkgutil
import subprocess
import sys
from argparse import ArgumentParser
from importlib import import_module

from crossfade import cli
from crossfade.core import lease
from crossfade.core.cores import available_cores


def test_commands_and_flows_count_cores_without_cpu_affinity(monkeypatch):
    monkeypatch.setattr("joblib.cpu_count", lambda: 7)
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    monkeypatch.delenv("CROSSFADE_WORKERS", raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: 7)
    defaults = {}
    for found in pkgutil.iter_modules(cli.__path__):
        module, parser = import_module(f"crossfade.cli.{found.name}"), ArgumentParser()
        if hasattr(module, "add_arguments"):
            module.add_arguments(parser)
            defaults[found.name] = parser.get_default("workers")
    assert [int(defaults[name]) for name in ("adapt", "train", "shards")] == [7, 7, 7]
    assert 1 <= available_cores() <= 7


def test_the_lease_of_a_killed_process_ends_without_proc(monkeypatch, tmp_path):
    monkeypatch.setattr(lease, "PROCESSES", tmp_path / "none")
    with subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) as other:
        with monkeypatch.context() as patch:
            patch.setattr(os, "getpid", lambda: other.pid)
            name = lease.this_process()
        assert not lease.has_ended(name)
        other.kill()
    assert lease.has_ended(name)
