"""torch's threads spin only on cores that nothing else needs."""

import os
import sys

import psutil
import pytest

from crossfade.core import cores


@pytest.mark.parametrize(
    ("loads", "quota", "variables", "expected"),
    [
        ([0, 10, 100], "max 100000", {}, "10000"),  # the third core is not this process's
        ([0, 100, 0], "max 100000", {}, None),
        ([0, 0, 0], "200000 100000", {}, None),
        ([0, 0, 0], "max 100000", {"GOMP_SPINCOUNT": "0"}, "0"),
        ([0, 0, 0], "max 100000", {"OMP_WAIT_POLICY": "ACTIVE"}, None),
    ],
)
def test_threads_spin_only_on_idle_cores_without_a_quota(loads, quota, variables, expected, tmp_path, monkeypatch):
    (tmp_path / "cpu.max").write_text(quota)
    monkeypatch.setattr(cores, "CPU_QUOTA", tmp_path / "cpu.max")
    monkeypatch.setattr(psutil, "cpu_percent", lambda *_, **__: loads)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    monkeypatch.setattr(os, "environ", dict(variables))
    monkeypatch.delitem(sys.modules, "torch", raising=False)
    cores.spin_on_idle_cores()
    assert os.environ.get("GOMP_SPINCOUNT") == expected
