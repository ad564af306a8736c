"""The description of one kind of data set, which every entry of `DATASETS` provides."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, TypeVar

from pydantic import BaseModel

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.data.label_space import LabelSpace
from crossfade.data.manifest import Manifest
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ALL_MEMBERS

Config = TypeVar("Config", bound=BaseModel)


def input_paths(config: BaseModel) -> Iterator[tuple[str, Path]]:
    """Yield (key, path) for every file or folder that a data set's configuration refers to."""
    if not isinstance(config, FolderConfig):
        return
    root = expanded(config.root)
    yield "root", root
    for key in sorted(config.model_fields.keys() - FolderConfig.model_fields.keys()):  # versions hash this order
        value = getattr(config, key)
        if isinstance(value, Path):
            yield key, root / expanded(value)
        elif isinstance(value, dict):
            yield from ((f"{key}.{k}", root / expanded(v)) for k, v in value.items() if isinstance(v, Path))
    yield from (("archives", expanded(path)) for path in config.archives)
    yield from (("fetch", file.path(root)) for file in config.fetch)


@dataclass(frozen=True)
class DatasetSpec(Generic[Config]):
    """One kind of data set: how it is configured, obtained and indexed.

    Attributes:
        config: the model of its section of `data_sets` in params.yaml; a subclass of `FolderConfig` if the files lie in
            one folder, which makes the keys `root`, `archives` and `fetch` available.
        prepare: a function of (configuration, folder, workers) that renders or indexes the data set and returns its
            manifest; afterwards `folder`/manifest.parquet exists. The last part of `folder` is the data set's name; the
            number of worker processes changes no result. Raises UserError if a file is missing or damaged.
        selection: which members of its archives are needed.
        instructions: how to obtain data that crossfade does not download, shown when their folder is missing or empty;
            {name} stands for the data set's name, {root} for its folder.
        inputs: a function of the configuration that yields (key, path) for everything that `prepare` reads.
        version: the version of `prepare`. Increase it when the same files or parameters give different frames or
            labels, so that data sets are rebuilt.
        check_classes: a function of (configuration, label space of a pair) that raises UserError if the user's labels
            have other classes.
    """

    config: type[Config]
    prepare: Callable[[Config, Path, int], Manifest]
    selection: ArchiveSelection = ALL_MEMBERS
    instructions: str | None = None
    inputs: Callable[[Config], Iterable[tuple[str, Path]]] = input_paths
    version: int = 1
    check_classes: Callable[[Config, LabelSpace], None] = lambda config, space: None

    def check_available(self, config: Any, name: str) -> None:
        """Raise a UserError with the download instructions, if any, when the data set's folder is missing or empty."""
        if self.instructions is None:
            return
        root = expanded(config.root).resolve()
        if root.is_dir() and any(root.iterdir()):
            return
        raise UserError(
            f"there is nothing in {root}, and crossfade does not download these data. To get them:\n"
            f"{self.instructions.format(name=name, root=root)}\n"
            f"  If you have the data elsewhere, run crossfade use {name}=FOLDER."
        )
