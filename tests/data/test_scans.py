"""Frames are chosen and classes are counted on all cores, and once for all stages."""

import threading
from dataclasses import replace

import cv2
import numpy as np
import pytest
from helpers.toy_video import SPACE, video_on_disk

from crossfade.data import scans
from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.views import Restyled
from crossfade.teachers.select import varied_frames


@pytest.fixture
def domain(tmp_path, monkeypatch):
    monkeypatch.setattr(scans, "MIN_STORED", 8)
    plain = video_on_disk(tmp_path / "toy")
    return replace(plain, manifest=plain.manifest.save(tmp_path / "toy"), scans=tmp_path / "scans")


def found(domain, count=3):
    return ClipDataset(domain, labels=True).class_counts().tolist(), [k for _, k in varied_frames(domain, count)]


def test_each_core_reads_a_file_and_the_order_stays(monkeypatch):
    monkeypatch.setattr(scans, "available_cores", lambda: 4)
    together = threading.Barrier(4, timeout=30)
    assert [k for k, _ in scans.scan(lambda k: (k, together.wait()), range(12))] == [*range(12)]


def test_a_later_stage_reads_no_file_and_damage_is_mended(domain, monkeypatch):
    first = found(domain)
    assert first[0] == [[660, 708, 120, 0]] * 8
    for file in domain.scans.iterdir():
        file.write_bytes(file.read_bytes()[:100])
    assert found(domain) == first
    monkeypatch.delattr(Domain, "image")
    monkeypatch.delattr(Domain, "label_of")
    assert found(domain) == first


def test_nothing_is_reused_for_other_settings_or_files(domain):
    first, root = found(domain), domain.manifest.root
    swapped = replace(domain, label_space=replace(SPACE, tables={"toy": {0: 1, 1: 0, 2: 2, 9: 255}}))
    for other in (domain.at((16, 24)), swapped, Restyled.of(domain, domain, varied_frames(domain, 1), 0)):
        assert first != found(other) == found(replace(other, scans=None))
    assert len(found(domain, 2)[1]) == 2
    cv2.imwrite(str(root / "video/0-label.png"), np.zeros(domain.size, np.uint8))
    unhashed = replace(domain.manifest, files=None)
    for manifest in (unhashed, unhashed.save(root)):
        assert found(replace(domain, manifest=manifest))[0][0] == [1536, 0, 0, 0]
