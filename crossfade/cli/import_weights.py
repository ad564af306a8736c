"""`crossfade import-weights`: convert published weights to a model folder."""

import argparse

from crossfade.cli.options import a_path, at_least


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade import-weights`."""
    from crossfade.models.pretrained import IMPORTERS

    parser.add_argument("system", metavar="SYSTEM", help=f"the method that published it: {', '.join(IMPORTERS)}")
    parser.add_argument("file", type=a_path, metavar="FILE", help="the checkpoint as it was downloaded (.pth)")
    parser.add_argument("--out", type=a_path, required=True, metavar="DIR", help="the model folder to write")
    parser.add_argument(
        "--label-space", metavar="NAME", help="a label space or class list file (default: as published)"
    )
    parser.add_argument(
        "--size", type=at_least(32), nargs=2, metavar=("H", "W"), help="the input size (default: as published)"
    )


def main(options: argparse.Namespace) -> int:
    """Write the model folder and print what it holds."""
    from crossfade.models.pretrained import IMPORTERS
    from crossfade.models.pretrained.convert import import_weights

    size = None if options.size is None else (options.size[0], options.size[1])
    imported = import_weights(options.system, options.file, options.out, options.label_space, size)
    count = sum(parameter.numel() for parameter in imported.network.parameters())
    print(f"{options.out}: {IMPORTERS[options.system].title}, {imported.classes} classes, {count:,} parameters")
    if imported.dropped:
        print(f"weights dropped because the published code never uses them: {', '.join(imported.dropped)}")
    return 0
