"""Shards give the same bits as the data set at the network's size."""

import shutil
from dataclasses import replace

import numpy as np
import pytest
import torch

from crossfade.data.dataset import ClipDataset
from crossfade.data.shards import shards_folder, write_shards


def with_shards(domain, folder):
    """The domain at another size than its files', and the same read from shards."""
    small = replace(domain, size=(24, 40))
    where = shards_folder(folder, "0123456789abcdef0123", small.size)
    written = [new for _, new in write_shards(small, where, workers=2)]
    return small, replace(small, shards=where), written


def test_shards_give_the_same_clips_bit_for_bit(domain, tmp_path):
    plain, sharded, written = with_shards(domain, tmp_path)
    assert all(written)
    assert "-24x40" in str(sharded.shards)
    needs = {"offsets": (-1, 0), "optical_flow": ((1, 0),), "labels": True}
    one, two = ClipDataset(plain, **needs), ClipDataset(sharded, **needs)
    for k in range(len(one)):
        assert torch.equal(one[k].frames, two[k].frames)
        assert torch.equal(one[k].labels, two[k].labels)


def test_shards_are_read_instead_of_the_data_set(domain, tmp_path, monkeypatch):
    plain, sharded, _ = with_shards(domain, tmp_path)
    expected = plain.image(plain.videos[0], 1)
    monkeypatch.setattr(type(plain.manifest), "image", lambda *_: pytest.fail("the data set was read"))
    monkeypatch.setattr(type(plain.manifest), "label", lambda *_: pytest.fail("the data set was read"))
    assert np.array_equal(sharded.image(sharded.videos[0], 1), expected)
    assert sharded.label_of(sharded.videos[0], 0).shape == (24, 40)


def test_shards_are_written_once_and_missing_ones_are_read_from_the_data_set(domain, tmp_path):
    plain, sharded, _ = with_shards(domain, tmp_path)
    assert not any(new for _, new in write_shards(sharded, sharded.shards))
    shutil.rmtree(sharded.shards / "train")
    assert np.array_equal(sharded.image(sharded.videos[0], 0), plain.image(plain.videos[0], 0))
