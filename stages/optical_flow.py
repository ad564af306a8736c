"""Estimate the optical flow of one data set → artifacts/optical_flow/<data set>/."""

from crossfade.core.device import choose_device
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest, are_stills
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.optical_flow --data-set NAME`."""
    options = arguments(__doc__ or "", "data_set")
    params = load(options)
    manifest = Manifest.load(Workspace().data(options.data_set))
    folder = Workspace().optical_flow(options.data_set)
    check_needs(folder, options.device)
    config = params.optical_flow[options.data_set]
    device = str(choose_device(options.device)) if config.estimator == "raft" else "cpu"  # the others use no GPU
    estimate_data_set(manifest, config, folder, options.workers, device)
    is_needed = config.estimator != "none" and not are_stills(manifest.videos)
    made = f"optical flow by {config.estimator}" if is_needed else "no optical flow is needed"
    print(f"{options.data_set}: {made}; wrote {folder}")


if __name__ == "__main__":
    run(main)
