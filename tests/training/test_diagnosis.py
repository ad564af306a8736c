"""What a training shows of itself: the numbers of its pseudo labels."""

import math
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import torch
from helpers.toy_frames import parts_of
from helpers.toy_network import ToyFrame
from helpers.toy_video import CLASSES, video_on_disk
from sklearn.metrics import accuracy_score, jaccard_score

from crossfade.core.errors import UserError
from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.manifest import Manifest
from crossfade.data.sampler import collate
from crossfade.data.transforms.crop import crop, draw_windows
from crossfade.data.transforms.geometric import GeometricConfig, Placement, draw_placement, transform
from crossfade.methods import build_method
from crossfade.methods.base import PseudoLabelRecord
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Pair, read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.train import adapt
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.diagnosis import PseudoLabelMonitor
from crossfade.training.domains import Domains
from crossfade.training.tracking.base import NoTracker
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

SHIPPED = Path(__file__).resolve().parents[2] / "crossfade/pipeline/config/experiments/street.yaml"


def target(root, splits=("train",)) -> Domain:
    """One video in two splits, "train" and "val"."""
    domain = video_on_disk(root)
    (video,) = domain.videos
    (root / "optical_flow" / "train").mkdir()
    (root / "optical_flow" / "train" / "a.optical_flow").write_bytes(
        (root / "optical_flow" / "val" / "a.optical_flow").read_bytes()
    )
    both = (replace(video, split="train"), video)
    return replace(domain, manifest=Manifest("toy", "toy", root, both), splits=splits)


def nowhere(batch: int) -> Placement:
    return Placement(torch.zeros(batch, dtype=torch.bool), torch.ones(batch), torch.zeros(batch, 2))


SETTINGS = {"stcl": {"alignment": {"spans": [1]}}, "mic": {"feature_distance": None}}
"""The toy video has no optical flow over two frames, and no things."""


class Record(NoTracker):
    def __init__(self):
        self.seen = {}

    def metrics(self, values, step=None):
        self.seen[step] = values


CLASS_PIXELS = (40, 30, 20, 10)
WARPED = {"labels": {"labeler": "self", "over_optical_flow": "agreement", "weighting": "none"}}
ALWAYS = {"diagnosis/pl_miou", "diagnosis/pl_accuracy", "diagnosis/pl_confidence", "diagnosis/pl_kept"}
OVER_OPTICAL_FLOW = {"diagnosis/pl_miou_before", "diagnosis/pl_bound"}  # and pl_found, where anything was right


def trained(root, name, diagnose, domain, settings=None):
    torch.manual_seed(0)
    frame = ToyFrame(4)
    kind = "none" if name == "quadmix" else "fusion"
    network = VideoNetwork(frame, build_temporal_module(TemporalModuleConfig(kind=kind), frame, 4))
    options = {"batch_norm": {"batches": 2}} | (settings or SETTINGS.get(name, {}))
    method = build_method(name, network, CLASSES, **options)
    tracker, config = Record(), TrainingConfig(steps=4, batch=2)
    runtime = Runtime(
        device="cpu", log_every=2, figure_every=0, monitor=PseudoLabelMonitor(domain if diagnose else None)
    )
    pair = Domains(domain, domain, CLASS_PIXELS)
    Trainer(config, runtime, tracker).fit(method, pair, seed=1, checkpoints=root / f"{diagnose}")
    return {"student": method.network.state_dict(), "deployed": method.deployed().state_dict()}, tracker.seen


@pytest.mark.parametrize(
    "name, settings, expected",
    [
        *((name, None, ALWAYS) for name in ("self_training", "stcl", "mic", "quadmix", "pixmatch")),
        ("tps", None, ALWAYS | OVER_OPTICAL_FLOW),
        ("pixmatch", WARPED, ALWAYS | OVER_OPTICAL_FLOW),
        ("stcl", {**SETTINGS["stcl"], "labels": {"over_optical_flow": "warped"}}, ALWAYS | OVER_OPTICAL_FLOW),
        ("tps", {"labels": {"labeler": "self", "over_optical_flow": "warped", "fill": "ignore"}}, ALWAYS),
    ],
)
def test_the_weights_are_the_same_bit_for_bit_and_the_numbers_are_logged(tmp_path, name, settings, expected):
    domain = target(tmp_path / "data")
    without, silent = trained(tmp_path, name, False, domain, settings)
    with_it, logged = trained(tmp_path, name, True, domain, settings)
    for which, state in without.items():
        for key, value in state.items():
            assert torch.equal(value, with_it[which][key]), (which, key)
    assert list(logged) == [2, 4]
    for step, values in logged.items():
        added = values.keys() - silent[step].keys()
        assert added - {"diagnosis/pl_found"} == expected
        assert all(0 <= values[key] <= 1 for key in added)
        if expected >= OVER_OPTICAL_FLOW:
            assert values["diagnosis/pl_bound"] >= values["diagnosis/pl_miou_before"]
        assert values["loss/total"] == silent[step]["loss/total"]


def test_true_labels_are_cut_mirrored_and_zoomed_as_the_clips_were(tmp_path):
    domain = target(tmp_path)
    clip = collate([ClipDataset(domain, labels=True)[k] for k in (0, 3, 5, 6)])
    for seed in range(4):
        torch.manual_seed(seed)
        placement = draw_placement(clip, GeometricConfig(flip=0.5, scale=(0.7, 1.6)))
        seen = transform(clip, *placement).labels_now
        said = torch.where(seen == 255, 0, seen)
        monitor = PseudoLabelMonitor(domain)
        monitor.see(PseudoLabelRecord(clip.names, said, torch.ones(said.shape), placement))
        assert monitor.numbers()["diagnosis/pl_miou"] == 1.0
        monitor.see(PseudoLabelRecord(clip.names, said, torch.ones(said.shape), nowhere(4)))
        assert monitor.numbers()["diagnosis/pl_miou"] < 0.95
        windows = draw_windows([each.frames[-1] for each in parts_of(clip)], (20, 24))
        part = crop(parts_of(clip), windows)
        placement = draw_placement(part, GeometricConfig(flip=0.5, scale=(0.7, 1.6)))
        seen = transform(part, *placement).labels_now
        said = torch.where(seen == 255, 0, seen)
        monitor.see(PseudoLabelRecord(clip.names, said, torch.ones(said.shape), placement), windows)
        assert monitor.numbers()["diagnosis/pl_miou"] == 1.0


def test_the_numbers_are_scikit_learn_s_over_the_pixels_that_got_a_label(tmp_path):
    domain = target(tmp_path)
    clip = collate([ClipDataset(domain, labels=True)[k] for k in (1, 2)])
    rng = np.random.default_rng(0)
    said = torch.from_numpy(np.where(rng.random((2, 32, 48)) < 0.3, 255, rng.integers(0, 4, (2, 32, 48))))
    confidence = torch.from_numpy(rng.random((2, 32, 48)))
    counted = ((said != 255) & (clip.labels_now != 255)).numpy()
    truth, prediction = clip.labels_now.numpy()[counted], said.numpy()[counted]
    monitor = PseudoLabelMonitor(domain)
    for k in range(2):
        monitor.see(PseudoLabelRecord(clip.names[k : k + 1], said[k : k + 1], confidence[k : k + 1], nowhere(1)))
    numbers = monitor.numbers()
    by_class = jaccard_score(truth, prediction, labels=range(3), average=None)
    assert numbers["diagnosis/pl_miou"] == pytest.approx(by_class.mean())
    assert numbers["diagnosis/pl_accuracy"] == pytest.approx(accuracy_score(truth, prediction))
    assert numbers["diagnosis/pl_confidence"] == pytest.approx(confidence.numpy()[counted].mean(), rel=1e-5)
    assert numbers["diagnosis/pl_kept"] == pytest.approx(counted.sum() / (clip.labels_now != 255).sum().item())
    assert monitor.numbers() == {}  # asked once, forgotten


def test_the_bound_chooses_by_the_truth_between_the_frame_s_own_label_and_the_warped_one(tmp_path):
    domain = target(tmp_path)
    clip = collate([ClipDataset(domain, labels=True)[k] for k in (1, 2)])
    rng = np.random.default_rng(0)
    own = torch.from_numpy(rng.integers(0, 3, (2, 32, 48)))
    warped = torch.from_numpy(np.where(rng.random((2, 32, 48)) < 0.2, 255, rng.integers(0, 3, (2, 32, 48))))
    said = torch.where((own != warped) & (warped != 255), 255, own)  # agreement
    monitor = PseudoLabelMonitor(domain)
    for k in range(2):
        part = slice(k, k + 1)
        pseudo_label_record = PseudoLabelRecord(
            clip.names[part], said[part], torch.ones(1, 32, 48), nowhere(1), own[part], warped[part]
        )
        monitor.see(pseudo_label_record)
    numbers = monitor.numbers()
    known = (clip.labels_now != 255).numpy()
    truth, own, warped, said = (labels.numpy()[known] for labels in (clip.labels_now, own, warped, said))
    best = np.where((own == truth) | (warped == truth), truth, own)

    def miou(labels):
        return jaccard_score(truth, labels, labels=range(3), average="macro")

    assert numbers["diagnosis/pl_miou_before"] == pytest.approx(miou(own))
    assert numbers["diagnosis/pl_bound"] == pytest.approx(miou(best))
    assert miou(own) + 0.1 < miou(best) < 0.9
    assert numbers["diagnosis/pl_kept"] == pytest.approx((said != 255).mean())
    assert numbers["diagnosis/pl_found"] == pytest.approx((said[own == truth] == truth[own == truth]).mean())


def test_a_filter_that_drops_everything_is_seen(tmp_path):
    monitor = PseudoLabelMonitor(target(tmp_path))
    monitor.see(PseudoLabelRecord(("train/a/1",), torch.full((1, 32, 48), 255), torch.zeros(1, 32, 48), nowhere(1)))
    assert monitor.numbers() == {"diagnosis/pl_kept": 0.0}


def test_labels_of_the_evaluation_split_are_never_read(tmp_path, monkeypatch):
    domain = target(tmp_path, ("train", "val"))
    config = Pair(source="a", target="b", label_space="camvid11", size=(32, 48), adapt_on=("train", "val"))
    pair = DomainPair(Workspace(tmp_path), "pair", config)
    monkeypatch.setattr(DomainPair, "_domain", lambda _self, _side, splits: replace(domain, splits=splits))
    monitor = PseudoLabelMonitor(pair.target_with_labels)
    read = []
    monkeypatch.setattr(Domain, "label", lambda _, ref: read.append(ref) or np.zeros((32, 48), np.uint8))
    pseudo_label_record = PseudoLabelRecord(
        ("val/a/1", "val/a/4"), torch.zeros(2, 32, 48).long(), torch.ones(2, 32, 48), nowhere(2)
    )
    monitor.see(pseudo_label_record)
    assert (read, monitor.numbers()) == ([], {})
    monitor.see(replace(pseudo_label_record, names=("val/a/1", "train/a/4")))
    assert read == ["video/4-label.png"]
    assert not math.isnan(monitor.numbers()["diagnosis/pl_miou"])


@pytest.mark.parametrize("value", ["1", "true", "ON", ""])
def test_only_on_and_off_are_said(monkeypatch, value):
    monkeypatch.setenv("CROSSFADE_DIAGNOSE", value)
    with pytest.raises(UserError, match=rf"CROSSFADE_DIAGNOSE is '{value}': set it to on or off"):
        adapt(Workspace(), read_params(SHIPPED), "street", "stcl", 0, Runtime())  # before anything is read


def test_frames_without_labels_are_passed_over(tmp_path):
    domain = target(tmp_path)
    videos = tuple(replace(v, frames=tuple(replace(f, label=None) for f in v.frames)) for v in domain.manifest.videos)
    monitor = PseudoLabelMonitor(replace(domain, manifest=replace(domain.manifest, videos=videos)))
    monitor.see(PseudoLabelRecord(("train/a/1",), torch.zeros(1, 32, 48).long(), torch.ones(1, 32, 48), nowhere(1)))
    assert monitor.numbers() == {}
