"""`crossfade review`: correct the teacher of a result by clicks in a browser, or choose which model it holds."""

import argparse
import os
import platform
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.cli.options import a_path, add_device, at_least, one_of
from crossfade.core.errors import UserError

if TYPE_CHECKING:
    from crossfade.review.web import PageServer


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade review`."""
    parser.add_argument("result", type=a_path, metavar="RESULT", help="the folder that crossfade adapt wrote")
    what = parser.add_mutually_exclusive_group()
    what.add_argument(
        "--teach", action="store_true", help="correct the teacher by clicks, then train the model again; the default"
    )
    what.add_argument(
        "--keep", type=one_of("adapted", "source"), help="put the adapted or the source model in use, without a page"
    )
    parser.add_argument("--port", type=at_least(0), default=0, help="default: any free port")
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Put one of the two models of a result in use, or else serve a lesson for its teacher."""
    from crossfade.pipeline.adaptation.result import is_result, keep_model

    if not is_result(options.result):
        raise UserError(f"{options.result} is not a finished result of crossfade adapt: give the --out of that command")
    if options.keep is None:
        _teach(options.result, options)
    else:
        print(keep_model(options.result, options.keep).summary)
    return 0


def _teach(folder: Path, options: argparse.Namespace) -> None:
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
            print("If the browser shows no page, copy that address into it.")
        print("Press Finish on the page, or Ctrl-C here. Every answer is saved at once.", flush=True)
        server.serve_forever(poll_interval=0.1)
