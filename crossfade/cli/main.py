"""The `crossfade` command: picks the module of a verb, parses its options, and reports errors in one sentence."""

import argparse
import importlib
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, NoReturn, final

from crossfade.cli import command
from crossfade.core.errors import UserError, unknown_name


@dataclass(frozen=True)
class Verb:
    """One verb of the command line.

    Its module of this package has `add_arguments(parser)` and `main(options)`, which returns the exit status, and
    imports whatever takes long to load inside these functions.
    """

    summary: str
    example: str


VERBS = {
    "adapt": Verb("adapt a model to your own videos, which need no labels", "adapt drive.mp4 --out adapted"),
    "review": Verb("correct a model by clicks, or choose which one a result holds", "review adapted"),
    "predict": Verb(
        "segment a video and write it with a color overlay", "predict drive.mp4 --model adapted --out overlay.mp4"
    ),
    "pick": Verb(
        "pick the frames that are most worth labeling, for CVAT or Label Studio", "pick adapted --frames 4 --out picked"
    ),
    "models": Verb("list the models that --model accepts, and the available architectures", "models"),
    "init": Verb("create a project, the folder in which experiments run", "init my-project"),
    "update": Verb("bring the files of this project up to date with crossfade", "update"),
    "run": Verb("run all stages of the project in this folder", "run"),
    "use": Verb("activate an experiment, and set where its data are", "use street"),
    "train": Verb("train one recipe on a pair of the project", "train --pair street --recipe stcl"),
    "evaluate": Verb(
        "score a model on labeled frames or on a pair, and say which of two is better",
        "evaluate adapted --beside street-lite0 --frames photos --labels labels",
    ),
    "compare": Verb("write the report that compares all recipes of a pair", "compare --pair street"),
    "promote": Verb("make the newest registered model the champion, if it is better", "promote street_footage"),
    "doctor": Verb("check the installation, or the data and recipes of a pair", "doctor street"),
    "shards": Verb("copy the frames of a pair to a fast disk", "shards street /fast/shards"),
    "export": Verb("write a model as a graph that runs without crossfade", "export adapted --out adapted.pt2"),
    "import-weights": Verb(
        "convert weights that others published to a model folder",
        "import-weights tps tps_syn2city.pth --out models/tps",
    ),
    "labels": Verb("show the classes and ids of a label space", "labels camvid11"),
}


@final
class Parser(argparse.ArgumentParser):
    """An argument parser whose errors are UserErrors."""

    def error(self, message: str) -> NoReturn:
        """Raise the message as a UserError."""
        raise UserError(f"{message[0].lower()}{message[1:]} (see {self.prog} --help)")


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command line: the words after `crossfade`, by default those of this process.

    Returns:
        The exit status: 0, 1 if `doctor` found errors or a disk fails, 2 for an error that the user can fix, 130 after
        Ctrl-C, 141 if the reader of the output has ended.
    """
    words = list(sys.argv[1:] if arguments is None else arguments)
    return command.run(lambda: _dispatch(words), "crossfade")


def _dispatch(words: Sequence[str]) -> int:
    """Print the overview or the version, or parse the options of a verb and run it; returns the exit status."""
    if not words or words[0] in ("-h", "--help"):
        print(overview())
        return 0
    if words[0] == "--version":
        from crossfade import __version__

        print(f"crossfade {__version__}")
        return 0
    name, *words = words
    if name not in VERBS:
        raise unknown_name("verb", name, VERBS)
    parser = verb_parser(name)
    _check_options(parser, words)
    status: int = _module(name).main(parser.parse_intermixed_args(words))
    return status


def overview() -> str:
    """The text of `crossfade --help`."""
    width = max(map(len, VERBS))
    return "\n".join(
        [
            "usage: crossfade VERB [options]",
            "",
            "Adapt video segmentation models to new video without labels.",
            "",
            *(f"  {name:<{width}}  {verb.summary}" for name, verb in VERBS.items()),
            "",
            "options of a verb:  crossfade VERB --help",
            f"example:            crossfade {VERBS['adapt'].example}",
        ]
    )


def verb_parser(name: str) -> Parser:
    """The parser of a verb, one of `VERBS`."""
    verb = VERBS[name]
    parser = Parser(
        prog=f"crossfade {name}",
        description=f"{verb.summary[0].upper()}{verb.summary[1:]}.",
        epilog=f"example: crossfade {verb.example}",
        allow_abbrev=False,
    )
    _module(name).add_arguments(parser)
    parser.usage = " ".join([parser.prog, *_required_arguments(parser), "[options]"])
    return parser


def _module(name: str) -> Any:
    """The module of a verb, imported when it is needed."""
    return importlib.import_module(f"crossfade.cli.{name.replace('-', '_')}")


def _required_arguments(parser: argparse.ArgumentParser) -> Iterable[str]:
    """The arguments that a command needs, as its help shows them."""
    for action in parser._actions:
        value = action.metavar if isinstance(action.metavar, str) else action.dest.upper()
        if action.option_strings and action.required:
            yield f"{action.option_strings[0]} {value}"
        elif not action.option_strings:
            several = f"{value} …" if action.nargs in ("+", "*") else value
            yield several if action.required else f"[{several}]"


def _check_options(parser: argparse.ArgumentParser, words: Iterable[str]) -> None:
    """Raise a UserError for an unknown option, before argparse can report a required argument as missing instead."""
    known = [option for action in parser._actions for option in action.option_strings]
    for word in words:
        option = word.split("=")[0]
        if option == "--":
            return
        if option.startswith("--") and option not in known:
            raise unknown_name(f"option of {parser.prog}", option, [name for name in known if name.startswith("--")])


if __name__ == "__main__":
    sys.exit(main())
