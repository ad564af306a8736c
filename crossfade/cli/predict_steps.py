"""`crossfade predict` in steps that several machines can share, for the flow `predict`.

`plan` checks the command's arguments, and lists the unfinished inputs in a folder. `segment` does one of these, on any
machine. `finish` writes the files about all of them. The command is ``python -m crossfade.cli.predict_steps STEP
FOLDER …``.
"""

import hashlib
import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Any

from crossfade.cli.command import run
from crossfade.cli.main import verb_parser
from crossfade.cli.predict import print_summary, request_of
from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, read_json, write_json
from crossfade.inference.inputs import Input, open_inputs
from crossfade.inference.predict import Jobs
from crossfade.inference.request import Request
from crossfade.training.tracking.registry import MODEL_URI_PREFIXES, download_model

PLAN = "plan.json"


def plan(folder: Path, *words: str) -> None:
    """Write the arguments, and {key: input} of what is left to do; the file `key.done` will say that it is done."""
    model = verb_parser("predict").parse_intermixed_args(words).model
    if model.startswith(MODEL_URI_PREFIXES):  # an alias may move while the flow runs, and nodes may not reach MLflow
        with atomic_folder(folder / "model") as copy:
            shutil.copytree(download_model(model), copy, dirs_exist_ok=True)
        model = str(folder / "model")
    request = _request({"words": words, "model": model})
    if isinstance(request.video, str) or request.whole_overlay is not None:
        raise UserError("the flow takes recordings, each by itself: give files or folders, and --overlays for --out")
    jobs = Jobs(request)
    with jobs.checked() as inputs:
        jobs.clear()
        pending = {
            hashlib.sha256(os.fsencode(each.name)).hexdigest()[:8]: each for each in filter(jobs.is_pending, inputs)
        }
    for key in pending:
        (folder / f"{key}.done").unlink(missing_ok=True)
    listed = {key: asdict(each) | {"path": str(each.path)} for key, each in pending.items()}
    write_json(folder / PLAN, {"words": words, "model": model, "inputs": listed, "count": len(inputs)})


def segment(folder: Path, key: str) -> None:
    """Segment one input of the plan."""
    planned = read_json(folder / PLAN)
    request, entry = _request(planned), planned["inputs"][key]
    jobs, source = Jobs(request), Input(**entry | {"path": Path(entry["path"])})
    jobs.run(open_inputs([source], request.selection, request.rate), progress=False)
    if jobs.damaged:
        raise UserError(jobs.damaged[0])
    print_summary(request, jobs.summary())
    (folder / f"{key}.done").touch()


def finish(folder: Path) -> None:
    """Write the table, the class list and the annotations of all finished inputs."""
    request = _request(read_json(folder / PLAN))
    jobs = Jobs(request)
    with jobs.checked() as inputs:
        print_summary(request, jobs.summary(jobs.summarize(inputs)))


def _request(planned: dict[str, Any]) -> Request:
    options = verb_parser("predict").parse_intermixed_args(planned["words"])
    options.model = planned["model"]
    return request_of(options)


def main() -> None:
    """Run the step that the command line names."""
    steps: dict[str, Callable[..., None]] = {"plan": plan, "segment": segment, "finish": finish}
    step, folder, *more = sys.argv[1:]
    steps[step](Path(folder), *more)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
