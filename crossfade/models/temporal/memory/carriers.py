"""Three ways to bring the class probabilities of key frames to a later frame, after DAVSS, TMANet and DTERN.

Each keeps one tensor of a fixed size, which is zero before the first key frame. They carry probabilities, and their
weights do not depend on the class, so they also carry a class that their short training has not shown them.
docs/methods/video-networks.md lists how they differ from the papers.
"""

import math
from abc import ABC, abstractmethod
from typing import NamedTuple, final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.models.temporal.memory.light_branch import FINE, MIDDLE

EMBEDDING = 32
"""The width of the vectors by which cells are matched."""
MAX_SAMPLES = 600
"""About so many cells of a key frame are matched, whatever its size, so that the time is linear in the pixels."""
SHARPNESS = 20.0
"""The initial factor of the cosine in a softmax over cells or exemplars."""
RADII = (0.09, 0.27)
"""How far attention reaches at first in the latest key frame and in the one before, as a share of the frame's side."""
EXEMPLARS, EXEMPLAR_DECAY = 8, 0.7
"""The number of exemplars of a class, and the weight that they keep at each new key frame."""

Grid = tuple[int, int]


class KeyFrame(NamedTuple):
    """A key frame's light `features` and `probabilities` (B, C, h, w), and the `embedding` of its `sampled` cells."""

    features: Tensor
    probabilities: Tensor
    embedding: Tensor


class Cells(NamedTuple):
    """N cells of the present frame, each as a row of tensors (B, N, C).

    Attributes:
        origin: x and y at which a cell is expected in the latest key frame, in cells from the center.
        motion: the optical flow to that frame in cells, and the likeness of the colors along the way.
    """

    features: Tensor
    embedding: Tensor
    origin: Tensor
    motion: Tensor
    grid: Grid


class Vote(NamedTuple):
    """The `probabilities` of cells, `cues` to whether they are right, and the logarithm of their untrained `weight`."""

    probabilities: Tensor
    cues: Tensor
    weight: Tensor


def rows_of(maps: Tensor) -> Tensor:
    """Flatten maps (B, C, h, w) to one row for each cell, (B, h * w, C)."""
    return maps.flatten(2).transpose(1, 2)


def sampled(maps: Tensor) -> Tensor:
    """Return the rows (B, S, C) of the cells of a key frame that are matched."""
    step = math.ceil(math.sqrt(int(maps.shape[2]) * int(maps.shape[3]) / MAX_SAMPLES))
    return rows_of(maps[:, :, ::step, ::step])


def positions(grid: Grid, device: torch.device) -> Tensor:
    """Return x and y (1, 2, h, w) of all cells, from the center."""
    y, x = (torch.arange(side, device=device) + (1 - side) / 2 for side in grid)
    return torch.stack([x.expand(grid), y[:, None].expand(grid)])[None]


class Carrier(nn.Module, ABC):
    """The interface of the three; `cues` is the number of those in a vote."""

    cues: int

    @abstractmethod
    def shape(self, grid: Grid, classes: int) -> tuple[int, ...]:
        """Return the shape of the state, without the batch."""

    @abstractmethod
    def store(self, key: KeyFrame, state: Tensor) -> Tensor:
        """Return the state with a further key frame."""

    @abstractmethod
    def votes(self, cells: Cells, state: Tensor) -> list[Vote]:
        """Vote on the classes of cells; the probabilities are zero where nothing is stored."""


@final
class Warping(Carrier):
    """After DAVSS (Zhuang et al., TCSVT 2021): warp the latest key frame, and tell its distortion by the features."""

    cues = FINE + 3

    def shape(self, grid: Grid, classes: int) -> tuple[int, ...]:
        """See Carrier."""
        return MIDDLE + classes, *grid

    def store(self, key: KeyFrame, state: Tensor) -> Tensor:
        """See Carrier."""
        return torch.cat([key.features[:, :MIDDLE], key.probabilities], 1)

    def votes(self, cells: Cells, state: Tensor) -> list[Vote]:
        """See Carrier."""
        points = 2 * cells.origin[:, None] / cells.origin.new_tensor(cells.grid[::-1])
        warped = rows_of(F.grid_sample(state, points, padding_mode="border", align_corners=False))
        difference = (warped[..., :MIDDLE] - cells.features[..., :MIDDLE]).abs()
        distortion, likeness = difference.mean(2, keepdim=True), cells.motion[..., 2:]
        speed = (1 + cells.motion[..., :2].abs().sum(2, keepdim=True)).log()
        cues = torch.cat([difference[..., :FINE], distortion, likeness, speed], 2)
        return [Vote(warped[..., MIDDLE:], cues, 2 + 2 * likeness - 4 * distortion)]


@final
class Attention(Carrier):
    """After TMANet (Wang et al., ICIP 2021): attend to the cells of the last key frames, and most to those nearby."""

    cues = 2

    def __init__(self) -> None:
        super().__init__()
        self.log_sharpness = nn.Parameter(torch.tensor([SHARPNESS]).log())
        self.log_radii = nn.Parameter(torch.tensor(RADII).log())

    def shape(self, grid: Grid, classes: int) -> tuple[int, ...]:
        """See Carrier."""
        return len(RADII), sampled(torch.empty(1, 1, *grid)).shape[1], EMBEDDING + classes

    def store(self, key: KeyFrame, state: Tensor) -> Tensor:
        """See Carrier."""
        return torch.cat([torch.cat([key.embedding, sampled(key.probabilities)], 2)[:, None], state[:, :-1]], 1)

    def votes(self, cells: Cells, state: Tensor) -> list[Vote]:
        """See Carrier."""
        votes, sharpness = [], self.log_sharpness.exp()
        places = sampled(positions(cells.grid, state.device)).expand(len(state), -1, -1)
        for age in range(len(RADII)):
            # With these further channels, one product gives the cosine less a Gaussian of the distance.
            radius = self.log_radii[age].exp() * math.sqrt(math.prod(cells.grid))
            here, there = cells.origin / radius, places / radius
            queries = torch.cat([sharpness * cells.embedding, here, torch.ones_like(here)], 2)
            keys = torch.cat([state[:, age, :, :EMBEDDING], there, -there.square() / 2], 2)
            scores = queries @ keys.transpose(1, 2)
            best = scores.detach().amax(2, keepdim=True) - here.square().sum(2, keepdim=True) / 2
            match = 5 * (best / sharpness - 1).clamp(min=-1)
            cues = torch.cat([match, torch.full_like(match, age)], 2)
            votes.append(Vote(scores.softmax(2) @ state[:, age, :, EMBEDDING:], cues, 2 + match - age))
        return votes


@final
class Exemplars(Carrier):
    """After DTERN: attend to a few exemplars of each class, which are running means over all key frames of a shot."""

    cues = 1

    def __init__(self) -> None:
        super().__init__()
        self.log_sharpness = nn.Parameter(torch.tensor([SHARPNESS]).log())
        self.assignment = nn.Linear(EMBEDDING, EXEMPLARS, bias=False)

    def shape(self, grid: Grid, classes: int) -> tuple[int, ...]:
        """See Carrier."""
        return classes * EXEMPLARS, EMBEDDING + 1

    def store(self, key: KeyFrame, state: Tensor) -> Tensor:
        """See Carrier; an exemplar is the sum of its cells' embeddings, and their number."""
        assigned = (2 * SHARPNESS * self.assignment(key.embedding)).softmax(2)
        weights = (sampled(key.probabilities).square()[..., None] * assigned[:, :, None]).flatten(2)
        added: Tensor = weights.transpose(1, 2) @ F.pad(key.embedding, (0, 1), value=1.0)
        return EXEMPLAR_DECAY * state + added

    def votes(self, cells: Cells, state: Tensor) -> list[Vote]:
        """See Carrier."""
        counts, sharpness = state[:, None, :, EMBEDDING], self.log_sharpness.exp()
        cosines = cells.embedding @ F.normalize(state[..., :EMBEDDING], dim=2, eps=1e-3).transpose(1, 2)
        scores = sharpness * cosines + (counts / (counts + 1) + 1e-8).log()
        by_class = scores.softmax(2).reshape(*scores.shape[:2], -1, EXEMPLARS).sum(3)
        match = 5 * (scores.detach().amax(2, keepdim=True) / sharpness - 1).clamp(min=-1)
        return [Vote(by_class * (counts.sum(2, keepdim=True) > 0), match, 1 + match)]


CARRIERS: dict[str, type[Carrier]] = {"davss": Warping, "tmanet": Attention, "dtern": Exemplars}
