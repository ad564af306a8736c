"""`crossfade shards`: copy a domain pair's frames to a fast disk, losslessly and resized to the input size."""

import argparse

from crossfade.cli.options import a_path, at_least
from crossfade.core.cores import available_cores


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade shards`."""
    parser.add_argument("pair", metavar="PAIR", help="an indexed domain pair in params.yaml")
    parser.add_argument("folder", type=a_path, metavar="DIR", help="the folder to write; set CROSSFADE_SHARDS to it")
    parser.add_argument(
        "--workers",
        type=at_least(1),
        default=available_cores(),
        help="number of threads (default: all cores)",
    )


def main(options: argparse.Namespace) -> int:
    """Write one archive for each video of the source and the target domain."""
    from crossfade.data.manifest import are_stills
    from crossfade.data.shards import shards_folder, write_shards
    from crossfade.pipeline.domain_pair import DomainPair
    from crossfade.pipeline.workspace import Workspace

    pair = DomainPair.open(Workspace(), options.pair)
    for side, facts in pair.facts(*pair.sides).items():
        domain = pair.indexed(side)
        folder = shards_folder(options.folder, facts["data_hash"], pair.config.size)
        written = sum(new for _, new in write_shards(domain, folder, options.workers))
        noun = "images" if are_stills(domain.videos) else "videos"
        print(f"{facts['data_set']}: {len(domain.videos)} {noun} in {folder}, {written} of them new")
    print(f"to use them: export CROSSFADE_SHARDS={options.folder}")
    return 0
