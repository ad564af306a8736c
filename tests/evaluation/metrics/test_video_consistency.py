"""VC and VEC against their formulas, and VC in its VSPW form against the published script's numbers."""

from pathlib import Path

import numpy as np
import pytest
import torch
from sklearn.metrics import confusion_matrix

from crossfade.evaluation.metrics.base import Sample
from crossfade.evaluation.metrics.video_consistency import MAX_GAP_SECONDS, VideoConsistency

GOLDEN = Path(__file__).resolve().parents[2] / "golden" / "vspw_vc.npz"


def video(seed: int, share: float, frames: int = 30, classes: int = 5) -> np.ndarray:
    """(T, 24, 32): a random picture, a fraction of whose pixels is drawn anew in each frame."""
    random = np.random.RandomState(seed)
    pictures = [random.randint(0, classes, (24, 32))]
    for _ in range(frames - 1):
        changed = random.random_sample((24, 32)) < share
        following = pictures[-1].copy()
        following[changed] = random.randint(0, classes, changed.sum())
        pictures.append(following)
    return np.stack(pictures)


def holed(truth: np.ndarray, seed: int = 7) -> np.ndarray:
    """The same with 2 % of the pixels of every frame, and a corner in all frames, ignored."""
    holes = np.random.default_rng(seed).random(truth.shape) < 0.02
    holes[:, :4, :4] = True
    return np.where(holes, 255, truth)


def stream(metric: VideoConsistency, truth, prediction, name: str = "a", interval: float = 0.1) -> None:
    """Update the metric with a video; None in `truth` is an unlabeled frame."""
    for k, (t, p) in enumerate(zip(truth, prediction, strict=True)):
        label = None if t is None else torch.from_numpy(t)
        metric.observe(Sample(5, torch.from_numpy(p), label, video=name, index=k, time=k * interval))


def measured(*videos, windows: tuple[int, ...] = (8, 16), **options) -> VideoConsistency:
    """The metric after some videos, each (truth, prediction)."""

    metric = VideoConsistency(list("abcde"))
    metric.windows = windows
    metric.reset()
    for k, (truth, prediction) in enumerate(videos):
        stream(metric, truth, prediction, str(k), **options)
    return metric


def naive_vc(truth: np.ndarray, prediction: np.ndarray, window: int, vspw: bool = False) -> list[float]:
    values = []
    for i in range(len(truth) - window + (0 if vspw else 1)):
        t, p = truth[i : i + window], prediction[i : i + window]
        g = (t == t[0]).all(0) & (True if vspw else (t != 255).all(0))
        values.append((g & (p == p[0]).all(0)).sum() / g.sum())
    return values


def naive_vec(truth: np.ndarray, prediction: np.ndarray, window: int) -> list[float]:
    values = []
    for i in range(len(truth) - window + 1):
        t, p = truth[i : i + window], prediction[i : i + window]
        seen, ious = (t != 255).all(0), []
        for k in range(5):
            g, q = (t == k).all(0) & seen, (p == k).all(0) & seen
            if (g | q).any():
                ious.append((g & q).sum() / (g | q).sum())
        values.append(np.mean(ious))
    return values


def naive_matrix(truth: np.ndarray, prediction: np.ndarray, window: int) -> float:
    pairs = []
    for i in range(len(truth) - window + 1):
        t, p = truth[i : i + window], prediction[i : i + window]
        g = (t == t[0]).all(0) & (t != 255).all(0)
        stays = np.where((p == p[0]).all(0), p[0], 5)  # a sixth class: none
        pairs.append(np.stack([t[0][g], stays[g]]))
    counts = confusion_matrix(*np.concatenate(pairs, 1), labels=range(6))
    return np.mean([counts[k, k] / (counts[k].sum() + counts[:, k].sum() - counts[k, k]) for k in range(5)])


def test_the_vspw_form_equals_the_published_script_s():
    golden = np.load(GOLDEN)
    truth, prediction = video(1, 0.01), video(2, 0.02)
    found = measured((truth, prediction)).compute()
    for window in (8, 16):
        published = golden[f"vc{window}"]
        assert len(published) == 30 - window
        assert found[f"vc{window}_vspw"] == pytest.approx(published.mean(), rel=1e-6)
        assert naive_vc(truth, prediction, window, vspw=True) == pytest.approx(published, rel=1e-6)
        assert found[f"windows{window}"] == 31 - window


@pytest.mark.parametrize("window", [1, 2, 8, 16])
def test_every_form_is_what_its_formula_states(window):
    videos = [(holed(video(s, 0.01)), video(s, 0.01) if s == 3 else video(s + 10, 0.02)) for s in (3, 4)]
    videos.append((holed(video(5, 0.0, 11)), video(5, 0.03, 11)))
    found = measured(*videos, windows=(window,)).compute()
    pooled = [v for t, p in videos for v in naive_vc(t, p, window)]
    assert found[f"vc{window}"] == pytest.approx(np.mean(pooled))
    assert found[f"windows{window}"] == len(pooled)
    pooled = [v for t, p in videos for v in naive_vc(t, p, window, vspw=True)]
    assert found[f"vc{window}_vspw"] == pytest.approx(np.mean(pooled))
    assert found[f"vec{window}"] == pytest.approx(np.mean([v for t, p in videos for v in naive_vec(t, p, window)]))
    alone = measured(videos[0], windows=(window,)).compute()
    assert alone[f"vec{window}_matrix"] == pytest.approx(naive_matrix(*videos[0], window))


def test_constant_wrong_predictions_are_consistent_but_not_right():
    truth = holed(video(1, 0.0, 16))
    right, wrong = video(1, 0.0, 16), (video(1, 0.0, 16) + 1) % 5
    perfect, constant = measured((truth, right)).compute(), measured((truth, wrong)).compute()
    for window in (8, 16):
        assert perfect[f"vc{window}"] == perfect[f"vec{window}"] == perfect[f"vec{window}_matrix"] == 1.0
        assert constant[f"vc{window}"] == 1.0
        assert constant[f"vec{window}"] == constant[f"vec{window}_matrix"] == 0.0


def test_windows_do_not_span_unlabeled_frames_or_two_videos():
    truth, prediction = video(1, 0.01, 15), video(2, 0.02, 15)
    gap = [None if k == 9 else t for k, t in enumerate(truth)]
    found = measured((gap, prediction), windows=(8,)).compute()
    assert found["windows8"] == 2
    assert found["vc8"] == pytest.approx(np.mean(naive_vc(truth[:9], prediction[:9], 8)))
    halves = measured((truth[:7], prediction[:7]), (truth[7:], prediction[7:]), windows=(8,)).compute()
    assert halves["windows8"] == 1
    sparse = [t if k % 5 == 0 else None for k, t in enumerate(truth)]
    found = measured((sparse, prediction), windows=(8,)).compute()
    assert np.isnan([found[name] for name in ("vc8", "vc8_vspw", "vec8", "vec8_matrix")]).all()


def test_frames_that_are_far_apart_in_time_are_not_consecutive():
    pair = (video(1, 0.01, 15), video(2, 0.02, 15))
    assert measured(pair, interval=MAX_GAP_SECONDS).compute()["windows8"] == 8
    assert measured(pair, interval=1.5 * MAX_GAP_SECONDS).compute()["windows8"] == 0


def test_ignored_pixels_count_in_the_vspw_form_only():
    truth = np.full((9, 24, 32), 255)
    truth[:, 12:] = 2
    prediction = np.full_like(truth, 2)
    prediction[::2, :12] = 1  # flickers where there is no truth
    found = measured((truth, prediction), windows=(8,)).compute()
    assert (found["vc8"], found["vc8_vspw"]) == (1.0, 0.5)


def test_reset_forgets():
    metric = measured((holed(video(3, 0.01)), video(13, 0.02)))
    assert metric.compute()["windows8"] > 0
    metric.reset()
    assert metric.compute()["windows8"] == 0


@pytest.mark.parametrize("prediction, truth", [(5, 0), (0, 5), (255, 0)])
def test_ids_outside_the_classes_are_rejected(prediction, truth):
    with pytest.raises(ValueError, match=r"outside 0\.\.4"):
        stream(VideoConsistency(list("abcde")), np.full((1, 2, 2), truth), np.full((1, 2, 2), prediction))
