"""Download a data set's files, or extract them from archives, before the data set is indexed."""

from pathlib import Path

from pydantic import field_validator

from crossfade.core.files import expanded
from crossfade.core.validation import Section
from crossfade.datasets.acquire.archive import open_archive
from crossfade.datasets.acquire.download import RemoteFile, download_files
from crossfade.datasets.acquire.extract import extract_members
from crossfade.datasets.acquire.select import ArchiveSelection, select_members


class FolderConfig(Section):
    """Base of the configurations of data sets whose files lie in one folder.

    Attributes:
        root: the folder of the data set.
        archives: zip and tar files. The members that the data set needs are extracted into `root`, in the layout that
            the data set has on disk; the rest of the archives is not read.
        fetch: files that are downloaded first; those that are archives are then treated like `archives`.
        pack: whether the frames and labels are copied into the project, so that DVC brings them to other machines.
    """

    root: Path
    archives: tuple[Path, ...] = ()
    fetch: tuple[RemoteFile, ...] = ()
    pack: bool = False

    @field_validator("fetch")
    @classmethod
    def _no_two_files_at_one_path(cls, files: tuple[RemoteFile, ...]) -> tuple[RemoteFile, ...]:
        taken: set[Path] = set()
        for file in files:
            path = file.path(Path("root"))
            if path in taken:
                raise ValueError(f"{file.url} would overwrite another file: give one of them another 'to'")
            taken.add(path)
        return files


def acquire(config: FolderConfig, selection: ArchiveSelection, workers: int = 1) -> None:
    """Download and extract the files that a data set needs; `extract_members` says how existing files are treated.

    `selection` picks the archive members for this kind of data set, and `config` narrows them to the frames in use.

    Raises:
        UserError: a download fails; an archive is damaged, unsafe or has nothing that is needed; or the disk is full.
    """
    root = expanded(config.root).resolve()
    downloaded = download_files(config.fetch, root, workers)
    archives = [open_archive(expanded(path).resolve()) for path in (*config.archives, *downloaded)]
    if archives:
        extract_members(archives, select_members(selection, config, archives, root), root, workers)
