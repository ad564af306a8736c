"""A model rehearses the classes about which labeled frames say little, and nothing that these correct."""

import numpy as np
import pytest
import torch

from crossfade.core.files import write_png
from crossfade.data.dataset import Domain
from crossfade.data.label_space import IGNORE, OWN
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.labels.classes.class_list import typed_classes
from crossfade.teachers import rehearsal
from crossfade.teachers.overview import labeled_places
from crossfade.teachers.residuals import Reading

SIZE, CLASSES = (50, 50), ("ground", "cup", "pen")
CUP, PEN = 1, 2


def showing(**sides):
    """A mask with a square of each named class, in opposite corners."""
    ids = np.zeros(SIZE, np.uint8)
    ids[: sides.get("cup", 0), : sides.get("cup", 0)] = CUP
    ids[SIZE[0] - sides.get("pen", 0) :, SIZE[1] - sides.get("pen", 0) :] = PEN
    return ids


def domain_of(folder, masks):
    for k, ids in enumerate(masks):
        write_png(folder / f"{k}.png", ids)
    frames = tuple(Frame(image=f"frame-{k}.png", label=f"{k}.png", time=k) for k in range(len(masks)))
    manifest = Manifest("few", OWN, folder, (Video("clip", "train", SIZE, frames),))
    return Domain(manifest, None, typed_classes(CLASSES).label_space(OWN), SIZE, ("train",))


def rehearse(folder, monkeypatch, labels, pseudo_labels, looks):
    """Rehearse the pen with a model that takes the looks 2 and 3 for one; `looks` has a picture for each domain."""
    few, pseudo = domain_of(folder / "few", labels), domain_of(folder / "pseudo", pseudo_labels)

    def read(network, domain, place):
        features = torch.eye(4)[torch.tensor(looks[domain is pseudo]).long()].permute(2, 0, 1)
        return Reading(torch.cat([features[:PEN], features[PEN:].sum(0, keepdim=True)]), features[:, ::2, ::2])

    monkeypatch.setattr(rehearsal, "read_frame", read)
    return rehearsal.rehearsed(few, pseudo, [PEN], torch.nn.Identity(), folder / "own")


@pytest.mark.parametrize(
    ("labeled", "expected"),
    [
        (showing(cup=10, pen=8), []),
        (showing(cup=10, pen=2), [PEN]),
        (showing(cup=10), [PEN]),
        (np.where(showing(pen=10), np.uint8(IGNORE), showing(cup=10)), [PEN]),
        (showing(), [CUP, PEN]),
    ],
)
def test_a_class_is_hardly_shown_if_the_labels_have_far_less_of_it_than_the_pseudo_labels(tmp_path, labeled, expected):
    few, pseudo = domain_of(tmp_path / "few", [labeled]), domain_of(tmp_path / "pseudo", [showing(cup=10, pen=10)])
    assert rehearsal.hardly_shown(few, pseudo) == expected


@pytest.mark.parametrize(("count", "expected"), [(1, [2]), (6, [1, 2])])
def test_only_the_class_and_its_surroundings_are_rehearsed(tmp_path, monkeypatch, count, expected):
    monkeypatch.setattr(rehearsal, "FRAMES", count)
    pseudo, looks = [showing(cup=20), showing(cup=10, pen=5), showing(pen=10)], [showing(), showing(cup=10, pen=12)]
    own = rehearse(tmp_path, monkeypatch, [showing()], pseudo, looks)
    assert [k for _, k in labeled_places(own)] == expected
    ids = own.label_of(*labeled_places(own)[-1])
    assert {each: int((ids == each).sum()) for each in {*ids.ravel()} - {IGNORE}} == {PEN: 12**2, 0: 14**2 - 12**2}


@pytest.mark.parametrize(("said", "learned"), [(0, 0), (IGNORE, PEN)])
def test_a_look_alike_that_the_person_has_removed_is_not_rehearsed_but_the_real_thing_is(
    tmp_path, monkeypatch, said, learned
):
    straw = showing(cup=10) > 0
    looks = [np.where(straw, 3, showing()), np.where(straw, 3, showing(pen=10))]
    labels, pseudo = np.where(straw, np.uint8(said), showing()), np.where(straw, np.uint8(PEN), showing(pen=10))
    own = rehearse(tmp_path, monkeypatch, [labels], [pseudo], looks)
    ids = own.label_of(*labeled_places(own)[0])
    assert (ids[:9, :9] == learned).all()
    assert (ids[-10:, -10:] == PEN).all()


def test_a_frame_of_which_nothing_is_judged_corrects_nothing(tmp_path, monkeypatch):
    own = rehearse(tmp_path, monkeypatch, [np.full(SIZE, IGNORE, np.uint8)], [showing(pen=10)], [showing(pen=10)] * 2)
    assert (own.label_of(*labeled_places(own)[0]) == PEN).sum() == 10**2
