"""The evaluator on a toy video: numbers against scikit-learn, optical flow, pictures and files."""

import csv
import json
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
import torch.nn.functional as F
from helpers.toy_video import COLORS, reader, scene, video_on_disk, write_optical_flow
from sklearn.metrics import jaccard_score

from crossfade.core.errors import UserError
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import frames_in_order
from crossfade.data.label_space import IGNORE
from crossfade.evaluation.config import EvaluationConfig, EvaluationDomain
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.evaluation.keyframes import accuracy_by_distance
from crossfade.evaluation.metrics import METRICS, Sample
from crossfade.evaluation.metrics.video_consistency import VideoConsistency
from crossfade.evaluation.result import SampleWriter
from crossfade.media.optical_flow.archive import OpticalFlowWriter
from crossfade.media.video.reader import open_frames

LAST = {"which": "last", "rule": "no selection"}


def test_a_perfect_network_scores_one(tmp_path):
    metrics = evaluate(reader(), video_on_disk(tmp_path), checkpoint=LAST).metrics
    assert metrics["miou"] == 1.0
    assert metrics["pixel_accuracy"] == 1.0
    assert metrics["iou"] == {"Red": 1.0, "Green": 1.0, "Blue": 1.0, "Never": None}
    assert metrics["frames"] == 8
    assert metrics["checkpoint"] == LAST
    consistency = metrics["temporal_consistency"]
    assert (consistency["value"], consistency["agreement"], consistency["optical_flow"]) == (1.0, 1.0, "exact")
    came_into_view = sum(((scene(k - 1) == 2) & (scene(k) != 2)).sum() for k in range(1, 8))
    assert consistency["pixels"] == 7 * 32 * 48 - came_into_view
    json.dumps(metrics, allow_nan=False)


def test_errors_are_counted_as_by_scikit_learn(tmp_path):
    network = reader(wrong=(0, 2, 1, 3))  # confuses green and blue
    metrics = evaluate(network, video_on_disk(tmp_path), checkpoint=LAST).metrics
    truth = np.concatenate([scene(k)[1:].ravel() for k in range(8)])
    predicted = np.array([0, 2, 1, 3])[truth]
    assert metrics["miou"] == pytest.approx(jaccard_score(truth, predicted, average="macro"), abs=1e-6)
    assert metrics["pixel_accuracy"] == pytest.approx((truth == predicted).mean(), abs=1e-6)
    assert metrics["temporal_consistency"]["value"] == 1.0  # wrong, but consistently so


def test_a_publication_may_average_over_every_class(tmp_path):
    """Void counts in TMANet's mean over CamVid's classes."""
    domain = video_on_disk(tmp_path)
    domain = replace(domain, label_space=replace(domain.label_space, unscored=("Red",)))
    network = reader(wrong=(0, 2, 1, 3))  # confuses green and blue, and is right about red
    published_way = EvaluationDomain(**vars(domain), scoring=EvaluationConfig(every_class=True))
    usual, published = (evaluate(network, scored).metrics for scored in (domain, published_way))
    known = [iou for iou in usual["iou"].values() if iou is not None]
    assert usual["miou"] == pytest.approx(sum(known[1:]) / 2, abs=1e-5)
    assert published["miou"] == pytest.approx(sum(known) / 3, abs=1e-5)
    assert published["iou"] == usual["iou"]


def test_results_replace_only_earlier_results(tmp_path):
    result = evaluate(reader(), video_on_disk(tmp_path / "video"), options=Options(strips=1, clip_frames=0))
    (tmp_path / "work").mkdir()
    (tmp_path / "work/thesis.txt").write_text("mine")
    with pytest.raises(UserError, match="not an empty folder"):
        result.save(tmp_path / "work")
    assert (tmp_path / "work/thesis.txt").read_text() == "mine"
    for _ in range(2):
        result.save(str(tmp_path / "new"))
    assert (tmp_path / "new/index.json").is_file()


def test_published_forms_are_reported_beside_ours(tmp_path):
    network = reader(wrong=(0, 1, 3, 2))  # blue is predicted as a fourth class, which no label shows
    metrics = evaluate(network, video_on_disk(tmp_path), checkpoint=LAST).metrics
    assert metrics["miou"] == pytest.approx(2 / 3)
    assert metrics["miou_over"] == {"either": pytest.approx(1 / 2), "all": pytest.approx(1 / 2)}
    consistency = metrics["temporal_consistency"]
    assert consistency["value"] == 1.0
    assert 0.8 < consistency["vspw"] < 1.0  # hidden pixels and the border count
    assert 0.5 < consistency["etc"] <= 0.75  # a mean over four classes, of which three are shown


def test_video_consistency_needs_consecutive_labels(tmp_path):
    domain = video_on_disk(tmp_path / "dense")
    metrics = evaluate(reader(), domain, checkpoint=LAST).metrics["video_consistency"]
    assert (metrics["vc8"], metrics["vec8"], metrics["windows8"]) == (1.0, 1.0, 1)
    assert (metrics["vc16"], metrics["vec16"], metrics["vec16_matrix"], metrics["windows16"]) == (None, None, None, 0)
    assert metrics["vec8_matrix"] == 1.0
    (video,) = domain.videos
    slow = tuple(replace(frame, time=float(k)) for k, frame in enumerate(video.frames))  # one frame a second
    gaps = tuple(replace(frame, label=None if k == 3 else frame.label) for k, frame in enumerate(video.frames))
    for frames in (slow, gaps):
        sparse = replace(domain, manifest=replace(domain.manifest, videos=(replace(video, frames=frames),)))
        found = evaluate(reader(), sparse, checkpoint=LAST).metrics["video_consistency"]
        assert (found["vc8"], found["vec8"], found["windows8"]) == (None, None, 0)


def test_all_forms_of_video_consistency_are_reported(tmp_path):
    network = reader(wrong=(1, 0, 2, 3))  # confuses red and green
    found = evaluate(network, video_on_disk(tmp_path, frames=9), checkpoint=LAST).metrics["video_consistency"]
    metric = VideoConsistency("abcd")
    for k in range(9):
        truth = torch.from_numpy(scene(k).astype(np.int64))
        truth[0] = 255
        metric.update(Sample(4, torch.tensor([1, 0, 2, 3, *[0] * 252])[truth], truth, index=k, time=k / 10))
    expected = metric.compute()
    assert found["vec8"] == pytest.approx(expected["vec8"], abs=1e-6)
    assert found["vec8_matrix"] == pytest.approx(expected["vec8_matrix"], abs=1e-6)
    assert found["vc8_vspw"] == pytest.approx(expected["vc8_vspw"], abs=1e-6)
    assert found["windows8"] == 2


def test_without_optical_flow_consistency_is_unknown_not_zero(tmp_path):
    metrics = evaluate(reader(), video_on_disk(tmp_path, optical_flow=False), checkpoint=LAST).metrics
    unknown = {"value": None, "agreement": None, "vspw": None, "etc": None, "optical_flow": None, "pixels": 0}
    assert metrics["temporal_consistency"] == unknown


def test_accuracy_is_measured_at_the_labels_own_size(tmp_path):
    domain = video_on_disk(tmp_path)
    half = type(domain)(domain.manifest, domain.optical_flow, domain.label_space, (8, 12), domain.splits)
    evaluation = evaluate(reader(), half, checkpoint=LAST)
    metrics = evaluation.metrics
    assert evaluation.confusion.sum() == 8 * 31 * 48
    assert 0.8 < metrics["pixel_accuracy"] < 1.0
    assert metrics["temporal_consistency"]["pixels"] <= 7 * 8 * 12


@pytest.mark.parametrize("aligned", [True, False])
def test_logits_are_upsampled_with_the_network_s_alignment(tmp_path, aligned):
    domain = replace(video_on_disk(tmp_path), size=(8, 12))
    network = reader(wrong=(0, 2, 1, 3)).eval()  # errors, so that the result depends on the alignment
    network.frame.align_corners = aligned
    (video,) = domain.videos
    matrix = ConfusionMatrix(4)
    for seen in frames_in_order(domain, video):
        logits = network.frame(seen.frame).logits
        prediction = F.interpolate(logits, (32, 48), mode="bilinear", align_corners=aligned).argmax(1)
        matrix.update(prediction, seen.label.view_as(prediction))
    assert np.array_equal(evaluate(network, domain, checkpoint=LAST).confusion, matrix.counts.numpy())
    assert accuracy_by_distance(network, domain, (0,)) == {0: matrix.miou("either")}


def test_a_network_with_memory_is_streamed(tmp_path):
    domain = video_on_disk(tmp_path)
    network = reader(fusion=True)
    weight = network.temporal.sf_layer.weight.data
    weight[:, :4], weight[:, 4:] = 0.0, weight[:, :4].clone()  # predicts the warped prediction of the frame before
    metrics = evaluate(network, domain, checkpoint=LAST).metrics
    assert metrics["miou"] == 1.0
    still = video_on_disk(tmp_path / "still", optical_flow=False)
    assert evaluate(network, still, checkpoint=LAST).metrics["miou"] == 1.0  # unknown optical flow: its own logits


def test_an_unlabeled_split_gets_the_metrics_that_need_no_labels(tmp_path):
    metrics = evaluate(reader(), video_on_disk(tmp_path, labeled=False), checkpoint=LAST).metrics
    assert metrics["miou"] is None
    assert metrics["pixel_accuracy"] is None
    assert metrics["frames"] == 0
    assert metrics["temporal_consistency"]["value"] == 1.0
    labeled = evaluate(reader(), video_on_disk(tmp_path / "labeled"), checkpoint=LAST).metrics
    assert metrics["label_free"] == labeled["label_free"]
    assert 0 < metrics["label_free"]["entropy"] < 1


def test_strips_and_video_show_both_networks(tmp_path):
    options = Options(recipe="stcl", strips=2, clip_frames=5)
    domain = video_on_disk(tmp_path / "data")
    evaluation = evaluate(reader(), domain, checkpoint=LAST, reference=reader(wrong=(1, 0, 2, 3)), options=options)
    assert [strip.name for strip in evaluation.strips] == ["val/a/2", "val/a/6"]
    panels = evaluation.strips[0].panels
    assert list(panels) == ["frame", "truth", "source model", "stcl"]
    assert panels["stcl"][40, 40].tolist() == COLORS[0].tolist()
    assert panels["source model"][40, 40].tolist() == COLORS[1].tolist()
    assert len(evaluation.clip) == 5
    evaluation.save(tmp_path / "out")
    index = json.loads((tmp_path / "out" / "index.json").read_text())
    for entry in index["strips"]:
        for file in [entry["strip"], *entry["panels"].values()]:
            assert cv2.imread(str(tmp_path / "out" / file)) is not None
    video = open_frames(tmp_path / "out" / index["video"])
    assert len(list(video)) == 5
    assert video.size[1] > 4 * 200


def test_saved_tables_equal_the_result(tmp_path):
    evaluation = evaluate(reader(wrong=(0, 2, 1, 3)), video_on_disk(tmp_path / "data"), checkpoint=LAST)
    evaluation.save(tmp_path / "out")
    rows = list(csv.DictReader((tmp_path / "out" / "classes.csv").open()))
    assert [row["class"] for row in rows] == ["Red", "Green", "Blue", "Never"]
    assert rows[3]["iou"] == ""
    assert float(rows[0]["iou"]) == 1.0
    assert sum(float(row["true_share"]) for row in rows) == pytest.approx(1.0)
    table = list(csv.reader((tmp_path / "out" / "confusion.csv").open()))
    assert np.array_equal(np.array(table)[1:, 1:].astype(int), evaluation.confusion)
    assert table[0][1:] == [row[0] for row in table[1:]] == ["Red", "Green", "Blue", "Never"]
    assert evaluation.confusion[1, 2] > 0


def test_flicker_lowers_the_consistency(tmp_path):
    domain = video_on_disk(tmp_path)
    for k in (2, 5):
        path = tmp_path / "video" / f"{k}.png"
        image = cv2.imread(str(path))
        image[20:] = COLORS[0][::-1]
        cv2.imwrite(str(path), image)
    consistency = evaluate(reader(), domain, checkpoint=LAST).metrics["temporal_consistency"]
    assert consistency["value"] < 0.9
    assert consistency["agreement"] < 0.9


def test_every_registered_metric_is_in_the_result(tmp_path):
    assert set(METRICS) <= set(evaluate(reader(), video_on_disk(tmp_path), checkpoint=LAST).metrics)
    assert all(metric.name == name for name, metric in METRICS.items())


def with_exact_flow(domain, root):
    """The domain, whose data set now has exact optical flow, and whose estimated optical flow is zero everywhere."""
    write_optical_flow(root / "exact", 8, (32, 48))
    videos = (replace(domain.videos[0], truth="exact/val/a.optical_flow"),)
    with OpticalFlowWriter(domain.optical_flow / "val" / "a.optical_flow", (32, 48)) as writer:
        for k in range(1, 8):
            for pair in ((k, k - 1), (k - 1, k)):
                writer.add(*pair, np.zeros((2, 32, 48), np.float32), np.ones((32, 48), bool))
    (domain.optical_flow / "index.json").write_text('{"estimator": "dis"}')
    return replace(domain, manifest=replace(domain.manifest, videos=videos))


def test_temporal_consistency_uses_exact_optical_flow_where_the_data_set_has_it(tmp_path):
    domain = video_on_disk(tmp_path)
    expected = evaluate(reader(), domain, checkpoint=LAST).metrics["temporal_consistency"]
    both = with_exact_flow(domain, tmp_path)
    found = evaluate(reader(), both, checkpoint=LAST).metrics["temporal_consistency"]
    assert found == expected
    assert found["optical_flow"] == "exact"
    without_exact = replace(both, manifest=domain.manifest)
    estimated = evaluate(reader(), without_exact, checkpoint=LAST).metrics["temporal_consistency"]
    assert estimated["optical_flow"] == "dis"
    assert estimated["value"] < 1.0  # zero optical flow does not follow the block


def test_networks_still_get_the_estimated_optical_flow(tmp_path):
    both = with_exact_flow(video_on_disk(tmp_path), tmp_path)
    network = reader(fusion=True)
    weight = network.temporal.sf_layer.weight.data
    weight[:, :4], weight[:, 4:] = 0.0, weight[:, :4].clone()  # predicts the warped prediction of the frame before
    assert evaluate(network, both, checkpoint=LAST).metrics["miou"] < 1.0


def test_classes_whose_default_colors_look_alike_are_painted_apart(tmp_path):
    domain = video_on_disk(tmp_path / "data")
    reds = np.array([[200 + k, 20, 60] for k in range(len(COLORS))], np.uint8)
    space = replace(domain.label_space, colors=reds, uncolored=frozenset(range(len(reds))))
    (strip,) = evaluate(reader(), replace(domain, label_space=space), checkpoint=LAST, options=Options(strips=1)).strips
    shown = {*map(tuple, strip.panels["truth"].reshape(-1, 3).tolist())} - {(0, 0, 0)}
    assert len(shown) > 1
    assert shown <= {*map(tuple, space.overlay_colors.tolist())}


def test_an_overlay_leaves_the_background_unpainted(tmp_path):
    domain = video_on_disk(tmp_path / "data")
    space = replace(domain.label_space, classes=("wall", "background", "block", "other block"))
    (strip,) = evaluate(reader(), replace(domain, label_space=space), checkpoint=LAST, options=Options(strips=1)).strips
    frame, *_, prediction = strip.panels.values()
    is_background = (prediction == space.overlay_colors[1]).all(2)
    assert 0 < is_background.mean() < 1
    assert np.array_equal(strip.overlay[is_background], frame[is_background])
    assert not np.array_equal(strip.overlay, frame)


def test_the_video_leaves_the_background_unpainted():
    def shown(label):
        writer = SampleWriter(COLORS, "stcl", None, frozenset(), 1, classes=("wall", "background", "block", "rest"))
        labels = np.full((24, 32), label, np.uint8)
        writer.add(0, "val/a/0", np.full((24, 32, 3), 90, np.uint8), labels, labels, None)
        return writer.clip[0]

    assert np.array_equal(shown(1), shown(IGNORE))
    assert not np.array_equal(shown(0), shown(IGNORE))
