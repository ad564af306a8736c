"""What `crossfade predict --key-frames` gains, and whether DAVSS's distortion network would gain more.

    python -m benchmarks.key_frame_teacher --camvid PATH --carla PATH --work FOLDER [--davis PATH RESULT]

street-lite0 is adapted to the first half of the drive 0016E5, as in `benchmarks.adapt`, with which `--work` can be
shared. The result is scored on CamVid's consecutive clip and on the first frames of CARLA. Each figure is the mean over
several phases of the key frames. The distortion network learns on the frames that it is scored on, without labels.
"""

import argparse
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from dataclasses import replace
from functools import cache, cached_property, partial
from itertools import pairwise
from pathlib import Path
from statistics import mean
from typing import Any, final

import numpy as np
import torch
import torch.nn.functional as F
from PIL import Image
from safetensors.torch import load_file, save_file
from torch import Tensor

import crossfade as cf
from benchmarks.adapt import DRIVES, adapt, kept, spread
from benchmarks.drives import CLASSES, CLIP, PREDICTED, Drive, add_arguments, find_drives, print_table
from crossfade.adaptation.result import is_result
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.inference.enlarging import labels_at
from crossfade.inference.key_frames import DECAY, STUDENT_WEIGHT, Forward, Frame, KeyFrameTeacher, both_ways
from crossfade.inference.motion import Motion, MotionTracker
from crossfade.inference.runner import frame_logits
from crossfade.inference.steady import Smoother, as_logits
from crossfade.inference.stream import estimated_optical_flow
from crossfade.io.files import atomic_path
from crossfade.losses.davss import distortion_loss
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.metrics.temporal_consistency import AVERAGED_CLASSES, count_agreement
from crossfade.models.checkpoint_io import Model
from crossfade.models.temporal.davss import Distortion
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.pipeline.result_teacher import key_frame_teacher
from crossfade.teachers.features import VARIABLE

PHASES = 5
CARLA_FRAMES, DAVIS_FRAMES = 25, 21
"""The first frames of these clips that are scored."""
LATENESS = 10
"""Frames after which the result of a teacher arrives in simulated live video."""
STEPS, BATCH, LEARNING_RATE, MAX_DISTANCE = 300, 4, 0.01, 9
"""The training of the distortion network; the distances from a key frame are those of the paper."""

Teach = Callable[[np.ndarray], Tensor]


@final
class Clip:
    """Consecutive labeled frames, with the student's probabilities, the motions and the teacher's logits."""

    def __init__(
        self, drive: Sequence[tuple[Path, Path]], model: Model, teach: Teach, folder: Path, merged: Tensor | None = None
    ) -> None:
        """Take (frame, label) files; logits are kept in `folder`, and `merged` is the scored class of each output."""
        self._model, self._teach, self._folder, self._merged = model, teach, folder, merged
        self.images = [np.array(Image.open(image).convert("RGB")) for image, _ in drive]
        self.labels = [torch.from_numpy(np.array(Image.open(label))).long() for _, label in drive]
        self.classes = len(model.classes) if merged is None else int(merged.max()) + 1
        self._numbers = {id(image): k for k, image in enumerate(self.images)}

    @cached_property
    def frames(self) -> list[Frame]:
        """The frames as `predict` hands them to the key frames."""
        model, tracker, frames = self._model, MotionTracker(self._model.network.align_corners), []
        for k, image in enumerate(self.images):
            _, tensor = frame_to_tensor(image, fitted_size((image.shape[0], image.shape[1]), model.size))
            logits = self._logits(f"student-{k}", partial(frame_logits, model.network.stream(), tensor, None, "cpu"))
            probabilities = tracker.add(tensor, logits)
            frames.append(Frame(image, probabilities, tracker.to_previous(), tracker.from_previous()))
        return frames

    def teacher(self, interval: int) -> KeyFrameTeacher:
        def logits(image: np.ndarray) -> Tensor:
            return self._logits(f"teacher-{self._numbers[id(image)]}", partial(self._teach, image))

        return KeyFrameTeacher(logits, interval)

    def taught(self, frame: Frame) -> Tensor:
        return self.teacher(1).probabilities(frame)

    def _logits(self, name: str, compute: Callable[[], Tensor]) -> Tensor:
        """Compute logits once. Votes are linear, so classes may as well be merged before them as after them."""
        file = self._folder / f"{name}.safetensors"
        if not file.is_file():
            with atomic_path(file) as temporary:
                save_file({"logits": compute().contiguous()}, temporary)
        logits = load_file(file)["logits"]
        if self._merged is None:
            return logits
        return torch.stack([logits[:, self._merged == k].logsumexp(1) for k in range(self.classes)], 1)

    def shifted(self, phase: int) -> list[Frame]:
        """The frames after `phase` copies of the first one, which move all later key frames and are not scored."""
        first, still = self.frames[0], Motion.still(self.frames[0].votes)
        return [first, *[replace(first, to_previous=still, from_previous=still)] * phase, *self.frames[1:]]

    @cached_property
    def flows(self) -> list[Any]:
        """Farnebäck's optical flow to each previous frame, which no prediction has used."""
        between = estimated_optical_flow(OpticalFlowConfig(estimator="farneback"), "cpu")
        return [between(now, before) for before, now in pairwise(self.images)]

    @cached_property
    def distortion(self) -> Callable[[Frame, Frame, Motion], Tensor]:
        """Train DAVSS's network to find where a warped key frame gets another class than the teacher gives there."""
        grid = self.frames[0].votes.shape[-2:]

        @cache
        def small(k: int) -> Tensor:
            return F.interpolate(torch.from_numpy(self.images[k]).permute(2, 0, 1)[None] / 255, grid, mode="area")

        torch.manual_seed(0)
        network, taught = Distortion(), [self.taught(frame) for frame in self.frames]
        optimizer = torch.optim.Adam(network.parameters(), LEARNING_RATE)
        schedule = torch.optim.lr_scheduler.StepLR(optimizer, STEPS // 2)
        for _ in range(STEPS):
            samples = []
            for distance in torch.randint(1, MAX_DISTANCE + 1, (BATCH,)).tolist():
                key = int(torch.randint(len(taught) - distance, ()))
                part = [replace(self.frames[key], is_key=True), *self.frames[key + 1 : key + distance + 1]]
                *_, (_, _, motion, _) = with_key_frames(part)
                now = key + distance
                samples.append((small(now), motion.fetch(small(key)), motion.fetch(taught[key]), taught[now]))
            real, warped, propagated, seen = map(torch.cat, zip(*samples, strict=True))
            optimizer.zero_grad()
            distortion_loss(network(real, warped), propagated, seen).backward()  # type: ignore[no-untyped-call]
            optimizer.step()
            schedule.step()
        network.eval().requires_grad_(False)
        return lambda frame, key, motion: network(
            small(self._numbers[id(frame.image)]), motion.fetch(small(self._numbers[id(key.image)]))
        )


def with_key_frames(frames: Iterable[Frame]) -> Iterator[tuple[Frame, Frame, Motion, int]]:
    """Yield each frame with the latest key frame, and the motion and the distance to that."""
    for frame in frames:
        if frame.is_key:
            key, motion, distance = frame, Motion.still(frame.votes), 0
        else:
            assert frame.to_previous is not None
            motion, distance = frame.to_previous.then(motion), distance + 1
        yield frame, key, motion, distance


def alone(clip: Clip, frames: Sequence[Frame], interval: int) -> Iterable[Frame]:
    return frames


def teacher_alone(clip: Clip, frames: Sequence[Frame], interval: int) -> Iterable[Frame]:
    return (replace(frame, votes=clip.taught(frame), is_key=True) for frame in frames)


def forward(clip: Clip, frames: Sequence[Frame], interval: int) -> Iterable[Frame]:
    return map(Forward(clip.teacher(interval)), frames)


def both(clip: Clip, frames: Sequence[Frame], interval: int) -> Iterable[Frame]:
    return both_ways(frames, clip.teacher(interval))


def late(clip: Clip, frames: Sequence[Frame], interval: int) -> Iterator[Frame]:
    """Forward, with a teacher whose result arrives `LATENESS` frames after it has started."""
    jobs: dict[int, tuple[Future[Any], Any]] = {}

    class Late(Executor):
        def submit(self, fn: Any, /, *args: Any, **kwargs: Any) -> Future[Any]:
            jobs[now + LATENESS] = Future(), fn(*args, **kwargs)
            return jobs[now + LATENESS][0]

    carry = Forward(clip.teacher(interval), Late())
    for now, frame in enumerate(frames):
        if now in jobs:
            Future.set_result(*jobs.pop(now))
        yield carry(frame)


def other_rule(rule: str, clip: Clip, frames: Sequence[Frame], interval: int) -> Iterator[Frame]:
    """Forward on the same key frames, with another rule for combining the warped teacher and the student."""
    chosen = zip(frames, forward(clip, frames, interval), strict=True)
    marked = (replace(frame, is_key=result.is_key) for frame, result in chosen)
    for frame, key, motion, distance in with_key_frames(marked):
        if frame.is_key:
            taught = clip.taught(key)
        votes = motion.fetch(taught)
        if rule == "published":
            votes = as_logits(votes).lerp(as_logits(frame.votes), clip.distortion(frame, key, motion)).softmax(1)
        elif rule != "warped":
            likeness = 1 - clip.distortion(frame, key, motion) if rule == "trained" else 1.0
            votes = DECAY**distance * likeness * votes + STUDENT_WEIGHT * frame.votes
        yield replace(frame, votes=votes)


Way = Callable[[Clip, Sequence[Frame], int], Iterable[Frame]]


def steady(way: Way, clip: Clip, frames: Sequence[Frame], interval: int) -> Iterator[Frame]:
    smoother = Smoother()
    for frame in way(clip, frames, interval):
        yield replace(frame, votes=smoother(frame.votes / frame.votes.sum(1, keepdim=True), frame.to_previous))


BASELINES: dict[str, Way] = {
    "student": alone,
    "student, steady": partial(steady, alone),
    "teacher on every frame": teacher_alone,
}
SHIPPED: dict[str, Way] = {"both ways": both, "both ways, steady": partial(steady, both), "forward": forward}
LIVE: dict[str, Way] = {f"forward, {LATENESS} frames late": late}
WARPING: dict[str, Way] = {"forward, warping alone": partial(other_rule, "warped")}
RULES: dict[str, Way] = {
    "forward, no measure of distortion": partial(other_rule, "blind"),
    "forward, distortion network in place of colors": partial(other_rule, "trained"),
    "forward, distortion network and DAVSS's blend": partial(other_rule, "published"),
}


def score(clips: Sequence[Clip], way: Way, interval: int, phase: int) -> dict[str, float]:
    """mIoU and TC in percent, and the number of the teacher's passes, of all clips together."""
    accuracy, consistency, passes = ConfusionMatrix(clips[0].classes), ConfusionMatrix(clips[0].classes), 0
    for clip in clips:
        results = list(way(clip, clip.shifted(phase), interval))
        passes += sum(frame.is_key for frame in results)
        size = (clip.labels[0].shape[0], clip.labels[0].shape[1])
        logits = (as_logits(frame.votes / frame.votes.sum(1, keepdim=True)) for frame in results[phase:])
        found = [labels_at(each, size, False) for each in logits]
        for labels, truth in zip(found, clip.labels, strict=True):
            accuracy.update(labels[0], truth.masked_fill(truth >= clip.classes, IGNORE))
        for (before, now), flow in zip(pairwise(found), clip.flows, strict=True):
            count_agreement(consistency, "masked", now, before, flow)
    return {"miou": 100 * accuracy.miou(), "tc": 100 * consistency.miou(AVERAGED_CLASSES["masked"]), "passes": passes}


def report(
    clips: Sequence[Clip],
    baselines: Mapping[str, Way],
    ways: Mapping[int, Mapping[str, Way]],
    phases: int,
    folder: Path,
) -> None:
    """Print a table of `ways` by interval. ± is the standard deviation over the phases, also of differences."""

    def runs(name: str, way: Way, interval: int) -> list[dict[str, Any]]:
        shifts = sorted({interval * k // phases for k in range(phases)})
        return [kept(folder / f"{name} {interval} {k}.json", partial(score, clips, way, interval, k)) for k in shifts]

    rows = []
    for interval, named in [(1, baselines), *ways.items()]:
        for name, way in named.items():
            found, above = runs(name, way, interval), ""
            if interval > 1 and way is not forward:
                pairs = zip(found, runs("forward", forward, interval), strict=True)
                above = spread([own["miou"] - other["miou"] for own, other in pairs])
            figures = [spread([each[key] for each in found]) for key in ("miou", "tc")]
            passes = f"{mean(each['passes'] for each in found):.1f}"
            rows.append([name, str(interval) if interval > 1 else "", passes, *figures, above])
    print(f"{folder.name}, {sum(len(clip.images) for clip in clips)} frames")
    print_table(["", "key frame every", "teacher's passes", "mIoU", "TC", "mIoU above forward"], rows)


def _loaded(result: Path) -> tuple[Model, Teach]:
    model = cf.load_model(result)
    teacher = cache(lambda: key_frame_teacher(model, 1, "cpu"))
    return model, lambda image: teacher().logits(image)


def _streets(options: argparse.Namespace, work: Path) -> None:
    drives, result = find_drives(options), work / "adapted" / f"{DRIVES[0]}-0"
    if not is_result(result):
        adapt(drives[DRIVES[0]].first_half.linked(work / "frames" / DRIVES[0]), result, seed=0)
    model, teach = _loaded(result)
    merged = torch.from_numpy(CLASSES.table(PREDICTED.name)[: len(PREDICTED.classes)]).long()
    carla = Drive(drives["CARLA"].frames[:CARLA_FRAMES])
    every = {5: SHIPPED | WARPING, 10: SHIPPED | LIVE | WARPING | RULES, 25: SHIPPED | WARPING}
    for name, drive, ways in (("CARLA", carla, {10: every[10]}), ("CamVid", drives[CLIP], every)):
        folder = work / "key_frames" / name
        clip = Clip([*zip(drive.frames, drive.labels, strict=True)], model, teach, folder / "logits", merged)
        report([clip], BASELINES, ways, PHASES, folder)


def _davis(root: Path, result: Path, work: Path) -> None:
    (model, teach), folder, clips = _loaded(result), work / "key_frames" / "DAVIS", []
    for images in sorted((root / "images").iterdir()):
        files = [(file, root / "labels" / images.name / f"{file.stem}.png") for file in sorted(images.iterdir())]
        clips.append(Clip(files[:DAVIS_FRAMES], model, teach, folder / images.name))
    students = {name: way for name, way in BASELINES.items() if way is not teacher_alone}
    report(clips, students, {10: SHIPPED}, 2, folder)


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument(
        "--davis",
        type=Path,
        nargs=2,
        metavar=("PATH", "RESULT"),
        help="also score clips in PATH/images/*/ and PATH/labels/*/ with a result of adapt that has their classes",
    )
    options = parser.parse_args(words)
    work = options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    _streets(options, work)
    if options.davis:
        _davis(options.davis[0], options.davis[1], work)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
