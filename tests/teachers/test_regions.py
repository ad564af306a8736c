"""Regions give labels their outlines, leave alone what has none, and find clutter."""

import shutil
from types import SimpleNamespace
from unittest.mock import Mock

import numpy as np
import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.tiny_sam import ColorFinder, regions_of, tiny_sam
from helpers.toy_video import SPACE, reader, scene, video_on_disk
from huggingface_hub.errors import LocalEntryNotFoundError
from safetensors.torch import load_file, save_file

from crossfade.core.errors import DownloadError, UserError
from crossfade.inference.averaging import ONCE
from crossfade.models.frame.frozen_vit import BLOCKS, FrozenViT, FrozenViTConfig
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.precision import Precision
from crossfade.teachers import fitting, foundation
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.label import read_pseudo_labels
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.regions import clutter, sam
from crossfade.teachers.regions.catalog import Catalog
from crossfade.teachers.regions.clutter import without_clutter
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.rules import Rules
from crossfade.teachers.teach import Labeler, fit_teacher

pytestmark = pytest.mark.slow


def square(first, last):
    mask = torch.zeros(32, 32, dtype=torch.bool)
    mask[first:last, first:last] = True
    return mask


def test_a_sky_that_includes_a_faint_object_is_read_without_it():
    regions, image = regions_of(square(0, 32), square(15, 17)), np.full((256, 256, 3), 160, np.uint8)
    image[122:134, 122:134] = 150
    features = SimpleNamespace(once=lambda image: torch.rand(BLOCKS * 2, 4, 4))
    network = SimpleNamespace(image=lambda *_: image, features=features, on_grid=lambda maps, _: maps)
    catalog = Catalog(SimpleNamespace(network=network, regions=lambda *_: regions), None, [None])
    assert [(catalog.cut_out(k) == 150).any() for k in (0, 1)] == [False, True]


def test_a_vote_trims_a_halo_and_leaves_gaps_alone():
    thing, halo, gap = square(8, 14), square(5, 17), square(26, 30)
    regions = regions_of(thing, ~thing & ~gap)
    voted = regions.vote(torch.stack([~(halo | gap), halo | gap]).float())
    assert torch.equal(voted[1] > 0.5, thing | gap)
    torch.testing.assert_close(voted.sum(0), torch.ones(32, 32))
    assert regions.backdrops.tolist() == [False, True]


def test_a_backdrop_loses_the_things_on_it_and_a_thing_keeps_its_parts():
    table, cup, handle = square(0, 30), square(8, 16), square(8, 10)
    regions = regions_of(table, cup, handle)
    assert torch.equal(regions.without_things(regions).logits > 0, torch.stack([table & ~cup, cup, handle]))


def test_a_click_runs_only_the_decoder_on_a_frame_whose_regions_are_known(tmp_path, monkeypatch):
    features = FeatureCache(FrozenViT(FrozenViTConfig(encoder="test_vit", pretrained=False), 2).eval(), tmp_path)
    finder, image = sam.RegionFinder(str(tiny_sam()), tmp_path, features), np.zeros((48, 64, 3), np.uint8)
    finder.regions(image)
    monkeypatch.delattr(sam.RegionFinder, "_encode")
    click, line = (finder.regions_at(image, [(k / 10, 0.5) for k in range(count)]).logits for count in (1, 9))
    assert click.shape == line.shape == (3, 16, 16)
    assert not torch.equal(click, line)


@pytest.mark.parametrize("is_similar_to_the_floor", [False, True])
def test_a_region_outvotes_only_patches_that_are_similar_to_one_around_them(is_similar_to_the_floor):
    """What is labeled beside the thing is another one without a region, or only a mistake like a boat's wake."""
    thing, other = square(4, 10), square(20, 26)
    looks_like_it = thing if is_similar_to_the_floor else thing | other
    network = Mock(embed=lambda *_: torch.stack([looks_like_it, ~looks_like_it]).float().repeat(BLOCKS, 1, 1))
    found = Outlines(network, Mock(regions=lambda _: regions_of(thing, ~thing)))
    redrawn = found.redraw(torch.stack([~(thing | other), thing | other]).float(), None, None)
    assert torch.equal(redrawn[1] > 0.5, looks_like_it)


def test_a_thing_of_one_patch_gets_a_prompt():
    features = torch.zeros(4, 20, 40)
    features[0, 3, 30] = 1
    assert (sam.prompts(features) - torch.tensor([30.5 / 40, 3.5 / 20])).norm(dim=1).min() < 1e-6


def test_of_two_copies_of_a_mask_the_better_one_stays():
    masks = torch.stack([square(0, 20), square(0, 21), square(0, 5)]).flatten(1)
    assert sam.distinct(masks, torch.tensor([0.6, 0.9, 0.5])) == [1, 2]


@pytest.mark.parametrize(
    ("alike", "false_alarms", "expected"),
    [
        ([0.8, 0.2, 0.2, 0.2, 0.2], 0.1, [1, 1, 0, 0, 0]),
        ([0.8, 0.2, 0.2, 0.2, 0.2], 0.6, [1] * 5),  # the source's own objects fare no better
        ([0.8, 0.8, 0.8, 0.8, 0.2], 0.1, [1] * 5),
    ],
)
def test_much_that_resembles_neither_source_nor_name_goes_to_the_rest(alike, false_alarms, expected):
    def maps(values):
        return torch.stack([1 - torch.tensor(values), torch.tensor(values)])[None, :, None]

    found = without_clutter(maps([0.9] * 5), maps(alike), maps([0.0, 1, 0, 0, 0]), 0, [1], Rules(), false_alarms)
    assert found.argmax(1).flatten().tolist() == expected


@pytest.mark.parametrize("similarity", [0.8, 0.2])
def test_false_alarms_are_the_labeled_area_that_is_far_less_alike_than_the_best(tmp_path, monkeypatch, similarity):
    domain, alike = video_on_disk(tmp_path), torch.full((4, 32, 48), 0.8)
    alike[2, 14:] = similarity
    monkeypatch.setattr(clutter, "DomainEmbeddings", lambda *_: SimpleNamespace(of=lambda place: None))
    monkeypatch.setattr(clutter, "similarity", lambda *_: alike)
    blue, place = scene(0) == 2, (domain.videos[0], 0)
    expected = blue[14:].sum() / blue.sum() if similarity < 0.5 else 0
    assert clutter.false_alarms([], Outlines(None, None), domain, [place], [2]) == pytest.approx(expected, abs=0.02)
    assert clutter.false_alarms([], Outlines(None, None), domain, [place], [3]) == 0


@pytest.fixture
def label(tmp_path):
    """Fits a teacher to the toy video; returns its pseudo-labels of the last frame, and the notes."""
    source, target = video_on_disk(tmp_path / "source"), video_on_disk(tmp_path / "target", 12, labeled=False)
    context, places = TeacherContext(SPACE, tmp_path, tmp_path, torch.device("cpu")), [(target.videos[0], 11)]

    def labeled(regions, model=None, **options):
        head, folder = {"source_steps": 60, "target_steps": 2, "batch": 64}, tmp_path / str(regions)
        config = FoundationOptions(**TEACHER | {"size": (112, 168), "head": head, "regions": regions} | options)
        fit_teacher(
            config, None if model else source, target, None, context, tmp_path / "teacher", 0, source_model=model
        )
        summary = Labeler.load(config, tmp_path / "teacher", None, context).label(target, folder, places)
        written = read_pseudo_labels(target, folder)
        return written.label_of(written.videos[0], 11), summary["notes"]

    return labeled


@pytest.fixture
def by_colors(monkeypatch):
    for module in (fitting, foundation):
        monkeypatch.setattr(module, "RegionFinder", ColorFinder)


@pytest.mark.usefixtures("by_colors")
def test_pseudo_labels_have_the_outlines_of_the_regions(label):
    assert (label(None)[0] != scene(11)).any()
    labels, notes = label("colors")
    assert (labels == scene(11)).all()
    assert not notes


@pytest.mark.usefixtures("by_colors")
@pytest.mark.parametrize("teacher", ["source", "source model"])
def test_classes_that_regions_cannot_redraw_are_left_to_the_patches(label, teacher, monkeypatch):
    monkeypatch.setattr(ColorFinder, "groups", ((0, 1, 2),))
    by_model = {"model": ModelTeacher(reader(), ONCE), "names": "never read"} if teacher == "source model" else {}
    monkeypatch.setattr(fitting, "class_phrases", lambda space: [()] * len(space.classes))
    labels, (note,) = label("colors", rules={"region_similarity": -1}, **by_model)  # as a door is like its car
    assert "Blue" in note
    assert (labels[scene(11) == 2] == 2).mean() > 0.6


@pytest.mark.usefixtures("by_colors")
@pytest.mark.parametrize(("can_draw", "patch_weight"), [(False, 1.0), (True, 1.0), (False, 0.75)])
def test_the_target_is_not_searched_for_regions_that_would_draw_nothing(label, monkeypatch, can_draw, patch_weight):
    searched, find = [], Outlines.regions

    def regions(outlines, domain, place):
        searched.extend([place[0].frames[place[1]].label is None] if outlines.finder else [])
        return find(outlines, domain, place)

    monkeypatch.setattr(Outlines, "regions", regions)
    if not can_draw:
        monkeypatch.setattr(ColorFinder, "groups", ((0, 1, 2),))
    labels, notes = label("colors", rules={"region_similarity": -1, "patch_weight": patch_weight})
    is_dropped = not can_draw and patch_weight == 1
    assert set(searched) == ({False} if is_dropped else {False, True})
    assert any("does without them" in note for note in notes) == is_dropped
    assert (labels[scene(11) == 2] == 2).mean() > 0.6


def test_regions_that_cannot_be_downloaded_are_an_error(label, monkeypatch, caplog):
    def offline(*_, **__):
        raise LocalEntryNotFoundError("offline")

    monkeypatch.setattr("huggingface_hub.hf_hub_download", offline)
    with pytest.raises(DownloadError, match="finds the outlines, cannot be downloaded"):
        label("sam2.1-tiny")
    assert "downloading facebook/sam2.1-hiera-tiny (156 MB)" in caplog.text


@pytest.mark.parametrize("precision", [Precision(), Precision(bf16=True)])
def test_the_regions_of_a_frame_are_found_once(precision, tmp_path, monkeypatch):
    monkeypatch.setattr(sam, "MIN_STABILITY", -1.0)
    encoder = FrozenViT(FrozenViTConfig(encoder="test_vit", pretrained=False), 2).eval()
    finder = sam.RegionFinder(str(tiny_sam()), tmp_path, FeatureCache(encoder, tmp_path, precision))
    image = np.random.default_rng(0).integers(0, 255, (48, 96, 3), np.uint8)
    logits = finder.regions(image).logits
    assert logits[0].shape == (16, 16)
    monkeypatch.setattr(sam.RegionFinder, "_find", None)
    assert torch.equal(finder.regions(image).logits, logits)


def test_a_model_that_lacks_weights_is_refused(label, tmp_path):
    file = shutil.copytree(tiny_sam(), tmp_path / "sam") / "model.safetensors"
    save_file({name: each.clone() for name, each in load_file(file).items() if "mask_decoder" not in name}, file)
    with pytest.raises(UserError, match=r"holds no SAM 2 model \(it lacks mask_decoder"):
        label("sam")
