"""Estimate the disk and the memory that the missing results of a project need, and refuse what cannot fit.

The estimates lean low, because they may refuse a run: they leave out what is small, and the memory of a GPU.
A stage's memory is that of its largest phase, such as a training step or the writing of its model.
"""

import logging
import math
import os
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from typing import Self, final

import torch

from crossfade.core.device import NVIDIA_DRIVER
from crossfade.core.environment import is_on
from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.core.progress import readable
from crossfade.core.room import check_disk, check_memory, existing_parent, lack_of_memory
from crossfade.data.dataset import fitted_size
from crossfade.data.estimate_optical_flow import INDEX, missing_bytes
from crossfade.data.manifest import Manifest
from crossfade.methods import MethodConfig
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frozen.encoder import ENCODERS
from crossfade.models.frozen.features import FEATURES, VARIABLE
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.footprint import Size, size_of, step_bytes
from crossfade.pipeline.workspace import Workspace, is_missing
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.encoded import ANY_SIZE, MIN_USED_SHARE
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.vote import CANDIDATES
from crossfade.training.checkpoint import KEPT_CHECKPOINTS
from crossfade.training.config import TrainingConfig
from crossfade.training.tracking.database import database_file, tracking_uri

LIBRARIES = 500 * 10**6
"""The bytes of memory that a stage has taken when it has imported torch and the other libraries."""
COPIES_IN_CHECKPOINT = 3
"""A checkpoint has each weight that learns, and the optimizer's two moments of it."""
COPIES_TO_SAVE, COPIES_TO_LOAD = 3, 2
"""Beside a network, `save_model` holds a clone of its weights and their bytes twice, and `load_model` the file's bytes
and their tensors."""
GPU_DRIVERS = NVIDIA_DRIVER, Path("/dev/dxg"), Path("/dev/kfd")
"""Files that reveal a hidden GPU: NVIDIA's on Linux, any in WSL, and AMD's."""

_log = logging.getLogger(__name__)


@final
@dataclass(frozen=True)
class Needs:
    """What is still to be made in a project.

    Attributes:
        copies: the folder into which DVC copies outputs; None if it links them.
        on_cpu: whether the stages compute on the CPU, so that networks and activations lie in the main memory.
        disk: bytes, by what they are and the folder on whose disk they lie.
        memory: the bytes that the main process of a stage takes, by the folder that it writes.
        recipes: those of these folders that hold the model of a recipe.
    """

    workspace: Workspace
    copies: Path | None
    on_cpu: bool = False
    disk: Counter[tuple[str, Path]] = field(default_factory=Counter)
    memory: dict[Path, int] = field(default_factory=dict)
    recipes: set[Path] = field(default_factory=set)

    @classmethod
    def of(cls, workspace: Workspace, params: Params, copies: Path | None = None, on_cpu: bool = False) -> Self:
        """Estimate the needs. Data that cannot be read yet count as nothing, and their own stages say why."""
        needs = cls(workspace, copies, on_cpu)
        for name, config in params.optical_flow.items():
            if not ((folder := workspace.optical_flow(name)) / INDEX).is_file():
                with suppress(UserError):
                    size = missing_bytes(Manifest.load(workspace.data(name)), config, folder)
                    needs._add_output("optical flow", size)
        for pair, teacher in product(params.pairs, params.teachers):
            with suppress(UserError):
                needs._add_teacher(params, pair, teacher)
        for pair, network in product(params.pairs, params.networks):
            needs._add_trainings(params, pair, network)
        needs._deduct(needs._features, "*.npz")
        needs._deduct(needs._checkpoints, "*/*/*/*/*.ckpt")
        return needs

    def __str__(self) -> str:
        parts = ", ".join(f"{what} {readable(size)}" for (what, _), size in self.disk.most_common() if size)
        memory = readable(max(self.memory.values(), default=LIBRARIES))
        return (
            f"the project's missing results need about {readable(self.disk.total())} of disk ({parts}), and the "
            f"largest stage at least {memory} of memory{' on a CPU' * self.on_cpu}"
        )

    def check(self, own: Path, is_job: bool = False) -> None:
        """Raise a UserError if they cannot fit; `own` is the output of this stage, and a job runs no other.

        Another recipe that lacks memory gets a warning, because it may be left out, or not be among DVC's targets.
        """
        devices = {folder: existing_parent(folder).stat().st_dev for _, folder in self.disk}
        for folder, device in devices.items():
            needed = sum(size for (_, place), size in self.disk.items() if devices[place] == device)
            check_disk(folder, needed, "the project", "ask for less in params.yaml")
        advice = "lower its `batch`, `crop` or `head.patches`, choose a smaller network, or "
        advice += "raise its `memory` in dvc.yaml" if is_job else "use a GPU" if self.on_cpu else "use a larger machine"
        for output, needed in self.memory.items():
            what = f"the stage that writes {output}"
            if output == own or not (is_job or output in self.recipes):
                check_memory(needed, what, advice)
            elif not is_job and (lack := lack_of_memory(needed, what)):
                _log.warning("%s: %s", lack, advice)

    @property
    def _features(self) -> tuple[str, Path]:
        return "features", expanded(os.environ.get(VARIABLE) or self.workspace.predictions / FEATURES)

    @property
    def _checkpoints(self) -> tuple[str, Path]:
        return "checkpoints", self.workspace.checkpoints()

    def _deduct(self, key: tuple[str, Path], pattern: str) -> None:
        """Leave out what an interrupted stage, or one beside this, has written already."""
        with suppress(FileNotFoundError):  # which that one has just removed
            for file in key[1].glob(pattern) if self.disk[key] else ():
                self.disk[key] = max(0, self.disk[key] - file.stat().st_size)

    def _add_output(self, what: str, size: int) -> None:
        self.disk[what, self.workspace.artifacts] += size
        if self.copies is not None:
            self.disk["DVC's copies", self.copies] += size

    def _add_models(self, count: int, stored: int, logged: int) -> None:
        """Add models, given the bytes of each in its folder and in MLflow, which leaves out published weights."""
        self._add_output("models", count * stored)
        if is_on("CROSSFADE_TRACKING", default=True) and database_file(tracking_uri()):
            self.disk["MLflow's copies", self.workspace.root] += count * logged

    def _add_teacher(self, params: Params, pair_name: str, name: str) -> None:
        """Add a teacher's models, and the features that its seeds share."""
        place, pair, config = self.workspace, params.pairs[pair_name], params.teachers[name]
        missing = [folder for seed in params.seeds if is_missing(folder := place.teacher(pair_name, name, seed))]
        if not missing or not isinstance(config, FoundationOptions):
            return
        size = _teacher_size(config)
        own = size.learned if config.pretrained else size.weights
        self._add_models(len(missing), own, own)
        patches = math.prod(math.ceil(side / size.stride) for side in fitted_size(pair.size, config.size))
        *sources, target = (Manifest.load(place.data(each)) for each in pair.data_sets)
        frames = sum(len(video.frames) for video in target.split(*pair.adapt_on))
        videos = [video for each in sources for video in each.split(pair.source_split)]
        labeled = sum(each.label is not None for video in videos for each in video.frames)
        of_source = patches * min(labeled, config.source_frames)
        used = min(of_source, config.head.patches)
        cached = patches * min(frames, config.frames) + (of_source if MIN_USED_SHARE * of_source <= used else used)
        self.disk[self._features] += cached * size.patch
        joined = 2 * used * size.patch  # the patches are in memory twice while those of all frames are joined
        fitting = self.on_cpu * size.weights + max(joined, COPIES_TO_SAVE * own)
        self._add_memory(missing, fitting, self._encoder_memory(config, size))

    def _encoder_memory(self, config: FoundationOptions, size: Size) -> int:
        """Return the peak of preparing a teacher's encoder, which a CPU copies before it lowers its precision."""
        converts = self.on_cpu and config.precision == "fastest" and Precision.fastest(torch.device("cpu")).int8
        return (1 + converts) * size.weights

    def _add_trainings(self, params: Params, pair: str, network: str) -> None:
        """Add the stages of a network on a pair: its pretraining, its pseudo-labels and its recipes."""
        place, section = self.workspace, params.networks[network]

        def missing(folder: Callable[..., Path], *names: str) -> list[Path]:
            return [each for seed in params.seeds if is_missing(each := folder(pair, *names, seed))]

        def step(model: VideoNetworkConfig, method: MethodConfig, training: TrainingConfig) -> int:
            return step_bytes(model, method, training, params.pairs[pair]) if self.on_cpu else 0

        pretrained = missing(place.pretrained, network)
        names = [name for name in params.recipe_names if params.recipe(name).network == network]
        recipes = {name: folders for name in names if (folders := missing(place.model, name))}
        labels = {name: each for name in params.teachers if (each := missing(place.pseudo_labels, name, network))}
        if not (count := len(pretrained) + sum(map(len, recipes.values()))):
            return
        size = size_of(section.model)
        is_published = section.arguments.get("pretrained", True)
        logged = size.learned if is_published else size.weights
        self._add_models(count, size.weights, logged)
        # Checkpoints are removed after each training, so only the largest count. The oldest goes after the next came.
        checkpoints = (KEPT_CHECKPOINTS + 1) * COPIES_IN_CHECKPOINT * size.learned
        self.disk[self._checkpoints] = max(self.disk[self._checkpoints], checkpoints)

        trained, saving = self.on_cpu * size.weights, COPIES_TO_SAVE * size.weights
        can_vote = section.model.frame.kind == "detailed_vit" and len(params.pairs[pair].data_sets) > 1
        votes = {name: vote for name in labels if can_vote and (vote := params.teachers[name].vote)}
        pretraining = step(section.model, *params.pretraining_of(network)) if pretrained or votes else 0
        self._add_memory(pretrained, trained + max(pretraining, saving))
        for name, folders in labels.items():
            loading = self._loading(params.teachers[name])
            self._add_memory(folders, trained + loading)
            if name in votes:
                stored = missing(place.candidates, name, network)
                students = sum(CANDIDATES[each].has_student() for each in votes[name].candidates)
                self._add_models(students * len(stored), size.weights, logged)
                self._add_memory(stored, 2 * trained + max(pretraining, loading))
        for name, folders in recipes.items():
            recipe = params.recipe(name)
            model = section.model.model_copy(update={"temporal": params.temporal_of(recipe)})
            training = step(model, recipe.method, params.training_of(name))
            self._add_memory(folders, size.weights + trained + max(training, saving))  # it keeps the initial model
            self.recipes.update(folders)

    def _loading(self, config: TeacherOptions) -> int:
        """Return the peak of loading a fitted teacher, whose folder lacks a published encoder."""
        if not isinstance(config, FoundationOptions):
            return 0
        size = _teacher_size(config)
        return size.weights + COPIES_TO_LOAD * (size.learned if config.pretrained else size.weights)

    def _add_memory(self, folders: list[Path], *phases: int) -> None:
        self.memory.update(dict.fromkeys(folders, LIBRARIES + max(phases)))


def computes_on_cpu(device: str | None) -> bool:
    """Tell whether trainings on this machine use the CPU. A flow hides the GPUs from stages that need none."""
    if device:
        return device == "cpu"
    has_driver = torch.backends.cuda.is_built() and any(each.exists() for each in GPU_DRIVERS)
    return not (has_driver or torch.accelerator.is_available())


def _teacher_size(config: FoundationOptions) -> Size:
    encoder = "dinov2-small" if config.encoder == ANY_SIZE else config.encoder
    frame = FrameModelConfig.model_validate({"kind": "frozen_vit", "encoder": ENCODERS.get(encoder, encoder)})
    return size_of(VideoNetworkConfig(frame=frame))
