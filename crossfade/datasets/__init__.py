"""The registry of data set kinds, and the function that renders or indexes a data set.

A new kind needs one file that defines a `DatasetSpec` and one line in `DATASETS`; see examples/new_dataset.py.
Importing this package imports every kind, so `import crossfade` avoids it. No kind imports torch, which would delay
every rendering process.
"""

import os
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from crossfade.core.errors import UserError, error_context, unknown_name
from crossfade.core.files import expanded
from crossfade.data.files import FileState, file_states, note_files
from crossfade.data.labels_apart import APART
from crossfade.data.manifest import Manifest
from crossfade.data.packing import pack
from crossfade.datasets.acquire import FolderConfig, acquire
from crossfade.datasets.acquire.extract import index_path
from crossfade.datasets.bdd100k import BDD100K
from crossfade.datasets.camvid import CAMVID
from crossfade.datasets.cityscapes import CITYSCAPES
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import FOLDER
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import find_videos
from crossfade.datasets.footage.index import FOOTAGE
from crossfade.datasets.gta5 import GTA5
from crossfade.datasets.spec import DatasetSpec
from crossfade.datasets.street.dataset import STREET
from crossfade.datasets.synthia import SYNTHIA
from crossfade.datasets.synthia_rand import SYNTHIA_RAND
from crossfade.datasets.viper import VIPER
from crossfade.datasets.vspw import VSPW
from crossfade.media.folders import real_path
from crossfade.media.video.tracks import file_of

DATASETS: dict[str, DatasetSpec[Any]] = {
    "street": STREET,
    "camvid": CAMVID,
    "cityscapes": CITYSCAPES,
    "synthia": SYNTHIA,
    "synthia_rand": SYNTHIA_RAND,
    "gta5": GTA5,
    "viper": VIPER,
    "vspw": VSPW,
    "bdd": BDD100K,
    "footage": FOOTAGE,
    "folder": FOLDER,
}
"""The kinds of data sets by the value of `kind` in params.yaml."""

ARTIFACTS = Path("artifacts")
"""Folder in which the pipeline deletes and rewrites files, relative to the project's folder."""


def data_set_config(raw: Mapping[str, Any]) -> BaseModel:
    """Validate one entry of `data_sets` in params.yaml against the schema that its `kind` selects.

    Raises:
        UserError: the kind is unknown.
        pydantic.ValidationError: a key is unknown, or a value is out of range.
    """
    config: BaseModel = data_set_spec(raw).config.model_validate(raw)
    return config


def data_set_spec(raw: Mapping[str, Any]) -> DatasetSpec[Any]:
    """Return the `DatasetSpec` for a section's `kind`; raises UserError if the kind is unknown."""
    kind = str(raw.get("kind"))
    if kind not in DATASETS:
        raise unknown_name("kind of data set", kind, DATASETS, extensible=True)
    return DATASETS[kind]


def prepare_data_set(section: Mapping[str, Any] | BaseModel, folder: Path, workers: int = 1) -> Manifest:
    """Render a data set, or download, extract and index it, and write `folder`/manifest.parquet.

    Args:
        section: the data set's section of params.yaml, validated or not.
        folder: where the manifest is written; its last component is the data set's name.
        workers: the number of processes or threads, which does not affect the result.

    Raises:
        UserError: a needed file is missing or damaged. See also the errors of `data_set_config`.
    """
    with error_context(f"data set '{folder.name}'"):
        config = section if isinstance(section, BaseModel) else data_set_config(section)
        spec = data_set_spec(vars(config))
        if isinstance(config, FolderConfig) and (config.archives or config.fetch):
            acquire(config, spec.selection, workers)
        else:
            spec.check_available(config, folder.name)
        from crossfade.datasets.test_set import TEST, write_test_set  # it imports torch

        before = input_states(config)
        for earlier in (APART, TEST):
            shutil.rmtree(folder / earlier, ignore_errors=True)
        if isinstance(config, OwnFolderConfig | FootageConfig) and config.test:
            write_test_set(config, folder)
        manifest = spec.prepare(config, folder, workers)
        note_files(folder, before, input_states(config))
        return pack(manifest, folder, workers) if isinstance(config, FolderConfig) and config.pack else manifest


def input_states(config: BaseModel) -> list[FileState]:
    """Return the current states of a data set's input files; the list is empty if they are not on this machine."""
    extracted = index_path(expanded(config.root).resolve()) if isinstance(config, FolderConfig) else Path()
    paths: list[Path] = []
    for key, path in data_set_spec(vars(config)).inputs(config):
        if key == "videos" and not isinstance(config, FolderConfig):
            try:
                paths += map(file_of, find_videos([str(path)]))
            except UserError:
                return []
        elif key not in ("archives", "fetch") or not _is_unchanged_since_extraction(path, extracted):
            paths.append(path)
    return file_states(paths)


def _is_unchanged_since_extraction(archive: Path, extracted: Path) -> bool:
    """Return whether an archive is unchanged since its members were extracted, or has been deleted since."""
    return extracted.is_file() and (not archive.is_file() or archive.stat().st_ctime <= extracted.stat().st_mtime)


def check_places(data_sets: Mapping[str, BaseModel], project: Path = Path()) -> None:
    """Raise a UserError if any of the user's data are in `ARTIFACTS`, which the pipeline deletes and rewrites."""
    for name, config in data_sets.items():
        for key, path in data_set_spec(vars(config)).inputs(config):
            if _is_below(path, project / ARTIFACTS):
                raise UserError(
                    f"data_sets.{name}.{key}: {path} is in {ARTIFACTS}/, where the pipeline deletes and "
                    f"rewrites files: move the data elsewhere, for example to data/{name}"
                )


def _is_below(path: Path, folder: Path) -> bool:
    """Return whether `path` is `folder` or inside it, either literally or after resolving links."""
    return any(find(path).is_relative_to(find(folder)) for find in (_absolute, real_path))


def _absolute(path: Path) -> Path:
    return Path(os.path.abspath(path))  # noqa: PTH100 (resolves ".." in the name; Path.resolve follows links)
