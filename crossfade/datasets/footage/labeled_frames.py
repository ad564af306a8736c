"""Keep the labeled frames of videos as single images, for a training that reads no neighbors."""

from dataclasses import replace
from itertools import groupby
from pathlib import Path

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.progress import ProgressBar
from crossfade.data.manifest import Manifest
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos, origin_of
from crossfade.datasets.footage.index import shrink, write_clip
from crossfade.datasets.footage.labels import match_footage
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.subset import describe_folders, describe_subset, sample_source


def keep_labeled_frames(config: FootageConfig, folder: Path, most: int | None) -> Manifest:
    """Write up to `most` labeled frames, and more for rare classes, into the split "train" below `folder`.

    Raises:
        UserError: a video or a label cannot be read, or they do not fit each other.
    """
    assert config.labels is not None
    footage, notes = open_videos(config.patterns)
    sources = [*footage.values()]
    matches = match_footage(config.labels, [*footage], sources)
    reader = LabelReader([*matches.labels.values()], read_table(config.labels.table))
    labeled = [*matches.labels]
    clips = [[replace(label, frame=(sources[v], k))] for (v, k), label in matches.labels.items()]
    places, kept = [labeled[k] for k in sample_source(clips, most or len(labeled), reader.table)], []
    with ProgressBar(f"writing frames of {folder.name}", len(places)) as bar:
        for v, own in groupby(places, lambda place: place[0]):
            wanted = {k: matches.labels[v, k] for _, k in own}
            origin, rate = origin_of([*footage][v], sources[v]), sources[v].rate or config.rate
            for k, seconds, frame in sources[v].picked({*wanted}):
                ids, image = reader.read(wanted.pop(k).path, sources[v].size_of(k)), shrink(frame, config.height)
                ids = cv2.resize(ids, image.shape[1::-1], interpolation=cv2.INTER_NEAREST_EXACT)
                clip = write_clip(folder, "train", f"{v:03d}-labeled-{k:06d}", [image], np.zeros(1), {0: ids})
                kept.append(replace(clip, origin=origin._replace(start=seconds or k / rate)))
                bar.advance()
            for k, label in wanted.items():
                raise UserError(f"{label.title} labels frame {k}, which its video does not have: rename it")
    subset = describe_subset(len(kept), len(labeled)) or [f"kept {len(kept)} of the labeled frames"]
    subset += describe_folders((matches.labels[place] for place in places), matches.labels.values())
    for sentence in (*notes, *matches.notes, *reader.sentences(), *subset):
        print(f"{folder.name}: {sentence}")
    return Manifest(folder.name, reader.labels, folder, tuple(kept)).save(folder)
