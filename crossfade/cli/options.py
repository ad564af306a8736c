"""The options that several commands share, and the argparse types of their values."""

import argparse
import os
import re
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, overload

from crossfade.core.cores import MAX_LOADERS, available_cores
from crossfade.core.errors import unknown_name
from crossfade.core.files import expanded
from crossfade.pipeline.config.students import BUDGETS

if TYPE_CHECKING:
    from crossfade.models.checkpoint_io import Model
    from crossfade.training.config import Runtime


def at_least(least: int) -> Callable[[str], int]:
    """Make an argparse type for whole numbers from `least` on that fit into 64 bits."""

    def number(text: str) -> int:
        if not re.fullmatch(r"[0-9]{1,18}", text) or int(text) < least:
            raise argparse.ArgumentTypeError(
                f"'{text}' is not a whole number of at least {least} with at most 18 digits"
            )
        return int(text)

    return number


class Single(argparse.Action):
    """Store the value of an option that names data, and warn if that drops an earlier one."""

    def __call__(
        self,
        parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: object,
        option_string: str | None = None,
    ) -> None:
        """See `argparse.Action`."""
        if (earlier := getattr(namespace, self.dest)) not in (None, values):
            print(
                f"warning: {option_string} takes one path, so {earlier} is left out: to use both, "
                "give a folder that holds them",
                file=sys.stderr,
            )
        setattr(namespace, self.dest, values)


def a_path(text: str) -> Path:
    """Parse a path, and expand a leading `~` to the home folder."""
    return expanded(text)


def above_zero(text: str) -> float:
    """Parse a finite number above 0."""
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value < float("inf"):
        raise argparse.ArgumentTypeError(f"'{text}' is not a number above 0")
    return value


def a_time(text: str) -> float:
    """Parse seconds, as "90", "90s", "1:30" or "0:01:30"."""
    if not re.fullmatch(r"([0-9]{1,9}:){0,2}[0-9]{1,9}(\.[0-9]+)?s?", text):
        raise argparse.ArgumentTypeError(f"'{text}' is not a time: give seconds such as 90, or 1:30")
    return float(sum(60**k * float(part) for k, part in enumerate(reversed(text.removesuffix("s").split(":")))))


def one_of(*values: str) -> Callable[[str], str]:
    """Make an argparse type for one of the given words; its errors suggest the nearest one."""

    def value(text: str) -> str:
        if text not in values:
            raise unknown_name("value", text, values)
        return text

    return value


def add_device(parser: argparse.ArgumentParser) -> None:
    """Add --device."""
    default = os.environ.get("CROSSFADE_DEVICE")
    parser.add_argument("--device", default=default, help="cpu, cuda, cuda:1; default: a GPU if any")


def add_steady(parser: argparse.ArgumentParser) -> None:
    """Add --steady and --no-steady; without either, `steady` is None."""
    line = "temporal smoothing; default: as the model"
    parser.add_argument("--steady", action="store_true", default=None, help=line)
    parser.add_argument("--no-steady", dest="steady", action="store_false", default=None, help="no temporal smoothing")


def add_no_memory(parser: argparse.ArgumentParser) -> None:
    """Add --no-memory and --interval; `read_models` applies them."""
    parser.add_argument("--no-memory", action="store_true", help="read every frame in full")
    parser.add_argument("--interval", type=at_least(1), metavar="N", help="read every N-th frame in full")


def add_model_options(
    parser: argparse.ArgumentParser, classes: str = "the names of your model's classes, in order"
) -> None:
    """Add the options that override a model's detected preprocessing and classes; `read_models` applies them."""
    parser.add_argument(
        "--size", type=at_least(8), nargs=2, metavar=("H", "W"), help="resize frames to this input size"
    )
    parser.add_argument(
        "--mean", type=float, nargs="+", metavar="M", help="your model's normalization mean, for colors in 0..1"
    )
    parser.add_argument(
        "--std", type=float, nargs="+", metavar="S", help="its standard deviation; each takes 1 or 3 numbers"
    )
    parser.add_argument("--bgr", action="store_true", default=None, help="your model expects BGR input, like OpenCV")
    parser.add_argument("--classes", nargs="+", metavar="NAME", help=classes)


def model_options(options: argparse.Namespace) -> dict[str, Any]:
    """Collect the options of `add_model_options` that were given, as arguments of `load_named_model`."""
    given = {name: getattr(options, name, None) for name in ("size", "mean", "std", "bgr", "classes")}
    return {name: value for name, value in given.items() if value is not None}


@overload
def read_models(options: argparse.Namespace, *names: str) -> "list[Model]": ...


@overload
def read_models(options: argparse.Namespace, *names: str | None) -> "list[Model | None]": ...


def read_models(options: argparse.Namespace, *names: str | None) -> "list[Model] | list[Model | None]":
    """Load the models of a command, and print the detected settings of each; None is returned for a name that is None.

    The options of `add_model_options` apply to the first model, and to the other models only for settings that could
    not be detected.
    """
    from crossfade.models.settings_summary import origins_of, understood
    from crossfade.pipeline.named_models import load_named_model, own_source
    from crossfade.pipeline.workspace import Workspace

    given, models = model_options(options), list["Model | None"]()
    for place, name in enumerate(names):
        if name is None:
            models.append(None)
            continue
        if place > 0:
            model = load_named_model(name)
            assumed = {fact for fact, origin in origins_of(model).items() if origin.assumed}
            assumed |= {"bgr"} if "mean" in assumed else set()
            if own_source(name, Workspace()) and assumed & given.keys():
                model = load_named_model(name, **{fact: given[fact] for fact in assumed & given.keys()})
        else:
            model = load_named_model(name, **given)
        print(understood(model, name), flush=True)
        if place == 0 or model.network.memory is not None:
            model = model.with_interval(vars(options).get("interval"))
        models.append(model.without_memory() if vars(options).get("no_memory") else model)
    return models


def read_model_folders(options: argparse.Namespace, copies: Path, *names: str) -> list[Path]:
    """Load the models called `names`, print their detected settings, and return a model folder for each.

    Models of other libraries are converted into folders below `copies`.
    """
    from crossfade.models.third_party import write_start
    from crossfade.pipeline.named_models import model_folder

    folders = []
    for place, (name, model) in enumerate(zip(names, read_models(options, *names), strict=True)):
        if "origins" in model.description:
            write_start(copies / f"model-{place}", model)
            folders.append(copies / f"model-{place}")
        else:
            folders.append(model_folder(name))
    return folders


def add_runtime(parser: argparse.ArgumentParser) -> None:
    """Add the training options that do not affect the trained model, such as the device and the number of workers."""
    add_device(parser)
    workers = os.environ.get("CROSSFADE_WORKERS", str(available_cores()))  # checked like a typed value
    parser.add_argument("--workers", type=at_least(0), default=workers, help="processes that read or render data")


def add_budget(parser: argparse._ActionsContainer, default: str) -> None:
    """Declare `--budget`, whose `default` is described in words."""
    parser.add_argument("--budget", type=one_of(*BUDGETS), help=f"laptop or gpu; default: {default}")


def runtime_of(options: argparse.Namespace) -> "Runtime":
    """Build a training's `Runtime`. On a CPU no threads decode ahead, because the training needs all cores.

    On GPUs, the workers are divided among the training processes on this machine, and between the source and the
    target, each of which gets at most `MAX_LOADERS`.
    """
    from crossfade.core.device import choose_device
    from crossfade.training.config import Runtime

    if choose_device(options.device).type == "cpu" or options.workers == 0:
        return Runtime(device=options.device)
    share = 2 * int(os.environ.get("LOCAL_WORLD_SIZE", "1"))
    return Runtime(device=options.device, workers=min(MAX_LOADERS, max(1, options.workers // share)))


def columns(rows: Sequence[Sequence[str]]) -> list[str]:
    """Format rows as lines with aligned columns."""
    widths = [max(len(row[k]) for row in rows) for k in range(len(rows[0]))]
    return ["  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in rows]
