"""What a user has without adapting: the bundled street models, SigLIP 2 on every frame, and a head on the source alone.

    python -m benchmarks.baselines --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

They are scored on the frames of `benchmarks.adapt` and `benchmarks.domains`, whose `--work` this can share.
"""

import argparse
import os
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

import crossfade as cf
from benchmarks import domains, drives
from benchmarks.adapt import kept
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from crossfade.cli.command import run
from crossfade.config.students import FROZEN
from crossfade.data.dataset import Domain, Place
from crossfade.data.images import image_size
from crossfade.data.label_space import OWN
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.frozen.features import VARIABLE
from crossfade.labels.classes.class_list import typed_classes
from crossfade.methods.frozen_head import BATCH, FrozenHeadConfig
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.encoded import EncodedNetwork, build_network
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.head import HeadConfig, supervise
from crossfade.teachers.names.reading import NameReader
from crossfade.teachers.rules import Rules
from crossfade.teachers.select import varied_frames

STREETS, STREET_MODELS = "streets", ("street-lite0", "street-dinov2", "street-dinov2-base")


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=[STREETS, *domains.CASES], default=[STREETS, *domains.CASES])
    options = parser.parse_args(words)
    sets, work, rows = find_sets(options), options.work.absolute(), []
    os.environ.setdefault(VARIABLE, str(work / "features"))
    if STREETS in options.cases:
        _print_streets(options)
    for name in (name for name in options.cases if name != STREETS):
        case = domains.CASES[name]
        scored = sets[case.target].second_half
        found = [kept(work / f"siglip-{name}.json", partial(_names_alone, scored, work))]
        if case.source is not None:
            source = sets[case.source].as_source(work / "sources" / case.source)
            found.append(kept(work / f"source-{name}.json", partial(_source_alone, source, scored, work)))
        rows.append([name, *(f"{each['miou']:.1f}" for each in found), ""][:3])
    drives.print_table(["set", "SigLIP 2 on every frame", "the source alone"], rows)
    return 0


def _print_streets(options: argparse.Namespace) -> None:
    found, rows = {name: drive for name, drive in drives.find_drives(options).items() if name != drives.CLIP}, []
    for name in STREET_MODELS:
        scores = kept(
            options.work / f"{name}.json", partial(drives.scores, drives.as_teacher(cf.load_model(name)), found)
        )
        rows.append([name, *(f"{scores[drive]['miou']:.1f}" for drive in found)])
    drives.print_table(["model", *found], rows)


def _network(frames: LabeledSet, work: Path) -> tuple[EncodedNetwork, TeacherContext]:
    """DINOv2-small with a new head, in float32 as a student runs it."""
    count = len(frames.classes)
    context = TeacherContext(typed_classes(frames.classes).label_space(OWN), Path(), work, torch.device("cpu"))
    torch.manual_seed(0)
    built = build_network(FROZEN, True, [()] * count, 0, range(count), None)
    return EncodedNetwork(*built, FoundationOptions().size, "fp32", context), context


class _Reading:
    """The teacher's reading of names in windows, which DINOv2's features sharpen, on each frame by itself."""

    def __init__(self, reader: NameReader) -> None:
        self._reader = reader

    def predict(self, domain: Domain, place: Place) -> Tensor:
        return self._reader.probabilities(self._reader.in_windows(domain, [place], "frame"))[0]


def _names_alone(scored: LabeledSet, work: Path) -> dict[str, Any]:
    network, context = _network(scored, work)
    reader = NameReader("siglip2-base", Path(), context.label_space, network, Rules())
    return domains.score(_Reading(reader), scored, context.label_space)


def _source_alone(source: Path, scored: LabeledSet, work: Path) -> dict[str, Any]:
    """Train the student's head with its own settings, on the source and nothing else."""
    (network, context), student = _network(scored, work), FrozenHeadConfig()
    pairs = zip(*(sorted((source / part).iterdir()) for part in ("images", "labels")), strict=True)
    videos = tuple(Video(a.stem, "train", image_size(a), (Frame(str(a), str(b), 0.0),)) for a, b in pairs)
    domain = Domain(Manifest("source", OWN, Path(), videos), None, context.label_space, videos[0].size, ("train",))
    patches = network.patches(domain, varied_frames(domain, student.source_frames), "source")
    head = HeadConfig(source_steps=student.steps, batch=BATCH, lr=student.lr, class_balance=student.class_power)
    supervise(network.frame, [patches], head, True, lambda values, step: None)
    return domains.score(FoundationTeacher(network), scored, context.label_space)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
