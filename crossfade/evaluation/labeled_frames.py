"""Labeled frames of the user as a domain to score models on: no project is needed, and no other footage."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import cv2
import numpy as np
import torch

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, fitted_size, frame_to_tensor
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.images import read_label
from crossfade.data.label_space import OWN, LabelSpace, label_space_names, load_label_space, published_table
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.spacing import spread_evenly
from crossfade.data.synonyms import with_synonyms
from crossfade.data.video.reader import FrameSource, open_frames
from crossfade.datasets.footage.config import FootageLabels
from crossfade.datasets.footage.files import find_videos
from crossfade.datasets.footage.labels import IdTable, LabeledClip, find_labels, read_labels, read_table
from crossfade.datasets.footage.survey import SMALLEST_CUT, THUMBNAIL
from crossfade.errors import UserError
from crossfade.inference.predict import FOLDER_RATE
from crossfade.inference.stream import labels_at
from crossfade.io.files import write_png
from crossfade.models.checkpoint_io import Model
from crossfade.models.starting_weights import class_merging
from crossfade.optical_flow.config import OpticalFlowConfig

MEMORY = 11
"""Frames before a labeled one that a network with a memory sees, where the footage has them."""
TRIED = 5
"""Labeled frames by which their table of ids is found."""
LEAST_ALIKE = 0.3
"""Smallest share of the pixels on which labels and a model agree if the ids are read as they are meant."""
SPLIT = "labeled"


@dataclass(frozen=True)
class LabeledFrames:
    """Labeled frames of videos, or of folders of frames.

    Attributes:
        labels: {index of the frame: its label image} of each of them.
        table: what the ids of the label images mean.
        label_space: the classes that models are scored in.
    """

    sources: Sequence[FrameSource]
    labels: Sequence[Mapping[int, Path]]
    table: IdTable
    label_space: LabelSpace

    def domain(self, model: Model, folder: Path, device: str, optical_flow: str | None = None) -> Domain:
        """Write the frames that a model reads, with their labels, as a data set.

        Args:
            model: sets their size, as for `crossfade predict`, and whether frames before the labeled ones are read.
            folder: an empty folder, which has to exist as long as the domain is read.
            optical_flow: an estimator. With one, frames before the labeled ones are read for every model, and temporal
                consistency is measured along its optical flow. None: "dis" where the network uses optical flow.

        Raises:
            UserError: a frame or a label image cannot be read, or a label belongs to a frame that its video lacks.
        """
        memory = MEMORY if model.network.past or model.steady or optical_flow else 0
        videos = tuple(video for v in range(len(self.sources)) for video in self._videos(v, memory, folder))
        manifest, archives = Manifest("labeled frames", self.table.labels, folder, videos), None
        if model.network.uses_optical_flow or optical_flow:
            manifest, archives = manifest.save(folder), folder / "optical_flow"
            config = OpticalFlowConfig(estimator=optical_flow or "dis", spans=(1,))
            estimate_data_set(manifest, config, archives, device=device)
        size = fitted_size(self.sources[0].size, model.size)
        return Domain(manifest, archives, self.label_space, size, (SPLIT,))

    def _videos(self, v: int, memory: int, folder: Path) -> list[Video]:
        """The labeled frames of a source, each after up to `memory` others; no memory reaches over a gap or a cut."""
        source, labels = self.sources[v], self.labels[v]
        videos: list[list[Frame]] = []
        last, before = -1, np.empty(0, np.float32)
        for k, seconds, image in source.picked({k - back for k in labels for back in range(memory + 1)}):
            small = np.asarray(cv2.resize(image, THUMBNAIL, interpolation=cv2.INTER_AREA), np.float32)
            if not videos or k > last + 1 or np.abs(small - before).mean() > SMALLEST_CUT:
                videos.append([])
            name, label = f"{v:03d}-{k:06d}", None
            write_png(folder / f"{name}.png", image)
            if k in labels:
                label = f"{name}-label.png"
                ids = read_labels(LabeledClip(v, (k,), {k: labels[k]}), self.table, source.size)
                write_png(folder / label, ids[k])
            videos[-1].append(Frame(f"{name}.png", label, k / FOLDER_RATE if seconds is None else seconds))
            last, before = k, small
        if last < max(labels, default=-1):
            raise UserError(f"{labels[max(labels)]} labels frame {max(labels)}, which its video lacks: rename it")
        return [Video(Path(frames[0].image).stem, SPLIT, source.size, tuple(frames)) for frames in videos]


def find_labeled_frames(
    frames: Sequence[str], labels: Path, table: str | None, models: Sequence[Model]
) -> LabeledFrames:
    """Find the label image of each frame by its name, and what its ids mean.

    Args:
        frames: videos, folders of videos or of frames, or patterns.
        labels: the folder of the label images, named as `crossfade.datasets.footage.labels` says.
        table: what their ids mean, as in `FootageLabels`; None: that of the known tables by which the labels agree most
            with what one of the models sees.
        models: those to be scored.

    Raises:
        UserError: a file cannot be read, or a label image belongs to no frame; no known table fits; or there are no
            classes that the labels and all models know.
    """
    paths = find_videos(frames)
    sources = [open_frames(path) for path in paths]
    found = find_labels(FootageLabels(folder=labels, table=table or ""), paths, sources)
    if len(models) > 1 and sum(map(len, found)) < 2:
        raise UserError(f"{labels} has one label image, which cannot tell two models apart: label more frames")
    ids = read_table(table or _fitting_table(models, sources, found))
    spaces = _label_spaces(models[0])
    for space in spaces:
        if space.knows(ids.labels) and all(_knows(model, space) for model in models):
            return LabeledFrames(sources, found, ids, space)
    if ids.labels.startswith("{"):
        spaces[0].own_table(json.loads(ids.labels), ids.where)  # says which class is unknown, if one is
    raise UserError(f"there is no label space for the ids of {ids.where} and the classes of the model: see the docs")


def _label_spaces(model: Model) -> list[LabelSpace]:
    """All label spaces, that of the model first; one with all tables of ids is made for classes of its own."""
    spaces = sorted(map(load_label_space, label_space_names()), key=lambda space: space.name != model.label_space)
    if spaces[0].name == model.label_space:
        return spaces
    own = with_synonyms(model.classes, model.colors.tolist()).label_space(model.label_space)
    tables = {title: own.own_table(published_table(title), title) for space in spaces for title in space.tables}
    return [replace(own, tables=tables | own.tables | {own.name: own.tables[OWN]}), *spaces]


def _knows(model: Model, space: LabelSpace) -> bool:
    """Whether a model can be used for the classes of a label space."""
    try:
        class_merging(model, space)
    except UserError:
        return False
    return True


def _fitting_table(
    models: Sequence[Model], sources: Sequence[FrameSource], labels: Sequence[Mapping[int, Path]]
) -> str:
    """The known table of ids by which a few label images agree most with what a model sees; 3 is a car in some."""
    shares: dict[str, float] = {}
    for model in models:
        for table, share in _agreement(model, sources, labels).items():
            shares[table] = max(share, shares.get(table, 0.0))
    best = max(shares, key=lambda table: shares[table], default="")
    if shares.get(best, 0.0) < LEAST_ALIKE:
        raise UserError(
            "by no known table of ids do the labels agree with what the model sees: say what the ids mean, with "
            "--table and the name of a table (crossfade labels NAME shows them) or a JSON file such as "
            '{"0": "road", "1": "car", "2": null}'
        )
    return best


@torch.inference_mode()
def _agreement(model: Model, sources: Sequence[FrameSource], labels: Sequence[Mapping[int, Path]]) -> dict[str, float]:
    """{known table of ids: share of the labeled pixels of a few frames on which they then agree with a model}."""
    chosen = spread_evenly([(v, k) for v, known in enumerate(labels) for k in sorted(known)], TRIED)
    size = fitted_size(sources[0].size, model.size)
    counts = np.zeros((256, len(model.classes)), np.int64)
    for v, source in enumerate(sources):
        for k, _, frame in source.picked({k for other, k in chosen if other == v}):
            label = read_label(labels[v][k].parent, labels[v][k].name, "palette").astype(np.int64)
            logits = model.network.frame(frame_to_tensor(frame, size)[1]).logits
            seen = labels_at(logits, (label.shape[0], label.shape[1]), model.network.align_corners)[0].numpy()
            counts += np.bincount((label * counts.shape[1] + seen).ravel(), minlength=counts.size).reshape(counts.shape)
    used = set(np.flatnonzero(counts[:IGNORE].any(1)).tolist())
    alike: dict[str, float] = {}
    for space in sorted(_label_spaces(model), key=lambda space: space.name):
        if model.label_space in space.tables:
            classes = space.table(model.label_space)[: len(model.classes)]
            for name in (name for name, ids in space.tables.items() if used and ids.keys() >= used):
                same = (space.table(name)[:, None] == classes) & (classes != IGNORE)
                alike[name] = max(alike.get(name, 0.0), float(counts[same].sum() / counts[:IGNORE].sum()))
    return alike
