"""STCL's parts: color changes of their inputs, fusion under still patches, and the bank of rare classes."""

import numpy as np
import pytest
import torch
from helpers.toy_network import CLASSES, ToyFrame, toy_clip, toy_video
from helpers.unchanged import NO_GEOMETRIC

from crossfade.data.label_space import load_label_space
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.methods.components.cross_domain_mixing import LongTailBank
from crossfade.methods.components.forward import fuse
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params

PLAIN = {
    "source_geometric": NO_GEOMETRIC.model_dump(),
    "target_geometric": NO_GEOMETRIC.model_dump(),
    "source_photometric": NO_PHOTOMETRIC.model_dump(),
    "color_transfer_probability": 0.0,
    "alignment": {"kind": "off"},
}


def stcl(**raw):
    torch.manual_seed(0)
    return build_method("stcl", toy_video(), CLASSES, **(PLAIN | raw))


@pytest.mark.parametrize(
    ("form", "blackened", "patches_keep_their_colors"),
    [({}, "mix", False), ({"augment": "base"}, "base", True), ({"augment": "legacy_wrap"}, "base", True)],
    ids=["mix", "base", "legacy_wrap"],
)
def test_strong_color_changes_apply_to_the_mix_or_to_the_target_base(
    form, blackened, patches_keep_their_colors, monkeypatch
):
    shown = {}

    def record(pictures, classes):
        shown.update(pictures)
        return np.zeros((1, 1, 3), np.uint8)

    monkeypatch.setattr("crossfade.methods.components.self_training_method.mixed_figure", record)
    method = stcl(mixing={"directions": ["S->T"], "long_tail": 0}, **form)
    if blackened == "base":
        method.strong = torch.zeros_like
    else:
        monkeypatch.setattr("crossfade.methods.stcl.photometric_frames", lambda frames, _: torch.zeros_like(frames))
    source, target = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    method.step(0, 10, source, target, draw=True)
    frames, _ = shown["target_fused"]
    black = (frames == 0).all(2)
    patch = (frames == source.frames.roll(1, 0)).all(2)
    assert (black | patch).all()
    assert bool(patch.any()) == patches_keep_their_colors
    assert black.any()


def test_summed_tail_mask_replaces_the_neighbor_under_still_patches():
    network = toy_video().eval()
    torch.nn.init.normal_(network.temporal.sf_layer.weight)
    clip = toy_clip(build_method("stcl", network, CLASSES).source_needs)
    now, past = network.frame(clip.frames[:, 1]), network.frame(clip.frames[:, 0])
    valid = torch.ones(2, 1, 24, 32, dtype=torch.bool)
    valid[..., 16:, :] = False
    optical_flow = OpticalFlow(torch.zeros(2, 2, 24, 32), valid)
    still = torch.zeros(2, 1, 24, 32)
    still[..., 8:12, :], still[..., 12:16, :], still[..., 16:20, :] = 1.0, 2.0, 0.5
    fused = fuse(network, now, past, optical_flow, still)
    w, z = past.logits, now.logits
    for rows, neighbor in (
        (slice(0, 2), w),
        (slice(2, 3), z),
        (slice(3, 4), 2 * z - w),
        (slice(4, 5), (w + z) / 2),
        (slice(5, 6), z),
    ):
        expected = network.temporal.sf_layer(torch.cat([z, neighbor], 1))
        torch.testing.assert_close(fused[..., rows, :], expected[..., rows, :], atol=1e-5, rtol=1e-4)


def test_bank_keeps_the_newest_frames_of_rare_classes(monkeypatch):
    monkeypatch.setattr("crossfade.methods.components.cross_domain_mixing.RARE_BELOW", 0.1)
    monkeypatch.setattr("crossfade.methods.components.cross_domain_mixing.TAIL_CAPACITY", 2)
    bank = LongTailBank(4, [], 3)
    for value in range(4):
        labels = torch.zeros(2, 8, 8, dtype=torch.long)
        labels[0, 0, :4] = 3
        labels[1, 0, :2] = 2
        bank.update(torch.full((2, 3, 8, 8), value / 10), labels)
    assert bank.tail().tolist() == [False, False, True, True]
    assert set(bank.patches) == {3}
    images, masks, ids = bank.draw(5, 3)[0]
    assert ids.tolist() == [3] * 5
    assert masks.sum((1, 2)).tolist() == [4] * 5
    assert float(images.min()) > 0.19
    again = LongTailBank(4, [], 3)
    again.load_state_dict(bank.state_dict())
    assert torch.equal(again.patches[3][1][0], bank.patches[3][1][0])
    assert LongTailBank(4, [1], 3).tail().tolist() == [False, True, False, False]


def test_a_still_patch_of_a_bicycle_needs_more_than_100_pixels_on_viper():
    """Published: more than 5 pixels, and more than 100 of class 14."""
    params = check_params(experiment_text("viper_cityscapes_resnet101"))
    classes = load_label_space("viper15").classes
    frame = ToyFrame(len(classes))
    fusion = build_temporal_module(TemporalModuleConfig(kind="fusion", validity=False), frame, len(classes))
    method = build_method(params.recipe("stcl").method, VideoNetwork(frame, fusion), classes)
    for name, needed in {"fence": 6, "motorcycle": 6, "bicycle": 101}.items():
        for pixels in (needed - 1, needed):
            labels = torch.zeros(1, 24, 32, dtype=torch.long)
            labels.view(-1)[:pixels] = classes.index(name)
            method.bank.update(torch.rand(1, 3, 24, 32), labels)
            assert (classes.index(name) in method.bank.patches) == (pixels == needed)
