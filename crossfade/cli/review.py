"""`crossfade review`: name the classes of a few points in a browser, to judge a model or to teach it."""

import argparse
import os
import platform
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.cli.options import a_path, add_device, add_model_options, at_least, one_of, read_models
from crossfade.core.errors import UserError
from crossfade.core.files import expanded

if TYPE_CHECKING:
    from crossfade.review.predictions import Predictions
    from crossfade.review.session import Review
    from crossfade.review.web import PageServer

DEFAULT_FRAMES, MAX_FRAMES = 24, 200
FRAME_RATE = 12.0
"""The frames per second at which the videos named on the command line are read."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade review`."""
    parser.add_argument("model", metavar="MODEL", help="a result of crossfade adapt, or any model")
    parser.add_argument("videos", nargs="*", metavar="VIDEO", help="default: the frames that adapt held out")
    parser.add_argument(
        "--beside", metavar="MODEL", help="the model to compare with; default: the source model, else the teacher"
    )
    parser.add_argument(
        "--out", type=a_path, metavar="DIR", help="the review's folder, with VIDEO or --beside; default: review"
    )
    parser.add_argument("--frames", type=at_least(1), help=f"how many frames of the videos; default: {DEFAULT_FRAMES}")
    parser.add_argument(
        "--keep", type=one_of("adapted", "source"), help="keep the adapted or the source model, without a review"
    )
    parser.add_argument(
        "--teach", action="store_true", help="correct the teacher by clicks, then train the model again"
    )
    parser.add_argument("--port", type=at_least(0), default=0, help="default: any free port")
    add_model_options(parser)
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Serve the review page until the user finishes or presses Ctrl-C, then report which model the answers favor."""
    from crossfade.pipeline.adaptation.result import is_result, keep_model, open_review, take_review
    from crossfade.review.pictures import read_pictures
    from crossfade.review.server import ReviewServer
    from crossfade.review.session import Review
    from crossfade.teachers.answers.file import describe_left_out

    folder, is_own = expanded(options.model), not options.videos and options.beside is None
    _check(options, is_result(folder), is_own)
    if options.teach:
        return _teach(folder, options)
    if options.keep is not None:
        print(keep_model(folder, options.keep).summary)
        return 0
    if is_own:
        review = open_review(folder)
    else:
        out = options.out or Path("review")
        review = Review(_predict(options, folder if is_result(folder) else None, out), out)
    if left_out := review.left_out():
        print(describe_left_out(left_out, "not counted"))
    if not review.points:
        print("The two models predict the same on all reviewed frames, so there is nothing to ask.")
        return 0
    review.answers()  # a mistake in the file is reported here, and not in the browser
    _serve(ReviewServer(review, read_pictures(review.predictions, review.file.parent), options.port))
    _conclude(review)
    if is_own:
        print(f"kept:          the {take_review(folder, review).kept} model, in {folder}")
        print(f"report:        {folder / 'index.html'}")
    return 0


def _check(options: argparse.Namespace, is_result: bool, is_own: bool) -> None:
    """Raise a UserError for options that cannot be combined.

    `is_result` says that MODEL is an output folder of `crossfade adapt`. `is_own` says that neither videos nor
    `--beside` were given, so that the two models of that adaptation are compared.
    """
    if options.teach and not (is_result and is_own and options.keep is None):
        raise UserError(
            "--teach corrects a finished result of crossfade adapt on the footage that it was adapted to: give its "
            "folder alone, as in crossfade review adapted --teach"
        )
    if not is_result and not (options.videos and options.beside):
        raise UserError(
            f"{options.model} is not a finished result of this version's crossfade adapt: run that command, or name "
            "the videos and the model to compare with, as in crossfade review MODEL VIDEO --beside MODEL"
        )
    if options.keep is not None and not is_own:
        raise UserError("--keep chooses between the two models of an adaptation: leave out the videos and --beside")
    if options.out is not None and is_own:
        raise UserError(f"the review of an adaptation is saved in {options.model} itself: leave out --out")
    if options.frames is not None and not options.videos:
        raise UserError("--frames counts frames of the videos that you name: name some, or leave it out")
    if (options.frames or DEFAULT_FRAMES) > MAX_FRAMES:
        raise UserError(f"--frames is {options.frames}, and at most {MAX_FRAMES} frames can be reviewed")


def _predict(options: argparse.Namespace, result: Path | None, out: Path) -> "Predictions":
    """Segment the frames to review with both models, and store the predictions in the folder `out`.

    `result` is the folder MODEL if it is an output of `crossfade adapt`, and otherwise None.
    """
    from crossfade.datasets.footage.files import open_videos
    from crossfade.media.folders import is_hidden
    from crossfade.media.video.moments import spread_moments
    from crossfade.pipeline.adaptation.result import compared_folders, is_result
    from crossfade.review.pictures import present_moments
    from crossfade.review.predictions import PREDICTIONS, Predictions, predict_both
    from crossfade.review.session import continued

    is_review = not is_result(out) and (out / PREDICTIONS).is_file()
    if out.exists() and not is_review and (not out.is_dir() or not all(is_hidden(p.name) for p in out.iterdir())):
        raise UserError(f"{out} exists and is not the folder of an earlier review: choose a new --out")
    if options.videos:
        videos, left_out = open_videos(options.videos)
        for sentence in left_out:
            print(sentence)
        moments, rate = spread_moments([*videos.items()], options.frames or DEFAULT_FRAMES, FRAME_RATE), FRAME_RATE
    else:
        assert result is not None
        held_out = Predictions.load(result / PREDICTIONS)
        moments, rate = present_moments(held_out, result), held_out.rate
    names = options.model, options.beside
    if result is not None and options.beside is None:
        adapted, other = compared_folders(result)
        names = str(adapted), str(other)
    model, baseline = read_models(options, *names)
    predictions = continued(predict_both(names, (model, baseline), moments, rate, options.device), out)
    predictions.save(out / PREDICTIONS)
    return predictions


def _teach(folder: Path, options: argparse.Namespace) -> int:
    """Serve a lesson for the teacher of a result, and adapt again if the user finishes it."""
    from crossfade.cli.adapt import print_result
    from crossfade.core.cores import available_cores
    from crossfade.pipeline.adaptation.arguments import recorded_arguments
    from crossfade.pipeline.adaptation.footage import present_videos
    from crossfade.pipeline.adaptation.teaching import adapt_again, has_learned, open_lesson
    from crossfade.review.lesson_server import LessonServer
    from crossfade.training.config import Runtime

    # All that the new training needs is checked before the first click.
    lesson, videos, arguments = open_lesson(folder, options.device), present_videos(folder), recorded_arguments(folder)
    repeat = "repeat the command or the call of crossfade.adapt that made this folder"
    if arguments is None:
        print(f"The arguments of this adaptation are not recorded. To train on your answers afterwards, {repeat}.")
    for sentence in lesson.taught().located.sentences:
        print(sentence)
    _serve(server := LessonServer(lesson, options.port))
    print(f"answers:       {len(lesson.taught().own)}, in {lesson.file}")
    if has_learned(folder, lesson):
        print("There is nothing new to learn, so the model stays as it is.")
    elif arguments is None:
        print(f"To train on them, {repeat}.")
    elif not server.finished:
        print("To train on them, run this command again and press Finish.")
    else:
        print_result(adapt_again(folder, videos, arguments, Runtime(device=options.device), available_cores()))
    return 0


def _serve(server: "PageServer") -> None:
    from crossfade.review.browser import opened_in_browser
    from crossfade.review.web import HOST

    with server, ExitStack() as stack, suppress(KeyboardInterrupt):
        print(f"open:          {server.address}")
        if "SSH_CONNECTION" in os.environ or "SLURM_JOB_ID" in os.environ:
            tunnel = f"ssh -N -L {server.server_port}:{HOST}:{server.server_port} {platform.node()}"
            print(f"but first, on your own computer: {tunnel}")
        elif sys.platform != "linux" or "DISPLAY" in os.environ or "WAYLAND_DISPLAY" in os.environ:
            stack.enter_context(opened_in_browser(server.address))
            print("If the browser shows no review, copy that address into it.")
        print("Press Finish on the page, or Ctrl-C here. Every answer is saved at once.", flush=True)
        server.serve_forever(poll_interval=0.1)


def _conclude(review: "Review") -> None:
    """Print the estimated difference between the two reviewed models, and record it in MLflow."""
    from crossfade.review.estimate import MIN_ANSWERS
    from crossfade.training.tracking.reviews import record_review

    (model, baseline), frames = review.predictions.models, len(review.predictions.moments)
    if (estimate := review.estimate()) is None:
        print(f"An estimate needs {MIN_ANSWERS} answers with a class: the same command continues this review.")
    else:
        print(estimate.sentence(model.name, baseline.name))
        print("The margin is that of an approximate 90 % interval, for the reviewed frames only.")
        if (seconds := review.predictions.short_span) is not None:
            print(
                f"They lie within {seconds:.1f} s of one video. To check other scenes, give the review another video."
            )
    print(f"answers:       {len(review.answers())} on {frames} frames, in {review.file}")
    if estimate is not None:
        title, fingerprints = f"{model.name} beside {baseline.name}", (model.fingerprint, baseline.fingerprint)
        if record_review(title, fingerprints, vars(estimate), review.file):
            print("MLflow:        recorded in the experiment 'reviews'")
