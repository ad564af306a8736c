"""Predictions of known quality for a short video, and a review of them behind a server."""

import json
import threading
from contextlib import contextmanager
from urllib.request import ProxyHandler, build_opener

import cv2
import numpy as np
from helpers.small_adaptation import write_pan

from crossfade.data.label_space import usual_colors
from crossfade.media.thumbnails import thumbnail
from crossfade.media.video.moments import Moment, read_clips
from crossfade.review.pictures import read_pictures
from crossfade.review.predictions import Predictions, Reviewed
from crossfade.review.server import ReviewServer

CLASSES = ("road", "rider", "<img src=x onerror=alert(1)>", "straße & sky")


def scene(errors, seed=0, classes=4, frames=3):
    """True class ids (frames, 48, 64) in blobs, and for each of `errors` a prediction with that much smooth noise."""
    rng = np.random.default_rng(seed)

    def field():
        coarse = rng.standard_normal((frames, 5, 6, classes))
        return np.stack([cv2.resize(each, (64, 48), interpolation=cv2.INTER_CUBIC) for each in coarse])

    logits = field()
    return [(logits + error * field()).argmax(-1).astype(np.uint8) for error in (0, *errors)]


def toy_predictions(folder, classes=CLASSES, name="drive.mp4"):
    """Write a video, and return the predictions of a good and a bad model for three of its frames, and the truth."""
    write_pan(folder / name, 36)
    truth, *labels = scene((0.2, 0.9), classes=len(classes))
    clips = list(read_clips([Moment(str(folder / name), seconds) for seconds in (0.0, 1.5, 2.8)], 12.0))
    thumbnails = np.stack([thumbnail(clip.frames[clip.center]) for clip in clips])
    models, moments = (Reviewed("<b>new</b>", "1"), Reviewed("old", "0")), tuple(clip.moment for clip in clips)
    return Predictions(models, classes, usual_colors(classes), moments, 12.0, thumbnails, np.stack(labels)), truth


@contextmanager
def served(review):
    """Yield a running server of a review and its thread."""
    with ReviewServer(review, read_pictures(review.predictions, review.file.parent)) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield server, thread
        finally:
            server.shutdown()


def ask(address, body=None):
    """Send a request as the page does, and return the content of the response."""
    data = None if body is None else json.dumps(body).encode()
    with build_opener(ProxyHandler({})).open(address, data, timeout=60) as response:
        return json.load(response) if response.headers["Content-Type"] == "application/json" else response.read()
