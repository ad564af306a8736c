"""Recognize what crossfade has written, so that it is not read as footage when it lies among the user's."""

from pathlib import Path

OVERLAY_COMMENT = "an overlay of crossfade"
"""The comment of an overlay's mp4, which stands at the end of the file."""
OUTPUT_MARK = ".crossfade-output"
"""An empty file in a folder of overlays or of copied frames."""
FOLDER_MARKS = (OUTPUT_MARK, ".work", ".crossfade.json", "model.json", "predictions.npz")


def is_own_output(path: Path) -> bool:
    """Tell whether a path is an overlay, or the folder of a result or a project."""
    try:
        if path.is_dir():
            return any((path / name).exists() for name in FOLDER_MARKS)
        if path.suffix.lower() != ".mp4" or not path.is_file():
            return False
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - 256))
            return OVERLAY_COMMENT.encode() in file.read()
    except OSError:  # whatever reads it next reports that
        return False
