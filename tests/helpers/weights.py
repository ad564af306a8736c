"""The published weights that the tests of the gain need; `make weights` runs this file to download them."""

from crossfade.models.hub import cached_files, download_files
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.regions.sam import SAM

FILES = {"facebook/dinov2-small": ["model.safetensors"]}
FILES |= {model.repository: helper.files for helper in (SIGLIP, SAM) for model in helper.models.values()}


def missing():
    return [repository for repository, names in FILES.items() if cached_files(repository, names) is None]


if __name__ == "__main__":
    for repository in missing():
        download_files(repository, FILES[repository])
