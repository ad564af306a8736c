"""The models that come with crossfade are whole, small, and segment a street they have never seen."""

import numpy as np
import pytest

import crossfade as cf
from crossfade.core.errors import DownloadError
from crossfade.core.files import sha256
from crossfade.data.label_space import load_label_space
from crossfade.datasets.renderer.render import render_video
from crossfade.models.checkpoint_io import WEIGHTS, read_description
from crossfade.models.shipped import shipped_models

pytestmark = pytest.mark.slow

SHA256 = {
    "street-lite0": "bf8870903d17dc4be914ed0d85175ecc1873707490b41da2e07d827109f9ee9c",
    "street-dinov2": "adce87263f0e1a4268f61d0d2228dd92172c11577e43372d2a6913f3a861cfda",
    "street-dinov2-base": "9365af9d23030c0e3ccd84730478ea16927c9c316f8559181510abb3c1c07ce6",
}


@pytest.mark.parametrize("name", SHA256)
def test_weights_are_the_published_ones(name):
    weights = shipped_models()[name] / WEIGHTS
    assert sha256(weights) == SHA256[name]
    assert weights.stat().st_size < 8_000_000


@pytest.mark.parametrize("name", SHA256)
def test_the_card_names_what_it_never_learned(name):
    assert read_description(shipped_models()[name])["classes"] == list(load_label_space("cityscapes19").classes)
    card = (shipped_models()[name] / "README.md").read_text(encoding="utf-8")
    assert "Never labeled in training, so do not rely on them: train." in card


@pytest.fixture(scope="module")
def frames():
    """A frame of each of four streets."""
    return [next(iter(render_video((555, town), "camera", 1, (288, 384), spans=()))) for town in range(4)]


@pytest.mark.parametrize("name", SHA256)
def test_it_segments_an_unseen_rendered_street(name, frames):
    try:
        model = cf.load_model(name)
    except DownloadError as error:
        pytest.skip(str(error))
    predicted = [result.labels for result in cf.predict(model, [f.image for f in frames], device="cpu")]
    right = np.mean([(labels == frame.labels).mean() for labels, frame in zip(predicted, frames, strict=True)])
    assert right > 0.75
