"""Train a network on the labeled source of a pair → artifacts/pretrained/<pair>/seed-<n>/<network>/."""

from crossfade.pipeline.train import pretrain
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run, runtime
from stages.duration import announce_time
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.pretrain --pair NAME --network NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "network", "seed")
    params = load(options)
    keep = restore_outputs(options.device, only_after=Workspace().versions)  # another seed may lack a download
    check_needs(Workspace().pretrained(options.pair, options.network, options.seed), options.device)
    announce_time(options.device)
    folder = pretrain(Workspace(), params, options.pair, options.network, options.seed, runtime(options), keep)
    print(f"wrote {folder}")


if __name__ == "__main__":
    run(main)
