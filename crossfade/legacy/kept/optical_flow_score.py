"""Scores of estimated optical flow against the exact optical flow: end-point error and outliers."""

from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from crossfade.data.manifest import Manifest, Video, optical_flow_file
from crossfade.errors import UserError
from crossfade.optical_flow.archive import OpticalFlowArchive, check_fits

OUTLIER_PIXELS, OUTLIER_SHARE = 3.0, 0.05
"""An outlier is off by more than this many pixels and by more than this share of the true optical flow (Fl of Menze and
Geiger, CVPR 2015)."""


def score_against_truth(manifest: Manifest, folder: Path) -> dict[str, float]:
    """Score the optical flow of a data set against its exact optical flow.

    Args:
        manifest: the data set; videos without exact optical flow are skipped.
        folder: the folder that `estimate_data_set` wrote.

    Returns:
        Means over the pixels that are visible in both frames: `end_point_error` (px), `outliers` ([0, 1]), and
        `end_point_error_valid` (px) over those of them that are marked valid; over all pixels: `valid` (the share
        marked valid), `validity_precision` (the share of pixels marked valid that are visible) and `validity_recall`
        (the share of visible pixels that are marked valid); and `pairs`, the number of pairs.

    Raises:
        UserError: no video has exact optical flow, or an archive is missing, damaged or belongs to another video.
    """
    rows = [row for video in manifest.videos for row in _score_video(manifest.root, video, folder)]
    if not rows:
        raise UserError(
            f"data set {manifest.data_set} has no ground-truth optical flow to score against: use a synthetic data set "
            "from crossfade's renderer"
        )
    pixels, visible, marked, both, error, error_marked, outlying = np.sum(rows, axis=0)
    with np.errstate(invalid="ignore", divide="ignore"):
        return {
            "end_point_error": float(error / visible),
            "outliers": float(outlying / visible),
            "end_point_error_valid": float(error_marked / both),
            "valid": float(marked / pixels),
            "validity_precision": float(both / marked),
            "validity_recall": float(both / visible),
            "pairs": len(rows),
        }


def _score_video(root: Path, video: Video, folder: Path) -> list[NDArray[np.float64]]:
    """Compare a video's estimated optical flow with the exact one, and return seven sums for each frame pair.

    They are the numbers of all pixels, of visible ones, of those marked valid, and of those that are both; the
    end-point error over the visible pixels and over those that are both; and the number of visible outliers.
    """
    if video.truth is None:
        return []
    rows = []
    with (
        OpticalFlowArchive(root / video.truth) as truth,
        OpticalFlowArchive(optical_flow_file(folder, video)) as own,
    ):
        check_fits(truth, video)
        check_fits(own, video)
        for i, j in sorted(truth.pairs & own.pairs):
            (true_flow, visible), (flow, marked) = truth.read(i, j), own.read(i, j)
            errors, both = distance(flow, true_flow), visible & marked
            sums = [visible.size, visible.sum(), marked.sum(), both.sum(), errors[visible].sum()]
            sums += [errors[both].sum(), outlying(flow, true_flow)[visible].sum()]
            rows.append(np.asarray(sums, np.float64))
    return rows


def distance(flow: NDArray[np.float32], truth: NDArray[np.float32]) -> NDArray[np.float32]:
    """Compute the end-point error (H, W) of estimated optical flow (2, H, W), in pixels."""
    return np.asarray(np.hypot(*(flow - truth)), np.float32)


def outlying(flow: NDArray[np.float32], truth: NDArray[np.float32]) -> NDArray[np.bool_]:
    """Return the mask (H, W) of the pixels whose estimated optical flow (2, H, W) is an outlier."""
    error = distance(flow, truth)
    return (error > OUTLIER_PIXELS) & (error > OUTLIER_SHARE * np.hypot(*truth))
