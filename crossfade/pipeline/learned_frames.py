"""Keep the frames whose labels a model has learned out of its score, if the model lies in its project."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import FILE
from crossfade.data.dataset import Domain
from crossfade.data.leaks import Guard
from crossfade.datasets.frames_with_labels import SPLIT
from crossfade.evaluation.labeled_frames import LabeledFrames
from crossfade.labels.matches import counted, short
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.config.students import PAIR
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import SOURCE, Workspace

PLACES = (".", "models/*", "artifacts/models/*/*/*", "artifacts/pretrained/*/*/*")
"""Where a project, or a result of `adapt`, has models."""


def without_learned(found: LabeledFrames, models: Sequence[Model]) -> LabeledFrames:
    """Leave out the labeled frames that any of the models has trained on, their copies and their near neighbors.

    Raises:
        UserError: none are left.
    """
    learned = {each.manifest.root: each for model in models for each in _labeled_domains(model)}
    said, known = [], set[int]()
    with TemporaryDirectory() as folder:
        guard = Guard([(found.opened.write(Path(folder), found.reader), SPLIT)] if learned else [])
        for domain in learned.values():
            manifest = domain.manifest
            unlabeled = {
                f"{video.split}/{video.name}": [k for k, frame in enumerate(video.frames) if not frame.label]
                for video in domain.videos
            }
            manifest = manifest.without(unlabeled)
            try:
                known.update(*guard.leaks(manifest, [v for v in manifest.videos if v.split in domain.splits]).values())
            except UserError as error:  # a model stays usable where its source is not
                said.append(f"warning: the frames are not compared with those of {manifest.data_set}: {error}")
    files = [file for own in found.opened.by_source for _, file in sorted(own.items())]
    if left_out := [files[k] for k in sorted(known)]:
        what = f"{len(left_out)} of the {counted(len(files), 'label')}, first {short(left_out[0])}"
        why = "the model has trained on the labels of these frames, or of nearly the same ones"
        if len(left_out) == len(files):
            raise UserError(f"nothing is left to score, because {why}: label other frames")
        said.append(f"left out {what}, because {why}")
    kept = [{k: file for k, file in own.items() if file not in left_out} for own in found.opened.by_source]
    return replace(found, opened=replace(found.opened, by_source=kept), sentences=[*found.sentences, *said])


def _labeled_domains(model: Model) -> Iterator[Domain]:
    trained_on = model.description.get("trained_on") or {}
    name, target = trained_on.get("pair", PAIR), trained_on.get("target", "without labels")
    for place in PLACES if model.folder else ():
        folder, depth = Path(str(model.folder)), len(Path(place).parts)
        root = Workspace(Path(*folder.parts[: len(folder.parts) - depth]))
        if (not depth or folder.match(place)) and (root.root / FILE).is_file() and root.side(name, SOURCE).is_file():
            pair = indexed_pair(root, read_params(root.root / FILE), name)
            yield from [pair.source] if pair.source else []
            yield from [] if target.endswith("without labels") else [pair.labeled_target]
