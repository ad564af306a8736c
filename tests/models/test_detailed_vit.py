"""The head on a transformer with a detail branch."""

import pytest
import torch
from helpers.toy_video import SPACE

from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.base import upsample
from crossfade.models.frame.detail_branch import LEAST_PROBABILITY
from crossfade.models.starting_weights import with_detail
from crossfade.training.optim import OptimizerConfig, build_optimizer

TINY = {"encoder": "test_vit", "pretrained": False, "channels": 16}


def network(**options):
    return build_video_network(
        VideoNetworkConfig(frame={"kind": "detailed_vit", **TINY, **options}), len(SPACE.classes)
    )


@pytest.mark.parametrize(("shrink", "coarse"), [(1.0, (12, 20)), (2.5, (6, 8))])
def test_the_transformer_reads_fewer_pixels_and_an_untrained_branch_only_enlarges(shrink, coarse):
    output = network(shrink=shrink).eval().frame(torch.rand(1, 3, 93, 160))
    assert (output.aux.shape[-2:], output.logits.shape[-2:]) == (coarse, (48, 80))
    torch.testing.assert_close(output.logits, upsample((output.aux.softmax(1) + LEAST_PROBABILITY).log(), (48, 80)))


@pytest.mark.parametrize("blocks", [0, 2])
def test_only_the_last_blocks_learn_and_the_head_keeps_its_statistics(blocks):
    frame = network(trained_blocks=blocks).train().frame
    frame(torch.rand(2, 3, 32, 32)).logits.square().sum().backward()
    learning = [block.attn.qkv.weight.grad is not None for block in frame.coarse.encoder.blocks]
    assert learning == [False] * (len(learning) - blocks) + [True] * blocks
    assert not frame.coarse.project[1].running_mean.any()
    assert frame.detail.fuse[1].running_mean.any()


def test_a_smaller_encoder_than_the_presets_learns_in_all_blocks():
    assert all(each.requires_grad for each in network(trained_blocks=12).frame.coarse.encoder.blocks.parameters())


def test_muon_is_for_the_branch_alone():
    built = network(trained_blocks=1)
    *others, last = build_optimizer(built, OptimizerConfig(name="muon", detail_multiplier=7)).param_groups
    assert [group["use_fallback"] for group in others] == [True, True]
    assert ("use_fallback" in last, last["multiplier"]) == (False, 7)
    assert last["params"] == [*built.frame.detail.parameters()]


def test_a_head_is_taken_over_with_one_output_for_each_merged_class():
    street, camvid = load_label_space("cityscapes19"), load_label_space("camvid11")
    config = VideoNetworkConfig(frame={"kind": "frozen_vit", **TINY})
    pixels = dict.fromkeys(street.classes, 0) | {"car": 10**9}
    description = {"model": config.model_dump(), "class_pixels": pixels}
    head = build_video_network(config, 19).eval()
    start = Model(head, (32, 32), street.name, street.classes, street.colors, description)
    detailed, image = (
        with_detail(start, camvid, FrameModelConfig(kind="detailed_vit", **TINY), 0),
        torch.rand(1, 3, 32, 32),
    )
    before, after = head.frame(image).logits, detailed.network.frame(image).aux
    for name in ("sky", "car"):  # the second merges four classes, of which the training has seen one
        torch.testing.assert_close(after[:, camvid.classes.index(name)], before[:, street.classes.index(name)])
    with pytest.raises(UserError, match="other `channels`"):
        with_detail(start, camvid, FrameModelConfig(kind="detailed_vit", **TINY | {"channels": 8}), 0)
