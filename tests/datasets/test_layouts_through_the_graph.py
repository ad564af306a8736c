"""Every native layout from the files as they unpack to a number: the functions the stages call, one after the other."""

import functools

import cv2
import pytest
import torch
import yaml
from helpers import tiny_layouts as layouts

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.data.dataset import ClipDataset
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import IGNORE, load_label_space
from crossfade.datasets import prepare_data_set
from crossfade.methods.base import ClipNeeds
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.train import adapt, pretrain
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace
from crossfade.training.config import Runtime
from crossfade.training.domains import dataset_for

pytestmark = pytest.mark.slow

SIZE = (64, 96)
TRAINING = {"steps": 2, "batch": 2}
BATCH_NORM = {"batches": 1}
METHODS = {
    "self_training": {"method": {"name": "self_training", "batch_norm": BATCH_NORM}},
    "quadmix": {"method": {"name": "quadmix", "batch_norm": BATCH_NORM}},
    "stcl": {"temporal": "fusion", "method": {"name": "stcl", "batch_norm": BATCH_NORM}},
}


def segnet(root):
    """The split of SegNet: training stills a second apart, consecutive ones in val."""
    stills = {"train": ["0001TP_006690", "0001TP_006720"], "val": ["0016E5_07959", "0016E5_07961"]}
    layouts.camvid_segnet(root, row=(0, 1, 2, 3, 4, 8, 9, 11), stills=stills)
    return {"kind": "camvid", "root": str(root)}


train_ids = functools.partial(layouts.cityscapes, labels="labelTrainIds")
flattened = functools.partial(layouts.synthia, layout="flattened")

SYNTHIA = "road sidewalk building fence pole traffic_light traffic_sign vegetation"
CITYSCAPES = "road sidewalk building person rider car - -"
CITYSCAPES_ELEVEN = "road pavement building pedestrian bicyclist car bicyclist -"
VIPER = "road sidewalk - - car car building sky"
BDD = "road sidewalk sky person car bicycle - building"
CAMVID = "road pavement building pedestrian bicyclist car tree -"
SEGNET = "sky building pole road pavement car pedestrian -"
VSPW = "- wall ceiling sky instrument train - wall"

PAIRS = {
    "synthia": (layouts.synthia, SYNTHIA, layouts.cityscapes, CITYSCAPES, "synthia12", "stcl"),
    "synthia_flattened": (flattened, SYNTHIA, train_ids, CITYSCAPES, "synthia12", "self_training"),
    "viper_bdd": (layouts.viper, VIPER, layouts.bdd_apart, BDD, "viper15", "stcl"),
    "camvid_full": (layouts.cityscapes, CITYSCAPES_ELEVEN, layouts.camvid_full, CAMVID, "camvid11", "stcl"),
    "camvid_segnet": (train_ids, CITYSCAPES_ELEVEN, segnet, SEGNET, "camvid11", "self_training"),
    "vspw": (layouts.vspw_twice, VSPW, layouts.vspw_twice, VSPW, "vspw124", "self_training"),
}
"""By name: writer of the source and the classes of its labels' columns, the same of the target, label space, method."""

EVERY_FRAME = {"camvid_segnet": 2, "vspw": 3}
"""Labeled frames of val where it is more than the last one of a snippet."""
FURTHER = {"viper_bdd": {"fence"}}
"""Classes of the source that the eighth row of its labels does not show."""


def stills(root):
    """Cityscapes without neighbors."""
    return layouts.cityscapes(root) | {"before": 0}


STILLS = {
    "gta5": (layouts.gta5, "road sidewalk building person rider car bicycle -", "cityscapes19", 2),
    "synthia_rand": (
        layouts.synthia_rand, "road sidewalk building bicycle motorcycle rider wall -", "synthia16", 3,
    ),
}  # fmt: skip
"""By name: writer of the source, the classes of its labels' columns, label space, images that are used."""


def params_of(raws, space, method):
    """params.yaml, as it would be written for these data."""
    network = {
        "kind": "deeplab",
        "encoder": "test_efficientnet",
        "pretrained": False,
        "channels": 16,
        "skip_channels": 8,
    }
    text = {
        "seeds": [0],
        "pairs": {"pair": {"source": "source", "target": "target", "label_space": space, "size": list(SIZE)}},
        "data_sets": {name: {key: raw[key] for key in raw if key != "root"} for name, raw in raws.items()},
        "optical_flow": {name: {"estimator": "dis", "preset": "fast", "max_gap": 0.3} for name in raws},
        "networks": {"tiny": network},
        "pretraining": {"method": {"name": "supervised"}, "training": TRAINING},
        "adaptation": TRAINING,
        "recipes": {"row": {"network": "tiny", **METHODS[method]}},
    }
    paths = {name: {key: raw[key] for key in raw if key == "root"} for name, raw in raws.items()}
    return check_params(yaml.safe_dump(text), paths)


def columns(clip, classes):
    """The classes of a clip's newest label, column by column, as in the tables above."""
    found = [int(k) for k in clip.labels_now[0, 8, 6::12]]
    return " ".join("-" if k == IGNORE else classes[k].replace(" ", "_") for k in found)


@pytest.mark.parametrize("name", PAIRS)
def test_from_files_to_a_number(name, tmp_path):
    source, source_columns, target, target_columns, space, method = PAIRS[name]
    params = params_of({SOURCE: source(tmp_path / "raw/a"), TARGET: target(tmp_path / "raw/b")}, space, method)
    place, runtime = Workspace(tmp_path), Runtime(device="cpu", figure_every=0)
    for data_set, raw in params.data_sets.items():
        manifest = prepare_data_set(raw, place.data(data_set))
        estimate_data_set(manifest, params.optical_flow[data_set], place.optical_flow(data_set), 1)
    assert "checked" in index_pair(place, "pair", params.pairs["pair"])[-1]

    classes = load_label_space(space).classes
    pair = DomainPair.open(place, "pair", params)
    for domain, expected in ((pair.source, source_columns), (pair.evaluation, target_columns)):
        dataset = ClipDataset(domain, (-1, 0), [(1, 0)], labels=True)
        assert len(dataset) > 0
        for clip in map(dataset.__getitem__, range(len(dataset))):
            assert columns(clip, classes) == expected
            assert clip.frames.shape == (1, 2, 3, *SIZE)
            assert clip.optical_flow[1, 0].valid.any()
            assert not torch.equal(clip.frames[:, 0], clip.frames[:, 1])
    if name == "camvid_segnet":  # a second apart: no frame has a neighbor
        dataset = ClipDataset(pair.target, (-1, 0), [(1, 0)])
        assert not any(dataset[k].optical_flow[1, 0].valid.any() for k in range(len(dataset)))
    pixels = read_json(place.side("pair", SOURCE))["class_pixels"]
    learned = {c.replace(" ", "_") for c, count in pixels.items() if count}
    assert learned == set(source_columns.split()) - {"-"} | FURTHER.get(name, set())

    pretrain(place, params, "pair", "tiny", 0, runtime)
    adapt(place, params, "pair", "row", 0, runtime)
    assert "mIoU" in score(place, params, "pair", "row", 0, "cpu")
    metrics = read_json(place.metrics("pair", "row", 0))
    assert metrics["frames"] == EVERY_FRAME.get(name, 1)
    assert {c for c, iou in metrics["iou"].items() if iou is not None} == set(target_columns.split()) - {"-"}
    assert 0 <= metrics["miou"] <= 1
    assert 0 <= metrics["temporal_consistency"]["value"] <= 1
    shown = cv2.VideoCapture(str(place.evaluation("pair", "row", 0) / "side_by_side.mp4"))
    assert shown.get(cv2.CAP_PROP_FRAME_COUNT) >= 2  # frames with and without a label


@pytest.mark.parametrize("name", STILLS)
def test_single_images_to_a_number(name, tmp_path, monkeypatch):
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    source, source_columns, space, count = STILLS[name]
    params = params_of({SOURCE: source(tmp_path / "raw/a"), TARGET: stills(tmp_path / "raw/b")}, space, "quadmix")
    place, runtime = Workspace(tmp_path), Runtime(device="cpu", figure_every=0)
    for data_set, raw in params.data_sets.items():
        manifest = prepare_data_set(raw, place.data(data_set))
        estimate_data_set(manifest, params.optical_flow[data_set], place.optical_flow(data_set), 1)
    index_pair(place, "pair", params.pairs["pair"])
    pair = DomainPair.open(place, "pair", params)
    dataset = ClipDataset(pair.source, labels=True)
    assert [columns(clip, pair.classes) for clip in map(dataset.__getitem__, range(len(dataset)))] == (
        [source_columns] * count
    )
    pretrain(place, params, "pair", "tiny", 0, runtime)
    adapt(place, params, "pair", "row", 0, runtime)
    assert "mIoU" in score(place, params, "pair", "row", 0, "cpu")
    metrics = read_json(place.metrics("pair", "row", 0))
    assert (metrics["frames"], metrics["temporal_consistency"]["value"]) == (1, None)
    with pytest.raises(UserError, match=r"needs 2 consecutive frames, and 'source' has single images"):
        dataset_for(pair.source, ClipNeeds.of(1, labels=True))
