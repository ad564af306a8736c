"""Temporal consistency in our form and in the published forms of VSPW and ETC."""

from pathlib import Path

import numpy as np
import pytest
import torch
from sklearn.metrics import jaccard_score

from crossfade.evaluation.metrics.base import Motion, Sample
from crossfade.evaluation.metrics.temporal_consistency import TemporalConsistency, warp_etc, warp_vspw
from crossfade.media.optical_flow.field import OpticalFlow

GOLDEN = Path(__file__).resolve().parents[2] / "golden" / "vspw_warp.npz"


def still(height: int = 12, width: int = 16) -> OpticalFlow:
    return OpticalFlow(torch.zeros(1, 2, height, width), torch.ones(1, 1, height, width, dtype=torch.bool))


def labels(seed: int, height: int = 12, width: int = 16, classes: int = 4) -> torch.Tensor:
    return torch.randint(0, classes, (1, height, width), generator=torch.Generator().manual_seed(seed))


def measured(*pairs: tuple[torch.Tensor, torch.Tensor, OpticalFlow | None], classes: int = 4, forward: bool = False):
    """The metric after pairs of (frame on whose grid the optical flow lives, its neighbor, optical flow).

    `forward`: the optical flow leads ahead in time, as the published forms require.
    """
    metric = TemporalConsistency([str(k) for k in range(classes)])
    for reference, neighbor, flow in pairs:
        both = (neighbor, reference, None, flow) if forward else (reference, neighbor, flow, None)
        metric.observe(Sample(classes, reference, motion=Motion(*both, source="exact")))
    return metric


def consistency(*pairs, **options) -> dict:
    return measured(*pairs, **options).compute()


def vspw_prediction() -> list[np.ndarray]:
    random = np.random.RandomState(2)
    video = [random.randint(0, 5, (24, 32))]
    for _ in range(29):
        changed = random.random_sample((24, 32)) < 0.02
        following = video[-1].copy()
        following[changed] = random.randint(0, 5, changed.sum())
        video.append(following)
    return video


def test_a_static_perfect_video_scores_one():
    found = consistency(*[(labels(0), labels(0), still())] * 3)
    assert found["value"] == found["agreement"] == 1.0
    assert found["pixels"] == 3 * 12 * 16
    assert found["optical_flow"] == "exact"


def test_a_moving_picture_scores_one_only_with_its_optical_flow():
    world = labels(1, 12, 30)
    previous, current = world[..., 3:19], world[..., 0:16]  # the content moves 3 pixels to the right
    optical_flow = still()
    optical_flow.flow[:, 0] = -3.0
    optical_flow.valid[..., :3] = False
    found = consistency((current, previous, optical_flow))
    assert found["value"] == 1.0
    assert found["pixels"] == 12 * 13
    assert consistency((current, previous, still()))["value"] < 0.5


def test_hidden_pixels_do_not_count():
    current, previous = labels(2), labels(2).clone()
    previous[:, :4] = (previous[:, :4] + 1) % 4
    assert consistency((current, previous, still()))["value"] < 0.8
    masked = still()
    masked.valid[:, :, :4] = False
    found = consistency((current, previous, masked))
    assert found["value"] == 1.0
    assert found["pixels"] == 8 * 16


def test_the_masked_form_agrees_with_scikit_learn():
    current, previous = labels(3), labels(4)
    expected = jaccard_score(current.flatten(), previous.flatten(), average="macro")
    assert consistency((current, previous, still()))["value"] == pytest.approx(expected)


def test_no_frames_give_nan():
    found = consistency()
    assert np.isnan([found[form] for form in ("value", "agreement", "vspw", "etc")]).all()
    assert found["optical_flow"] is None


def test_no_valid_pixel_gives_nan():
    nowhere = OpticalFlow(torch.zeros(1, 2, 12, 16), torch.zeros(1, 1, 12, 16, dtype=torch.bool))
    found = consistency((labels(0), labels(0), nowhere))
    assert np.isnan(found["value"])
    assert (found["pixels"], found["optical_flow"]) == (0, None)


@pytest.mark.parametrize("forward", [False, True])
def test_reset_forgets(forward):
    metric = measured((labels(5), labels(15), still()), forward=forward)
    metric.reset()
    assert metric.compute()["pixels"] == 0


def test_the_vspw_warp_matches_the_published_script():
    golden = np.load(GOLDEN)
    flow = torch.from_numpy(2 * np.random.RandomState(9).standard_normal((1, 2, 24, 32)).astype(np.float32))
    warped = warp_vspw(torch.from_numpy(vspw_prediction()[1])[None], flow)
    assert np.array_equal(warped.numpy()[0], golden["tc_warp"])


def test_the_vspw_form_counts_every_pixel():
    now, following = labels(7), labels(7)
    optical_flow = still()
    optical_flow.valid[:] = False
    found = consistency((now, following, optical_flow), forward=True)["vspw"]
    warped = warp_vspw(following, optical_flow.flow)
    assert found == pytest.approx(jaccard_score(now.flatten(), warped.flatten(), average="macro"))


def test_zero_optical_flow_moves_only_the_outermost_pixels_in_the_vspw_warp():
    ones, optical_flow = torch.ones(1, 48, 64, dtype=torch.int64), torch.zeros(1, 2, 48, 64)
    warped = warp_vspw(ones, optical_flow)
    assert 0 < (warped != 1).float().mean() < 0.05
    assert torch.equal(warped[:, 1:-1, 1:-1], ones[:, 1:-1, 1:-1])
    assert torch.equal(warp_etc(ones, optical_flow), ones)


def test_the_etc_warp_interpolates_ids_clamps_at_the_border_and_truncates():
    world, random = labels(8, classes=19), np.random.RandomState(9)
    flow = (3 * random.standard_normal((1, 2, 12, 16))).astype(np.float32)
    ids = world[0].numpy().astype(np.float64)
    expected = np.zeros((12, 16), np.int64)
    for y in range(12):
        for x in range(16):
            across, down = np.clip(x + flow[0, 0, y, x], 0, 15), np.clip(y + flow[0, 1, y, x], 0, 11)
            left, top = min(int(across), 14), min(int(down), 10)
            a, b = across - left, down - top
            upper = (1 - a) * ids[top, left] + a * ids[top, left + 1]
            lower = (1 - a) * ids[top + 1, left] + a * ids[top + 1, left + 1]
            expected[y, x] = int((1 - b) * upper + b * lower + 1e-4)
    assert np.array_equal(warp_etc(world, torch.from_numpy(flow))[0].numpy(), expected)
    half = torch.tensor([0.5, 0.0]).view(1, 2, 1, 1).expand(1, 2, 1, 2)
    assert warp_etc(torch.tensor([[[0, 13]]]), half).tolist() == [[[6, 13]]]  # a 6 that was never predicted


def test_the_etc_form_sums_over_pairs_and_averages_all_classes():
    pairs = [(labels(7), labels(9)), (labels(10), labels(10))]
    found = consistency(*((*pair, still()) for pair in pairs), classes=6, forward=True)["etc"]
    now, following = (torch.cat(side).flatten() for side in zip(*pairs, strict=True))
    assert found == pytest.approx(jaccard_score(now, following, labels=range(6), average="macro", zero_division=0))
