"""The step of `crossfade adapt` that gives a student on DINOv2 a memory of key frames, if the footage is video."""

import logging
from dataclasses import replace

import torch
from safetensors.torch import load_file, save

from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.steps import Frames, Work
from crossfade.config.presets import preset
from crossfade.config.students import MEMORY_RECIPE
from crossfade.errors import NoVideoError
from crossfade.io.files import atomic_path
from crossfade.io.steps import inputs_of, make_once
from crossfade.methods.memory import TrainMemory
from crossfade.models.checkpoint_io import WEIGHTS, Model
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.features import FEATURES
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer
from crossfade.versions import options_of

_log = logging.getLogger(__name__)


def with_memory(student: Model, frames: Frames, config: AdaptConfig, work: Work) -> Model:
    """Return a trained student with a memory, or as it is if it is of another kind or the frames are photos."""
    if (options := config.memory) is None or all(len(clip.frames) == 1 for clip in frames.target.videos):
        return student
    temporal = TemporalModuleConfig.model_validate(preset("recipes", MEMORY_RECIPE)["temporal"])
    folder, model = work.folder / "memory", with_new_memory(student, temporal, work.seed)

    def fit() -> None:
        work.announce("fit")
        method = TrainMemory(options, model.network, model.classes)
        method.share_features(work.context(config).cache / FEATURES)
        trainer = Trainer(config.training, replace(work.runtime, title="memory"))
        try:
            trainer.fit(method, Domains(frames.source, frames.target), work.seed)
        except NoVideoError as reason:
            _log.warning("%s; the student runs DINOv2 on every frame", reason)
            return
        with atomic_path(folder / WEIGHTS) as temporary:
            temporary.write_bytes(save({k: each.cpu().contiguous() for k, each in method.memory.state_dict().items()}))

    described = {"method": options_of(options), "temporal": options_of(temporal.checked())}
    make_once(folder, {"student": inputs_of(work.folder / "student"), **described}, fit)
    model.network.cpu()
    if not (folder / WEIGHTS).is_file():
        return student
    model.network.temporal.load_state_dict(load_file(folder / WEIGHTS))
    trained_on = model.description["trained_on"] | {"memory": f"{MEMORY_RECIPE}, {options.steps} steps"}
    return replace(model, description=model.description | {"trained_on": trained_on})


def with_new_memory(student: Model, temporal: TemporalModuleConfig, seed: int) -> Model:
    """Add an untrained memory to a model, whose frame model is not copied."""
    torch.manual_seed(seed)
    module = build_temporal_module(temporal, student.network.frame, len(student.classes))
    module.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    config = student.config.model_copy(update={"temporal": temporal})
    network = VideoNetwork(student.network.frame, module).eval()
    return replace(student, network=network, description=student.description | {"model": config.model_dump()})
