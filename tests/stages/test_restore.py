"""Of the processes of a stage, one brings its outputs back."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import torch

from crossfade.pipeline import running_stage
from crossfade.training import distributed


@pytest.mark.parametrize("verdict", [True, False])
def test_the_first_process_restores_and_all_get_its_verdict(verdict, monkeypatch):
    own, barrier, sent, restored = threading.local(), threading.Barrier(4, timeout=30), [None] * 4, []

    def gather(tensor):
        sent[own.rank] = tensor
        barrier.wait()
        return torch.cat(sent)

    def accelerator(device):
        return SimpleNamespace(is_main_process=own.rank == 0, device=device, gather=gather)

    def process(rank):
        own.rank = rank
        return running_stage.restore_outputs("cpu")

    monkeypatch.setenv("WORLD_SIZE", "4")
    monkeypatch.setattr(distributed, "make_accelerator", accelerator)
    monkeypatch.setattr(running_stage, "_restore_outputs", lambda *_: restored.append(own.rank) or verdict)
    with ThreadPoolExecutor(4) as pool:
        assert [*pool.map(process, range(4))] == [verdict] * 4
    assert restored == [0]
