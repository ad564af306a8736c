"""The sizes of a student on a transformer."""

import numpy as np
import pytest

from crossfade.data.scale_plan import class_widths, plan_scale, plan_without_labels

CLASSES, LARGEST = ("ground", "thing", "absent"), (480, 640)


def labels(height, width):
    ids = np.zeros(LARGEST, np.uint8)
    ids[100 : 100 + height, 100 : 100 + width] = 1
    return [ids]


def test_the_width_of_a_square_is_its_side():
    assert class_widths(labels(40, 40), 3)[1:] == pytest.approx([40 / (480 * 640) ** 0.5, 1])


@pytest.mark.parametrize(
    ("side", "shape", "size"), [(200, LARGEST, (272, 368)), (40, LARGEST, (384, 512)), (40, (192, 256), (288, 384))]
)
def test_the_encoder_reads_what_things_need_and_frames_hold(side, shape, size):
    plan = plan_scale(labels(side, side), CLASSES, shape, LARGEST, None)
    assert (plan.size, plan.shrink) == (size, 1)
    assert "thinnest class, thing," in plan.sentences[0]
    assert plan.sentences[-1].endswith(": absent") == (shape == LARGEST)


def test_the_detail_branch_keeps_its_pixels_for_a_line():
    plan = plan_scale(labels(300, 2), CLASSES, (180, 240), LARGEST, None)
    assert (plan.size, plan.shrink) == (LARGEST, 1.75)


def test_a_given_size_holds():
    assert plan_scale(labels(200, 200), CLASSES, LARGEST, LARGEST, (960, 1280)).size == (960, 1280)


@pytest.mark.parametrize(
    ("shapes", "size"),
    [
        ([(192, 256)], (288, 384)),
        ([(48, 64)], (272, 368)),
        ([(48, 64), (192, 256), (240, 320)], (288, 384)),
        ([(48, 64), (192, 256), (384, 512)], (384, 512)),
        ([(48, 64), (192, 256), (1080, 1920)], LARGEST),
        ([(360, 480)], LARGEST),
    ],
)
def test_without_labels_only_small_frames_get_a_smaller_size_and_a_reason(shapes, size):
    plan = plan_without_labels(shapes, LARGEST)
    assert (plan.size, bool(plan.sentences)) == (size, size != LARGEST)
