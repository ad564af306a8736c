"""Train a copy of the pretrained student on the source in the target's look, as a candidate for the pseudo-labels.

The look helps on some pairs and harms on others, so it is no part of the pretraining, and the referee weighs both.
"""

import copy
from dataclasses import replace
from pathlib import Path

from crossfade.data.views import Restyled
from crossfade.methods import build_method
from crossfade.methods.components.batch_norm_policy import BatchNormConfig
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.run import Run
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.select import varied_frames
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains, WithFewLabels
from crossfade.training.trainer import Trainer

SHARE = 0.5
"""Its steps and its learning rate, as a share of the pretraining's."""


def restyle(
    pretrained: VideoNetwork, run: Run, teacher: TeacherOptions, runtime: Runtime, checkpoints: Path
) -> VideoNetwork:
    """Go on with a pretraining `run` on single frames, with the target's frames and labels that a teacher reads."""
    pair, training = run.pair, run.training
    assert pair.source is not None
    source = Restyled.of(pair.source, pair.target, varied_frames(pair.target, teacher.frames), run.seed)
    labeled = WithFewLabels(source, pair.few_labels(teacher.train_labels)) if teacher.train_labels else source
    config = run.method.model_copy(update={"batch_norm": BatchNormConfig(statistics="source", student="fixed")})
    method = build_method(config, VideoNetwork(copy.deepcopy(pretrained.frame), NoMemory()).train(), pair.classes)
    optimizer = training.optimizer.model_copy(update={"lr": SHARE * training.optimizer.lr})
    training = training.model_copy(update={"steps": round(SHARE * training.steps), "optimizer": optimizer})
    inputs = {
        "pretrained": module_hash(pretrained),
        "data": pair.facts(*pair.sides),
        "frames": teacher.frames,
        "train_labels": teacher.train_labels,
    }
    trainer = Trainer(training, replace(runtime, title=f"restyle {pair.name} {run.name} seed {run.seed}"))
    # With the pretraining's own seed, it would draw the same frames again.
    trainer.fit(method, Domains(labeled, pair.target, pair.class_pixels), run.seed + 1, checkpoints, inputs)
    return method.deployed()
