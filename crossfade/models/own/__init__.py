"""Third-party models: from transformers or segmentation_models_pytorch (smp), or any PyTorch segmentation module.

They are read together with their preprocessing, and written back in the format of their library.
"""

from crossfade.models.own.found import CONFIG, SETTINGS, SIZE, Found
from crossfade.models.own.libraries import is_own, is_repository
from crossfade.models.own.load import load_own_model, own_model, own_model_folder
from crossfade.models.own.preprocessing import PREPROCESSING_FILES
from crossfade.models.own.save import NOTES, save_own_model, trained_own_model, with_distinct_classes, write_start

__all__ = [
    "CONFIG",
    "NOTES",
    "PREPROCESSING_FILES",
    "SETTINGS",
    "SIZE",
    "Found",
    "is_own",
    "is_repository",
    "load_own_model",
    "own_model",
    "own_model_folder",
    "save_own_model",
    "trained_own_model",
    "with_distinct_classes",
    "write_start",
]
