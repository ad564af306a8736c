"""The default recipe runs to its end in every precision that a device can get, whatever this CPU has."""

from dataclasses import replace

import pytest
import torch
from helpers.small_adaptation import make_small, part
from helpers.toy_lines import CLASSES, write_pan, write_source

import crossfade as cf
from crossfade.models.frozen.precision import Precision
from crossfade.teachers.regions import sam
from crossfade.training.tracking.provenance import read_run
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

OWN = Precision.fastest(torch.device("cpu"))
PRECISIONS = [Precision(), Precision(bf16=True), *(replace(OWN, int8=True, bf16=bf16) for bf16 in (False, True))]
SHAPE = (72, 96)


@pytest.fixture(params=["source and names", "names"])
def adapt_in(request, tmp_path, monkeypatch):
    make_small(monkeypatch)
    decode = sam.RegionFinder._decode

    def with_regions(*arguments):
        logits, iou = decode(*arguments)
        logits[0, :8] += 9  # the random model is sure of nothing
        logits[1, 8:] += 9
        return logits - 4, iou + 0.5

    monkeypatch.setattr(sam.RegionFinder, "_decode", with_regions)
    write_pan(video := tmp_path / "pan.mp4", SHAPE)
    write_source(tmp_path / "sim", SHAPE)
    source = None if request.param == "names" else tmp_path / "sim"

    def adapt(precision):
        monkeypatch.setattr(Precision, "fastest", lambda device: precision)
        model = cf.adapt(
            video, out=tmp_path / "out", classes=CLASSES, source=source, device="cpu", steps=2, memory=True
        ).model
        assert read_run(tmp_path / "out")["precision"]["features"] == str(precision)
        assert read_run(part(tmp_path / "out", "teacher"))["precision"] == {"features": str(precision)}
        assert all(weight.isfinite().all() for weight in model.network.parameters())
        assert {frame.labels.shape for frame in cf.predict(model, video, device="cpu")} == {SHAPE}

    return adapt


@pytest.mark.parametrize("precision", PRECISIONS, ids=str)
def test_the_default_recipe_runs(adapt_in, precision):
    if precision.int8 and not OWN.int8:
        pytest.skip("torch cannot emulate the products of int8")
    adapt_in(precision)


def test_its_trainings_run_in_mixed_precision_as_on_a_gpu(adapt_in, monkeypatch):
    create = Trainer.__init__

    def in_bf16(self, config, *arguments, **named):
        create(self, config.model_copy(update={"precision": "bf16"}), *arguments, **named)

    monkeypatch.setattr(Trainer, "__init__", in_bf16)
    adapt_in(Precision(bf16=True))
