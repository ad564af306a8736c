"""The budget `gpu` suits the GPU and the data."""

import pytest
import torch

from crossfade.core.errors import message_for
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.adaptation import adapt
from crossfade.training.config import Runtime


@pytest.mark.parametrize(
    ("free", "fp16", "budget"), [(4, True, "laptop"), (7, True, "gpu"), (7, False, "laptop"), (11, False, "gpu")]
)
def test_the_free_memory_chooses_the_budget_unless_the_user_does(free, fp16, budget, tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(adapt, "choose_device", torch.device)
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda _: (free * 10**9, 24 * 10**9))
    monkeypatch.setattr(Precision, "fastest", lambda _: Precision(fp16=fp16))
    assert [adapt._budget(given, tmp_path, Runtime(device="cuda")) for given in (None, "gpu")] == [budget, "gpu"]
    assert caplog.text.count("suits --budget laptop") == (budget == "laptop")


def test_the_advice_for_a_full_gpu_names_an_option_of_adapt():
    assert "--budget laptop" in message_for(torch.OutOfMemoryError("CUDA out of memory"))
