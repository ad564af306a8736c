"""What STCL's alignment of categories reads of each domain, and its value against a restatement in plain loops."""

import math

import torch
from helpers.toy_network import CLASSES, decide, toy_clip, toy_video
from helpers.unchanged import NO_GEOMETRIC

from crossfade.data.clip import Clip
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.methods.components.category_alignment import _assign_by_prediction
from crossfade.methods.components.forward import run
from crossfade.models.temporal.schedule import SlidingMemory

PLAIN = {
    "source_geometric": NO_GEOMETRIC.model_dump(),
    "target_geometric": NO_GEOMETRIC.model_dump(),
    "source_photometric": NO_PHOTOMETRIC.model_dump(),
    "color_transfer_probability": 0.0,
    "batch_norm": {"student": "fixed"},
}


def stcl(temporal="fusion", **alignment):
    torch.manual_seed(0)
    network = toy_video(temporal)
    if temporal == "fusion":
        torch.nn.init.normal_(network.temporal.sf_layer.weight)
    return build_method("stcl", network, CLASSES, **PLAIN, alignment={"weight": 1.0, **alignment})


def still(clip):
    """The clip with optical flow 0, so that warping changes nothing."""
    zero = OpticalFlow(torch.zeros(2, 2, 24, 32), torch.ones(2, 1, 24, 32, dtype=torch.bool))
    return Clip(clip.frames, clip.labels, dict.fromkeys(clip.optical_flow, zero), clip.names)


def centroids(logits, labels=None):
    """Row k: the mean logits of the pixels that are predicted as k and, on the source, labeled k; else 0."""
    rows = [[0.0] * len(CLASSES) for _ in CLASSES]
    flat = logits.movedim(1, -1).reshape(-1, len(CLASSES))
    given = None if labels is None else labels[:, 2::4, 2::4].flatten()  # nearest pixel of the grid at stride 4
    for k in range(len(CLASSES)):
        members = [z for i, z in enumerate(flat) if int(z.argmax()) == k and (given is None or int(given[i]) == k)]
        if len(members) >= 5:
            rows[k] = (sum(members) / len(members)).tolist()
    return rows


def kernel_mmd(source, target):
    """STCL's published loss: the mean over i, j of k(s_i, s_j) + k(t_i, t_j) - 2 k(s_i, t_j), with five bandwidths."""
    rows, count = source + target, len(source)
    distance = [[sum((a - b) ** 2 for a, b in zip(x, y, strict=True)) for y in rows] for x in rows]
    bandwidth = sum(map(sum, distance)) / ((2 * count) ** 2 - 2 * count) / 4

    def k(i, j):
        return sum(math.exp(-distance[i][j] / (bandwidth * 2**s)) for s in range(5))

    each = range(count)
    return sum(k(i, j) + k(count + i, count + j) - 2 * k(i, count + j) for i in each for j in each) / count**2


def test_the_second_span_reads_a_pair_of_clean_frames():
    """Published: the clean frames t and t - 2; the student otherwise sees the target in strongly changed colors."""
    method = stcl(spans=[2], absent="zeros")
    source, target = still(toy_clip(method.source_needs)), still(toy_clip(method.target_needs, seed=1))
    frame, weight = method.network.frame, method.network.temporal.sf_layer.weight[..., 0, 0].detach()

    def fused(now, before):
        with torch.no_grad():
            both = torch.cat([frame(now).logits, frame(before).logits], 1)
        return torch.einsum("kc,bchw->bkhw", weight, both)

    method.statistics.train_mode(method.network)
    decide(frame, source.now)
    of_source = centroids(fused(source.frames[:, 1], source.frames[:, 0]), source.labels_now)
    of_target = centroids(fused(target.frames[:, 2], target.frames[:, 0]))
    expected = kernel_mmd(of_source, of_target)
    term = method.step(0, 10, source, target).terms["alignment_mmd"]
    assert expected > 0.1
    torch.testing.assert_close(float(term.detach()), expected, rtol=1e-4, atol=1e-5)


def test_source_alignment_reads_the_previous_frame_for_any_schedule():
    method = stcl("tmanet")
    method.network.temporal.schedule = SlidingMemory((-3,))  # not the frame before now
    source = toy_clip(stcl("dtern").source_needs)
    pair = method.aligner.pair(run(method.network, source.frames, source.optical_flow), source)
    torch.testing.assert_close(pair.neighbor.logits, method.network.frame(source.frames[:, -2]).logits)
    assert pair.optical_flow is source.optical_flow[3, 2]


def test_centroids_exclude_pixels_whose_true_label_differs_from_the_prediction():
    labels = torch.tensor([[[0, 1], [1, 255]]])
    scores = torch.eye(5)[torch.tensor([[[0, 1], [2, 2]]])].movedim(-1, 1)
    assert _assign_by_prediction(labels, scores, trusted=True).tolist() == [[[0, 1], [255, 255]]]
    assert _assign_by_prediction(labels, scores, trusted=False).tolist() == [[[0, 1], [2, 255]]]
