"""`crossfade adapt`: adapt a model to your own videos, or make one from class names, without labels."""

import argparse
from shlex import quote
from typing import TYPE_CHECKING

from crossfade.cli.options import (
    a_path,
    above_zero,
    add_budget,
    add_model_options,
    add_runtime,
    at_least,
    columns,
    model_options,
    one_of,
    runtime_of,
)
from crossfade.pipeline.config.students import STUDENTS

if TYPE_CHECKING:
    from crossfade.pipeline.adaptation.deliver import Adapted


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade adapt`."""
    parser.add_argument("videos", nargs="+", metavar="VIDEO", help="video files, or folders of videos or frames")
    parser.add_argument(
        "--out", type=a_path, required=True, metavar="DIR", help="the model folder to write, which is a project too"
    )
    parser.add_argument(
        "--model",
        help="the source model; default: street-lite0, none with --classes, trained on --source if that is given",
    )
    add_model_options(parser, "the classes to learn (fish 'weed = dandelion, thistle'), or those of --model")
    parser.add_argument(
        "--student",
        type=one_of(*STUDENTS),
        help="dinov2-tuned (default with --source), dinov2-small (with --classes) or lite0",
    )
    parser.add_argument(
        "--minutes",
        type=above_zero,
        default=3.0,
        help="scales the steps by MINUTES / 3, and is no time limit; default: 3",
    )
    parser.add_argument("--steps", type=at_least(1), help="the steps of each training, in place of --minutes")
    add_budget(parser, "that of the last adaptation in --out, or of this machine")
    parser.add_argument(
        "--teacher", help="writes the pseudo-labels: dinov2-small, dinov2-base, dinov2-large, or a model"
    )
    parser.add_argument(
        "--source",
        action="append",
        metavar="DIR",
        help="your labeled source images (repeat it for more), rendered-streets, or none",
    )
    parser.add_argument(
        "--labels",
        type=a_path,
        action="append",
        metavar="PATH",
        help="label images or an export for some frames; they join the earlier ones, which none drops",
    )
    parser.add_argument(
        "--test", type=a_path, metavar="DIR", help="labeled images or clips that are only scored, or none"
    )
    parser.add_argument("--table", help="the label mapping: a class list or a built-in name; default: the model's ids")
    parser.add_argument(
        "--flip", action=argparse.BooleanOptionalAction, help="mirror frames; default: unless classes are left or right"
    )
    parser.add_argument(
        "--distill", action=argparse.BooleanOptionalAction, help="also train a small, fast network on the model's masks"
    )
    parser.add_argument(
        "--memory", action=argparse.BooleanOptionalAction, help="also train a memory: faster on video, less accurate"
    )
    parser.add_argument("--seed", type=at_least(0), default=0, help="the random seed; default: 0")
    parser.add_argument("--force", action="store_true", help="keep the adapted model even if it seems worse")
    add_runtime(parser)


def main(options: argparse.Namespace) -> int:
    """Adapt, write the model folder and a page about it, and print which model it holds, why, and what changed."""
    from crossfade.pipeline.adaptation.adapt import adapt_footage

    result = adapt_footage(
        options.videos,
        options.out,
        options.minutes,
        options.seed,
        runtime_of(options),
        options.workers,
        options.force,
        options.model,
        model_options=model_options(options),
        steps=options.steps,
        teacher=options.teacher,
        source=options.source,
        labels=options.labels,
        table=options.table,
        student=options.student,
        budget=options.budget,
        flip=options.flip,
        distill=options.distill,
        memory=options.memory,
        test=options.test,
    )
    print_result(result)
    return 0


def print_result(result: "Adapted") -> None:
    """Print how the adapted model compares, which model the folder holds, and what to do next."""
    from crossfade.core.yaml_files import FILE
    from crossfade.labels.matches import counted
    from crossfade.pipeline.adaptation.layout import model_folder
    from crossfade.pipeline.adaptation.report import Report

    report = Report.read(result.model)
    findings = report.findings
    for line in columns([("percent", *findings.header), *findings.rows()]):
        print(f"  {line}")
    print(f"The report explains each row, and has each class's area in {counted(findings.frames, 'held-out frame')}.")
    for sentence in findings.warnings(result.model):
        print(sentence)
    if result.tradeoff is not None:
        print(*result.tradeoff.sentences(), sep="\n")
    print(f"model:         {result.model}")
    if result.distilled is not None:
        print(f"the fast one:  {result.distilled}")
    if result.memory is not None:
        print(f"with a memory: {result.memory}")
    if (previous := model_folder(result.model, "previous")).is_dir():
        print(f"the last one:  {previous}")
    print(f"report:        {result.page}")
    print(f"settings:      {result.model / FILE}")
    print(f"correct it:    crossfade review {quote(str(result.model))}")
    print(f"label frames:  crossfade pick {quote(str(result.model))} --frames 4 --out picked   (then adapt --labels)")
    print(f"use it:        crossfade predict VIDEO --model {quote(str(result.model))} --out overlay.mp4")
    print("", *(sentence.replace("`", "") for sentence in report.scored), result.summary, sep="\n")
