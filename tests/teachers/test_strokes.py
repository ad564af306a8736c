"""Strokes correct a model's masks where the frame looks alike, and leave the rest as the model has it."""

import torch

from crossfade.data.label_space import IGNORE
from crossfade.teachers import residuals
from crossfade.teachers.strokes import corrected

LOOKS = torch.tensor([[0, 0, 1, 1, 0, 0, 1, 1, 0, 0, 2, 2]] * 4)
"""Patches of the ground, of two things that look alike, and of a third."""
FEATURES = torch.eye(3)[LOOKS].permute(2, 0, 1)
PREDICTED = torch.tensor([[0.8, 0.3, 0.3], [0.2, 0.7, 0.7]])[:, LOOKS.repeat_interleave(8, 0).repeat_interleave(8, 1)]
READING = residuals.Reading(PREDICTED, FEATURES)


def brushed(column, class_id):
    ids = torch.full(PREDICTED.shape[1:], IGNORE)
    ids[:, column : column + 3] = class_id
    return ids


def test_a_correction_spreads_to_what_looks_alike_and_no_further():
    ids = corrected(READING, brushed(20, 0))
    assert not ids[:, :80].any()
    assert ids[:, 80:].all()


def test_a_stroke_that_agrees_changes_nothing():
    assert torch.equal(corrected(READING, brushed(6, 0)), PREDICTED.argmax(0))


def test_the_strokes_stay_however_few_patches_are_fitted(monkeypatch):
    monkeypatch.setattr(residuals, "MAX_PATCHES", 1)
    given = brushed(3, 1)
    assert corrected(READING, given)[given != IGNORE].all()
