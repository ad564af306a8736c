"""Estimate the disk and the memory that the missing results of a project need, and refuse what cannot fit.

The estimates lean low, because they may refuse a run: they leave out what is small, and what depends on the device.
"""

import math
import os
import warnings
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from typing import NamedTuple, Self, final

import torch

from crossfade.config.schema import Params
from crossfade.data.dataset import fitted_size
from crossfade.data.estimate_optical_flow import INDEX, missing_bytes
from crossfade.data.manifest import Manifest
from crossfade.data.room import check_disk, check_memory, existing_parent
from crossfade.errors import UserError
from crossfade.frozen.encoder import ENCODERS, find_frozen_vit
from crossfade.frozen.features import FEATURES, VARIABLE
from crossfade.io.environment import is_on
from crossfade.io.files import expanded
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.pipeline.workspace import Workspace
from crossfade.progress import readable
from crossfade.teachers.encoded import ANY_SIZE, MIN_USED_SHARE
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.tracking.database import database_file, tracking_uri
from crossfade.training.checkpoint import KEPT_CHECKPOINTS

LIBRARIES = 500 * 10**6
"""The bytes of memory that a stage has taken when it has imported torch and the other libraries."""
COPIES_IN_CHECKPOINT = 3
"""A checkpoint has each weight that learns, and the optimizer's two moments of it."""


class _Size(NamedTuple):
    """The bytes of a network's weights, of those that learn, and of a patch's features; and the side of a patch."""

    weights: int = 0
    learned: int = 0
    patch: int = 0
    stride: int = 1


@final
@dataclass(frozen=True)
class Needs:
    """What is still to be made in a project.

    Attributes:
        copies: the folder into which DVC copies outputs; None if it links them.
        disk: bytes, by what they are and the folder on whose disk they lie.
        memory: the bytes that the main process of a stage takes, by the folder that it writes.
    """

    workspace: Workspace
    copies: Path | None
    disk: Counter[tuple[str, Path]] = field(default_factory=Counter)
    memory: dict[Path, int] = field(default_factory=dict)

    @classmethod
    def of(cls, workspace: Workspace, params: Params, copies: Path | None = None) -> Self:
        """Estimate the needs. Data that cannot be read yet count as nothing, and their own stages say why."""
        needs = cls(workspace, copies)
        for name, config in params.optical_flow.items():
            if not ((folder := workspace.optical_flow(name)) / INDEX).is_file():
                with suppress(UserError):
                    size = missing_bytes(Manifest.load(workspace.data(name)), config, folder)
                    needs._add_output("optical flow", size)
        for pair, teacher in product(params.pairs, params.teachers):
            with suppress(UserError):
                needs._add_teacher(params, pair, teacher)
        for network in params.networks:
            needs._add_trainings(params, network)
        needs._deduct(needs._features, "*.npz")
        needs._deduct(needs._checkpoints, "*/*/*/*/*.ckpt")
        return needs

    def __str__(self) -> str:
        parts = ", ".join(f"{what} {readable(size)}" for (what, _), size in self.disk.most_common() if size)
        memory = readable(max(self.memory.values(), default=LIBRARIES))
        return (
            f"the project's missing results need about {readable(self.disk.total())} of disk ({parts}), and the "
            f"largest stage at least {memory} of memory"
        )

    def check(self, only: Path | None = None) -> None:
        """Raise a UserError if they cannot fit; `only` is the output of the one stage that runs in this memory."""
        devices = {folder: existing_parent(folder).stat().st_dev for _, folder in self.disk}
        for folder, device in devices.items():
            needed = sum(size for (_, place), size in self.disk.items() if devices[place] == device)
            check_disk(folder, needed, "the project", "ask for less in params.yaml")
        for output, needed in self.memory.items():
            if only in (None, output):
                advice = "choose a smaller network or fewer `head.patches`, or raise its `memory` in dvc.yaml"
                check_memory(needed, f"the stage that writes {output}", advice)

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
        missing = [folder for seed in params.seeds if _is_missing(folder := place.teacher(pair_name, name, seed))]
        if not missing or not isinstance(config, FoundationOptions):
            return
        encoder = "dinov2-small" if config.encoder == ANY_SIZE else config.encoder
        frame = FrameModelConfig.model_validate({"kind": "frozen_vit", "encoder": ENCODERS.get(encoder, encoder)})
        size = _size_of(VideoNetworkConfig(frame=frame))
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
        # The patches are in memory twice while those of all frames are joined, and the weights may be on a GPU by then.
        self.memory.update(dict.fromkeys(missing, LIBRARIES + max(size.weights, 2 * used * size.patch)))

    def _add_trainings(self, params: Params, network: str) -> None:
        """Add the models of a network. Checkpoints are removed after each training, so only the largest count."""
        place, runs = self.workspace, [*product(params.pairs, params.seeds)]
        recipes = [name for name in params.recipe_names if params.recipe(name).network == network]
        folders = [place.pretrained(pair, network, seed) for pair, seed in runs]
        folders += [place.model(pair, recipe, seed) for pair, seed in runs for recipe in recipes]
        if not (missing := [*filter(_is_missing, folders)]):
            return
        size = _size_of(params.networks[network].model)
        is_published = params.networks[network].arguments.get("pretrained", True)
        self._add_models(len(missing), size.weights, size.learned if is_published else size.weights)
        checkpoint, key = COPIES_IN_CHECKPOINT * size.learned, self._checkpoints
        self.disk[key] = max(self.disk[key], (KEPT_CHECKPOINTS + 1) * checkpoint)  # the oldest goes after the next came
        self.memory.update(dict.fromkeys(missing, LIBRARIES + max(size.weights, checkpoint)))


def _is_missing(folder: Path) -> bool:
    return not any(folder.glob("*.json"))


def _size_of(config: VideoNetworkConfig) -> _Size:
    """Measure a network without allocating or downloading its weights."""
    try:
        with torch.device("meta"), WithoutInitialization(), warnings.catch_warnings(action="ignore"):
            network = build_video_network(config.untrained(), 2)
            weights = sum(each.nbytes for each in network.parameters())
    except Exception:  # a user's own network may need real tensors, and its training reports any other error
        return _Size()
    learned = sum(each.nbytes for each in network.parameters() if each.requires_grad)
    vit = find_frozen_vit(network)
    return _Size(weights, learned) if vit is None else _Size(weights, learned, 2 * vit.channels[vit.stride], vit.stride)
