"""Holes in the surfaces of a label image."""

import numpy as np

from crossfade.teachers.refine import without_islands

ROAD, SIDEWALK, CAR = 0, 1, 2


def test_a_small_patch_of_another_surface_disappears_and_an_object_stays() -> None:
    labels = np.full((20, 30), ROAD, np.uint8)
    labels[:, 12:] = SIDEWALK
    expected = labels.copy()
    labels[5:8, 20:24] = ROAD
    labels[12:15, 3:6] = expected[12:15, 3:6] = CAR
    corrected = without_islands(labels, (ROAD, SIDEWALK), 0.03)
    np.testing.assert_array_equal(corrected, expected)
    np.testing.assert_array_equal(without_islands(labels, (ROAD, SIDEWALK), 0.0), labels)


def test_a_large_region_and_one_between_two_classes_stay() -> None:
    labels = np.full((20, 30), ROAD, np.uint8)
    labels[4:14, 4:14] = SIDEWALK
    labels[:, 24:] = CAR
    labels[8:11, 22:24] = SIDEWALK
    np.testing.assert_array_equal(without_islands(labels, (ROAD, SIDEWALK), 0.03), labels)


def test_a_frame_of_one_class_stays() -> None:
    labels = np.full((4, 6), SIDEWALK, np.uint8)
    np.testing.assert_array_equal(without_islands(labels, (ROAD, SIDEWALK), 1.0), labels)
