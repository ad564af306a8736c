"""Fine-tune an adapted model on the labeled frames of the target, in a second run within the stage `adapt`.

The labels reach nothing before it, so a new round of them repeats this run alone. Its method is the recipe's own, with
the true labels in place of the pseudo-labels. The source stays mixed in, because a few frames seldom show all classes.
"""

import logging
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from crossfade.core.files import atomic_folder
from crossfade.data.dataset import Domain
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.models.checkpoint_io import load_model
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.run import FINE_TUNING, Run
from crossfade.pipeline.teachers import LoadedTeacher
from crossfade.teachers.rehearsal import hardly_shown, rehearsed
from crossfade.teachers.strokes import with_completed_strokes
from crossfade.training.distributed import make_accelerator

_log = logging.getLogger(__name__)


def fine_tune(first: Run, share: float, train: Callable[[Run], Path], keep: bool, device: str | None) -> Path:
    """Call `train` for the run without labels and then for a `share` of its steps with them; return the model folder.

    The run's `train_labels` limits the labeled frames. With `keep`, finished models are reused.
    """
    labeled = first.pair.few_labels(first.train_labels) if first.train_labels else first.pair.labeled_target
    recipe = {key: value for key, value in first.parameters["recipe"].items() if key != "train_labels"}
    first = replace(first, train_labels=None, parameters=first.parameters | {"recipe": recipe})
    second = _second_run(first, share, len(labeled.labeled_frames))
    if keep and second.is_done():
        return second.folder
    cached = replace(first, place=first.pair.workspace.without_labels(first.pair.name, first.name, first.seed))
    processes = make_accelerator(device)
    if keep and first.is_done() and not cached.is_done() and processes.is_main_process:  # the first labels have come
        with atomic_folder(cached.folder) as temporary:
            shutil.copytree(first.folder, temporary, dirs_exist_ok=True)
    processes.wait_for_everyone()
    if not (keep and cached.is_done()):
        train(cached)  # aside, so that only a finished model replaces the recipe's
    processes.wait_for_everyone()
    second = replace(second, start=(start := load_model(cached.folder, first.pair.label_space)))
    if first.teacher is not None and first.teacher.target is not None:
        with processes.local_main_process_first():  # the other processes reuse its masks
            adapted = start.network.to(processes.device)
            teacher = _with_true_labels(first.teacher, labeled, adapted, second.offline_labels)
        for warning in teacher.warnings if processes.is_main_process else ():
            _log.warning("%s", warning)
        second = replace(second, teacher=teacher)
    return train(second)


def _second_run(first: Run, share: float, frames: int) -> Run:
    """Describe the fine-tuning without its initial model, so that it can be found up to date where that is not kept."""
    steps = max(1, round(share * first.training.steps))
    facts = {"steps": steps, "frames": frames}
    training = first.training.model_copy(update={"steps": steps, "seed_offset": first.training.seed_offset + 1})
    second = replace(first, training=training, parameters=first.parameters | {FINE_TUNING: facts})
    if first.teacher is None or first.teacher.target is None:
        return replace(second, train_labels=frames)
    if isinstance(first.method, MeanTeacherConfig):  # its average must not overrule a person
        return replace(second, method=first.method.model_copy(update={"anchor": 1.0}))
    return second


def _with_true_labels(teacher: LoadedTeacher, labeled: Domain, adapted: VideoNetwork, folder: Path) -> LoadedTeacher:
    """Put the true labels in place of a teacher's pseudo-labels; the adapted network supplies what they lack."""
    assert teacher.target is not None
    masks = with_completed_strokes(replace(labeled, taught=True), adapted, folder / "completed")
    if not (classes := hardly_shown(masks, teacher.target)):
        return replace(teacher, target=masks, warnings=())
    names = ", ".join(labeled.label_space.classes[k] for k in classes)
    warning = f"The labeled frames hardly show {names}. That is learned from the model's own masks: label some of it."
    own = rehearsed(masks, teacher.target, classes, adapted, folder / "rehearsed")
    return replace(teacher, target=masks, warnings=(warning,), rehearsed=own)
