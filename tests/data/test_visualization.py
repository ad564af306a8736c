"""Overlays, strips and optical flow as color."""

import numpy as np
import pytest

from crossfade.data import visualization
from crossfade.evaluation.result import SampleWriter, write_clip
from crossfade.labels.classes.class_list import typed_classes
from crossfade.media import fonts
from crossfade.media.video.reader import open_frames

COLORS = np.array([[255, 0, 0], [0, 255, 0]], np.uint8)


def test_ignored_pixels_are_black_in_colors_and_unchanged_in_overlays():
    labels = np.array([[0, 1, 255]])
    image = np.full((1, 3, 3), 100, np.uint8)
    assert visualization.colorize(labels, COLORS).tolist() == [[[255, 0, 0], [0, 255, 0], [0, 0, 0]]]
    mixed = visualization.overlay(image, labels, COLORS, alpha=0.5)
    assert mixed[0, 2].tolist() == [100, 100, 100]
    assert np.abs(mixed[0, 0].astype(int) - [178, 50, 50]).max() <= 1


def test_a_strip_shows_every_panel_at_one_height():
    panels = [np.full((40, 60, 3), 10, np.uint8), np.full((80, 60, 3), 200, np.uint8)]
    row = visualization.strip(panels, ["frame", "truth"], gap=4)
    assert row.shape[1] == 60 + 4 + 30
    assert (row[-40:, :60] == 10).all()
    assert (row[-40:, 64:] == 200).all()
    assert (row[:-40] < 100).any()  # the captions


def test_a_caption_wider_than_its_panel_is_cut():
    assert visualization.captioned(np.zeros((10, 20, 3), np.uint8), "a very long caption").shape[1] == 20


def test_optical_flow_shows_direction_as_hue_and_length_as_saturation():
    def color(u: float, v: float) -> np.ndarray:
        flow = np.zeros((2, 1, 1000), np.float32)
        flow[0] = 10  # fully saturated, because nearly all pixels move as far
        flow[:, 0, 0] = u, v
        return visualization.optical_flow_colors(flow)[0, 0].astype(int)

    assert color(0, 0).tolist() == [255, 255, 255]
    assert np.abs(color(10, 0) - color(-10, 0)).max() > 150
    assert np.abs(color(0, 10) - color(0, -10)).max() > 100
    assert color(10, 0).min() < color(5, 0).min() < 255
    assert (color(20, 0) == color(10, 0)).all()  # saturated


def test_invalid_optical_flow_is_gray():
    image = visualization.optical_flow_colors(
        np.ones((2, 2, 2), np.float32), valid=np.array([[True, False], [True, True]])
    )
    assert image[0, 1].tolist() == [128, 128, 128]
    assert image[0, 0].tolist() != [128, 128, 128]


def test_samples_of_unlabeled_frames_and_videos_of_two_sizes(tmp_path):
    sample_writer = SampleWriter(np.zeros((3, 3), np.uint8), "stcl", "source_only", frozenset({1}), clip_frames=3)
    for k, (height, width) in enumerate(((40, 64), (40, 64), (64, 40))):
        image, labels = np.full((height, width, 3), 90, np.uint8), np.ones((height, width), np.int64)
        sample_writer.add(k, f"val/a/{k}", image, labels if k == 1 else None, labels, labels)
    assert list(sample_writer.strips[0].panels) == ["frame", "truth", "source_only", "stcl"]
    assert sample_writer.clip[0].shape == sample_writer.clip[1].shape  # an unlabeled frame has an empty label
    write_clip(tmp_path / "clip.mp4", sample_writer.clip, 8)
    written = open_frames(tmp_path / "clip.mp4")
    assert [frame.shape for frame in written] == [(*written.size, 3)] * 3


@pytest.mark.parametrize("names", [("ß", "é"), ("ж", "щ"), ("λ", "ω")])
def test_letters_beyond_ascii_are_no_boxes(names):
    assert not np.array_equal(*(visualization.captioned(np.zeros((1, 40, 3), np.uint8), name) for name in names))


def test_a_name_that_no_font_has_is_drawn_as_a_number_which_is_explained(monkeypatch, caplog):
    monkeypatch.setattr(fonts, "_installed_fonts", list)
    assert (fonts.drawn_name("Straße", 0), fonts.drawn_name("자전거", 3)) == ("Straße", "class 3")
    assert "pictures call '자전거' class 3" in caplog.text


@pytest.mark.parametrize("names", [("เสื้อ", "เสือ"), ("फल", "फूल")])
def test_names_that_differ_by_a_combining_mark_are_two_classes(names):
    assert typed_classes(names).label_space("own").classes == names
