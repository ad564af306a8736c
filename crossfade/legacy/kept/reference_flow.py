"""The optical flow by which temporal consistency is measured."""

from collections.abc import Iterator
from typing import final

from crossfade.data.dataset import Domain
from crossfade.data.manifest import Video
from crossfade.evaluation.evaluator import EXACT, Between
from crossfade.io.files import read_json
from crossfade.optical_flow.archive import OpticalFlowArchive, check_fits
from crossfade.optical_flow.field import OpticalFlow


@final
class ReferenceFlow:
    """Exact optical flow where the data set has it for every video, otherwise the optical flow that networks get.

    Rendered data come with exact optical flow. A score by it does not depend on an estimator, and does not favor
    networks that are trained on the estimator's errors.

    Attributes:
        source: "exact", the name of the estimator, or None without any optical flow.
    """

    def __init__(self, domain: Domain) -> None:
        """Choose the optical flow for the videos of a domain's splits."""
        self._domain = domain
        self.source: str | None = None
        if domain.videos and all(video.truth is not None for video in domain.videos):
            self.source = EXACT
        elif domain.optical_flow is not None:
            self.source = str(read_json(domain.optical_flow / "index.json")["estimator"])

    def between_frames(self, video: Video) -> Iterator[Between]:
        """Yield the backward and forward optical flow between each frame and the previous one, at the domain's size.

        Raises:
            UserError: an archive is damaged or belongs to another video.
        """
        archive = self._archive(video)
        if archive is None:
            yield from ((None, None) for _ in video.frames)
            return
        with archive:
            for k in range(len(video.frames)):
                yield self._read(archive, k, k - 1), self._read(archive, k - 1, k)

    def _archive(self, video: Video) -> OpticalFlowArchive | None:
        if self.source != EXACT or video.truth is None:
            return self._domain.archive(video)
        archive = OpticalFlowArchive(self._domain.manifest.root / video.truth)
        check_fits(archive, video)
        return archive

    def _read(self, archive: OpticalFlowArchive, i: int, j: int) -> OpticalFlow | None:
        if (i, j) not in archive.pairs:
            return None
        return archive.read_tensors(i, j, self._domain.size)
