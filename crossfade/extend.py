"""What an extension builds on: a registry for each kind of thing, its base class, and the parts that it may reuse.

An extension is one Python file beside params.yaml that enters its class into a registry, as in
`METHODS["mine"] = Mine`. docs/extend.md shows one, and examples/ has one of each kind.
"""

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.datasets import DATASETS
from crossfade.datasets.acquire import FolderConfig
from crossfade.datasets.spec import DatasetSpec
from crossfade.evaluation.metrics import METRICS
from crossfade.evaluation.metrics.base import Metric, Sample
from crossfade.methods import METHODS
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.forward import run, supervised_terms
from crossfade.methods.components.pseudo_labels import WeightingConfig
from crossfade.methods.components.self_training_method import LabeledBatch, SelfTrainingMethod, SelfTrainingMethodConfig
from crossfade.models.config import Arguments
from crossfade.models.frame import FRAME_MODELS
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.losses.cross_entropy import cross_entropy
from crossfade.models.losses.dice import dice_loss
from crossfade.models.losses.entropy import entropy_loss
from crossfade.models.losses.temporal_consistency import temporal_loss
from crossfade.models.temporal import TEMPORAL_MODULES
from crossfade.models.temporal.base import Reading, TemporalModule
from crossfade.models.temporal.schedule import SlidingMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers import TEACHERS
from crossfade.teachers.base import Teacher, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.select import varied_frames
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.base import Candidate

__all__ = [  # noqa: RUF022 (in the order of the manual's reference)
    # Methods
    "METHODS",
    "Method",
    "MethodConfig",
    "StepOutput",
    "Clip",
    "ClipNeeds",
    "VideoNetwork",
    "run",
    "supervised_terms",
    "SelfTrainingMethod",
    "SelfTrainingMethodConfig",
    "LabeledBatch",
    "WeightingConfig",
    "BatchNormPolicy",
    "BatchNormConfig",
    "geometric",
    "GeometricConfig",
    "photometric",
    "PhotometricConfig",
    # Losses
    "cross_entropy",
    "dice_loss",
    "entropy_loss",
    "temporal_loss",
    # Networks
    "FRAME_MODELS",
    "FrameModel",
    "FrameOutput",
    "Arguments",
    # Temporal modules
    "TEMPORAL_MODULES",
    "TemporalModule",
    "Reading",
    "SlidingMemory",
    # Teachers
    "TEACHERS",
    "Teacher",
    "TeacherData",
    "TeacherContext",
    "TeacherOptions",
    "Domain",
    "varied_frames",
    "CANDIDATES",
    "Candidate",
    # Data sets
    "DATASETS",
    "DatasetSpec",
    "FolderConfig",
    "Manifest",
    "Video",
    "Frame",
    # Metrics
    "METRICS",
    "Metric",
    "Sample",
]
