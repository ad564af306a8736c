"""The temporal module `memory`: the light branch's own classes and those that are carried, weighed for each cell."""

import copy
from collections.abc import Sequence
from functools import cache
from typing import Annotated, Literal, final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.config import Arguments, AsTuple
from crossfade.models.frame.base import FrameModel, upsample
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size, shrink_of
from crossfade.models.frame.patchwise import can_read_patches
from crossfade.models.temporal.base import KeyFrameMemory, Look
from crossfade.models.temporal.memory.carriers import (
    CARRIERS,
    EMBEDDING,
    Carrier,
    Cells,
    Grid,
    KeyFrame,
    Vote,
    positions,
    rows_of,
    sampled,
)
from crossfade.models.temporal.memory.light_branch import CHANNELS, LightBranch, grid_of

INTERVAL_WITH_PATCHES = 250


class MemoryConfig(Arguments):
    """Arguments of `Memory`.

    Attributes:
        carriers: what brings the classes of key frames to the others: optical flow (davss), attention to the last two
            (tmanet), and exemplars of all (dtern).
        patches: between key frames, the transformer reads the patches that have changed, so that it needs few of them.
        interval: the largest number of frames from one key frame to the next; with `patches`, 250 by default.
    """

    carriers: Annotated[tuple[Literal["davss", "tmanet", "dtern"], ...], AsTuple] = ("davss", "tmanet", "dtern")
    patches: bool = False
    interval: PositiveInt = 16


@final
class Memory(KeyFrameMemory):
    """Segments the frames between key frames. All that is trained reads each cell by itself, and so trains quickly."""

    config_class = MemoryConfig
    trained_by = "memory"
    untrained_arguments = frozenset({"interval"})

    def __init__(self, config: MemoryConfig, frame: FrameModel, num_classes: int) -> None:
        is_rare = config.patches and "interval" not in config.model_fields_set
        super().__init__(INTERVAL_WITH_PATCHES if is_rare else config.interval, config.patches)
        if config.patches and not can_read_patches(frame):
            raise UserError("`patches` needs an encoder that is a plain ViT, such as DINOv2: set it to false")
        self.num_classes, self.branch = num_classes, LightBranch()
        self.projection = nn.Linear(CHANNELS, EMBEDDING)
        self.classifier = _perceptron(CHANNELS, 64, num_classes)
        self._carriers: dict[str, Carrier] = {name: CARRIERS[name]() for name in config.carriers}
        self.carriers = nn.ModuleDict(self._carriers)
        cues = {name: carrier.cues for name, carrier in self._carriers.items()} | {"own": 1}
        self.gates = nn.ModuleDict({name: _perceptron(count + 2, 16, 1) for name, count in cues.items()})
        self.sharpness = nn.Parameter(torch.ones(1))
        # All of the above reads frames at the transformer's size. The branch is a copy, which `TrainMemory` renews.
        self.shrink, detailed = shrink_of(frame), find_detailed(frame)
        self.detail = None if detailed is None or self.patches else copy.deepcopy(detailed.detail).requires_grad_(False)

    def shapes(self, size: Sequence[int]) -> dict[str, tuple[int, ...]]:
        """See KeyFrameMemory."""
        grid = grid_of(reduced_size(size, self.shrink))
        seen = tuple(sampled(torch.empty(1, CHANNELS, *grid)).shape)
        return {name: (1, *shape) for name, shape in self.carried_shapes(grid).items()} | {"seen": seen}

    def carried_shapes(self, grid: Grid) -> dict[str, tuple[int, ...]]:
        """Return the shape of each propagation module's state, without the batch."""
        return {name: each.shape(grid, self.num_classes) for name, each in self._carriers.items()}

    def remember(self, frame: Tensor, logits: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """See KeyFrameMemory."""
        return self._remember(self.branch(reduced(frame, self.shrink)), logits, state)

    def _remember(self, features: Tensor, logits: Tensor, state: Sequence[Tensor]) -> Sequence[Tensor]:
        grid = int(features.shape[2]), int(features.shape[3])
        if self.detail is None:
            probabilities = upsample(logits, grid).softmax(1)
        else:  # sampling would miss the thin things among these finer logits
            cell = max(1, round(int(logits.shape[2]) / grid[0]))
            probabilities = F.avg_pool2d(upsample(logits, (cell * grid[0], cell * grid[1])).softmax(1), cell)
        seen = F.normalize(sampled(F.avg_pool2d(features, 3, 1, 1)), dim=2)
        return *self.store(features, probabilities, state[:-1]), seen

    def recall(self, frame: Tensor, motion: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """See KeyFrameMemory."""
        features = self.branch(reduced(frame, self.shrink))
        logits = self._recall(features, slice(None), motion, state).transpose(1, 2).reshape(1, -1, *features.shape[2:])
        return logits if self.detail is None else self.detail(frame, logits)[0], _novelty(features, state[-1])

    def _recall(self, features: Tensor, cells: Tensor | slice, motion: Tensor, state: Sequence[Tensor]) -> Tensor:
        grid = int(features.shape[2]), int(features.shape[3])
        rows = (rows_of(maps)[:, cells] for maps in (features, positions(grid, features.device), on_grid(motion, grid)))
        return self.classify(self.cells(*rows, grid=grid), state[:-1])[0]

    def look_at(self, frame: Tensor) -> Look:
        """See KeyFrameMemory; the light branch runs once at most, and only the wanted cells are classified."""
        features = cache(lambda: self.branch(reduced(frame, self.shrink)))
        return Look(
            lambda cells, motion, state: self._recall(features(), cells, motion, state)[0],
            lambda logits, state: self._remember(features(), logits, state),
        )

    def embed(self, features: Tensor) -> Tensor:
        """Map the light features (B, N, C) of cells to the unit vectors by which they are matched."""
        return F.normalize(self.projection(features), dim=2)

    def store(self, features: Tensor, probabilities: Tensor, states: Sequence[Tensor]) -> list[Tensor]:
        """Add a key frame's maps (B, C, h, w) to the state of each propagation module."""
        key = KeyFrame(features, probabilities, self.embed(sampled(features)))
        return [carrier.store(key, state) for carrier, state in zip(self._carriers.values(), states, strict=True)]

    def cells(self, features: Tensor, places: Tensor, motion: Tensor, *, grid: Grid) -> Cells:
        """Describe cells by their rows (B, N, C); they follow the optical flow only if `carriers` includes davss."""
        origin = places + motion[..., :2] if "davss" in self._carriers else places
        return Cells(features, self.embed(features), origin, motion, grid)

    def classify(self, cells: Cells, states: Sequence[Tensor]) -> tuple[Tensor, Tensor]:
        """Return the logits (B, N, K) of cells, and those of the light branch alone."""
        own = self.classifier(cells.features)
        zero = torch.zeros_like(own[..., :1])
        votes = [("own", Vote(own.softmax(2), zero, zero))]
        for (name, carrier), state in zip(self._carriers.items(), states, strict=True):
            votes += [(name, vote) for vote in carrier.votes(cells, state)]
        stacked = torch.stack([vote.probabilities for _, vote in votes], 2)
        mean, weights = F.normalize(stacked.sum(2), 1, dim=2), []
        for name, (probabilities, cues, weight) in votes:
            confidence, agreement = ((probabilities * each).sum(2, keepdim=True) for each in (probabilities, mean))
            learned = self.gates[name](torch.cat([cues, confidence, agreement], 2).detach())
            weights.append((weight + learned).masked_fill(confidence == 0, -1e4))
        mixed = (torch.cat(weights, 2).softmax(2)[..., None] * stacked).sum(2)
        return self.sharpness * (mixed + 1e-4).log(), own


def on_grid(motion: Tensor, grid: Grid) -> Tensor:
    """Resize a motion (B, 3, h', w'), as `KeyFrameMemory.recall` takes it, to a grid."""
    scale = motion.new_tensor([grid[1] / int(motion.shape[3]), grid[0] / int(motion.shape[2]), 1.0])
    return upsample(motion, grid) * scale[:, None, None]


def _novelty(features: Tensor, seen: Tensor) -> Tensor:
    """Find the square of 64 pixels that is least like anything in the latest key frame, and return 1 - its cosine."""
    coarse = F.avg_pool2d(features, 3, 4, 1)
    best = (F.normalize(rows_of(coarse), dim=2) @ seen.transpose(1, 2)).amax(2).reshape(1, 1, *coarse.shape[-2:])
    return F.avg_pool2d(1 - best, 2, 1, 1).flatten(1).amax(1)


def _perceptron(inputs: int, hidden: int, outputs: int) -> nn.Sequential:
    return nn.Sequential(nn.Linear(inputs, hidden), nn.ReLU(), nn.Linear(hidden, outputs))
