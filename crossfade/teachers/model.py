"""Any trained model as a teacher, with test-time augmentation and a cache of its logits."""

import hashlib
import logging
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, Self, final

import numpy as np
import torch
from torch import Tensor

from crossfade.core.files import DAMAGED_ZIP, atomic_path
from crossfade.data.dataset import Domain, Place, fitted_size, frame_to_tensor
from crossfade.data.flips import without_flips
from crossfade.data.label_space import LabelSpace
from crossfade.inference.averaging import ONCE, AveragedStream, AveragingConfig
from crossfade.inference.runner import frame_logits
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.checkpoint_io import Model, load_model, read_description
from crossfade.models.frame.base import upsample
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import class_merging, with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions

_log = logging.getLogger(__name__)


@final
@dataclass(frozen=True)
class KeptPredictions:
    """A `Stream` that segments each frame without earlier ones, and caches its logits on disk for later trainings.

    Attributes:
        folder: may be removed at any time; damaged files in it are made again.
        identity: tells networks with different predictions apart.
    """

    network: VideoNetwork
    folder: Path
    identity: str

    def stream(self) -> Self:
        """Return the same stream, since it has no temporal state and can serve every video."""
        return self

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment a frame, or find its logits; arguments as in `Stream.step`, but the optical flow is not used."""
        file = self.folder / f"{self._key(frame)}.npz"
        try:
            with np.load(file) as arrays:
                return torch.from_numpy(arrays["logits"]).to(frame.device)
        except DAMAGED_ZIP:  # or missing
            logits = self.network.stream().step(frame, None).contiguous()
        with atomic_path(file) as temporary, temporary.open("wb") as opened:
            np.savez(opened, logits=logits.cpu().numpy())
        return logits

    def _key(self, frame: Tensor) -> str:
        """Hash the frame together with everything that can change its logits, even in the last digit."""
        how = f"{self.identity} {tuple(frame.shape)} {frame.device.type} {torch.get_num_threads()}"
        return hashlib.sha256(how.encode() + frame.cpu().numpy().tobytes()).hexdigest()[:32]


def kept_predictions(model: Model, label_space: LabelSpace, partly: bool, folder: Path) -> KeptPredictions:
    """Map a model to the classes of a label space, and cache its logits in a folder; see `with_classes`."""
    network = with_classes(model, label_space, partly)
    if unknown := [label_space.classes[k] for k in network.frame.unknown]:
        _log.warning("the teacher does not know %s: there, the source model labels", ", ".join(unknown))
    identity = f"{model.description['weights']['sha256']} {class_merging(model, label_space, partly)}"
    return KeptPredictions(network, folder, identity)


def probabilities(
    network: VideoNetwork | KeptPredictions, domain: Domain, place: Place, averaging: AveragingConfig = ONCE
) -> Tensor:
    """Predict the class probabilities (K, H, W) of a frame, at the domain's size."""
    stream = AveragedStream(network.stream, averaging if domain.allows_flips else without_flips(averaging))
    _, frame = frame_to_tensor(domain.image(*place), domain.size)
    return frame_logits(stream, frame, None, next(stream.network.parameters()).device)[0].exp()


class ModelOptions(TeacherOptions):
    """Options of `kind: model`; see also TeacherOptions.

    Attributes:
        folder: A model folder, relative to the project, or the name of a model that comes with crossfade.
        averaging: Test-time augmentation: the scales and mirror images over which probabilities are averaged.
    """

    kind: Literal["model"] = "model"
    folder: str
    averaging: AveragingConfig = ONCE

    @property
    def title(self) -> str:
        """See TeacherOptions."""
        return Path(self.folder).name


@final
class ModelTeacher(Teacher):
    """A frozen network that segments each frame without earlier ones."""

    config_class = ModelOptions

    def __init__(
        self, network: VideoNetwork | KeptPredictions, averaging: AveragingConfig, size: tuple[int, int] | None = None
    ) -> None:
        """Wrap a network in eval mode whose input size is `size`; None: the domain's size."""
        self.network, self.averaging, self.size = network, averaging, size
        self.unknown = network.stream().network.frame.unknown

    @classmethod
    def fit(
        cls, config: ModelOptions, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log
    ) -> None:
        """Learn nothing, but load the model, so that a mistake in its name or classes is known early."""
        class_merging(load_model(model_path(config.folder, context.root)), context.label_space, partly=True)

    @classmethod
    def load(cls, config: ModelOptions, context: TeacherContext, folder: Path) -> Self:
        """See Teacher."""
        model = load_model(model_path(config.folder, context.root))
        kept = kept_predictions(model, context.label_space, True, context.cache)
        kept.network.to(context.device)
        return cls(kept, config.averaging, model.size)

    @classmethod
    def version(cls, config: ModelOptions, root: Path) -> str:
        """Return the hash of the model's weights."""
        return str(read_description(model_path(config.folder, root))["weights"]["sha256"])

    def predict(self, domain: Domain, place: Place) -> Tensor:
        """See Teacher."""
        read = domain if self.size is None else domain.at(fitted_size(domain.size, self.size))
        return upsample(probabilities(self.network, read, place, self.averaging)[None], domain.size)[0]
