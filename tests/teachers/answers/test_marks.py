"""A later answer replaces an earlier one at the same place, and nowhere else."""

import numpy as np
import pytest
from helpers.tiny_sam import box

from crossfade.data.label_space import IGNORE
from crossfade.teachers.answers.marks import coverage, mask_to_text, painted, remaining_marks
from crossfade.teachers.base import LabeledPoint

GRID = 30, 40


def line(label, first, *others):
    return LabeledPoint(None, *first, label, others)


def region(label, *sides):
    return LabeledPoint(None, 0.5, 0.5, label, region=mask_to_text(box(*sides)))


@pytest.mark.parametrize(
    ("points", "left"),
    [
        ([line(0, (0.1, 0.495), (0.9, 0.495)), line(1, (0.12, 0.505), (0.9, 0.5))], [1]),
        ([line(0, (0.501, 0.505)), line(1, (0.52, 0.53))], [1]),
        ([line(0, (0.5, 0.5)), line(1, (0.53, 0.5))], [0, 1]),
        ([line(0, (0, 0), (1, 1)), line(1, (0, 1), (1, 0))], [0, 1]),
        ([line(0, (0.2, 0.2)), region(1, 0, 0, 0.5, 0.5)], [1]),
        ([region(0, 0, 0, 0.52, 0.52), region(1, 0, 0, 0.5, 0.5)], [1]),
        ([region(0, 0, 0, 0.5, 0.5), region(IGNORE, 0, 0, 1, 1)], [0, IGNORE]),
    ],
)
def test_which_answers_are_left(points, left):
    assert [mark.point.label for mark in remaining_marks(points, GRID)] == left


def test_a_part_is_cut_out_of_an_earlier_region():
    marks = remaining_marks([region(1, 0, 0, 1, 0.5), region(2, 0, 0, 0.5, 0.5)], GRID)
    assert np.array_equal(marks[0].mask, box(0.5, 0, 1, 0.5))
    assert painted(np.zeros((2, 2), np.uint8), marks).tolist() == [[2, 1], [0, 0]]


def test_a_line_covers_the_patches_on_its_way():
    (mark,) = remaining_marks([line(0, (0, 0), (1, 0), (1, 1))], (3, 3))
    assert (coverage(mark.mask, (3, 3)) > 0).tolist() == [[1, 1, 1], [0, 0, 1], [0, 0, 1]]
