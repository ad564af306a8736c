"""Fine-tune an adapted model on the labeled frames of the target, in a second run within the stage `adapt`.

The labels reach nothing before it, so a new round of them repeats this run alone. Its method is the recipe's own, with
the true labels in place of the pseudo-labels. The source stays mixed in, because a few frames seldom show all classes.
"""

import logging
import shutil
from collections.abc import Callable
from dataclasses import replace
from itertools import compress
from pathlib import Path

from crossfade.data.dataset import ClipDataset, Domain
from crossfade.io.files import atomic_folder
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.run import FINE_TUNING, Run
from crossfade.teachers.strokes import with_completed_strokes
from crossfade.training.distributed import make_accelerator

_log = logging.getLogger(__name__)

MIN_SHOWN = 0.25
"""A class gets a warning if its area in the labeled frames is below this share of that in the pseudo-labels."""


def fine_tune(first: Run, share: float, train: Callable[[Run], Path], keep: bool, device: str | None) -> Path:
    """Call `train` for the run without labels and then for a `share` of its steps with them; return the model folder.

    With `keep`, finished models are reused.
    """
    second = _second_run(first, share)
    if keep and second.is_done():
        return second.folder
    cached = replace(first, place=first.pair.workspace.without_labels(first.pair.name, first.name, first.seed))
    processes = make_accelerator(device)
    if not (keep and cached.is_done()):
        folder = train(first)
        if processes.is_main_process:
            with atomic_folder(cached.folder) as temporary:
                shutil.copytree(folder, temporary, dirs_exist_ok=True)
    processes.wait_for_everyone()
    second = replace(second, start=(start := load_model(cached.folder, first.pair.label_space)))
    if first.teacher is not None and first.teacher.target is not None:
        labeled = replace(first.pair.labeled_target, taught=True)
        with processes.local_main_process_first():  # the other processes reuse its masks
            network = start.network.to(processes.device)
            masks = with_completed_strokes(labeled, network, second.offline_labels)
        warnings = _hardly_shown(masks, first.teacher.target)
        for warning in warnings if processes.is_main_process else ():
            _log.warning("%s", warning)
        second = replace(second, teacher=replace(first.teacher, target=masks, warnings=warnings))
    return train(second)


def _second_run(first: Run, share: float) -> Run:
    """Describe the fine-tuning without its initial model, so that it can be found up to date where that is not kept."""
    labeled, steps = first.pair.labeled_target, max(1, round(share * first.training.steps))
    facts = {"steps": steps, "frames": len(labeled.labeled_frames)}
    training = first.training.model_copy(update={"steps": steps, "seed_offset": first.training.seed_offset + 1})
    second = replace(first, training=training, parameters=first.parameters | {FINE_TUNING: facts})
    if first.teacher is None or first.teacher.target is None:
        return replace(second, train_labels=facts["frames"])
    if isinstance(first.method, MeanTeacherConfig):  # its average must not overrule a person
        return replace(second, method=first.method.model_copy(update={"anchor": 1.0}))
    return second


def _hardly_shown(labeled: Domain, pseudo_labeled: Domain) -> tuple[str, ...]:
    """Warn of the classes that the labeled frames show much less than the footage seems to."""
    own, usual = (ClipDataset(each, labels=True).class_counts().mean(0) for each in (labeled, pseudo_labeled))
    names = ", ".join(compress(labeled.label_space.classes, own < MIN_SHOWN * usual))
    advice = "If the footage has more of that, label some, or the fine-tuning may unlearn it."
    return (f"The labeled frames hardly show {names}. {advice}",) if names else ()
