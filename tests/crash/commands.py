"""`adapt`, `review` and `pick` as operations on a folder that holds a finished adaptation, and what is found there."""

import io
import shutil
from argparse import ArgumentParser
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

from helpers.quick_adaptation import adapt, pan, write_model, write_video

from crossfade.cli import review as review_command
from crossfade.core.files import sha256
from crossfade.core.results import checksums, recover
from crossfade.pipeline.adaptation.pick import write_picked
from crossfade.pipeline.adaptation.report import Report
from crossfade.pipeline.named_models import model_folder


def prepare(folder: Path) -> None:
    """Adapt to one of two videos."""
    write_model(folder / "start")
    write_video(folder / "drive.mp4", pan(0, 8))
    write_video(folder / "night.mp4", pan(1, 8))
    adapt(folder)
    (folder / "empty").mkdir()


def review(folder: Path, *words: str) -> None:
    review_command.add_arguments(parser := ArgumentParser())
    assert review_command.main(parser.parse_args([str(folder / "adapted"), *words])) == 0


def quietly(command):
    """Make a command an operation. It prints nothing, because progress bars would vary the number of its writes."""

    def work(folder: Path, version: int = 2) -> None:
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            command(folder)

    return work


COMMANDS = {
    "adapt": quietly(lambda folder: adapt(folder, "night.mp4")),
    "keep": quietly(lambda folder: review(folder, "--keep", "source")),
    "pick": quietly(lambda folder: write_picked(folder / "adapted", 2, folder / "picked", "cpu")),
    "pick_into_folder": quietly(lambda folder: write_picked(folder / "adapted", 2, folder / "empty", "cpu")),
}


def result_in(folder: Path) -> dict:
    """What the next commands find in a copy of the folder, so that they leave the folder itself as it is."""
    copy = folder.with_name("copy")
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(folder, copy, ignore=shutil.ignore_patterns("artifacts", ".dvc", ".git", "start"))
    out = model_folder(copy / "adapted")
    report = Report.read(out)
    assert sha256(out / "model.safetensors") == sha256(out / "models" / report.kept / "model.safetensors")
    names = ("model.json", "model.safetensors", "models/teacher/model.safetensors", "index.html", "before_after.mp4")
    recover(copy / "empty")
    return {
        "report": report.model_dump(exclude={"checksums"}),
        "files": [sha256(out / name) for name in names],
        "picked": [checksums(copy / name) for name in ("picked", "empty")],
    }
