"""Index data sets of single images, each of which becomes a video of one frame."""

from collections.abc import Collection
from pathlib import Path

from crossfade.data.manifest import Frame, Video
from crossfade.media.folders import labels_of, list_files
from crossfade.media.images import image_size


def still_videos(root: Path, images: str, labels: str, hint: str, left_out: Collection[str] = ()) -> list[Video]:
    """Return a one-frame video of the split "train" for each PNG in `root`/`images`, labeled from `root`/`labels`.

    Names in `left_out` (without .png) are skipped. `hint` tells the user what to do if a file is missing.
    """
    names, known = (
        [name for name in list_files(root / folder, ".png", hint) if name.removesuffix(".png") not in left_out]
        for folder in (images, labels)
    )
    matched = labels_of(names, root / labels, known, hint)
    return [
        Video(
            name.removesuffix(".png"),
            "train",
            image_size(root / images / name),
            (Frame(f"{images}/{name}", f"{labels}/{matched[name]}", 0.0),),
        )
        for name in names
    ]
