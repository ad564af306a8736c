"""The class names take half of a teacher's time, so they are read only where they can change a label."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import torch

from crossfade.teachers import first_labels
from crossfade.teachers.first_labels import Voting
from crossfade.teachers.rules import Rules


@pytest.mark.parametrize(
    ("taught", "has_clutter", "reads"),
    [([1, 1], False, 0), ([1, 1], True, 1), ([1, 0], False, 1), ([1, 1, 1], False, 1), ([1, 1, 1], True, 1)],
)
def test_the_name_of_a_single_labeled_class_is_read_only_against_clutter(monkeypatch, taught, has_clutter, reads):
    taught, defenses = torch.tensor(taught).bool(), []
    learned, names = torch.rand(2, 1, len(taught), 4, 4).softmax(2)

    def without_clutter(voting, probabilities, defense, *_):
        defenses.append(defense)
        return probabilities.clone() if has_clutter else probabilities

    monkeypatch.setattr(first_labels, "Catalog", Mock())
    monkeypatch.setattr(Voting, "_unclaimed", Mock())
    monkeypatch.setattr(Voting, "_without_clutter", without_clutter)
    target = SimpleNamespace(label_space=SimpleNamespace(classes=("background", "cat", "dog")[: len(taught)]))
    outlines, reader = Mock(rules=Rules(), redraw=lambda each, *_: each), Mock(probabilities=lambda _: names)
    found = Voting(target, [None], outlines, reader).labels(learned, [], taught, torch.ones_like(taught))
    assert reader.in_target.call_count == reads
    assert torch.equal(defenses[-1], reads * names)
    if taught.tolist() == [True, True]:
        torch.testing.assert_close(found.probabilities, learned)
