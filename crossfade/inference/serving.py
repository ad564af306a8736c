"""The interface that `mlflow.pyfunc.load_model` and `mlflow models serve` expect of a model."""

import base64
import binascii
from collections.abc import Callable, Iterable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import png_bytes
from crossfade.media.images import read_image

EXPECTED = "send JPEGs or PNGs in Base64, or the frames of one video as (T, H, W, 3) whole numbers from 0 to 255"


@final
class ServedModel:
    """Segments pictures or a video with a function that yields the class ids (H, W) for the frames of one video."""

    def __init__(self, segment: Callable[[Iterable[np.ndarray]], Iterable[np.ndarray]]) -> None:
        self._segment = segment

    def predict(self, model_input: Any) -> Any:
        """Predict class ids.

        Args:
            model_input: the frames of one video, (T, H, W, 3) uint8 RGB; or picture files, each as bytes or in Base64,
                alone, in a list, or in a table of one column. Each picture is segmented by itself.

        Returns:
            For a video, (T, H, W) uint8. For pictures, a list of gray PNGs of the same sizes, in Base64.
        """
        if isinstance(model_input, dict) and len(model_input) == 1:
            (model_input,) = model_input.values()
        is_listed = isinstance(model_input, list) and all(isinstance(each, bytes | str) for each in model_input)
        given = np.array(model_input, object if is_listed or isinstance(model_input, bytes | str) else None)
        if given.dtype.kind in "OSU":
            masks = (next(iter(self._segment([_decoded(each)]))) for each in given.ravel().tolist())
            return [base64.b64encode(png_bytes(mask)).decode() for mask in masks]
        if given.ndim != 4 or given.shape[3] != 3 or not given.size or (given != given.astype(np.uint8)).any():
            raise UserError(f"the input has the shape {given.shape} and the type {given.dtype}: {EXPECTED}")
        return np.stack([*self._segment(given.astype(np.uint8))])


def _decoded(picture: Any) -> np.ndarray:
    """Decode a picture as `crossfade predict` does: upright, and refused if it is damaged or too large."""
    try:
        content = picture if isinstance(picture, bytes) else base64.b64decode(str(picture).rpartition("base64,")[2])
    except (binascii.Error, ValueError) as error:
        raise UserError(f"a picture is not in Base64: {EXPECTED}") from error
    with TemporaryDirectory() as folder:
        Path(folder, "picture").write_bytes(content)
        try:
            return read_image(Path(folder), "picture")
        except UserError as error:
            raise UserError(str(error).replace(f"{folder}/", "a ")) from error
