"""Render one data set, or download, extract and index it → artifacts/data/<data set>/."""

from crossfade.labels.matches import counted
from crossfade.pipeline.prepare import make_data_set
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run


def main() -> None:
    """Run the stage: `python -m stages.download --data-set NAME`."""
    options = arguments(__doc__ or "", "data_set")
    params = load(options)
    manifest = make_data_set(Workspace(), options.data_set, params.data_sets[options.data_set], options.workers)
    frames = sum(len(video.frames) for video in manifest.videos)
    clips = "" if frames == len(manifest.videos) else f" in {counted(len(manifest.videos), 'clip')}"
    print(f"{options.data_set}: {counted(frames, 'frame')}{clips}")


if __name__ == "__main__":
    run(main)
