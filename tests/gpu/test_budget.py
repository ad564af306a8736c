"""The budget `gpu` suits the GPU and the data."""

import pytest
import torch

from crossfade.core.errors import message_for
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.adaptation import adapt
from crossfade.pipeline.adaptation.plan import read_plans
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.presets import merged, preset
from crossfade.pipeline.config.schema import check_params
from crossfade.training.config import Runtime, TrainingConfig


@pytest.mark.parametrize(
    ("free", "fp16", "budget"), [(8, True, "laptop"), (15, True, "gpu"), (15, False, "laptop"), (23, False, "gpu")]
)
def test_the_free_memory_chooses_the_budget_unless_the_user_does(free, fp16, budget, tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(adapt, "choose_device", torch.device)
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda _: (free * 10**9, 24 * 10**9))
    monkeypatch.setattr(Precision, "fastest", lambda _: Precision(fp16=fp16))
    assert [adapt._budget(given, tmp_path, Runtime(device="cuda")) for given in (None, "gpu")] == [budget, "gpu"]
    assert caplog.text.count("suits --budget laptop") == (budget == "laptop")


def test_the_advice_for_a_full_gpu_names_an_option_of_adapt():
    assert "--budget laptop" in message_for(torch.OutOfMemoryError("CUDA out of memory"))


@pytest.mark.parametrize("source", ["viper", "synthia"])
def test_the_papers_pairs_have_the_recipe_of_a_gpu_beside_the_published_stcl(source):
    both, published = (check_params(experiment_text(f"{source}_cityscapes_{name}")) for name in ("dinov2", "resnet101"))
    assert both.pretraining_of("resnet101_deep") == published.pretraining_of("resnet101_deep")
    assert both.optical_flow == published.optical_flow
    for name in ("tps_deep", "stcl"):
        assert (both.recipe(name), both.training_of(name)) == (published.recipe(name), published.training_of(name))
    planned = read_plans()["gpu"]["source"]["adapted"]
    assert both.training_of("adapted") == TrainingConfig(
        **merged(preset("recipes", planned["preset"]), planned)["training"]
    )
