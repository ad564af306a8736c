"""Estimate the optical flow of one data set → artifacts/optical_flow/<data set>/."""

from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.device import choose_device
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run


def main() -> None:
    """Run the stage: `python -m stages.optical_flow --data-set NAME`."""
    options = arguments(__doc__ or "", "data_set")
    params = load(options)
    manifest = Manifest.load(Workspace().data(options.data_set))
    folder = Workspace().optical_flow(options.data_set)
    device = str(choose_device(options.device))
    estimate_data_set(manifest, params.optical_flow[options.data_set], folder, options.workers, device)
    print(f"{options.data_set}: optical flow by {params.optical_flow[options.data_set].estimator} in {folder}")


if __name__ == "__main__":
    run(main)
