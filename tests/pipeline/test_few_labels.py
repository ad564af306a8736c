"""Training with a few labeled frames of the target: which labels are read, and which never are."""

import shutil

import pytest
import yaml
from helpers.tiny_layouts import camvid_segnet

from crossfade.core.errors import UserError
from crossfade.data.dataset import ClipDataset
from crossfade.methods.base import ClipNeeds
from crossfade.models.checkpoint_io import read_description
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime
from crossfade.training.domains import MostlyFewLabels, WithFewLabels, dataset_for

pytestmark = pytest.mark.slow

STREET = {"kind": "street", "size": [48, 64]}
NETWORK = {
    "kind": "deeplab",
    "encoder": "test_efficientnet",
    "pretrained": False,
    "channels": 8,
    "skip_channels": 4,
}
PARAMS = {
    "seeds": [0],
    "pairs": {
        "town": {
            "source": "plain",
            "target": "camera",
            "label_space": "camvid11",
            "size": [32, 64],
            "adapt_on": ["train", "val"],
        }
    },
    "data_sets": {
        "plain": STREET | {"look": "plain", "splits": {"train": {"videos": 2, "frames": 5}}},
        "camera": STREET
        | {"look": "camera", "splits": {"train": {"videos": 2, "frames": 3}, "val": {"videos": 1, "frames": 3}}},
    },
    "optical_flow": {name: {"estimator": "dis", "preset": "fast"} for name in ("plain", "camera")},
    "networks": {"tiny": NETWORK},
    "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 1, "batch": 2}},
    "adaptation": {"steps": 2, "batch": 2},
    "recipes": {
        "few": {
            "network": "tiny",
            "method": {"name": "self_training", "batch_norm": {"batches": 1}},
            "train_labels": 2,
        },
        "few_alone": {"network": "tiny", "method": {"name": "supervised", "domain": "target"}, "train_labels": 2},
        "too_many": {"network": "tiny", "method": {"name": "self_training"}, "train_labels": 7},
    },
}


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    workspace, params = Workspace(tmp_path_factory.mktemp("project")), check_params(yaml.safe_dump(PARAMS))
    prepare_pair(workspace, params, "town")
    return workspace, params


def labels(domain):
    return [frame.label for video in domain.manifest.videos for frame in video.frames if frame.label is not None]


def test_no_label_but_the_chosen_ones_can_be_read(project):
    pair = DomainPair.open(project[0], "town", project[1])
    assert labels(pair.target) == []  # although the methods see the frames of the split that is scored
    assert labels(pair.few_labels(1)) == ["train/0000.zip!label/0000.png"]
    assert labels(pair.few_labels(2)) == ["train/0000.zip!label/0000.png", "train/0001.zip!label/0002.png"]
    assert len(labels(pair.few_labels(6))) == 6
    assert pair.few_labels(6).splits == ("train",)
    with pytest.raises(UserError, match="asks for 7 labeled frames, and camera has 6 in train: label more"):
        pair.few_labels(7)


def test_a_quarter_of_the_supervised_frames_are_of_the_target(project):
    pair = DomainPair.open(project[0], "town", project[1])
    needs = ClipNeeds(labels=True)
    clips = dataset_for(WithFewLabels(pair.source, pair.few_labels(1)), needs)
    names = [clips[k].names[0] for k in range(len(clips))]
    assert names[:10] == [clip.names[0] for clip in map(ClipDataset(pair.source, labels=True).__getitem__, range(10))]
    assert names[10:] == ["train/0000/0"] * 3
    target = ClipDataset(pair.labeled_target, labels=True)
    assert clips[12].frames.equal(target[0].frames)
    assert clips[12].labels.equal(target[0].labels)
    assert clips.class_counts().tolist()[10:] == target.class_counts().tolist()[:1] * 3


def test_fine_tuning_keeps_a_quarter_of_the_source(project):
    pair = DomainPair.open(project[0], "town", project[1])
    clips = dataset_for(MostlyFewLabels(pair.source, pair.few_labels(2)), ClipNeeds(labels=True))
    assert (len(clips.many), len(clips)) == (10, 40)


@pytest.mark.parametrize("recipe", ["few", "few_alone"])
def test_recipes_train_with_them(project, recipe):
    folder = train_recipe(*project, "town", recipe, 0, Runtime(device="cpu"))
    assert read_description(folder)["trained_on"]["target"] == "camera, with the labels of 2 frames"


def test_a_recipe_that_asks_for_too_many_ends_in_one_sentence(project):
    with pytest.raises(UserError, match="label more frames there, or ask for fewer"):
        train_recipe(*project, "town", "too_many", 0, Runtime(device="cpu"))


@pytest.mark.parametrize("pack", [False, True])
def test_a_copy_of_a_scored_frame_is_not_learned(tmp_path, pack):
    names = {"train": ["0001TP_006690", "0001TP_006720"], "val": ["0016E5_07959", "0016E5_07989"]}
    camvid_segnet(tmp_path / "raw", (0, 1, 3, 4), names)
    shutil.copy(tmp_path / "raw/val/0016E5_07959.png", tmp_path / "raw/train/0001TP_006690.png")
    params = PARAMS | {
        "pairs": {"town": PARAMS["pairs"]["town"] | {"target": "camvid"}},
        "data_sets": {"plain": PARAMS["data_sets"]["plain"], "camvid": {"kind": "camvid", "pack": pack}},
        "optical_flow": {name: {"estimator": "dis", "preset": "fast"} for name in ("plain", "camvid")},
    }
    paths = {"camvid": {"root": str(tmp_path / "raw")}}
    workspace, params = Workspace(tmp_path), check_params(yaml.safe_dump(params), paths)
    prepare_pair(workspace, params, "town")
    pair = DomainPair.open(workspace, "town", params)
    (learned,) = pair.few_labels(1).labeled_frames
    assert "0001TP_006720" in learned.label
    with pytest.raises(UserError, match="asks for 2 labeled frames, and camvid has 1"):
        pair.few_labels(2)


def test_a_recipe_that_learns_from_no_label_is_refused():
    recipe = {"network": "tiny", "method": {"name": "adabn"}, "train_labels": 3}
    with pytest.raises(UserError, match=r"recipes\.few\.train_labels: this recipe has no training steps"):
        check_params(yaml.safe_dump(PARAMS | {"recipes": {"few": recipe}}))
