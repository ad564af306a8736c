"""Domain adaptation for video segmentation: from labeled (synthetic) video to unlabeled (real) video.

The names here and in `crossfade.extend` are the public API; every other module may change with any release. Each name
is imported on first use, so that `import crossfade` takes milliseconds.
"""

import os
import sys
from importlib import import_module
from typing import TYPE_CHECKING, Any

__version__ = "0.9.0"

# Read when torch is imported. By default its threads keep their cores busy while they wait for each other, and with
# another process on the machine a step takes several times as long.
os.environ.setdefault("OMP_WAIT_POLICY", "passive")
# Read when ONNX Runtime and OpenVINO are imported. By default, both send usage data to their makers.
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")
os.environ.setdefault("OPENVINO_TELEMETRY_OPTOUT", "1")

# A project's copies of these packages may be of an earlier release, and about to import what this one lacks.
if _copies := [sys.modules[name] for name in ("stages", "tasks", "flows") if name in sys.modules]:
    import_module("crossfade.core.migrations.projects").stop_outdated(_copies)

_MODULES = {
    "load_model": "api",
    "describe": "api",
    "Model": "models.checkpoint_io",
    "predict": "api",
    "PredictedFrame": "api",
    "adapt": "api",
    "AdaptedModel": "api",
    "evaluate": "api",
    "Evaluation": "evaluation.result",
    "Workspace": "pipeline.workspace",
    "read_params": "pipeline.config.schema",
    "DomainPair": "pipeline.domain_pair",
    "train_recipe": "pipeline.train",
    "judge_on_pair": "pipeline.adaptation.promote",
    "build_method": "methods",
    "Trainer": "training.trainer",
    "TrainingConfig": "training.config",
    "Runtime": "training.config",
    "keep_freed_memory": "cli.command",
    "overlay": "data.visualization",
    "VideoWriter": "media.video.writer",
    "render_video": "datasets.renderer.render",
    "UserError": "core.errors",
}
"""The module that defines each public name, in the order of the manual's reference."""

if TYPE_CHECKING:
    from crossfade.api import AdaptedModel as AdaptedModel
    from crossfade.api import PredictedFrame as PredictedFrame
    from crossfade.api import adapt as adapt
    from crossfade.api import describe as describe
    from crossfade.api import evaluate as evaluate
    from crossfade.api import load_model as load_model
    from crossfade.api import predict as predict
    from crossfade.cli.command import keep_freed_memory as keep_freed_memory
    from crossfade.core.errors import UserError as UserError
    from crossfade.data.visualization import overlay as overlay
    from crossfade.datasets.renderer.render import render_video as render_video
    from crossfade.evaluation.result import Evaluation as Evaluation
    from crossfade.media.video.writer import VideoWriter as VideoWriter
    from crossfade.methods import build_method as build_method
    from crossfade.models.checkpoint_io import Model as Model
    from crossfade.pipeline.adaptation.promote import judge_on_pair as judge_on_pair
    from crossfade.pipeline.config.schema import read_params as read_params
    from crossfade.pipeline.domain_pair import DomainPair as DomainPair
    from crossfade.pipeline.train import train_recipe as train_recipe
    from crossfade.pipeline.workspace import Workspace as Workspace
    from crossfade.training.config import Runtime as Runtime
    from crossfade.training.config import TrainingConfig as TrainingConfig
    from crossfade.training.trainer import Trainer as Trainer
else:  # type checkers cannot read a computed list, and would take it for an empty one
    __all__ = [*_MODULES]


def __getattr__(name: str) -> Any:
    """Import a name of the public API (PEP 562)."""
    if name not in _MODULES:
        raise AttributeError(f"module 'crossfade' has no attribute '{name}'")
    globals()[name] = getattr(import_module(f"crossfade.{_MODULES[name]}"), name)
    return globals()[name]


def __dir__() -> list[str]:
    return sorted({*globals(), *_MODULES})
