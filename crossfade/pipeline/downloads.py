"""Download the weights that optional networks and teachers had to do without, and have DVC start their stages again.

DVC records a stage that leaves a network out, or fits a smaller teacher, like any other. The stage `versions` therefore
looks for such results. A flow runs it where the flow starts, which may have the connection that a cluster's nodes lack.
Imports are inside the functions, because there is usually nothing to do, and torch takes seconds to load.
"""

import logging
from collections.abc import Callable, Sequence
from functools import partial
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.core.errors import DownloadError
from crossfade.pipeline.workspace import LEFT_OUT, STAND_IN, Workspace

if TYPE_CHECKING:
    from crossfade.pipeline.config.schema import Network
    from crossfade.teachers.foundation_options import FoundationOptions

_log = logging.getLogger(__name__)


def retry_downloads(workspace: Workspace) -> None:
    """Raise the version of each network and teacher whose missing weights can now be had, and warn of the others."""
    marked = {
        file.parent for name in (LEFT_OUT, STAND_IN) for file in workspace.artifacts.glob(f"pretrained/*/*/*/{name}")
    }
    if not marked:
        return
    from crossfade.pipeline.config.schema import FILE, read_params
    from crossfade.pipeline.versions import count_attempt
    from crossfade.teachers.foundation_options import FoundationOptions
    from crossfade.teachers.model import ModelOptions

    params = read_params(workspace.root / FILE)

    def lacking(place: Callable[[str, str, int], Path], name: str) -> list[Path]:
        return sorted(marked & {place(pair, name, seed) for pair, seed in product(params.pairs, params.seeds)})

    def retry(section: str, name: str, folders: Sequence[Path], download: Callable[[], None]) -> None:
        try:
            download()
        except DownloadError as error:
            _log.warning("%s.%s of params.yaml still lacks its weights, because %s", section, name, error)
            return
        for folder in folders:
            count_attempt(workspace, section, name, folder)

    for name, network in params.networks.items():
        if folders := lacking(workspace.pretrained, name):
            retry("networks", name, folders, partial(_download_network, network, workspace.root))
    for name, teacher in params.teachers.items():
        if not (folders := lacking(workspace.teacher, name)):
            continue
        if isinstance(teacher, ModelOptions):
            retry("teachers", name, folders, partial(_download_model, teacher.folder, workspace.user_files))
        elif isinstance(teacher, FoundationOptions):
            retry("teachers", name, folders, partial(_download_foundation, teacher, folders, workspace.user_files))


def _download_model(name: str, root: Path) -> None:
    from crossfade.models.checkpoint_io import load_model
    from crossfade.models.shipped import model_path

    load_model(model_path(name, root))


def _download_network(network: "Network", root: Path) -> None:
    from crossfade.models.factory import build_video_network

    if network.start is None:
        build_video_network(network.model, 2)  # the number of classes does not matter
    else:
        _download_model(network.start, root)


def _download_foundation(config: "FoundationOptions", stand_ins: Sequence[Path], root: Path) -> None:
    from crossfade.models.frame.encoders import create_body
    from crossfade.models.frozen.encoder import ENCODERS
    from crossfade.teachers.encoded import ANY_SIZE
    from crossfade.teachers.names.siglip import SIGLIP
    from crossfade.teachers.regions.sam import SAM
    from crossfade.teachers.teach import fitted_options

    encoder, (small, base, *_) = config.encoder, ENCODERS
    if encoder == ANY_SIZE:  # the data decide: the base model is known to be needed once the small one has stood in
        encoder = base if any(each and each.title == small for each in map(fitted_options, stand_ins)) else small
    create_body(ENCODERS.get(encoder, encoder), 32, config.pretrained, num_classes=0)
    for helper, name in ((SIGLIP, config.names), (SAM, config.regions)):
        if name is not None:
            helper.folder(name, root)
