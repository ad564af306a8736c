"""The memory that a job or a container may use."""

from types import SimpleNamespace

import psutil
import pytest

from crossfade.data import room


@pytest.mark.parametrize(
    ("groups", "files", "limit"),
    [
        ("0::/job/step", {"job/memory.max": 300, "job/step/memory.max": "max"}, 300),
        ("3:cpu:/\n4:memory:/job", {"memory/job/memory.limit_in_bytes": 200}, 200),
        ("0::/", {"memory.max": 5000}, 1000),
        (None, {}, 1000),
    ],
)
def test_the_lowest_limit_counts(tmp_path, monkeypatch, groups, files, limit):
    for name, text in (files | ({"own": groups} if groups else {})).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    monkeypatch.setattr(room, "OWN_GROUPS", tmp_path / "own")
    monkeypatch.setattr(room, "GROUPS", tmp_path)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(total=1000))
    monkeypatch.setattr(psutil, "swap_memory", lambda: SimpleNamespace(total=7))
    assert room.memory_limit() == limit + 7
