"""The labeled frames that a teacher learns from."""

from types import SimpleNamespace

import numpy as np

from crossfade.data.manifest import Frame
from crossfade.teachers.base import TeacherData
from crossfade.teachers.select import CANDIDATES_PER_FRAME
from crossfade.teachers.sources import Sources


def test_a_rare_class_of_a_large_source_is_found_by_its_labels_alone():
    looked_at = []

    def image(video, k):
        looked_at.append(k)
        assert len(looked_at) <= 2 * CANDIDATES_PER_FRAME
        return np.full((8, 8, 3), k % 256, np.uint8)

    domain = SimpleNamespace(
        videos=[SimpleNamespace(frames=[Frame("image.png", "label.png", 0.0)] * 64_000, batch=0, truth=None)],
        label_space=SimpleNamespace(classes=("usual", "rare")),
        image=image,
        stored=lambda refs, settings, compute: compute(),
        label_of=lambda video, k: np.array([int(k == 77)]),
    )
    sources = Sources.of(TeacherData(domain, domain, [], domain), 2, None)
    assert ([k for _, k in sources.source[2:]], len(sources.given)) == ([77], 64_000)
