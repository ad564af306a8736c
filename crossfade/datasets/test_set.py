"""A test set: labeled pictures or clips that are only scored, and are stored as a data set within the target's folder.

Whatever is made from the target's other frames then stays up to date when the test set changes.
"""

from pathlib import Path

from crossfade.core.errors import UserError, error_context
from crossfade.core.files import expanded
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.index import SCORED_CLIP_FRAMES
from crossfade.datasets.frames_with_labels import Opened, open_labeled
from crossfade.labels.classes.class_list import find_classes
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import mapping_lines, read_examples
from crossfade.media.optical_flow.config import OpticalFlowConfig

TEST = "test"
"""The subfolder with its manifest, and the key of its hash in the target's index."""
OPTICAL_FLOW = "optical_flow"
"""The folder within that one."""


def write_test_set(config: OwnFolderConfig | FootageConfig, folder: Path) -> None:
    """Copy a target's test set into its `folder`, with the frames before each labeled one that smoothing needs."""
    with error_context(TEST):
        opened, reader = _opened(config)
        manifest = opened.write(folder / TEST, reader, SCORED_CLIP_FRAMES - 1).save(folder / TEST)
    estimate_data_set(manifest, OpticalFlowConfig(estimator="dis", spans=(1,)), folder / TEST / OPTICAL_FLOW)
    print(f"{folder.name}: the test set has {opened.notes[0]}")


def describe_test_set(config: OwnFolderConfig | FootageConfig, space: LabelSpace) -> list[str]:
    """Say how a target's test set is read, if it has one; raises a UserError if its labels do not fit the classes."""
    if config.test is None:
        return []
    with error_context("--test"):
        opened, reader = _opened(config)
        mapping = mapping_lines(read_examples(opened.labels, reader), reader, space)
    first, *others = *opened.notes, *reader.sentences(), *mapping
    return [f"--test: {first}; these alone are scored", *(f"  {sentence}" for sentence in others)]


def _opened(config: OwnFolderConfig | FootageConfig) -> tuple[Opened, LabelReader]:
    """Its ids are those of a list of classes in its folder, or else those of the target's other labels."""
    if isinstance(config, FootageConfig):
        place, usual = expanded(str(config.located().test)), config.labels.table if config.labels else OWN
    else:
        place, usual = expanded(config.root) / expanded(str(config.test)), str(config.table_file or config.table)
    if not place.is_dir():
        raise UserError(f"there is no folder {place}: name one that holds pictures or videos, and their labels")
    table = str(find_classes(place) or usual)
    opened = open_labeled([str(place.resolve())], None, table)
    return opened, LabelReader(opened.labels, read_table(table))
