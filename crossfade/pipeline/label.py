"""Train a copy of the source model on the source in the target's look, as a candidate for the pseudo-labels.

The look helps on some pairs and harms on others, so it is no part of the pretraining, and the referee weighs both.
The copy trains for as long as the control does, so it stands in for the control where the two domains look alike.
With a few labeled frames it trains mostly on those, and stands in for plain fine-tuning.
"""

from dataclasses import replace
from pathlib import Path

from crossfade.data.views import Restyled
from crossfade.methods import build_method
from crossfade.methods.supervised import SupervisedConfig
from crossfade.models.checkpoint_io import load_model
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.select import varied_frames
from crossfade.tracking.provenance import read_run
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, MostlyFewLabels
from crossfade.training.trainer import Trainer


def restyle(
    pretrained: Path, pair: DomainPair, teacher: TeacherOptions, runtime: Runtime, checkpoints: Path
) -> VideoNetwork:
    """Repeat the pretraining of a model folder on single frames, with the target's frames and labels of a teacher.

    The settings are those that the folder records, because the stage `label` does not depend on them in params.yaml.
    """
    assert pair.source is not None
    run, model = read_run(pretrained), load_model(pretrained, pair.label_space)
    settings, seed = run["parameters"]["pretraining"], run["seed"]
    source = Restyled.of(pair.source, pair.target, varied_frames(pair.target, teacher.frames), seed)
    labeled = MostlyFewLabels(source, pair.few_labels(teacher.train_labels)) if teacher.train_labels else source
    config = SupervisedConfig(**settings["method"] | {"batch_norm": {"statistics": "source", "student": "fixed"}})
    method = build_method(config, VideoNetwork(model.network.frame, NoMemory()).train(), pair.classes)
    inputs = {
        "pretrained": model.description["weights"]["sha256"],
        "data": pair.facts(*pair.sides),
        "frames": teacher.frames,
        "train_labels": teacher.train_labels,
    }
    runtime = replace(runtime, title=f"restyle {pair.name} {run['network']} seed {seed}")
    trainer = Trainer(TrainingConfig(**settings["training"]), runtime)
    # With the pretraining's own seed, it would draw the same frames again.
    trainer.fit(method, Domains(labeled, pair.target, pair.class_pixels), seed + 1, checkpoints, inputs)
    return method.deployed()
