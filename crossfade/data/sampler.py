"""Batches of clips in a reproducible order: the seed determines which clip is at which position of which step."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, lru_cache

import numpy as np
import torch

from crossfade.data.clip import Clip
from crossfade.media.optical_flow.field import OpticalFlow


def collate(clips: Sequence[Clip]) -> Clip:
    """Join batches of one clip each into one batch. Either all or none of the clips have labels."""
    first = clips[0]
    return Clip(
        frames=torch.cat([clip.frames for clip in clips]),
        labels=None if first.labels is None else torch.cat([clip.labels for clip in clips if clip.labels is not None]),
        optical_flow={
            key: OpticalFlow(
                torch.cat([clip.optical_flow[key].flow for clip in clips]),
                torch.cat([clip.optical_flow[key].valid for clip in clips]),
            )
            for key in first.optical_flow
        },
        names=tuple(name for clip in clips for name in clip.names),
    )


@dataclass(frozen=True)
class StepSampler:
    """Endlessly yields the clip indices of each training step; they depend only on the step and the attributes below.

    Each epoch is a new permutation, in which no clip occurs twice. With `weights` every clip is drawn independently
    instead. A resumed training starts at a later step.

    Attributes:
        length: number of clips.
        batch: clips per step and rank.
        first_step: the step to start from.
        rank: the index of this process.
        world: number of processes.
        stream: gives another order for the same seed. Two data sets that are read together need different streams;
            otherwise clip i of one would always be paired with clip i of the other.
        weights: (length,) relative probabilities of the clips; None: every clip once per epoch.
    """

    length: int
    batch: int
    seed: int
    first_step: int = 0
    rank: int = 0
    world: int = 1
    stream: int = 0
    weights: np.ndarray | None = field(default=None, compare=False)

    def __iter__(self) -> Iterator[list[int]]:
        step = self.first_step
        while True:
            start = (step * self.world + self.rank) * self.batch
            yield [self._at(start + k) for k in range(self.batch)]
            step += 1

    @cached_property
    def _cumulative(self) -> np.ndarray:
        assert self.weights is not None
        return np.cumsum(self.weights)

    def _at(self, position: int) -> int:
        """Return the index of the clip at a position in the endless sequence that all ranks share."""
        if self.weights is not None:
            cumulative = self._cumulative
            chance = np.random.default_rng([self.seed, self.stream, position]).random()
            return int(np.searchsorted(cumulative, chance * cumulative[-1], side="right"))
        epoch, place = divmod(position, self.length)
        return int(_permutation(self.length, self.seed, self.stream, epoch)[place])


@lru_cache(maxsize=8)  # a training reads a few data sets at once
def _permutation(length: int, seed: int, stream: int, epoch: int) -> np.ndarray:
    return np.random.default_rng([seed, epoch, length, stream]).permutation(length)
