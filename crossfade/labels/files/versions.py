"""Chooses between two versions of the same labels, as when a script has written `a_labelTrainIds.png` beside each."""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data.label_space import IGNORE, OWN
from crossfade.labels.classes.class_list import find_classes
from crossfade.labels.classes.id_table import IdTable, read_table
from crossfade.labels.files.paths import Picture
from crossfade.labels.masks.stored_values import ONE_CHANNEL, read_header, read_ids
from crossfade.labels.matches import left_out, short

SAMPLED_FRAMES = 24


@final
class NoClassListError(UserError):
    """The choice needs a list of classes, which a caller may know."""


def one_version(place: Path, pictures: Sequence[Picture], table: IdTable | None) -> tuple[list[Picture], list[str]]:
    """Keep the label images below a folder whose ids fit the classes best, and return them with a note on the others.

    That version uses no other ids than the table, and more of these than any other. Among equals, it is the one in
    train ids.

    Raises:
        UserError: the table does not decide.
    """
    frames = defaultdict(list)
    for picture in (each for each in pictures if each.kind != "other" and each.path.lower().endswith(".png")):
        frames[picture.split, picture.folder, picture.name].append(picture)
    versions: dict[str, list[Path]] = defaultdict(list)
    for rivals in spread_evenly([each for each in frames.values() if len(each) > 1], SAMPLED_FRAMES):
        of_ids = [each for each in rivals if not each.colored and read_header(place / each.path)[1] in ONE_CHANNEL]
        for picture in of_ids if len(of_ids) > 1 else ():
            versions[picture.words].append(place / picture.path)
    ids = {words: [read_ids(file, "PNG") for file in files] for words, files in versions.items()}
    if len({tuple(each.tobytes() for each in own) for own in ids.values()}) < 2:
        return [*pictures], []
    both = " and ".join(str(short(files[0])) for files in versions.values()) + " label the same frame"
    if table is None or table.labels == OWN:
        if (file := find_classes(place)) is None:
            raise NoClassListError(f"{both}: remove one, or put a list of their classes beside them")
        table = read_table(str(file))
    used = {words: {*np.concatenate([*map(np.unique, own)]).tolist()} - {IGNORE} for words, own in ids.items()}
    ranks = {words: (max(own, default=0), "train" in words) for words, own in used.items() if own <= table.ids.keys()}
    best = [words for words, rank in ranks.items() if rank == max(ranks.values())]
    if len(best) != 1:
        which = "both fit" if best else "neither fits"
        raise UserError(f"{both}, and {which} {table.where}: move the version that is not meant out of the folder")
    others = [each for each in pictures if each.words in versions and each.words != best[0]]
    reason = f"another version of the labels, such as {versions[best[0]][0].name}, fits the classes better"
    kept = [each for each in pictures if each.words not in versions or each.words == best[0]]
    return kept, left_out([place / each.path for each in others], "label", reason)
