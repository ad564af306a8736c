"""The class names as a teacher: their phrases, the image-text model, and the rule that weighs them against labels."""

from dataclasses import replace
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.tiny_sam import ColorFinder
from helpers.tiny_siglip import ColorScorer, tiny_siglip
from helpers.toy_video import SPACE, reader, scene, video_on_disk

from crossfade.core.errors import DownloadError, UserError
from crossfade.data.label_space import OWN
from crossfade.inference.averaging import ONCE
from crossfade.labels.classes.class_list import typed_classes
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frozen.features import FeatureCache
from crossfade.pipeline.versions import label_space_version
from crossfade.teachers import fitting
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.names import reading, siglip
from crossfade.teachers.names.findings import changed_by_names_note, nameless_note
from crossfade.teachers.names.phrases import class_phrases, own_phrases
from crossfade.teachers.names.propagation import propagated
from crossfade.teachers.names.siglip import PhraseScorer
from crossfade.teachers.names.weighing import Check, NameWeights
from crossfade.teachers.overview import UNCLAIMED, Understood, changed_classes
from crossfade.teachers.rules import Rules
from crossfade.teachers.teach import fit_teacher, load_fitted

HEAD = {"source_steps": 40, "target_steps": 2, "batch": 64}


def phrases(*words):
    return class_phrases(typed_classes(words).label_space(OWN))


def test_a_class_is_read_by_its_name_or_description_and_its_synonyms():
    found = phrases("TrafficCone", "sea_floor = sand, Rocks", "weed = thistle: a wild plant, with thin leaves", "cat")
    assert found == [
        ("traffic cone",),
        ("sea floor", "sand", "rocks"),
        ("a wild plant, with thin leaves", "thistle"),
        ("cat",),
    ]


def test_placeholders_say_nothing_unless_they_are_described():
    assert phrases("class_3", "LABEL_0", "7", "b", "background") == [()] * 5
    assert phrases("class_0: a fish", "class_1") == [("a fish",), ()]


def test_a_background_stands_for_the_surroundings_that_are_no_class():
    background, *_ = phrases("Hintergrund", "tree", "watermelon", "van: a van on the road", "people = person")
    assert {"sky", "water", "road", "animal"} <= {*background}
    assert {"trees", "person", "hintergrund"}.isdisjoint(background)


@pytest.mark.parametrize(
    ("words", "message"), [(["fish", "Fish"], "twice"), (["fish", "= shark"], "has no name"), (["no.txt"], "no file")]
)
def test_mistakes_in_typed_classes_are_named(words, message):
    with pytest.raises(UserError, match=message):
        typed_classes(words)


def test_another_description_is_another_version_of_the_classes():
    words = ["fish", "fish: a shark", "fish: a ray"]
    assert len({label_space_version(typed_classes([word, "water"]).label_space(OWN)) for word in words}) == 3


@pytest.fixture
def read(monkeypatch):
    """Makes a reader of some classes, and the logits of one patch, which are 0 for the phrases that are not given."""
    monkeypatch.setattr(reading, "PhraseScorer", ColorScorer)

    def made(classes, **logits):
        space = typed_classes(classes).label_space(OWN)
        names = reading.NameReader("", None, space, SimpleNamespace(features=None), Rules())
        every = [phrase for each in (*own_phrases(space), names.words) for phrase in each]
        return names, torch.tensor([float(logits.get(phrase, 0)) for phrase in every]).view(1, -1, 1, 1)

    return made


@pytest.mark.parametrize(
    ("logits", "winner"),
    [({"flame": 9}, 0), ({"fire": 5, "animal": 9}, 3), ({"dog": 8.5, "animal": 9}, 1), ({"lawn": 5, "grass": 9}, 2)],
)
def test_the_rest_takes_things_without_a_class_but_nothing_from_a_class(read, logits, winner):
    names, scores = read(["fire = flame", "dog", "lawn", "bg"], **logits)
    assert names.probabilities(scores).argmax() == winner
    assert {"grass", "sky"} & {*names.phrases[3]} == {"sky"}


def test_a_missing_class_for_the_rest_is_noticed(read):
    (note,) = nameless_note(*read(["car", "bus"], car=5, road=9))
    assert "(road) match 100%" in note
    assert "`background`" in note
    assert not nameless_note(*read(["car", "bus"], car=9, road=5))


def combined(weights, learned, names):
    """Combine the probabilities (N, K) of a row of patches."""
    return weights.combine(learned.T[:, None], names.T[:, None])[:, 0].T


def row(first, last, confidence):
    """Probabilities of 20 patches with class 1 between two positions, and class 0 elsewhere."""
    inside = torch.tensor([confidence if first <= k < last else 1 - confidence for k in range(20)])
    return torch.stack([1 - inside, inside], 1)


@pytest.mark.parametrize(
    ("names", "confidence", "background", "moves"),
    [((8, 12), 0.7, None, True), ((8, 12), 0.999, None, False), ((0, 19), 0.95, None, False), ((8, 12), 0.7, 0, False)],
    ids=["doubt", "sure head", "halo", "background"],
)
def test_when_a_name_may_move_a_border(names, confidence, background, moves):
    learned, names, both = row(9, 12, confidence), row(*names, 1.0), torch.ones(2, dtype=torch.bool)
    weights = NameWeights.of([Check(names, learned.argmax(1))], both, both, background, Rules())
    assert torch.equal(combined(weights, learned, names).argmax(1), (names if moves else learned).argmax(1))


def test_a_large_change_is_told():
    before, near, far = (row(*ends, 0.9).argmax(1) for ends in ((9, 12), (8, 12), (6, 14)))
    assert not changed_classes(before, near, ["fluid", "cell"])
    assert changed_classes(before, far, ["fluid", "cell"]) == "cell (from 15.0% of the pixels to 40.0%)"


def test_renaming_is_advised_only_for_a_class_whose_name_counts():
    assert "`class_1`" in changed_by_names_note("tree", own_names_count=True)
    assert "`class_1`" not in changed_by_names_note("tree", own_names_count=False)


def test_what_only_one_frame_says_about_a_patch_is_outvoted():
    """Water has the logit 1 everywhere; beside each frame's object, that object's name has 1.5."""
    features = [torch.tensor([1.0] * 40 + [-1.0] * 8)[None, None]] * 6
    scores = torch.zeros(6, 7, 1, 48)
    scores[:, 0, :, :40] = 1
    for frame in range(6):
        scores[frame, 1 + frame] = 1.5
    best = propagated(scores, features, Rules(), torch.device("cpu")).argmax(1)
    assert (best[..., :40] == 0).all()
    assert best[:, 0, -1].tolist() == [1, 2, 3, 4, 5, 6]


def weights(matches, labels=(0, 1, 2)):
    """The weights of names of which number `matches[k]` fits the patches of class `labels[k]`; 3 has no labels."""
    check = Check(0.01 + 0.96 * torch.eye(4)[list(matches)], torch.tensor(labels))
    return NameWeights.of([check], torch.arange(4) < 3, torch.ones(4, dtype=torch.bool), None, Rules())


def test_each_name_counts_by_how_well_it_segments_its_class():
    found = weights([0, 1, 1, 2, 2], [0, 1, 2, 2, 2])
    assert found.labeled.tolist() == pytest.approx([2, 1.5, 2, 0])
    assert found.unlabeled.tolist() == pytest.approx([0, 0, 0, 0.99])


def test_swapped_names_change_nothing_for_their_classes():
    found = weights([0, 2, 1])
    assert found.counts.tolist() == [False, False, False, True]
    learned, names = torch.tensor([[0.2, 0.5, 0.3, 0.0]]), torch.tensor([[0.9, 0.0, 0.1, 0.0]])
    torch.testing.assert_close(combined(found, learned, names), learned)


def test_the_name_of_an_unlabeled_class_may_not_take_over_another_class():
    learned, names = torch.tensor([[0.0, 0.0, 1.0, 0.0]]), torch.tensor([[0.0, 0.0, 0.0, 1.0]])
    assert combined(weights([0, 1, 3]), learned, names).argmax() == 2


def test_right_names_decide_where_the_source_is_unsure_and_add_their_own_class():
    learned = torch.tensor([[0.55, 0.45, 0.0, 0.0], [0.99, 0.01, 0.0, 0.0], [1.0, 0.0, 0.0, 0.0]])
    names = torch.tensor([[0.2, 0.8, 0.0, 0.0], [0.2, 0.8, 0.0, 0.0], [0.3, 0.0, 0.0, 0.7]])
    found = combined(weights([0, 1, 2]), learned, names)
    assert found.argmax(1).tolist() == [1, 0, 3]
    torch.testing.assert_close(found.sum(1), torch.ones(3))


@pytest.fixture
def fit(tmp_path, monkeypatch):
    """Fits a teacher to the toy video under some names; returns it and its accuracy on the last frame."""
    monkeypatch.setattr(reading, "PhraseScorer", ColorScorer)
    domains = video_on_disk(tmp_path / "source"), video_on_disk(tmp_path / "target", frames=12, labeled=False)

    def fitted(names, has_source=True, model=None, **options):
        space = replace(SPACE, classes=tuple(names))
        source, target = (replace(domain, label_space=space) for domain in domains)
        config = FoundationOptions(**TEACHER | {"names": "siglip2-base", "size": (192, 288), "head": HEAD} | options)
        context, folder = TeacherContext(space, tmp_path, tmp_path / "cache", torch.device("cpu")), tmp_path / "teacher"
        fit_teacher(config, source if has_source else None, target, None, context, folder, 0, source_model=model)
        teacher = load_fitted(folder, context)
        return teacher, (teacher.predict(target, (target.videos[0], 11)).argmax(0).numpy() == scene(11)).mean()

    return fitted


def test_classes_are_learned_from_their_names_alone(fit):
    teacher, accuracy = fit(["Red", "Green", "Blue", "class_3"], has_source=False)
    assert accuracy > 0.9
    assert [*teacher.learned_from.values()] == ["its name"] * 3 + ["nothing (its name says nothing)"]
    assert teacher.unknown == (3,)


def test_the_words_and_the_unclaimed_things_are_kept_for_the_sheet(fit, tmp_path, monkeypatch):
    monkeypatch.setattr(fitting, "RegionFinder", ColorFinder)
    assert fit(["Red", "Green", "background", "class_3"], regions="colors")[1] > 0.9
    assert Understood.read(tmp_path / "teacher").words["Green"] == ("green",)
    assert (cv2.imread(str(tmp_path / "teacher" / UNCLAIMED))[..., ::-1] == SPACE.colors[2]).all(2).mean() > 0.2


def test_a_class_that_the_source_never_shows_is_learned_from_its_name(fit, tmp_path):
    for k in range(8):
        labels = np.minimum(scene(k), 1)
        cv2.imwrite(str(tmp_path / f"source/video/{k}-label.png"), labels)
        cv2.imwrite(str(tmp_path / f"source/video/{k}.png"), SPACE.colors[labels][..., ::-1])
    teacher, accuracy = fit(["Red", "Green", "Blue", "class_3"])
    assert accuracy > 0.9
    assert [*teacher.learned_from.values()][:3] == ["your labels and its name"] * 2 + ["its name"]


def test_shuffled_names_do_no_harm(fit):
    teacher, accuracy = fit(["Green", "class_1", "Red", "Blue"])
    assert accuracy > 0.9
    assert teacher.learned_from["Green"] == "your labels (its name does not help)"
    assert teacher.unknown == (3,)


def test_without_labels_the_names_are_weighed_against_the_source_model(fit):
    teacher, accuracy = fit(["Red", "Blue", "Green", "class_3"], False, ModelTeacher(reader(), ONCE))
    assert accuracy > 0.9
    assert teacher.learned_from["Red"] == "the source model (its name does not help)"
    teacher, _ = fit(["Red", "Green", "Blue", "class_3"], False, ModelTeacher(reader(), ONCE))
    assert teacher.learned_from["Blue"] == "the source model and its name"


def test_no_model_is_loaded_for_names_that_say_nothing(fit, monkeypatch):
    monkeypatch.setattr(reading, "PhraseScorer", None)
    assert fit([f"class_{k}" for k in range(4)])[1] > 0.9


def test_names_that_cannot_be_downloaded_are_an_error(fit, monkeypatch, caplog):
    from huggingface_hub.errors import LocalEntryNotFoundError

    def offline(*_, **__):
        raise LocalEntryNotFoundError("offline")

    monkeypatch.setattr(reading, "PhraseScorer", PhraseScorer)
    monkeypatch.setattr("huggingface_hub.hf_hub_download", offline)
    with pytest.raises(DownloadError, match=r"reads the class names, cannot be downloaded.*set `names` of the teacher"):
        fit(SPACE.classes)
    assert "downloading google/siglip2-base-patch16-224 (1.5 GB)" in caplog.text


def test_a_model_in_a_folder_scores_patches_and_serves_other_phrases_from_the_cache(tmp_path, monkeypatch):
    features = FeatureCache(FrozenViT(FrozenViTConfig(encoder="test_vit", pretrained=False), 2).eval(), tmp_path)
    image = np.random.default_rng(0).integers(0, 255, (64, 496, 3), np.uint8)
    scores = PhraseScorer(str(tiny_siglip()), tmp_path, ["fish", "water"], features).scores(image)
    assert scores.shape == (2, 4, 31)
    assert not torch.allclose(scores[0], scores[1])
    monkeypatch.setattr(PhraseScorer, "_embed", None)
    again = PhraseScorer(str(tiny_siglip()), tmp_path, ["water"], features).scores(image)
    torch.testing.assert_close(again, scores[1:], atol=1e-3, rtol=0)


def test_a_folder_without_a_model_is_named(tmp_path):
    with pytest.raises(UserError, match="'siglip' is neither siglip2-base nor a folder with config"):
        siglip.SIGLIP.folder("siglip", tmp_path)
