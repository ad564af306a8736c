"""Fine-tune an adapted model on the labeled frames of the target, in a second run within the stage `adapt`.

The labels reach nothing before it, so a new round of them repeats this run alone. Its method is the recipe's own, with
the true labels in place of the pseudo-labels. The source stays mixed in, because a few frames seldom show all classes.
"""

import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from crossfade.io.files import atomic_folder
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.run import FINE_TUNING, Run
from crossfade.teachers.strokes import with_completed_strokes
from crossfade.training.distributed import make_accelerator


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
    if second.teacher is not None and second.teacher.target is not None:
        with processes.local_main_process_first():  # the other processes reuse its masks
            network = start.network.to(processes.device)
            masks = with_completed_strokes(second.teacher.target, network, second.offline_labels)
        second = replace(second, teacher=replace(second.teacher, target=masks))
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
        second = replace(second, method=first.method.model_copy(update={"anchor": 1.0}))
    return replace(second, teacher=replace(first.teacher, target=replace(labeled, taught=True), warnings=()))
