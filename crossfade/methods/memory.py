"""Train the temporal module `memory` on unlabeled video, to give what the frame model would give on every frame.

The frozen transformer and the light branch read each frame once. A batch is then a sample of cells from a few frames,
so the training takes seconds.
"""

from collections.abc import Iterable, Sequence
from typing import ClassVar, Literal, final

import torch
import torch.nn.functional as F
from pydantic import Field, NonNegativeFloat, PositiveFloat, PositiveInt
from torch import Tensor

from crossfade.core.device import takes_threads
from crossfade.core.errors import NoVideoError, UserError
from crossfade.core.progress import ProgressBar
from crossfade.core.spacing import spread_evenly
from crossfade.core.threads import parallel_map
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.methods.base import Method, MethodConfig, Schedule, StepOutput
from crossfade.methods.components.forward import for_encoder
from crossfade.methods.components.memory_examples import End, Shot, Target, continuous_shots, ends_of, with_source
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import upsample
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.frozen.encoder import find_frozen_vit, frozen_vit
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.precision import Precision
from crossfade.models.shipped import model_path
from crossfade.models.temporal.memory.carriers import Cells, positions, rows_of, sampled
from crossfade.models.temporal.memory.light_branch import grid_of
from crossfade.models.temporal.memory.module import Memory
from crossfade.models.video_network import VideoNetwork

LIGHT_MODEL = "street-lite0"
"""The model whose first stages are the light branch; it comes with crossfade, so nothing is downloaded."""
CLIP_FRAMES = 4
FRAMES, CELLS = 4, 256
"""The frames in a batch, and the cells of each."""
OWN_WEIGHT = 0.5
"""The weight of the loss of the light branch alone."""
MAX_DRIFT = 4.0
"""The cells by which optical flow is made wrong, because key frames are further away in a video than in a clip."""


class TrainMemoryConfig(MethodConfig):
    """Options of `memory`. Of the recipe's `training`, only `batch` counts, as the clips that are read at once.

    Attributes:
        steps: The number of training steps.
        lr: The learning rate at the start.
        clips: The largest number of clips of the target; the transformer reads two frames of each.
        temporal_weight: The weight of ETC's temporal loss, between neighboring frames along optical flow.
        pair_weight: The weight of ETC's distillation of the similarities between a frame and its key frame.
        mixed: The share of the clips that get a copy with classes of the source pasted in, as in STCL.
    """

    name: Literal["memory"] = "memory"
    steps: PositiveInt = 300
    lr: PositiveFloat = 1e-2
    clips: PositiveInt = 24
    temporal_weight: NonNegativeFloat = 0.0
    pair_weight: NonNegativeFloat = 0.0
    mixed: float = Field(default=0.0, ge=0.0, le=1.0)


@final
class TrainMemory(Method):
    """Trains the memory. The frame model stays as it is."""

    config_class = TrainMemoryConfig
    config: TrainMemoryConfig

    trains: ClassVar[bool] = False

    def __init__(self, config: MethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        """Raise a UserError if the network is not a head on a frozen transformer with a memory."""
        super().__init__(config, network, class_names)
        if find_frozen_vit(network) is None or not isinstance(network.temporal, Memory):
            raise UserError(
                "the method 'memory' trains a module that is added to a network of the kind frozen_vit or "
                "detailed_vit: choose such a network, and set the recipe's `temporal` to memory"
            )
        self.memory = network.temporal

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Labeled frames, if they are mixed in."""
        return ClipNeeds(labels=True) if self.config.mixed else None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Short clips; their motion is estimated here, as it is at inference."""
        return ClipNeeds.of(CLIP_FRAMES - 1, labels=False, optical_flow=False)

    @property
    def schedule(self) -> Schedule:
        """See Method."""
        return Schedule(self.config.steps, self.config.lr)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Segment both ends of some clips, to learn each from the other; raises NoVideoError for photos."""
        assert target is not None
        self.network.eval()
        if not (shots := continuous_shots(for_encoder(self.network, target), self.config.clips)):
            raise NoVideoError("optical flow links too few of the target's frames, so they are taken to be photos")
        if (detailed := find_detailed(self.network.frame)) is not None and self.memory.detail is not None:
            self.memory.detail.load_state_dict(detailed.detail.state_dict())
        ends = self._ends = self.examples(shots, source and for_encoder(self.network, source))
        shares = torch.cat([end.target.probabilities for end in ends]).mean((0, 2, 3)).clamp(min=0.005)
        # Rare classes and their surroundings are drawn more often, because mIoU weighs all classes alike.
        smoothed = (F.avg_pool2d(end.target.probabilities, 7, 1, 3) for end in ends)
        self._chances = [(rows_of(each) @ shares.rsqrt()).cpu() for each in smoothed]
        shapes = self.memory.carried_shapes(grid_of(shots[0].frames.shape[-2:]))
        self._empty = [shares.new_zeros(FRAMES, *shape) for shape in shapes.values()]

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Segment some cells of a few frames, each with the other end of its clip as the key frame."""
        ends, states = self._ends, self._empty
        chosen = torch.randint(len(ends), (FRAMES,)).tolist()
        keys = [ends[k ^ 1] for k in chosen]
        if step % 2:  # in all but the first frames of a shot, there is an earlier key frame too
            states = self._stored([ends[(k ^ 1) - 2] for k in chosen], states)
        drawn = torch.cat([self._chances[k] for k in chosen]).multinomial(CELLS, True).to(ends[0].features.device)
        return StepOutput(self._terms([ends[k] for k in chosen], drawn, keys, self._stored(keys, states)))

    @torch.no_grad()
    def examples(self, shots: Sequence[Shot], source: Iterable[Clip] | None) -> list[End]:
        """Set up the light branch, and return the first and the last frame of each shot in turns."""
        branch, encoder = (
            self.memory.branch,
            load_model(model_path(LIGHT_MODEL)).network.get_submodule("frame.encoder.body"),
        )
        branch.start_from(encoder, torch.stack([shot.frames[0] for shot in spread_evenly(shots, 12)]) / 255)
        known = [*zip(shots, self._targets(shots), strict=True)]
        if source is not None:
            chosen = spread_evenly(known, max(1, round(self.config.mixed * len(known))))
            known += [
                with_source(*each, clip.now[0], clip.labels_now[0]) for each, clip in zip(chosen, source, strict=False)
            ]
        return [
            end for both in parallel_map(lambda each: ends_of(*each, branch), known, branch.mean.is_cpu) for end in both
        ]

    def _targets(self, shots: Sequence[Shot]) -> list[list[Target]]:
        model, targets = frozen_vit(self.network), []
        images = [shot.frames[k].permute(1, 2, 0).contiguous().cpu().numpy() for shot in shots for k in (0, -1)]
        grid, device = grid_of(images[0].shape), model.mean.device
        cache = FeatureCache(model, self.cache, Precision.fastest(device))
        with ProgressBar("memory: key frames", len(images)) as bar:
            for features in parallel_map(cache.of, images, takes_threads(device)):
                output = self.network.frame.decode({model.stride: features[None].to(device, torch.float32)})
                embedding = F.normalize(upsample(output.embedding, grid)).half()
                targets.append(Target(upsample(output.logits, grid).softmax(1), embedding))
                bar.advance()
        return [targets[k : k + 2] for k in range(0, len(targets), 2)]

    def _stored(self, keys: Sequence[End], states: Sequence[Tensor]) -> list[Tensor]:
        features = torch.cat([key.features.float() for key in keys])
        return self.memory.store(features, torch.cat([key.target.probabilities for key in keys]), states)

    def _terms(
        self, ends: Sequence[End], drawn: Tensor, keys: Sequence[End], states: Sequence[Tensor]
    ) -> dict[str, Tensor]:
        """Compute losses for the cells `drawn` (B, N) of some frames, whose `keys` are the latest in `states`."""
        config, memory = self.config, self.memory
        cells = self._cells([end.features for end in ends], [end.motion for end in ends], drawn)
        logits, own = memory.classify(cells, states)
        wanted = _picked([end.target.probabilities for end in ends], drawn)
        terms = {"cells": -(wanted * (logits.log_softmax(2) + OWN_WEIGHT * own.log_softmax(2))).sum(2).mean()}
        if config.temporal_weight:
            (rows, columns), (x, y, likeness) = cells.grid, _picked([end.step for end in ends], drawn).unbind(2)
            row, column = (drawn // columns + y).round().clamp(0, rows - 1), (drawn % columns + x).round()
            reached = (row * columns + column.clamp(0, columns - 1)).long()
            others = self._cells([end.neighbor for end in ends], [end.neighbor_motion for end in ends], reached)
            change = logits.softmax(2) - memory.classify(others, states)[0].softmax(2)
            terms["temporal"] = config.temporal_weight * (likeness * change.square().sum(2)).mean()
        if config.pair_weight:
            found = cells.embedding @ memory.embed(torch.cat([sampled(key.features).float() for key in keys])).mT
            theirs = torch.cat([sampled(key.target.embedding).float() for key in keys])
            taught = _picked([end.target.embedding for end in ends], drawn) @ theirs.mT
            terms["pairs"] = config.pair_weight * ((found - taught).square() * (taught != 0)).mean()  # 0: pasted cells
        return terms

    def _cells(self, features: Sequence[Tensor], motions: Sequence[Tensor], drawn: Tensor) -> Cells:
        grid = features[0].shape[2], features[0].shape[3]
        flow, likeness = _picked(motions, drawn).split([2, 1], 2)
        drift = MAX_DRIFT * torch.randn_like(flow) * torch.rand_like(likeness).square()
        motion = torch.cat([flow + drift, likeness * (-drift.norm(dim=2, keepdim=True)).exp()], 2)
        places = rows_of(positions(grid, drawn.device))[0, drawn]
        return self.memory.cells(_picked(features, drawn), places, motion, grid=grid)


def _picked(maps: Sequence[Tensor], drawn: Tensor) -> Tensor:
    """Return the rows (B, N, C) of the cells `drawn` (B, N) from B maps (1, C, h, w)."""
    return torch.cat([rows_of(each)[:, cells].float() for each, cells in zip(maps, drawn, strict=True)])
