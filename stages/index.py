"""Check both domains of a pair and record their content → artifacts/pairs/<pair>/{source,target}.json."""

from crossfade.pipeline.index import index_pair
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run


def main() -> None:
    """Run the stage: `python -m stages.index --pair NAME`."""
    options = arguments(__doc__ or "", "pair")
    params = load(options)
    for line in index_pair(Workspace(), options.pair, params.pairs[options.pair]):
        print(line)


if __name__ == "__main__":
    run(main)
