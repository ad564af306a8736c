"""Estimate how the distilled model does on a video that it has not seen.

The delivered model learns from all footage, so a shorter training of the same recipe leaves some videos out.
"""

import math
from collections.abc import Collection, Mapping, Set
from dataclasses import replace

import numpy as np

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain
from crossfade.evaluation.changes import MIN_CLASS_SHARE
from crossfade.evaluation.tradeoff import agreement_of
from crossfade.inference.together import segment_places
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.adaptation.config import updated
from crossfade.pipeline.adaptation.footage import video_number
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import method_and_domains
from crossfade.teachers.select import labeled_frames
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains, WithFewLabels
from crossfade.training.trainer import Trainer

SHARE_OF_STEPS, SHARE_OF_VIDEOS = 0.25, 0.25
"""What the trial has of the full training's steps, and what it lacks of its videos. The later steps fit the known
scenes better, and hardly change the agreement in others."""
FRAMES = 24
"""The most frames that are compared, of the videos with and without training."""


def filmed(footage: Domain) -> set[int]:
    """Return the numbers of the videos, without those of photos."""
    return {video_number(clip) for clip in footage.videos if len(clip.frames) > 1}


def videos_to_leave_out(shown: Mapping[int, Set[int]]) -> tuple[list[int], set[int]]:
    """Given each video's classes, choose those that share most with the rest; also return the shared classes.

    Only a class that the other videos show can be learned. Without two of these, there is nothing to tell apart, and no
    video is chosen. Among equals, the last ones are.
    """

    def shared(videos: Collection[int]) -> set[int]:
        own = {k for video in videos for k in shown[video]}
        return own & {k for video in shown.keys() - videos for k in shown[video]}

    ranked = sorted(shown, key=lambda video: (len(shared([video])), video), reverse=True)
    chosen = sorted(ranked[: math.ceil(SHARE_OF_VIDEOS * len(ranked))])
    return (chosen, classes) if len(classes := shared(chosen)) > 1 else ([], set())


def try_without_videos(run: Run, runtime: Runtime) -> tuple[list[int], dict[str, tuple[float, float]]]:
    """Train briefly without some videos; return their numbers, and the `agreement` of `Unseen`.

    The full run reuses the teacher's masks.
    """
    assert run.start is not None
    steps = max(1, round(SHARE_OF_STEPS * run.training.steps))
    trainer = Trainer(updated(run.training, steps=steps), replace(runtime, title="trial with videos left out"))
    method, domains = method_and_domains(run, trainer)
    taught = domains.target
    videos, classes = videos_to_leave_out(_classes_by_video(taught))
    if not videos:
        return [], {}
    others = _of_videos(taught, {*map(video_number, taught.videos)} - {*videos})
    # Labeled frames may be of the videos that are left out.
    source = domains.source.source if isinstance(domains.source, WithFewLabels) else domains.source
    trainer.fit(method, Domains(source if run.pair.source else others, others, domains.class_pixels), run.seed)

    model = replace(run.start, network=method.deployed(), size=taught.size, classes=run.pair.classes)
    known, new = (_agreement(model, each, runtime.device) for each in (others, _of_videos(taught, videos)))
    both = {name: (known[name], new[name]) for k, name in enumerate(model.classes) if k in classes}
    compared = {name: (one, other) for name, (one, other) in both.items() if one is not None and other is not None}
    return videos, compared


def _of_videos(footage: Domain, videos: Collection[int]) -> Domain:
    clips = tuple(clip for clip in footage.videos if video_number(clip) in videos)
    return replace(footage, manifest=replace(footage.manifest, videos=clips))


def _agreement(model: Model, taught: Domain, device: str | None) -> dict[str, float | None]:
    places = spread_evenly(labeled_frames(taught), FRAMES)
    (found,) = segment_places([model], taught, places, device)
    return agreement_of(found, np.stack([taught.label_of(*place) for place in places]), model.classes)


def _classes_by_video(taught: Domain) -> dict[int, set[int]]:
    videos, shown, count = filmed(taught), dict[int, set[int]](), len(taught.label_space.classes)
    for clip, k in labeled_frames(taught):
        if (video := video_number(clip)) in videos:
            mask = taught.label_of(clip, k)
            shares = np.bincount(mask.ravel(), minlength=count)[:count] / mask.size
            shown.setdefault(video, set()).update(np.flatnonzero(shares >= MIN_CLASS_SHARE).tolist())
    return shown
