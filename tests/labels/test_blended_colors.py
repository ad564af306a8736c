"""Dithered and anti-aliased labels give their classes, and exact ones keep every pixel."""

from pathlib import Path

import cv2
import numpy as np
import pytest
from labels import test_reader
from labels.test_reader import COLORS, PHOTO, indexed, read, save

from crossfade.core.errors import UserError
from crossfade.labels.classes.class_list import read_classes
from crossfade.labels.masks.blended_colors import survey

space = test_reader.space
FINE = np.zeros((72 * 8, 96 * 8), np.uint8)
cv2.fillConvexPoly(FINE, np.array([(0, 0), (768, 0), (768, 90), (0, 250)]), 1)
cv2.circle(FINE, (300, 300), 170, 2, -1)
CLASSES = FINE[4::8, 4::8]
IS_PURE = np.ptp(FINE.reshape(72, 8, 96, 8), axis=(1, 3)) == 0


def shrunk(pixels):
    return cv2.resize(pixels, (96, 72), interpolation=cv2.INTER_AREA)


def both_ways(space, pixels):
    """A label as `evaluate` reads it, with the list's colors at hand, and as a project does, without them."""
    save("d/Image0.png", PHOTO)
    save("d/Mask0.png", pixels.clip(0, 255).astype(np.uint8))
    (label,), said = read(space)
    return [label, *indexed(space, kind="folder", root="d", splits={"train": 1.0})], said


@pytest.mark.parametrize("noise", [0, 1])
def test_blended_borders_are_ignored_and_counted(space, noise):
    pixels = shrunk(COLORS[FINE]) + np.random.default_rng(0).integers(-noise, noise + 1, (72, 96, 3))
    labels, said = both_ways(space, pixels)
    for label in labels:
        assert ((label == CLASSES) | ((label == 255) & ~IS_PURE)).all()
        assert (label[~IS_PURE] == 255).mean() > 0.8
    assert f"ignored {(labels[0] == 255).sum()} pixels" in said
    assert "anti-aliasing" in said


@pytest.mark.parametrize("channels, noise", [(1, 1), (3, 1), (3, 2)])
def test_dithered_colors_are_those_of_their_classes(space, channels, noise):
    pixels = COLORS[CLASSES] + np.random.default_rng(0).integers(-noise, noise + 1, (72, 96, channels))
    labels, said = both_ways(space, pixels)
    assert np.array_equal(labels, [CLASSES] * 2)
    assert "dithered colors in 1 label" in said


def test_a_color_that_is_rounded_otherwise_is_an_assumption_and_a_distant_one_an_error(space):
    labels, said = both_ways(space, COLORS[CLASSES] + (CLASSES == 2)[..., None])
    assert np.array_equal(labels, [CLASSES] * 2)
    assert "assumed: #01018f is the color of car" in said
    with pytest.raises(UserError, match="#090997"):
        both_ways(space, COLORS[CLASSES] + 9 * (CLASSES == 2)[..., None])


def test_thin_objects_of_exact_labels_stay(space):
    thin = np.array([(200, 10, 10), (10, 200, 10), (100, 100, 150)], np.uint8)
    lines = "".join(f"{20 + k} wire{'abc'[k]} {r} {g} {b}\n" for k, (r, g, b) in enumerate(thin))
    Path("list.txt").write_text(test_reader.LIST + lines)
    classes = CLASSES.copy()
    classes[:, 70], classes[:, 80], classes[:, 90] = 3, 4, 5
    own = read_classes(Path("list.txt")).label_space("mine")
    assert np.array_equal(both_ways(own, np.r_[COLORS, thin][classes])[0], [classes] * 2)


def test_blended_ids_are_refused_with_the_cause(space):
    with pytest.raises(UserError, match="without anti-aliasing"):
        both_ways(space, shrunk(np.array([0, 255, 100], np.uint8)[FINE]))


def test_a_blend_along_the_edge_is_no_region():
    classes = CLASSES.copy()
    classes[0] = 2
    found = survey(cv2.blur(np.uint8(COLORS)[classes], (2, 2)))
    assert sorted(found.solid.tolist()) == sorted(np.uint8(COLORS)[:3].tolist())
    assert not found.is_exact
