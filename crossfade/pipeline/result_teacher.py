"""Load the teacher that a result of `crossfade adapt` holds, to segment key frames."""

from numbers import Integral
from pathlib import Path

import numpy as np
from torch import Tensor

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.label_space import plain
from crossfade.inference.key_frames import KeyFrameTeacher
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model, read_description
from crossfade.models.frame.merged_classes import UNKNOWN_CLASS_LOGIT
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.frozen.precision import Precision, ReducedEncoder

TEACHER_FOLDERS = (Path("models/teacher"), Path(".work/teacher"))
"""Where a result holds its teacher; one of the release 54e9d8d has only the second folder."""


def key_frame_teacher(model: Model, interval: int, device: str | None = None) -> KeyFrameTeacher:
    """Load the teacher of the result that a model was loaded from, in the fastest precision of the device.

    Raises:
        UserError: the interval is not a whole number above 0, there is no teacher, or it has other classes.
    """
    if not isinstance(interval, Integral) or isinstance(interval, bool) or interval < 1:
        raise UserError(f"key_frames is {interval!r}: give the frames from one key frame to the next, such as 10")
    folder = _find_teacher(model.folder)
    names = [*map(plain, model.classes)]  # outputs with the same name are one class to the teacher, the first of them
    outputs = [k for k, name in enumerate(names) if name not in names[:k]]
    if [*map(plain, read_description(folder)["classes"])] != [names[k] for k in outputs]:
        raise UserError(
            f"the teacher in {folder} has other classes than the model, so it cannot segment key frames for it: leave "
            "out the key frames, or adapt the model with these classes"
        )
    teacher, chosen = load_model(folder), choose_device(device)
    network = teacher.network.to(chosen)
    vit = find_frozen_vit(network)
    encoder = None if vit is None else ReducedEncoder(vit, Precision.fastest(chosen))

    def logits(image: np.ndarray) -> Tensor:
        _, frame = frame_to_tensor(image, fitted_size((image.shape[0], image.shape[1]), teacher.size))
        if encoder is None:
            found = network.stream().step(frame.to(chosen), None)
        else:
            found = network.frame.decode({encoder.model.stride: encoder(frame).float()}).logits
        every = found.new_full((1, len(names), *found.shape[-2:]), UNKNOWN_CLASS_LOGIT)
        every[:, outputs] = found
        return every

    precision = Precision() if encoder is None else encoder.precision
    return KeyFrameTeacher(logits, int(interval), tuple(outputs[k] for k in network.frame.unknown), str(precision))


def _find_teacher(folder: Path | None) -> Path:
    """Find the teacher for the folder of a result, or for one of the models in it."""
    if folder is None:
        raise UserError(
            "key frames need the teacher in a result of crossfade adapt, and this model was not loaded from such a "
            "folder: give the folder that crossfade adapt wrote as the model, or leave out the key frames"
        )
    results = [folder, folder.parent.parent] if folder.parent.name == "models" else [folder]
    for teacher in (result / place for result in results for place in TEACHER_FOLDERS):
        if (teacher / DESCRIPTION).is_file():
            return teacher
    raise UserError(
        f"key frames need a teacher, and {folder} has none in {TEACHER_FOLDERS[0]}: give the whole folder that "
        "crossfade adapt wrote with a DINOv2 teacher, which is its default, or leave out the key frames"
    )
