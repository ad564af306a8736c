"""`crossfade pick`: pick the frames that are most worth labeling, for CVAT or Label Studio."""

import argparse
from shlex import quote

from crossfade.cli.options import a_path, add_device, at_least, columns


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade pick`."""
    parser.add_argument("result", type=a_path, metavar="FOLDER", help="a result of `crossfade adapt`, or a project")
    parser.add_argument("--frames", type=at_least(1), default=4, metavar="N", help="how many frames; default: 4")
    parser.add_argument("--out", type=a_path, required=True, metavar="DIR", help="a new folder for frames and masks")
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Write the frames with the teacher's masks, list them, and say how to open them in each tool."""
    from crossfade.labels.exports.tasks import CVAT, IMAGES, LABEL_STUDIO
    from crossfade.pipeline.adaptation.pick import is_project, write_picked

    out = options.out
    frames = write_picked(options.result, options.frames, out, options.device)
    rows = [(f"{frame.name}.jpg", frame.video.name, str(frame.index), f"{frame.uncertainty:.2f}") for frame in frames]
    print(f"The picked frames are in {out / IMAGES}, and the most useful one is listed first:")
    for line in columns([("picture", "from", "frame", "teacher's uncertainty"), *rows]):
        print(f"  {line}")
    then = "repeat your `crossfade adapt` command with --labels and the exported file"
    if is_project(options.result):
        then = (
            "save the export in one folder with those of earlier rounds, and run `dvc repro`.\nThe target's entry of "
            "`data_sets` in params.yaml has to name that folder: `train_labels: /PATH, labels_apart: true`"
        )
    print(f"""\
To correct the draft masks in CVAT:
  1. Create a task from the pictures, and paste {out / CVAT / "labels.json"} into the tab "Raw" of its labels.
  2. Choose Actions > Upload annotations, the format "CVAT 1.1", and {out / CVAT / "annotations.xml"}.
     Leave "Convert masks to polygons" off.
  3. Correct the masks, save, and export the task as "CVAT for images 1.1".
To correct them in Label Studio:
  1. Start it so that it may read the pictures:
     LABEL_STUDIO_LOCAL_FILES_SERVING_ENABLED=true \\
     LABEL_STUDIO_LOCAL_FILES_DOCUMENT_ROOT={quote(str(out.absolute()))} label-studio
  2. Create a project with {out / LABEL_STUDIO / "config.xml"} as its custom template, and import \
{out / LABEL_STUDIO / "tasks.json"}.
  3. Under Settings > Cloud Storage, add {out.absolute() / IMAGES} as local files, without syncing.
  4. Correct the masks, submit each task, and export the project as JSON.
Then {then}.""")
    return 0
