"""Domain adaptation for video segmentation: from labeled (synthetic) video to unlabeled (real) video.

The public API is imported on first use, so that `import crossfade` takes milliseconds; `crossfade.api` documents it.
"""

import os
from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from crossfade.api import (
        DATASETS,
        FRAME_MODELS,
        METHODS,
        METRICS,
        TEACHERS,
        TEMPORAL_MODULES,
        AdaptedModel,
        DomainPair,
        Evaluation,
        Model,
        PredictedFrame,
        Trainer,
        TrainingConfig,
        Workspace,
        adapt,
        build_method,
        describe,
        evaluate,
        load_model,
        predict,
    )

__version__ = "0.8.0"

# Read when torch is imported. By default its threads keep their cores busy while they wait for each other, and with
# another process on the machine a step takes several times as long.
os.environ.setdefault("OMP_WAIT_POLICY", "passive")
# Read when ONNX Runtime and OpenVINO are imported. By default, both send usage data to their makers.
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")
os.environ.setdefault("OPENVINO_TELEMETRY_OPTOUT", "1")


__all__ = [
    "DATASETS",
    "FRAME_MODELS",
    "METHODS",
    "METRICS",
    "TEACHERS",
    "TEMPORAL_MODULES",
    "AdaptedModel",
    "DomainPair",
    "Evaluation",
    "Model",
    "PredictedFrame",
    "Trainer",
    "TrainingConfig",
    "Workspace",
    "__version__",
    "adapt",
    "build_method",
    "describe",
    "evaluate",
    "load_model",
    "predict",
]


def __getattr__(name: str) -> Any:
    """Import a name of the public API (PEP 562)."""
    if name in __all__:
        value = getattr(import_module("crossfade.api"), name)
        globals()[name] = value
        return value
    raise AttributeError(f"module 'crossfade' has no attribute '{name}'")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
