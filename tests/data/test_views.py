"""Zoomed and restyled frames stay aligned with their labels."""

from dataclasses import replace
from multiprocessing.reduction import ForkingPickler

import numpy as np
import psutil
import pytest
from helpers.toy_video import COLORS, video_on_disk

from crossfade.data import views
from crossfade.data.views import Restyled, Zoomed, zoomed_labels


@pytest.fixture
def domain(tmp_path):
    return video_on_disk(tmp_path).at((96, 144))


def share_in_their_color(image, ids):
    nearest = np.abs(image[..., None, :].astype(int) - COLORS[:3]).sum(3).argmin(2)
    return (nearest == ids)[ids < 3].mean()


def test_a_zoomed_frame_matches_its_zoomed_labels(domain):
    place = domain.videos[0], 3
    image, ids = Zoomed.of(domain).image(*place), domain.label_of(*place)
    assert share_in_their_color(image, zoomed_labels(ids)) > 0.98 > share_in_their_color(image, ids)


def test_each_restyled_frame_has_its_own_scale_and_matches_its_labels(domain, monkeypatch):
    monkeypatch.setattr(views, "RECOLORED", 0.0)
    places = [(domain.videos[0], k) for k in range(8)]
    restyled = Restyled.of(domain, domain, places, 0)
    assert min(share_in_their_color(restyled.image(*place), restyled.label_of(*place)) for place in places) > 0.95
    assert len({(restyled.label_of(*place) == 2).sum() for place in places}) > 4


def test_most_restyled_frames_get_the_colors_of_the_target(domain):
    dark = replace(Restyled.of(domain, domain, [], 0), templates=[np.arange(48, dtype=np.uint8).reshape(4, 4, 3)])
    brightest = np.array([replace(dark, seed=seed).image(domain.videos[0], 0).max() for seed in range(60)])
    assert 0.6 < (brightest <= 51).mean() < 0.9


def test_each_frame_of_a_small_source_gets_many_styles(domain):
    restyled = Restyled.of(domain, domain, [(domain.videos[0], 0)], 0)
    assert sum(len(video.frames) for video in restyled.videos) == 200
    assert len({restyled.image(video, 0).tobytes() for video in restyled.videos}) > 15


def test_templates_reach_a_data_loader_without_open_files(domain):
    restyled = Restyled.of(domain, domain, [(domain.videos[0], 0)] * 50, 0)
    before = psutil.Process().num_fds()
    sent = ForkingPickler.dumps(restyled)
    assert psutil.Process().num_fds() <= before
    assert len(ForkingPickler.loads(sent).templates) == 50
