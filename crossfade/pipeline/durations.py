"""Estimate how long the stages take on this machine, from the work that params.yaml gives them.

Two short probes turn the work into seconds: a forward pass of each network, and a matrix product for the teachers'
encoders, which may not be downloaded yet. The estimates leave out downloads and the waiting for data.
"""

import math
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from pathlib import Path
from typing import final

import torch

from crossfade.core.errors import UserError
from crossfade.data.manifest import Manifest
from crossfade.datasets.street.towns import TOWNS
from crossfade.methods import MethodConfig
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.methods.memory import TrainMemoryConfig
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.config.schema import Continued, Pair, Params
from crossfade.pipeline.footprint import as_far_as_possible, frames_per_step, size_of
from crossfade.pipeline.workspace import Workspace, is_missing
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.vote import CANDIDATES
from crossfade.training.config import TrainingConfig

TRANSFORMERS = {"dinov2": (12, 384), "dinov2-small": (12, 384), "dinov2-base": (12, 768), "dinov2-large": (24, 1024)}
"""The depth and the width of each encoder; any other is taken to be as large as dinov2-base."""
SPEEDUP = {(True, True): 2.5, (False, True): 2.0, (True, False): 1.5, (False, False): 1.0}
"""How many times as fast as in float32 the encoder is."""
SECONDS_PER_REFINEMENT, SECONDS_FOR_HEAD = 0.2, 15.0
"""The work that no probe measures, on one core of a current CPU."""
PASSES_PER_CROP, PASSES_PER_FROZEN_CROP, PASSES_PER_LABEL, PASSES_FOR_DOMAIN_GAP = 3.0, 1.5, 3, 64
"""Work in forward passes of the network; the first two are those of training on a crop."""


@final
@dataclass(frozen=True)
class Durations:
    """The expected seconds of the stages of a pair whose target has so many `frames`, for one seed."""

    params: Params
    pair: Pair
    frames: float
    device: torch.device
    _forward: dict[str, float] = field(default_factory=dict)

    def pretrain(self, network: str) -> float:
        """Estimate the stage `pretrain`."""
        section = self.params.networks[network]
        return self._training(network, section.model, *self.params.pretraining_of(network)) if self._has_source else 0.0

    def teach(self, teacher: str) -> float:
        """Estimate the stage `teach`."""
        helpers = self._helpers(teacher)
        reading = self._read_by(teacher) * self._encoder(teacher) + self._chosen_by(teacher) * helpers
        return reading + (2 if helpers else 1) * SECONDS_FOR_HEAD

    def label(self, teacher: str, network: str) -> float:
        """Estimate the stages `candidates` and `label`."""
        config, chosen = self.params.teachers[teacher], self._chosen_by(teacher)
        written = max(chosen, self.frames / (vars(config).get("label_every") or math.inf))
        is_trained = not self._has_source or self.params.pretraining_of(network)[1].steps > 0
        refining = is_trained * PASSES_PER_LABEL * self.forward(network) + SECONDS_PER_REFINEMENT
        names = config.vote.candidates if config.vote and self.params.networks[network].kind == "detailed_vit" else ()
        students = sum(CANDIDATES[name].has_student() for name in names)
        training = students * self.pretrain(network) * PASSES_PER_CROP / PASSES_PER_FROZEN_CROP
        return training + written * refining + (written - chosen) * (self._encoder(teacher) + self._helpers(teacher))

    def adapt(self, name: str) -> float:
        """Estimate the stage `adapt` or `continue` of a recipe, without its fine-tuning."""
        recipe = self.params.recipe(name)
        method, network = recipe.method, recipe.network
        if isinstance(method, TrainMemoryConfig):
            return self._on_features(network, min(2 * method.clips, self.frames / 2))
        if isinstance(method, FrozenHeadConfig):
            teacher = method.other_teacher and method.other_teacher.name
            return self._on_features(network, self._read_by(teacher) if teacher else self.frames)
        model = self.params.networks[network].model.model_copy(update={"temporal": self.params.temporal_of(recipe)})
        labeler = self.params.recipe(recipe.start).network if isinstance(recipe, Continued) else network
        labeling = 0.0 if method.offline is None else min(method.offline.frames, self.frames) * self.forward(labeler)
        return labeling + self._training(network, model, method, self.params.training_of(name))

    def predict(self, name: str, frames: int) -> float:
        """Estimate the time in which the model of a recipe segments some frames."""
        recipe = self.params.recipe(name)
        has_memory = isinstance(recipe.method, TrainMemoryConfig)
        return frames * self.forward(recipe.network) / (2 if has_memory else 1)

    def forward(self, network: str) -> float:
        """Time a network with random weights on one frame."""
        if network not in self._forward:
            self._forward[network] = 0.0
            with as_far_as_possible(f"the time of the network {network}"), torch.no_grad():
                built = build_video_network(self.params.networks[network].model.untrained(), 2).to(self.device).eval()
                image = torch.zeros(1, 3, *self.pair.size, device=self.device).to(memory_format=torch.channels_last)
                self._forward[network] = _seconds(lambda: float(built.frame(image).logits.sum()))
        return self._forward[network]

    @property
    def _has_source(self) -> bool:
        return len(self.pair.data_sets) > 1

    def _training(
        self, network: str, model: VideoNetworkConfig, method: MethodConfig, training: TrainingConfig
    ) -> float:
        if not training.steps:
            return 0.0
        share = math.prod(map(min, training.crop or self.pair.size, self.pair.size)) / math.prod(self.pair.size)
        crops = training.steps * training.accumulate * training.batch * frames_per_step(model, method, self.pair)
        size = size_of(model)
        encoder_learns = 2 * size.learned >= size.weights
        frozen = _share_of_frozen_steps(method) if encoder_learns else 1.0
        passes = frozen * PASSES_PER_FROZEN_CROP + (1 - frozen) * PASSES_PER_CROP
        if encoder_learns and size.patch and training.precision == "fastest" and Precision.fastest(self.device).bf16:
            passes /= SPEEDUP[False, True]
        return crops * share * passes * self.forward(network)

    def _on_features(self, network: str, frames: float) -> float:
        """Estimate the training of a head on the cached features of some frames."""
        return frames * self.forward(network) / _speedup(Precision.fastest(self.device)) + SECONDS_FOR_HEAD

    def _chosen_by(self, teacher: str) -> float:
        return min(self.params.teachers[teacher].frames, self.frames)

    def _read_by(self, teacher: str) -> float:
        """Count a teacher's frames of both domains."""
        options = vars(self.params.teachers[teacher])
        has_labels = self._has_source or options.get("towns")
        return self._chosen_by(teacher) + (int(options.get("source_frames", 0)) if has_labels else 0)

    def _encoder(self, teacher: str, encoder: str | None = None) -> float:
        """Estimate the time of a teacher's encoder, or of another, for one frame from its multiplications."""
        if not isinstance(config := self.params.teachers[teacher], FoundationOptions):
            return 0.0
        matrix = torch.ones(1024, 1024, device=self.device)
        per_multiplication = _seconds(lambda: float((matrix @ matrix)[0, 0])) / 1024**3
        depth, width = TRANSFORMERS.get(encoder or config.encoder, TRANSFORMERS["dinov2-base"])
        tokens = math.prod(config.size) / 256
        precision = Precision.fastest(self.device) if config.precision == "fastest" else Precision()
        return depth * tokens * width * (12 * width + 2 * tokens) * per_multiplication / _speedup(precision)

    def _helpers(self, teacher: str) -> float:
        """Estimate the time of SigLIP and SAM for one frame; each takes about as long as DINOv2-base."""
        if not isinstance(config := self.params.teachers[teacher], FoundationOptions):
            return 0.0
        if config.regions is None and (config.names is None or TOWNS.fits(self.pair.space)):
            return 0.0
        return self._encoder(teacher, "dinov2-base") * (bool(config.names) + bool(config.regions))


def missing_work(place: Workspace, params: Params, device: torch.device) -> dict[Path, Callable[[], float]]:
    """Return each output that a project lacks, with a function that probes the machine and estimates its seconds."""
    work: dict[Path, Callable[[], float]] = {}
    for name, pair in params.pairs.items():
        times = Durations(params, pair, _target_frames(place, pair, *pair.adapt_on), device)
        scored = _target_frames(place, pair, pair.evaluate_on) + PASSES_FOR_DOMAIN_GAP
        for seed, network in product(params.seeds, params.networks):
            work[place.pretrained(name, network, seed)] = partial(times.pretrain, network)
            for teacher in params.teachers:
                work[place.teacher(name, teacher, seed)] = partial(times.teach, teacher)
                work[place.pseudo_labels(name, teacher, network, seed)] = partial(times.label, teacher, network)
        for seed, recipe in product(params.seeds, params.recipe_names):
            work[place.model(name, recipe, seed)] = partial(times.adapt, recipe)
            work[place.evaluation(name, recipe, seed)] = partial(times.predict, recipe, scored)
    return {folder: seconds for folder, seconds in work.items() if is_missing(folder)}


def _target_frames(place: Workspace, pair: Pair, *splits: str) -> int:
    """Count the frames of some splits; none if they cannot be read yet, which their own stage reports."""
    with suppress(UserError):
        return sum(len(video.frames) for video in Manifest.load(place.data(pair.target)).split(*splits))
    return 0


def _share_of_frozen_steps(method: MethodConfig) -> float:
    """Return the share of the steps in which a method holds an encoder still that otherwise learns."""
    if not isinstance(method, MeanTeacherConfig):
        return 0.0
    return 1.0 if method.new_head else method.whole_frames


def _seconds(work: Callable[[], object]) -> float:
    """Time the second call of a function, because the first one also warms up."""
    work()
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def _speedup(precision: Precision) -> float:
    return SPEEDUP[precision.int8, precision.bf16]
