"""Judge the files of adaptations that recorded no checksums, by all else that is known about them."""

from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import read_note
from crossfade.core.readable import is_readable, unreadable_files
from crossfade.data.checks import check_hashes
from crossfade.data.manifest import Manifest
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, is_whole
from crossfade.pipeline.named_models import load_named_model
from crossfade.review.predictions import fingerprint
from crossfade.teachers.teach import LABELS, TEACHER


def data_set_seems_whole(folder: Path) -> bool:
    """Compare the files of a data set with the hashes in its manifest."""
    try:
        check_hashes(Manifest.load(folder))
    except UserError:
        return False
    return all(map(is_readable, folder.glob("*.json")))


def teacher_seems_whole(folder: Path) -> bool:
    """Check a fitted teacher, which may be a model folder with a checksum of its own."""
    is_model = any((folder / name).exists() for name in (DESCRIPTION, CARD))
    return (folder / TEACHER).is_file() and not unreadable_files(folder) and (not is_model or is_whole(folder))


def labels_seem_whole(folder: Path) -> bool:
    """Check that as many pseudo-labels are there as were written, and that all are readable."""
    summary = read_note(folder / LABELS) or {}
    written = summary.get("frames", -1) + summary.get("propagated", 0)
    return len([*folder.glob("[0-9]*.png")]) == written and not unreadable_files(folder)


def model_seems_whole(folder: Path, reviewed: str) -> bool:
    """Check that a model has the `fingerprint` that a review asks about; of another library, that it is readable."""
    if (folder / DESCRIPTION).exists() or (folder / "run.json").exists():
        return is_whole(folder) and fingerprint(load_named_model(folder.absolute())) == reviewed
    return any(folder.glob("*.safetensors")) and not unreadable_files(folder)
