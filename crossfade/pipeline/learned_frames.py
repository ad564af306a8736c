"""Keep the frames whose labels a model has learned out of its score, if the model lies in its project."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import FILE
from crossfade.data.dataset import Domain
from crossfade.data.leaks import Guard, by_clip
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
    domains = {(each.manifest.root, has_labels): each for model in models for each, has_labels in _trained_on(model)}
    said, learned, seen = [], set[int](), set[int]()
    with TemporaryDirectory() as folder:
        guard = Guard([(found.opened.write(Path(folder), found.reader), SPLIT)] if domains else [])
        for (_, has_labels), domain in domains.items():
            others = (
                (v, k) for v in domain.videos for k, frame in enumerate(v.frames) if has_labels and not frame.label
            )
            manifest = domain.manifest.without(by_clip(others))
            try:
                leaks = guard.leaks(manifest, [video for video in manifest.videos if video.split in domain.splits])
                (learned if has_labels else seen).update(*leaks.values())
            except UserError as error:  # a model stays usable where its source is not
                said.append(f"warning: the frames are not compared with those of {manifest.data_set}: {error}")
    if count := len(seen - learned):
        said.append(
            f"the model was adapted to footage with {count} of the scored frames; --test holds frames out of it"
        )
    files = [file for own in found.opened.by_source for _, file in sorted(own.items())]
    if left_out := [files[k] for k in sorted(learned)]:
        what = f"{len(left_out)} of the {counted(len(files), 'label')}, first {short(left_out[0])}"
        why = "the model has trained on the labels of these frames, or of nearly the same ones"
        if len(left_out) == len(files):
            raise UserError(f"nothing is left to score, because {why}: label other frames")
        said.append(f"left out {what}, because {why}")
    kept = [{k: file for k, file in own.items() if file not in left_out} for own in found.opened.by_source]
    return replace(found, opened=replace(found.opened, by_source=kept), sentences=[*found.sentences, *said])


def _trained_on(model: Model) -> Iterator[tuple[Domain, bool]]:
    """Yield the domains that a model has trained on, and whether with their labels."""
    trained_on = model.description.get("trained_on") or {}
    name, target = trained_on.get("pair", PAIR), trained_on.get("target", "without labels")
    for place in PLACES if model.folder else ():
        folder, depth = Path(str(model.folder)), len(Path(place).parts)
        root = Workspace(Path(*folder.parts[: len(folder.parts) - depth]))
        if (not depth or folder.match(place)) and (root.root / FILE).is_file() and root.side(name, SOURCE).is_file():
            pair = indexed_pair(root, read_params(root.root / FILE), name)
            yield from [(pair.source, True)] if pair.source else []
            yield from [(pair.target, False)] if "target" in trained_on else []
            yield from [] if target.endswith("without labels") else [(pair.labeled_target, True)]
