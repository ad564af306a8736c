"""The kinds of data sets, and how each is rendered or indexed.

A new kind takes one file that defines a `DatasetSpec` and one line in `_SPECS`; examples/new_dataset.py is such a
file. Importing this package imports every kind, so `import crossfade` does not do it. No kind imports torch, for which
every process that renders would wait.
"""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from crossfade.data.acquire import FolderConfig, acquire
from crossfade.data.acquire.extract import index_path
from crossfade.data.files import FileState, file_states, note_files
from crossfade.data.folders import real_path
from crossfade.data.manifest import Manifest
from crossfade.data.packing import pack
from crossfade.datasets.footage.files import find_videos
from crossfade.datasets.spec import DatasetSpec
from crossfade.errors import UserError, error_context, unknown_name
from crossfade.io.files import expanded
from crossfade.registry import load_objects

_SPECS = {
    "street": "street.dataset.STREET",
    "camvid": "camvid.CAMVID",
    "cityscapes": "cityscapes.CITYSCAPES",
    "synthia": "synthia.SYNTHIA",
    "synthia_rand": "synthia_rand.SYNTHIA_RAND",
    "gta5": "gta5.GTA5",
    "viper": "viper.VIPER",
    "vspw": "vspw.VSPW",
    "bdd": "bdd100k.BDD100K",
    "footage": "footage.index.FOOTAGE",
    "folder": "folder.index.FOLDER",
}

DATASETS: dict[str, DatasetSpec[Any]] = load_objects(__name__, _SPECS, DatasetSpec)
"""The kinds of data sets by the value of `kind` in params.yaml."""

ARTIFACTS = Path("artifacts")
"""Folder in which the pipeline deletes and rewrites files, relative to the project's folder."""


def data_set_config(raw: Mapping[str, Any]) -> BaseModel:
    """Validate one section of `data_sets` in params.yaml, whose key `kind` selects the model.

    UserError for an unknown kind; pydantic.ValidationError for an unknown key or a value out of range.
    """
    config: BaseModel = data_set_spec(raw).config.model_validate(raw)
    return config


def data_set_spec(raw: Mapping[str, Any]) -> DatasetSpec[Any]:
    """The entry of `DATASETS` that a section of params.yaml names by `kind`; UserError if there is none."""
    kind = str(raw.get("kind"))
    if kind not in DATASETS:
        raise unknown_name("kind of data set", kind, DATASETS, extensible=True)
    return DATASETS[kind]


def prepare_data_set(section: Mapping[str, Any] | BaseModel, folder: Path, workers: int = 1) -> Manifest:
    """Render a data set, or download, extract and index it: afterwards `folder`/manifest.parquet exists.

    The number of `workers`, processes or threads, changes no result. Errors as in `data_set_config`, and a UserError
    that begins with the data set's name if something that it needs is missing or damaged.

    Args:
        section: its section of params.yaml, validated or not.
        folder: where the manifest is written; its last part is the data set's name.
    """
    with error_context(f"data set '{folder.name}'"):
        config = section if isinstance(section, BaseModel) else data_set_config(section)
        spec = data_set_spec(vars(config))
        if isinstance(config, FolderConfig) and (config.archives or config.fetch):
            acquire(config, spec.selection, workers)
        else:
            spec.check_available(config, folder.name)
        before = input_states(config)
        manifest = spec.prepare(config, folder, workers)
        note_files(folder, before, input_states(config))
        return pack(manifest, folder, workers) if isinstance(config, FolderConfig) and config.pack else manifest


def input_states(config: BaseModel) -> list[FileState]:
    """The present states of the user's files that a data set is made of; none if they are not on this machine."""
    extracted = index_path(expanded(config.root).resolve()) if isinstance(config, FolderConfig) else Path()
    paths: list[Path] = []
    for key, path in data_set_spec(vars(config)).inputs(config):
        if key == "videos" and not isinstance(config, FolderConfig):
            try:
                paths += find_videos([str(path)])
            except UserError:
                return []
        elif key not in ("archives", "fetch") or not _is_older(path, extracted):
            paths.append(path)
    return file_states(paths)


def _is_older(archive: Path, extracted: Path) -> bool:
    """Whether an archive has not changed since its members were extracted; it may have been deleted, too."""
    return extracted.is_file() and (not archive.is_file() or archive.stat().st_ctime <= extracted.stat().st_mtime)


def check_places(data_sets: Mapping[str, BaseModel]) -> None:
    """Raise a UserError if any of the user's data are in `ARTIFACTS`, which the pipeline deletes and rewrites."""
    for name, config in data_sets.items():
        for key, path in data_set_spec(vars(config)).inputs(config):
            if _is_below(path, ARTIFACTS):
                raise UserError(
                    f"data_sets.{name}.{key}: {path} is in {ARTIFACTS}/, where the pipeline deletes and "
                    f"rewrites files: move the data elsewhere, for example to data/{name}"
                )


def _is_below(path: Path, folder: Path) -> bool:
    """Whether `path` is `folder` or lies in it, as written or after links are followed."""
    return any(find(path).is_relative_to(find(folder)) for find in (_absolute, real_path))


def _absolute(path: Path) -> Path:
    return Path(os.path.abspath(path))  # noqa: PTH100 (resolves ".." in the name; Path.resolve follows links)
