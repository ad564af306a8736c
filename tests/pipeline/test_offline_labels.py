"""Labels that a teacher writes before the training: their content and number, and a training that resumes."""

import copy
from dataclasses import replace

import numpy as np
import pytest
import torch
import yaml
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.data.dataset import ClipDataset
from crossfade.data.manifest import Reading
from crossfade.media.images import read_image, read_label
from crossfade.models.checkpoint_io import load_model
from crossfade.models.video_network import Stream
from crossfade.pipeline import fit
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.offline import labeled_offline
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers import label, model, refine
from crossfade.teachers.config import OfflineConfig
from crossfade.teachers.model import KeptPredictions
from crossfade.teachers.refine import joint_scores, spatial_prior
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

OFFLINE = SELF_TRAINING | {"teacher": {"kind": "frozen", "offline": {}}, "source_weight": 0.0}
RECIPES = {"first": {"network": "small", "method": OFFLINE}}
SECOND = {"start": "first", "network": "small", "method": OFFLINE}
PLAIN = OfflineConfig(scales=(1.0,), spatial_prior=0.0, islands=0.0)


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    workspace = Workspace(tmp_path_factory.mktemp("project"))
    params = check_params(yaml.safe_dump(TOWNS | {"recipes": RECIPES, "continued": {"second": SECOND}}))
    prepare_pair(workspace, params, "town")
    return workspace, params


@pytest.fixture
def target(project):
    return DomainPair.open(project[0], "town", project[1]).target


@pytest.fixture(scope="module")
def network(project):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CROSSFADE_TRACKING", "off")
        train_recipe(*project, "town", "first", 0, Runtime(device="cpu"))
    return load_model(project[0].pretrained("town", "small", 0)).network


def predicting(monkeypatch, probabilities):
    """Let a function stand in for the teacher's network and for the source model."""
    for module in (model, refine):
        monkeypatch.setattr(module, "probabilities", probabilities)


def test_labels_are_the_networks_own(target, network, tmp_path):
    """With one size and no prior, they are the mean of a frame and its mirror image."""
    labeled = ClipDataset(labeled_offline(network, target, PLAIN, tmp_path), labels=True)
    assert len(labeled) == 6
    frame = labeled[1].now
    with torch.no_grad():
        views = (network.frame(frame).logits, network.frame(frame.flip(-1)).logits.flip(-1))
    expected = sum(network.enlarged(view, target.size).softmax(1) for view in views).argmax(1)
    assert (labeled[1].labels_now == expected).float().mean() > 0.99


def test_the_source_model_is_ensembled_with_another_teacher(target, network, tmp_path, monkeypatch):
    """Its probabilities count with a power; it reads mirror images whatever the teacher does."""
    left = torch.zeros(2, *target.size)
    left[0], left[1] = 0.6, 0.4
    read = []

    def probabilities(asked, domain, place, averaging=None):
        read.append((asked is teacher, averaging))
        return left.flip(0) ** 2 if asked is teacher else left.clone()

    predicting(monkeypatch, probabilities)
    teacher = copy.deepcopy(network)
    for weight, expected in ((1.0, 1), (3.0, 0)):  # 0.4² · 0.6 < 0.6² · 0.4, but 0.4² · 0.6³ > 0.6² · 0.4³
        config = PLAIN.model_copy(update={"start_weight": weight, "flip": False, "frames": 1})
        labeled_offline(teacher, target, config, tmp_path / str(weight), start=network)
        (image,) = (tmp_path / str(weight)).iterdir()
        assert np.unique(read_label(image.parent, image.name)).tolist() == [expected]
    assert {is_teacher: len(averaging.forms) for is_teacher, averaging in read} == {True: 1, False: 2}


@pytest.mark.parametrize(("surfaces_only", "expected"), [(False, {"pavement"}), (True, {"pavement", "pole"})])
def test_the_start_model_may_choose_among_surfaces_alone(
    target, network, tmp_path, monkeypatch, surfaces_only, expected
):
    """It sees pavement everywhere, where the teacher sees road and a pole."""
    names = target.label_space.classes
    own, taught = torch.full((2, len(names), *target.size), 1e-3)
    own[names.index("pavement")], taught[names.index("pavement")] = 0.99, 0.3
    taught[names.index("road"), :, 8:] = taught[names.index("pole"), :, :8] = 0.69
    teacher = copy.deepcopy(network)
    predicting(monkeypatch, lambda asked, *_: (taught if asked is teacher else own).clone())
    config = OfflineConfig(start_weight=0.5, surfaces_only=surfaces_only, frames=1)
    labeled = labeled_offline(teacher, target, config, tmp_path, start=network)
    assert {names[k] for k in ClipDataset(labeled, labels=True)[0].labels_now.unique()} == expected


def test_labels_that_move_to_edges_lose_their_specks(target, network, tmp_path, monkeypatch):
    specks = torch.zeros(target.size)
    specks[4::8, 4::8] = 0.6
    predicting(monkeypatch, lambda *_: torch.stack([1 - specks, specks]))
    for edges in (0, 5):
        labeled = labeled_offline(network, target, PLAIN.model_copy(update={"edges": edges}), tmp_path / str(edges))
        assert ClipDataset(labeled, labels=True)[0].labels_now.any() == (edges == 0)


def test_the_start_model_labels_classes_that_the_teacher_does_not_know():
    own = torch.tensor([0.6, 0.3, 0.1]).view(3, 1, 1)
    for scores, expected in (
        ([0.0, 0.02, 0.06], [0.6, 0.1, 0.3]),  # the teacher shares out the other 0.4
        ([1.0, 0.0, 0.0], [0.6, 0.3, 0.1]),  # it sees something else
    ):
        both = joint_scores(torch.tensor(scores).view(3, 1, 1), own, 0.0, (0,)).flatten()
        torch.testing.assert_close(both, torch.tensor(expected))


def test_a_limited_number_of_frames_is_labeled_once(target, network, tmp_path, monkeypatch):
    config = OfflineConfig(frames=3)
    labeled = ClipDataset(labeled_offline(network, target, config, tmp_path), labels=True)
    assert len(labeled) == len(list(tmp_path.iterdir())) == 3
    predicting(monkeypatch, lambda *_: pytest.fail("a frame was labeled again"))
    labeled_offline(network, target, config, tmp_path)


def test_the_prior_favors_a_class_where_it_mostly_is(target, network, monkeypatch):
    left = torch.zeros(2, *target.size)
    left[0, :, : target.size[1] // 2] = 1.0
    left[1] = 1.0 - left[0]
    predicting(monkeypatch, lambda *_: left.clone())
    prior = spatial_prior(network, target, [(target.videos[0], 0)] * 2)
    assert prior.shape == left.shape
    assert prior[0, :, 0].min() > 1.9
    assert prior[0, :, -1].max() < 0.1
    assert prior[1, 5, -1] == pytest.approx(prior[0, 5, 0])


def test_frames_whose_lower_edge_is_cut_off_keep_their_labels_in_place(target, network, tmp_path):
    videos = tuple(replace(video, size=(40, 64)) for video in target.manifest.videos)
    cut = replace(target.manifest, reading=Reading(crop_bottom=8), videos=videos)
    domain = replace(target, manifest=cut, optical_flow=None)
    labeled = labeled_offline(network, domain, PLAIN, tmp_path)
    whole = read_label(tmp_path, sorted(tmp_path.iterdir())[0].name)
    assert whole.shape == read_image(cut.root, cut.videos[0].frames[0].image).shape[:2]
    assert np.unique(whole[-8:]).tolist() == [255]
    assert 255 not in ClipDataset(labeled, labels=True)[0].labels_now


def test_an_interrupted_training_finds_its_labels_again(project, monkeypatch):
    """A second round learns from the model of the first, and nothing is left behind."""
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    workspace, params = project

    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(fit, "train", interrupt)
        with pytest.raises(KeyboardInterrupt):
            train_recipe(workspace, params, "town", "second", 0, Runtime(device="cpu"))
    folder = workspace.checkpoints("adapt", "town", "second", "seed-0")
    assert len(list(folder.glob("labels-*/*.png"))) == 6
    with monkeypatch.context() as patch:
        patch.setattr(label, "write_png", lambda *_: pytest.fail("a frame was labeled again"))
        train_recipe(workspace, params, "town", "second", 0, Runtime(device="cpu"))
    assert not folder.exists()


def test_what_a_teacher_has_predicted_is_kept(target, network, tmp_path, monkeypatch):
    """Another training with the same teacher finds the same labels, also after a file was damaged."""
    config = PLAIN.model_copy(update={"scales": (0.5, 1.0)})

    def labels(name, identity="a"):
        kept = KeptPredictions(network, tmp_path / "kept", identity)
        labeled_offline(network, target, config, tmp_path / name, kept=kept)
        return [file.read_bytes() for file in sorted((tmp_path / name).iterdir())]

    first = labels("first")
    files = sorted((tmp_path / "kept").iterdir())
    assert len(files) == 6 * len(config.scales) * 2
    files[0].write_bytes(files[0].read_bytes()[:-30])
    asked = []
    monkeypatch.setattr(network, "stream", lambda: asked.append(1) or Stream(network))
    assert labels("second") == first
    assert len(asked) == 1
    labels("third", "another teacher")
    assert len(asked) == 1 + len(files)


def test_frames_that_are_refined_at_once_get_the_labels_of_one_at_a_time(target, network, tmp_path, monkeypatch):
    def by_color(_, domain, place, averaging=None):
        colors = torch.from_numpy(domain.image(*place)).permute(2, 0, 1).float()
        return (colors - colors.mean((1, 2), keepdim=True)).softmax(0)

    predicting(monkeypatch, by_color)
    config, before, found = OfflineConfig(scales=(1.0,), edges=2, start_weight=0.5), torch.get_num_threads(), []
    try:
        for threads in (1, 2):
            torch.set_num_threads(threads)
            labeled = labeled_offline(copy.deepcopy(network), target, config, tmp_path / str(threads), start=network)
            found.append(torch.cat([clip.labels_now for clip in ClipDataset(labeled, labels=True)]))
    finally:
        torch.set_num_threads(before)
    assert not torch.equal(found[0][0], found[0][-1])
    assert torch.equal(*found)
