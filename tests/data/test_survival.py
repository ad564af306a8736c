"""The input size follows what the source's labels show."""

from unittest.mock import ANY

import numpy as np
import pytest
from helpers.toy_lines import CLASSES, draw_lines

from crossfade.data.survival import InputPlan, survival

BASE, SHAPE = (96, 128), (480, 640)


def plan(width, shape=SHAPE, given=None):
    return InputPlan.of([draw_lines(k, SHAPE, width)[1] for k in range(3)], CLASSES, shape, BASE, given)


def test_the_iou_of_stripes_is_what_cells_keep_of_them():
    stripes = np.tile(np.array([0, 0, 0, 1], np.uint8), (8, 16))
    assert survival([stripes], 3, (16, 128))[:2].tolist() == [1, 1]
    assert survival([stripes], 3, (8, 64))[1] == 0.5
    assert np.isnan(survival([stripes], 3, (8, 64))[2])


@pytest.mark.parametrize(("width", "shrink"), [(60, 1.0), (20, 1.5), (3, 2.5)])
def test_thinner_things_get_a_larger_size(width, shrink):
    found = plan(width)
    assert (found.size, found.shrink) == ((96 * shrink, 128 * shrink), shrink)
    assert any("thin or small things: wire" in said for said in found.sentences) == (shrink > 1)
    assert any("will be lost" in said for said in found.sentences) == (width == 3)


def test_frames_are_enlarged_only_for_lines_that_their_own_pixels_show():
    assert plan(12, shape=BASE).size == BASE
    assert "frames are too small for them" in plan(8, shape=BASE).sentences[0]
    fine = [draw_lines(k, BASE, width=2)[1] for k in range(3)]
    assert InputPlan.of(fine, CLASSES, BASE, BASE, None) == InputPlan((192, 256), 2, ANY)


def test_a_given_size_holds():
    assert [(each.size, each.shrink) for each in (plan(3, given=SHAPE), plan(3, given=(48, 64)))] == [
        (SHAPE, 5),
        ((48, 64), 1),
    ]


def test_crops_are_whole_patches_and_fit_the_frames():
    assert [InputPlan((1200, 1600), shrink).crop(224)[0] for shrink in (1, 1.5, 2, 2.5)] == [224, 288, 320, 320]
    assert InputPlan((128, 800), 1).crop(224) == (128, 224)


def test_a_class_that_no_label_shows_is_named_if_frames_are_shrunk():
    empty = [np.zeros(SHAPE, np.uint8)]
    assert InputPlan.of(empty, CLASSES, SHAPE, BASE, None).sentences[0].endswith("that were read shows: wire")
    assert not InputPlan.of(empty, CLASSES, BASE, BASE, None).sentences
