"""What a memory of key frames costs in accuracy, and what each of its parts adds.

    python -m benchmarks.ablations.memory --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

The student on DINOv2-small is adapted to the first half of each clip of a set. Each row then trains a memory as
`crossfade adapt` does, and segments all frames of the second halves as `crossfade predict` does, with temporal
smoothing. Only the row `default` reads patches between key frames.
"""

import argparse
import contextlib
import io
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, final

import torch
from safetensors.torch import load_file, save_file
from torch import Tensor

import crossfade as cf
from benchmarks.domain_sets import add_arguments
from benchmarks.tables import kept, print_table, spread
from benchmarks.video_sets import STREET, VIDEO_SETS, VideoSet
from crossfade.cli.command import run
from crossfade.core.files import atomic_path
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Manifest
from crossfade.methods.memory import TrainMemory, TrainMemoryConfig
from crossfade.models.frozen.features import VARIABLE
from crossfade.models.starting_weights import network_with_weights
from crossfade.models.temporal import TemporalModuleConfig
from crossfade.models.temporal.base import KeyFrameMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.adaptation.config import AdaptConfig
from crossfade.pipeline.adaptation.footage import FOOTAGE, video_number
from crossfade.pipeline.adaptation.layout import WORK
from crossfade.pipeline.adaptation.start import Start
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer


@dataclass(frozen=True)
class Row:
    """The arguments of the module and of its training, where they are not the defaults."""

    module: Mapping[str, Any] = field(default_factory=dict)
    method: Mapping[str, Any] = field(default_factory=dict)


EVERY_FRAME, HELD, DEFAULT, KEY_FRAMES, WITHOUT_PAST = "every-frame", "held", "default", "key-frames", "-without-past"
CARRIED = ("davss", "tmanet", "dtern", "davss+tmanet", "davss+dtern")
ROWS = {
    DEFAULT: Row({"patches": True}),
    KEY_FRAMES: Row(),
    **{name: Row({"carriers": name.split("+")}) for name in CARRIED},
    "etc-temporal": Row(method={"temporal_weight": 1.0}),
    "etc-pairs": Row(method={"pair_weight": 1.0}),
    "stcl": Row(method={"mixed": 0.5}),
    "longer": Row(method={"steps": 4 * TrainMemoryConfig().steps}),
}
NAMES = (EVERY_FRAME, HELD, *ROWS, *(name + WITHOUT_PAST for name in (KEY_FRAMES, *CARRIED[:3])))


@final
class Baseline(KeyFrameMemory):
    """The key frames of a memory; between them, the latest one is held, or else the memory gets an empty state."""

    def __init__(self, inner: KeyFrameMemory, holds: bool) -> None:
        super().__init__(inner.interval)
        self.inner, self.holds = inner, holds

    def shapes(self, size: Sequence[int]) -> dict[str, tuple[int, ...]]:
        return {"held": (1,), **self.inner.shapes(size)}

    def remember(self, frame: Tensor, logits: Tensor, *state: Tensor) -> Sequence[Tensor]:
        return logits, *self.inner.remember(frame, logits, *state[1:])

    def recall(self, frame: Tensor, motion: Tensor, *state: Tensor) -> Sequence[Tensor]:
        held, *carried, seen = state
        logits, novelty = self.inner.recall(frame, motion, *(0 * each for each in carried), seen)
        return held if self.holds else logits, novelty


@final
class Student:
    """The head of one set and seed, and the memories that are trained for it."""

    def __init__(self, videos: VideoSet, seed: int) -> None:
        self.videos, self.seed = videos, seed

    @cached_property
    def head(self) -> cf.Model:
        return cf.load_model(self.videos.adapted(self.seed)).without_memory()

    def trained(self, name: str) -> cf.Model:
        row, file = ROWS[name], self.videos.memories / f"{self.videos.name}-{name}-{self.seed}.safetensors"
        config = self.head.config.model_copy(update={"temporal": TemporalModuleConfig(kind="memory", **row.module)})
        torch.manual_seed(self.seed)
        description = self.head.description | {"model": config.model_dump()}
        model = replace(self.head, network=network_with_weights(config, self.head).eval(), description=description)
        if not file.is_file():
            self._train(model, row)
            with atomic_path(file) as temporary:
                save_file(
                    {key: each.contiguous() for key, each in model.network.temporal.state_dict().items()}, temporary
                )
        model.network.temporal.load_state_dict(load_file(file))
        return model

    def _train(self, model: cf.Model, row: Row) -> None:
        with contextlib.redirect_stdout(io.StringIO()):
            space, work = Start.of(self.head, {}, None, None).space, self.videos.adapted(self.seed) / WORK

        def domain(name: str) -> Domain:
            clips = Manifest.load(work / name)
            if self.videos.other_scenes:
                clips = replace(clips, videos=tuple(clip for clip in clips.videos if video_number(clip) % 2 == 0))
            return Domain(clips, None, space, model.size, ("train",))

        method = TrainMemory(TrainMemoryConfig(**row.method), model.network, model.classes)
        domains = Domains(domain("source") if method.config.mixed else None, domain(FOOTAGE))
        Trainer(AdaptConfig.of_recipe(["frames"]).training, Runtime(device="cpu")).fit(method, domains, self.seed)

    def model(self, name: str) -> cf.Model:
        if name == EVERY_FRAME:
            return self.head
        row = KEY_FRAMES if name == HELD else name.removesuffix(WITHOUT_PAST)
        model = self.trained(row)
        assert model.network.memory is not None
        baseline = VideoNetwork(model.network.frame, Baseline(model.network.memory, name == HELD))
        return model if name == row else replace(model, network=baseline)

    def score(self, name: str) -> dict[str, Any]:
        return self.videos.score(self.model(name))


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=VIDEO_SETS, default=VIDEO_SETS)
    parser.add_argument("--rows", nargs="+", choices=NAMES, default=NAMES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--other-scenes", action="store_true", help="score clips that the memory has not learned from")
    options = parser.parse_args(words)
    options.cases = [case for case in options.cases if case != STREET or not options.other_scenes]  # it has one clip
    os.environ.setdefault(VARIABLE, str(options.work.absolute() / "features"))
    runs: dict[str, dict[str, list[Any]]] = {name: {case: [] for case in options.cases} for name in options.rows}
    for videos in (replace(VideoSet.named(case, options), other_scenes=options.other_scenes) for case in options.cases):
        for student in (Student(videos, seed) for seed in options.seeds):
            for name in (name for name in options.rows if name != "stcl" or videos.is_street):  # no other has a source
                file = videos.memories / f"{videos.name}-{name}-{student.seed}.json"
                runs[name][videos.name].append(kept(file, partial(student.score, name)))
    for key, title in (("miou", "mIoU"), ("moving", "IoU of what moves"), ("tc", "TC"), ("read", "patches read, %")):
        rows = [
            [name, *(spread([each[key] for each in seeds]) if seeds else "" for seeds in cases.values())]
            for name, cases in runs.items()
        ]
        print_table([title, *options.cases], rows)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
