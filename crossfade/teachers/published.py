"""Find, download and load the models of transformers that help a teacher: SigLIP 2 and SAM 2."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import torch

from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import expanded
from crossfade.models.hub import cached_files, download_files, failure_of

_log = logging.getLogger(__name__)

WEIGHTS = "model.safetensors"


class Published(NamedTuple):
    """A repository at huggingface.co, and the size of its download."""

    repository: str
    size: str


@dataclass(frozen=True)
class Helper:
    """A kind of model that an option of the teacher names.

    Attributes:
        title, job: what it is called and what it does, for messages.
        models: the published ones, by their short names.
        files: those that its folder has.
    """

    option: str
    title: str
    job: str
    models: Mapping[str, Published]
    files: Sequence[str]

    def folder(self, name: str, root: Path) -> Path:
        """Find one of `models`, which is downloaded at its first use, or a model in a folder relative to `root`.

        Raises:
            DownloadError: the model is not in the cache of Hugging Face, and cannot be downloaded.
            UserError: there is no such name or folder.
        """
        if name not in self.models:
            folder = root / expanded(name)
            if missing := [file for file in self.files if not (folder / file).is_file()]:
                raise UserError(
                    f"the {self.title} model '{name}' is neither {' nor '.join(self.models)} nor a folder with "
                    f"{missing[0]}: correct `{self.option}` of the teacher"
                )
            return folder
        repository, size = self.models[name]
        if cached := cached_files(repository, self.files):
            return cached[-1].parent
        _log.warning("downloading %s (%s) from huggingface.co, once; it %s", repository, size, self.job)
        try:
            return download_files(repository, self.files)[-1].parent
        except Exception as error:  # errors of the disk, the server and the connection have no common base
            cause, advice = failure_of(error)
            raise DownloadError(
                f"{repository} ({size}), which {self.job}, cannot be downloaded from huggingface.co ({cause}): "
                f"{advice}; or set `{self.option}` of the teacher to a folder with it, or to null"
            ) from error

    @contextmanager
    def loading(self, folder: Path) -> Iterator[None]:
        """Keep transformers quiet while it reads a folder, and turn its errors into a UserError."""
        from safetensors import SafetensorError
        from transformers.utils import logging as their_logging  # imported here because it takes a while to load

        verbosity, had_bars = their_logging.get_verbosity(), their_logging.is_progress_bar_enabled()
        their_logging.set_verbosity_error()  # it warns of parts of the published configurations that are not used
        their_logging.disable_progress_bar()
        try:
            yield
        except (OSError, ValueError, RuntimeError, SafetensorError) as error:
            raise UserError(
                f"{folder} is damaged or holds no {self.title} model ({' '.join(str(error).split())[:200]}): replace "
                "it, or delete it if it was downloaded"
            ) from error
        finally:
            their_logging.set_verbosity(verbosity)
            if had_bars:
                their_logging.enable_progress_bar()


def load_whole(kind: Any, folder: Path, **options: Any) -> Any:
    """Load a model of transformers in float32; raises a ValueError where transformers would draw weights at random."""
    with torch.random.fork_rng(devices=[]):
        model, report = kind.from_pretrained(
            folder, use_safetensors=True, dtype=torch.float32, output_loading_info=True, **options
        )
    if report["missing_keys"]:
        raise ValueError(f"it lacks {min(report['missing_keys'])}")
    return model.eval()
