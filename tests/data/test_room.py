"""The memory and the disk that a job or a container may use."""

from types import SimpleNamespace

import psutil
import pytest
from helpers.toy_video import video_on_disk
from torch import nn

from crossfade.core import room
from crossfade.core.errors import UserError
from crossfade.data.shards import write_shards
from crossfade.models.frozen.features import Entry, FeatureCache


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


def cache_features(folder):
    FeatureCache(SimpleNamespace(encoder=nn.Linear(1, 1)), folder).check_room("teacher", [Entry(1000)])


def make_shards(folder):
    assert [*write_shards(video_on_disk(folder), folder / "shards")]


@pytest.mark.parametrize("work", [cache_features, make_shards])
def test_work_that_seems_not_to_fit_can_be_started_anyway(work, tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=0))
    with pytest.raises(UserError, match="CROSSFADE_CHECK_ROOM=off starts it anyway"):
        work(tmp_path / "refused")
    monkeypatch.setenv("CROSSFADE_CHECK_ROOM", "off")
    work(tmp_path / "started")
