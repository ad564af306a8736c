"""Lend the oracle some labels of a target on which all are scored, and keep these frames out of its own score."""

import hashlib
from dataclasses import replace
from typing import TypeVar

from crossfade.data.dataset import Domain
from crossfade.data.manifest import Frame
from crossfade.datasets.folder.splits import SHARES
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.domain_pair import DomainPair

SEEN = "scored_frames_seen"
"""The key in model.json that lists the checksums of the scored frames whose labels the model has learned."""

AnyDomain = TypeVar("AnyDomain", bound=Domain)


def oracle_target(pair: DomainPair) -> Domain:
    """Return the labeled target or, if `score_all` has left it no label, the first part of the scored ones."""
    target = pair.target_with_labels
    if target.labeled_frames or not pair.workspace.written("data_sets").get(pair.config.target, {}).get("score_all"):
        return target
    scored = replace(target, splits=(pair.config.evaluate_on,))
    labels = [frame.label for frame in scored.labeled_frames]
    return replace(scored, manifest=scored.manifest.with_labels_of({*labels[: int(SHARES["train"] * len(labels))]}))


def labeled_checksums(domain: Domain) -> list[str]:
    """Identify the labeled frames by their pixels, which stay when the data move or get more labels."""
    return [_checksum(domain, frame) for frame in domain.labeled_frames]


def unseen_by(model: Model, domain: AnyDomain) -> AnyDomain:
    """Remove the labels that a model has learned."""
    if not (seen := {*model.description.get(SEEN, ())}):
        return domain
    others = {frame.label for frame in domain.labeled_frames if _checksum(domain, frame) not in seen}
    return replace(domain, manifest=domain.manifest.with_labels_of(others))


def _checksum(domain: Domain, frame: Frame) -> str:
    return hashlib.sha256(domain.manifest.image(frame.image).tobytes()).hexdigest()[:16]
