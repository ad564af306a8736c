"""Pseudo labels over optical flow: combinations, weights, and their upper bound."""

import ast
import copy
from dataclasses import replace
from pathlib import Path

import pytest
import torch
from helpers.toy_network import CLASSES, toy_clip, toy_video

from crossfade.data.clip import ClipNeeds
from crossfade.evaluation.metrics.pseudo_label_quality import best_of, only_true, refinement
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.forward import run_frames
from crossfade.methods.components.pseudo_labels import (
    LabelConfig,
    combine_over_optical_flow,
    confidence_weight,
    pseudo_labels,
)

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize(
    ("fill", "mirror_warp", "unknown"),
    [("ignore", "correct", [30, 31]), ("ignore", "legacy", [0, 1]), ("none", "correct", []), ("none", "legacy", [])],
)
def test_warped_labels_are_ignored_where_optical_flow_is_not_valid(fill, mirror_warp, unknown):
    network, clip = toy_video("none").eval(), toy_clip(ClipNeeds.of(1, labels=False))
    optical_flow = clip.optical_flow[1, 0]
    flow = torch.zeros_like(optical_flow.flow)
    flow[:, 0] = 2.0  # from beyond the right edge
    clip = replace(clip, optical_flow={(1, 0): OpticalFlow(flow, torch.ones_like(optical_flow.valid))})
    p = LabelConfig(over_optical_flow="warped", fill=fill, mirror=1.0, mirror_warp=mirror_warp)
    ignored = (pseudo_labels(network, clip, p, 1).labels[:, 0] == 255).all(1).all(0)
    assert ignored.nonzero().flatten().tolist() == unknown


def images(network):
    clip = toy_clip(ClipNeeds.of(2, labels=False))
    return [clip.frames[:, k] * share for k, share in enumerate((1.0, 0.5, 0.2))]


def test_labeler_in_train_mode_normalizes_each_frame_by_itself():
    network = toy_video().train()
    frames, alone, calls = images(network), copy.deepcopy(network), []
    handle = network.frame.register_forward_hook(lambda *_: calls.append(1))
    for output, image in zip(run_frames(network, frames), frames, strict=True):
        assert torch.equal(output.logits, alone.frame(image).logits)
    assert len(calls) == 3
    assert all(torch.equal(mine, theirs) for mine, theirs in zip(network.buffers(), alone.buffers(), strict=True))
    handle.remove()


@pytest.mark.parametrize("statistics", ["fixed", "eval"])
def test_frames_share_a_forward_with_running_statistics(statistics):
    network, calls = toy_video(), []
    network.eval()
    if statistics == "fixed":
        BatchNormPolicy(BatchNormConfig(student="fixed"), network).train_mode(network)
    network.frame.register_forward_hook(lambda *_: calls.append(1))
    frames = images(network)
    together = run_frames(network, frames)
    assert len(calls) == 1
    for output, image in zip(together, frames, strict=True):
        alone = network.frame(image)
        for mine, theirs in (
            (output.logits, alone.logits),
            (output.embedding, alone.embedding),
            (output.aux, alone.aux),
        ):
            torch.testing.assert_close(mine, theirs)


@pytest.mark.parametrize("name", ["tps", "pixmatch"])
def test_labels_do_not_depend_on_frames_behind_invalid_optical_flow(name):
    """The oldest frame is read for the label of the frame before, which is unused without valid optical flow."""
    method = build_method(
        name, toy_video(), CLASSES, **{"labels": {"labeler": "self", "over_optical_flow": "warped", "mirror": 0.0}}
    )
    method.network.train()
    clip = toy_clip(method.target_needs, valid=0.0)
    other = replace(clip, frames=torch.cat([clip.frames[:, :1] * 0.1, clip.frames[:, 1:]], 1))
    found = [method.label(0, 1, c) for c in (clip, other)]
    assert torch.equal(found[0].labels, found[1].labels)
    assert torch.equal(found[0].confidence, found[1].confidence)


def test_refinement_scores_against_true_labels():
    truth = torch.tensor([[0, 1, 2, 255]])
    before, after = torch.tensor([[0, 1, 1, 2]]), torch.tensor([[0, 255, 1, 2]])
    assert only_true(before, truth).tolist() == [[0, 1, 255, 255]]
    assert refinement(before, after, truth) == {"known": 3, "labeled": 2, "true": 2, "kept": 1}
    assert not any(refinement(before, after, torch.full_like(truth, 255)).values())
    assert best_of(before, torch.tensor([[2, 255, 2, 0]]), truth).tolist() == [[0, 1, 2, 2]]


def test_both_predictions_of_a_combined_label_are_returned():
    raw = {"labels": {"labeler": "self", "over_optical_flow": "warped", "mirror": 0.0}}
    network = toy_video()
    for name, value in network.named_parameters():
        if name.endswith("weight") and value.dim() == 4:
            value.data.normal_(generator=torch.Generator().manual_seed(0))
    method = build_method("tps", network, CLASSES, **raw)
    target = toy_clip(method.target_needs)
    found = method.labels_by(method.network.eval(), target, 1)
    now = found.labels[:, -1]
    alone = build_method("tps", toy_video(), CLASSES, **{"labels": {**raw["labels"], "over_optical_flow": "now"}})
    plain = alone.labels_by(method.network, target, 1)
    assert torch.equal(found.own, plain.labels[:, -1])
    assert (plain.own, plain.warped) == (None, None)
    assert ((now == found.own) | (now == found.warped)).all()
    assert torch.equal(found.warped != 255, target.optical_flow[2, 1].valid[:, 0] & (found.warped != 255))
    assert (found.warped == 255).any()
    assert 0 < (now == found.own).float().mean() < 1


def test_only_the_monitor_imports_the_metrics_that_read_true_labels():
    importers = set()
    for path in (ROOT / "crossfade").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            names = [node.module] if isinstance(node, ast.ImportFrom) else []
            names += [alias.name for alias in node.names] if isinstance(node, ast.Import | ast.ImportFrom) else []
            if any(name and name.split(".")[-1] == "pseudo_label_quality" for name in names):
                importers.add(str(path.relative_to(ROOT / "crossfade")))
    assert importers == {"training/diagnosis.py"}


def certain(*labels):
    return torch.nn.functional.one_hot(torch.tensor([[list(labels)]]), 3).movedim(-1, 1).float()


def test_combinations_over_optical_flow():
    own, warped = certain(0, 1, 2, 0) * 0.6, certain(0, 2, 1, 1) * 0.8
    valid = torch.tensor([[[[True, True, False, True]]]])

    def labels(how, own=own):
        return combine_over_optical_flow(own, warped, valid, how)[0].flatten().tolist()

    assert labels("now") == [0, 1, 2, 0]
    assert labels("warped") == [0, 2, 2, 1]
    assert labels("warped", None) == [0, 2, 255, 1]
    assert labels("agreement") == [0, 255, 2, 255]
    assert combine_over_optical_flow(own, warped, valid, "agreement")[1].flatten().tolist()[1] == 0.0


def test_confidence_weights():
    confidence = torch.tensor([[[0.95, 0.5], [0.99, 0.91]]])
    assert confidence_weight(confidence, 0.9, "share")[0].flatten().tolist() == [0.75] * 4
    pair = torch.tensor([[[0.95, 0.5]], [[0.99, 0.91]]])
    assert confidence_weight(pair, 0.9, "share")[0].flatten().tolist() == [0.5, 0.5, 1.0, 1.0]
    assert confidence_weight(pair, 0.9, "batch_share")[0].flatten().tolist() == [0.75] * 4
    assert confidence_weight(confidence, 0.9, "threshold")[0].flatten().tolist() == [1, 0, 1, 1]
    assert confidence_weight(confidence, 0.9, "none")[0].flatten().tolist() == [1.0] * 4
