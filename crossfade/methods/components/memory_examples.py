"""What a memory learns from: both ends of short clips, as the frame model segments them, and the motion in between."""

from collections.abc import Iterable, Sequence
from functools import reduce
from itertools import islice
from typing import NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.inference.motion import Motion, MotionTracker
from crossfade.models.frame.base import resized_labels, upsample
from crossfade.models.temporal.memory.light_branch import LightBranch, grid_of
from crossfade.models.temporal.memory.module import on_grid

TRIED_CLIPS = 3
"""So many clips are looked at for each one that is wanted."""
MIN_CONTINUOUS = 0.25
"""If a smaller share of the clips is continuous, the frames are photos, of which a few happen to be alike."""


class Shot(NamedTuple):
    """Consecutive `frames` (T, 3, H, W) uint8, and the motions from each to the one before and to the one after."""

    frames: Tensor
    backward: Sequence[Motion]
    forward: Sequence[Motion]

    @classmethod
    def of(cls, frames: Tensor) -> "Shot | None":
        """Follow the motion through some frames; None if it does not link them."""
        tracker, backward, forward = MotionTracker(), [], []
        for frame in frames:
            tracker.take(frame[None] / 255)
            if (back := tracker.to_previous()) is None:
                continue
            if back.trust == 0 or (forth := tracker.from_previous()) is None:
                return None
            backward.append(back)
            forward.append(forth)
        return cls(frames, backward, forward)


class Target(NamedTuple):
    """The frame model's `probabilities` and last `embedding` for a frame, (1, C, h, w) on its grid."""

    probabilities: Tensor
    embedding: Tensor


class End(NamedTuple):
    """The first or the last frame of a shot, for which the other is the key frame; all are maps (1, C, h, w).

    Attributes:
        features, motion: its light features, and its motion to the other end.
        neighbor, neighbor_motion: the same of the frame next to it.
        step: its motion to that frame.
    """

    target: Target
    features: Tensor
    motion: Tensor
    neighbor: Tensor
    neighbor_motion: Tensor
    step: Tensor


def continuous_shots(batches: Iterable[Clip], count: int) -> list[Shot]:
    """Take up to `count` different clips without a cut from endless batches, by their names; none from photos."""
    found: dict[str, Shot | None] = {}
    clips = (each for batch in batches for each in zip(batch.names, batch.frames, strict=True))
    for name, frames in islice(clips, TRIED_CLIPS * count):
        if name not in found and not frames[0].equal(frames[-1]):  # the clip of a photo repeats it
            found[name] = Shot.of((255 * frames).round().byte())
        if sum(shot is not None for shot in found.values()) == count:
            break
    shots = [shot for name in sorted(found) if (shot := found[name]) is not None]
    return shots if len(shots) >= MIN_CONTINUOUS * len(found) else []


def ends_of(shot: Shot, targets: Sequence[Target], branch: LightBranch) -> list[End]:
    """Describe the first and the last frame of a shot, which has at least three; `targets` are theirs."""
    grid, features = grid_of(shot.frames.shape[-2:]), branch(shot.frames / 255).half().split(1)

    def chained(steps: Sequence[Motion]) -> Tensor:
        return on_grid(reduce(Motion.then, steps).as_maps(), grid)

    return [
        End(target, maps[0], chained(steps), maps[1], chained(steps[1:]), chained(steps[:1]))
        for target, maps, steps in zip(
            targets, (features, features[::-1]), (shot.forward, shot.backward[::-1]), strict=True
        )
    ]


def with_source(shot: Shot, targets: Sequence[Target], image: Tensor, labels: Tensor) -> tuple[Shot, list[Target]]:
    """Paste half of the classes of a source `image` (3, H, W) with `labels` (H, W) into all frames, as STCL does."""
    present = labels[labels != IGNORE].unique()
    pasted = torch.isin(labels, present[torch.randperm(len(present))[: (len(present) + 1) // 2]])
    frames, grid = torch.where(pasted, (255 * image).round().byte(), shot.frames), grid_of(labels.shape)
    classes = targets[0].probabilities.shape[1]
    ids = resized_labels(labels.masked_fill(~pasted, classes)[None], grid)
    true, kept = F.one_hot(ids, classes + 1).permute(0, 3, 1, 2).split([classes, 1], 1)

    def at_rest(motion: Motion) -> Motion:
        share = upsample(pasted[None, None].float(), (motion.flow.shape[2], motion.flow.shape[3]))
        return Motion(motion.flow * (1 - share), (motion.likeness * (1 - motion.fetch(share))).maximum(share))

    mixed = Shot(frames, [*map(at_rest, shot.backward)], [*map(at_rest, shot.forward)])
    return mixed, [Target(true + kept * each.probabilities, kept * each.embedding) for each in targets]
