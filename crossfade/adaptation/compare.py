"""The last step of `crossfade adapt`: does the student agree more with the teacher than the source model does?

The question is asked on the clips that were held out, which neither the teacher nor the student has learned from.
"""

from dataclasses import replace
from pathlib import Path

import torch
from torch import Tensor

from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.steps import Frames, PseudoLabels, Work
from crossfade.adaptation.verdict import CLEAR, Verdict, decide, estimator, evidence, frames_of, view
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.spacing import spread_evenly
from crossfade.datasets.street.towns import rendered_towns, street_classes
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import Teacher
from crossfade.teachers.model import probabilities
from crossfade.teachers.teach import load_fitted

COMPARED = 8
"""The largest number of frames of each domain that the two models are compared on."""


def compare(
    before: Model, after: Model, fitted: Path, frames: Frames, labels: PseudoLabels, config: AdaptConfig, work: Work
) -> Verdict:
    """Compare two models, each at its own size; without a teacher in the folder `fitted`, by the other evidence."""
    context, labeled = work.context(config), frames.source or frames.labeled_target
    if labeled is None and any(street_classes(config.label_space)):
        labeled = rendered_towns(COMPARED, config.label_space, context.cache / "towns", work.workers).at(config.size)
    networks = [each.network.to(context.device) for each in (before, after)]
    shown = frames_of(labeled or labels.target, frames.held_out, COMPARED, context.device, reference=False)
    if (teacher := load_fitted(fitted, context)) is not None:
        shown = replace(shown, reference=_reference(teacher, networks[0], frames.held_out).to(context.device))
    views = [view(network, shown.resized(each.size)) for network, each in zip(networks, (before, after), strict=True)]
    found = evidence(*views)
    # The estimator's own threshold is a guard against models that forget, and refuses gains of several points.
    return decide(found, estimator(True).model_copy(update={"clear": CLEAR}) if "reference" in found else None)


def _reference(teacher: Teacher, start: VideoNetwork, domain: Domain) -> Tensor:
    """The teacher's labels (N, H, W) of the compared frames; 255 where it or `start` sees a class that it lacks."""
    labels = []
    for place in spread_evenly([(video, k) for video in domain.videos for k in range(len(video.frames))], COMPARED):
        seen = [teacher.predict(domain, place), *([probabilities(start, domain, place)] if teacher.unknown else [])]
        ids = best_classes(torch.stack([each.cpu() for each in seen]))
        labels.append(ids[0].masked_fill(torch.isin(ids, torch.tensor(teacher.unknown)).any(0), IGNORE))
    return torch.stack(labels)
