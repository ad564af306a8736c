"""The batches in which a GPU scores and encodes frames give the results of single frames; here a CPU is forced to."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from accelerate.state import PartialState
from helpers.toy_video import CLASSES, video_on_disk

from crossfade.evaluation import batched, evaluator
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frozen.features import FeatureCache
from crossfade.training.distributed import make_accelerator


def network(temporal="none"):
    torch.manual_seed(0)
    frame = {"kind": "frozen_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    return build_video_network(VideoNetworkConfig(frame=frame, temporal=temporal), len(CLASSES)).eval()


@pytest.mark.parametrize("steady", [False, True])
def test_batches_span_videos_and_change_no_score(tmp_path, monkeypatch, steady):
    domain, own, sizes = video_on_disk(tmp_path), network(), []
    domain = replace(domain, manifest=replace(domain.manifest, videos=domain.videos * 2))
    expected = evaluator.evaluate(own, domain, steady=steady)
    monkeypatch.setattr(evaluator, "is_worthwhile", lambda *_: True)
    monkeypatch.setattr(batched, "MAX_PIXELS", 5 * domain.size[0] * domain.size[1])
    own.frame.classifier.register_forward_hook(lambda _, __, logits: sizes.append(len(logits)))
    found = evaluator.evaluate(own, domain, steady=steady)
    assert sizes == [5, 5, 5, 1]
    np.testing.assert_allclose(found.confusion, expected.confusion, atol=4)


def test_only_a_gpu_gets_batches_and_only_for_a_network_without_a_temporal_module():
    cases = ("none", "cuda"), ("none", "cpu"), ("fusion", "cuda")
    assert [batched.is_worthwhile(network(temporal), device) for temporal, device in cases] == [True, False, False]


def test_new_frames_of_one_size_are_encoded_together(tmp_path):
    model, sizes, random = network().frame, [], np.random.default_rng(0)
    images = [random.integers(0, 256, (height, 48, 3), np.uint8) for height in (32, 32, 32, 64)]
    expected, cache = [*map(FeatureCache(model, None).of, images)], FeatureCache(model, tmp_path)
    cache.of(images[1])
    model.encoder.patch_embed.register_forward_hook(lambda _, __, tokens: sizes.append(len(tokens)))
    torch.testing.assert_close(cache.together(images, keep=True), expected, atol=1e-2, rtol=0)
    assert (sizes, len([*tmp_path.iterdir()])) == ([2, 1], 4)


def test_a_process_trains_on_the_cpu_after_it_has_trained_on_a_gpu():
    make_accelerator("cpu")
    PartialState().device = torch.device("cuda")
    assert make_accelerator("cpu").device.type == "cpu"
