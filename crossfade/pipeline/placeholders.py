"""The small outputs that stand in for what dvc.yaml cannot say.

DVC cannot look up the `start` of a continued recipe, so that follows a note on every recipe's model. Nor can it leave
a combination out of a matrix, so pseudo-labels from which no recipe learns are a note, too.
"""

from pathlib import Path

from crossfade.core.files import read_note, sha256, write_json
from crossfade.pipeline.workspace import Workspace

UNUSED = "unused.json"
"""The only file in a folder of candidates or pseudo-labels that no recipe needs."""


def leave_unused(folder: Path) -> None:
    """Write the placeholder into the missing output of `candidates` or `label`."""
    write_json(folder / UNUSED, {"reason": "no recipe of this network learns from this teacher"})


def note_training(workspace: Workspace, pair: str, recipe: str, seed: int) -> Path:
    """Write the note that identifies a recipe's model, unless it is up to date, and return its path."""
    note = workspace.trained(pair, recipe, seed)
    content = {file.name: sha256(file) for file in sorted(workspace.model(pair, recipe, seed).glob("*.json"))}
    if read_note(note) != content:
        write_json(note, content)
    return note


def renew_missing_notes(workspace: Workspace) -> None:
    """Write the notes that a clone lacks if they were not committed; DVC would train their models again."""
    for recipe in workspace.written("recipes"):
        for model in workspace.artifacts.glob(f"models/*/{recipe}/seed-*"):
            pair, seed = model.parents[1].name, model.name.removeprefix("seed-")
            if seed.isdecimal() and not workspace.trained(pair, recipe, int(seed)).is_file():
                note_training(workspace, pair, recipe, int(seed))
