"""A model rehearses the classes about which labeled frames say little, and nothing that these correct."""

import numpy as np
import pytest
import torch

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.label_space import OWN
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.io.files import write_png
from crossfade.labels.classes.class_list import typed_classes
from crossfade.teachers import rehearsal
from crossfade.teachers.overview import labeled_places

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


def finding(monkeypatch, ids):
    one_hot = torch.eye(len(CLASSES))[torch.tensor(ids).long()].permute(2, 0, 1)
    monkeypatch.setattr(rehearsal, "probabilities", lambda *_: one_hot)
    return torch.nn.Identity()


@pytest.mark.parametrize(
    ("labeled", "found", "expected"),
    [
        (showing(cup=10, pen=8), showing(), []),
        (showing(cup=10, pen=2), showing(cup=10), [PEN]),
        (showing(cup=10), showing(cup=10, pen=10), []),  # the person has removed a pen
        (np.where(showing(pen=10), np.uint8(IGNORE), showing(cup=10)), showing(pen=10), [PEN]),  # or not judged it
        (showing(), showing(), [CUP, PEN]),
    ],
)
def test_a_class_is_hardly_shown_if_neither_the_person_nor_the_model_finds_it(
    tmp_path, monkeypatch, labeled, found, expected
):
    few, pseudo = domain_of(tmp_path / "few", [labeled]), domain_of(tmp_path / "pseudo", [showing(cup=10, pen=10)])
    assert rehearsal.hardly_shown(few, pseudo, finding(monkeypatch, found)) == expected


@pytest.mark.parametrize(("count", "expected"), [(1, [2]), (6, [1, 2])])
def test_only_the_class_and_its_surroundings_are_rehearsed(tmp_path, monkeypatch, count, expected):
    monkeypatch.setattr(rehearsal, "FRAMES", count)
    pseudo = domain_of(tmp_path / "pseudo", [showing(cup=20), showing(cup=10, pen=5), showing(pen=10)])
    own = rehearsal.rehearsed(pseudo, [PEN], finding(monkeypatch, showing(cup=10, pen=12)), tmp_path / "own")
    assert [k for _, k in labeled_places(own)] == expected
    ids = own.label_of(*labeled_places(own)[-1])
    assert {each: int((ids == each).sum()) for each in {*ids.ravel()} - {IGNORE}} == {PEN: 12**2, 0: 14**2 - 12**2}
