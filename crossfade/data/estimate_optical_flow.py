"""Computes or imports a data set's optical flow, one archive per video, in parallel; finished videos are reused."""

import hashlib
import json
import math
import multiprocessing
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, read_json, read_note, sha256, write_json
from crossfade.core.progress import ProgressBar
from crossfade.core.versions import OPTICAL_FLOW, up_to_date
from crossfade.core.workers import in_processes
from crossfade.data.dataset import resize_frame
from crossfade.data.files import FileState, file_states, have_changed, note_files
from crossfade.data.manifest import Manifest, Video, are_stills, optical_flow_file
from crossfade.data.manifest_io import hash_cache, hash_files
from crossfade.data.published_optical_flow import Published, check_published
from crossfade.media.images import split_ref
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter, check_fits
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import build_estimator
from crossfade.media.optical_flow.warp import forward_backward_validity

GAP_TOLERANCE_SECONDS = 1e-6
"""Tolerance in seconds for comparisons with `max_gap`, because timestamps are rounded."""

INDEX = "index.json"
"""The file that lists the archives; it is written last."""


RECORDED_PARAMETERS = (
    "estimator", "preset", "weights", "spans", "max_gap", "relative_tolerance", "absolute_tolerance",
)  # fmt: skip
"""Parameters that are always recorded. Others are recorded only if set, so adding one invalidates no result."""


@dataclass(frozen=True)
class _Job:
    """What a worker process needs to obtain the optical flow of one video.

    The manifest lacks the videos; `identity` are the parameters that determine the result, `path` is the archive that
    is written, and `hashes` are {file: SHA-256} of the video's files, as far as the manifest has them.
    """

    manifest: Manifest
    video: Video
    config: OpticalFlowConfig
    identity: Mapping[str, Any]
    path: Path
    device: str
    hashes: Mapping[str, str]

    @property
    def published(self) -> Published:
        """The published optical flow of the video."""
        return Published(self.manifest, self.video, self.config)

    @property
    def pairs(self) -> list[tuple[int, int]]:
        """The (later, earlier) index pairs of the frames whose optical flow is needed."""
        if self.config.estimator == "none":
            return []
        return neighbors([frame.time for frame in self.video.frames], self.config.spans, self.config.max_gap)

    @property
    def reduced(self) -> tuple[int, int] | None:
        """The (H, W) to which the frames are shrunk, if they are."""
        size = self.config.size
        return size if size is not None and math.prod(size) < math.prod(self.video.size) else None

    @cached_property
    def origin(self) -> dict[str, Any]:
        """The parameters and the hash of the inputs, which the archive stores to detect that it is out of date."""
        return {"parameters": dict(self.identity), "inputs": _hash_inputs(self)}


def estimate_data_set(
    manifest: Manifest,
    config: OpticalFlowConfig,
    folder: Path,
    workers: int = 1,
    device: str = "cpu",
) -> None:
    """Write `folder`/<split>/<video>.optical_flow for every video, and `folder`/index.json.

    The index is {data_set, estimator, parameters, spans, videos: {"split/video": {file, sha256, pairs}}}. Existing
    archives are kept if they were made from the same frames with the same parameters, so that an interrupted call
    continues where it stopped. The number of processes, `workers`, changes no result; only one uses a GPU as `device`.

    Raises a UserError if a frame cannot be read or differs in size from its video, exact optical flow is configured but
    the data set has none, optical flow is too large for its format, or the estimator lacks its weights.
    """
    bare = replace(manifest, videos=(), files=None)  # a worker needs neither
    longest = max((len(video.frames) for video in manifest.videos), default=0)
    if 1 < longest <= min(config.spans) and config.estimator != "none":
        raise UserError(
            f"optical_flow.{manifest.data_set}.spans: the smallest is {min(config.spans)}, and no video there has more "
            f"than {longest} frames: choose smaller spans"
        )
    identity, before = _identity(config), _input_file_states(config)
    jobs = [
        _Job(bare, video, config, identity, optical_flow_file(folder, video), device, _known_hashes(manifest, video))
        for video in manifest.videos
    ]
    if config.estimator == "raft" and device != "cpu":
        workers = 1
    if config.estimator == "archive":
        check_published([(job.published, job.pairs) for job in jobs])
    missing = [job for job in jobs if not _is_done(job)]
    if missing:
        if config.estimator not in ARCHIVE_FILLERS:
            build_estimator(config, device)  # raises an error for missing weights before any work
        title, done = f"optical flow of {manifest.data_set}", len(jobs) - len(missing)
        shown = not are_stills(manifest.videos)
        with ProgressBar(title, len(jobs), completed=done, shown=shown) as bar:
            for _ in _run(missing, workers):
                bar.advance()
    made = {f"{job.video.split}/{job.video.name}": job for job in jobs}
    hashes = hash_files({name: str(job.path) for name, job in made.items()}, hash_cache(folder))
    videos = {
        name: {
            "file": str(job.path.relative_to(folder)),
            "sha256": hashes[name]["sha256"],
            "pairs": len(_pairs_in_both_directions(job)),
        }
        for name, job in sorted(made.items())
    }
    for stray in set(folder.glob("*/*.optical_flow")) - {job.path for job in jobs}:
        stray.unlink()  # of a video that is no longer in the data set
    index = {
        "data_set": manifest.data_set,
        "estimator": config.estimator,
        "parameters": _recorded_parameters(config),
        "spans": list(config.spans),
        "videos": videos,
    }
    file = folder / INDEX
    if read_note(file) != index:
        write_json(file, index)
    note_files(folder, before, _input_file_states(config))


def neighbors(times: Sequence[float], spans: Sequence[int], max_gap: float) -> list[tuple[int, int]]:
    """List the frame pairs (i, i - s) for all `spans` s that are at most `max_gap` seconds apart, in order of i."""
    return [
        (i, i - span)
        for i in range(len(times))
        for span in sorted(spans)
        if i >= span and abs(times[i] - times[i - span]) <= max_gap + GAP_TOLERANCE_SECONDS
    ]


def _run(jobs: list[_Job], workers: int) -> Iterator[None]:
    """Run the jobs until one fails. Processes come from a fork server, so that no thread or lock is copied."""
    if workers <= 1 or len(jobs) <= 1:
        yield from map(_estimate_video, jobs)
        return
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload([__name__])
    yield from in_processes(_estimate_video, [(job,) for job in jobs], workers, context, _use_one_thread)


def _use_one_thread() -> None:
    cv2.setNumThreads(1)
    torch.set_num_threads(1)


def _estimate_video(job: _Job) -> None:
    size, frames = job.video.size, len(job.video.frames)
    with OpticalFlowWriter(
        job.path, size, job.video.name, frames, job.origin, job.video.content, job.reduced
    ) as writer:
        ARCHIVE_FILLERS.get(job.config.estimator, _estimate_from_frames)(job, job.pairs, writer)


def _pairs_in_both_directions(job: _Job) -> set[tuple[int, int]]:
    """Return the frame pairs in both directions; for published flow, a reverse pair counts only if it has a file."""
    pairs = job.pairs
    if job.config.estimator != "archive":
        return {*pairs, *((j, i) for i, j in pairs)}
    return {*pairs, *((j, i) for i, j in pairs if job.published.path(j, i) is not None)}


def _recorded_parameters(config: OpticalFlowConfig) -> dict[str, Any]:
    """Return the parameters that index.json records; folders are left out, because they do not affect the result."""
    given = config.model_dump(mode="json", exclude_defaults=True, exclude={"root", "ahead"}).keys()
    known = config.model_dump(mode="json", include={*RECORDED_PARAMETERS, *given})
    return known | ({"version": OPTICAL_FLOW} if OPTICAL_FLOW > 1 and config.estimator not in ARCHIVE_FILLERS else {})


def is_estimated(folder: Path, config: OpticalFlowConfig) -> bool:
    """Return whether a folder holds complete optical flow made with `config`; the frames are not compared."""
    file, parameters = folder / INDEX, _recorded_parameters(config)
    recorded = read_json(file).get("parameters", parameters) if file.is_file() else None
    files = _input_file_states(config)  # none if another machine has them
    return up_to_date(recorded, parameters) and not (files and have_changed(folder, files, INDEX))


def _input_file_states(config: OpticalFlowConfig) -> list[FileState]:
    """List the states of the input files other than frames: the estimator's weights, or published optical flow."""
    folders = (*(config.root or ()), *(config.ahead or ()))
    return file_states([expanded(path) for path in (config.weights, *folders) if path is not None])


def _identity(config: OpticalFlowConfig) -> dict[str, Any]:
    """Return the parameters that determine the result, with the hash of a weights file instead of its path."""
    known = {key: value for key, value in _recorded_parameters(config).items() if key != "weights"}
    known["preset"] = config.chosen_preset
    known["weights"] = None if config.weights is None else sha256(expanded(config.weights))
    return known


def _known_hashes(manifest: Manifest, video: Video) -> dict[str, str]:
    """Look up {file: SHA-256} for a video's frames and exact optical flow in the manifest."""
    refs = [video.truth, *(frame.image for frame in video.frames)]
    files, known = {split_ref(ref)[0] for ref in refs if ref is not None}, manifest.files or {}
    return {file: known[file]["sha256"] for file in files if file in known}


def _hash_inputs(job: _Job) -> str:
    """Hash everything that a job reads: frame references, timestamps, the frame size and the files' content."""
    video = job.video
    refs = [video.truth] if job.config.estimator == "exact" else [frame.image for frame in video.frames]
    names = {str(job.manifest.saved_ref(name)): name for ref in refs if ref is not None for name in [split_ref(ref)[0]]}
    read = [names[kept] for kept in sorted(names, key=Path)]  # in the same order wherever the data are
    files = {job.manifest.root / name: job.hashes.get(name) for name in read}
    if job.config.estimator == "archive":  # only the names of the frames matter
        paths = {path for i, j in _pairs_in_both_directions(job) if (path := job.published.path(i, j)) is not None}
        files = dict.fromkeys(sorted(paths))
    for file in files:
        if not file.is_file():
            raise UserError(f"{file} of video {video.split}/{video.name} is missing: run the download stage again")
    known = [
        [job.manifest.saved_ref(ref) for ref in refs],
        [frame.time for frame in video.frames],
        list(video.size),
        [known or sha256(file) for file, known in files.items()],
    ]
    return hashlib.sha256(json.dumps(known).encode()).hexdigest()


def _is_done(job: _Job) -> bool:
    if not job.path.is_file():
        return False
    try:
        with OpticalFlowArchive(job.path) as archive:
            check_fits(archive, job.video)
            return up_to_date(archive.origin, job.origin) and archive.pairs == _pairs_in_both_directions(job)
    except UserError:  # it is truncated or belongs to another video, and is made again
        return False


def _copy_exact_flow(job: _Job, pairs: list[tuple[int, int]], writer: OpticalFlowWriter) -> None:
    if job.video.truth is None:
        raise UserError(
            f"video {job.video.split}/{job.video.name} has no exact optical flow: choose the estimator "
            "'dis' for its data set"
        )
    with OpticalFlowArchive(job.manifest.root / job.video.truth) as truth:
        check_fits(truth, job.video)
        missing = [j - i for i, j in pairs if (i, j) not in truth.pairs or (j, i) not in truth.pairs]
        if missing:
            raise UserError(
                f"the exact optical flow of video {job.video.split}/{job.video.name} has no span {abs(missing[0])}: "
                "add it to the data set's `spans`, or remove it from those of the optical flow"
            )
        for i, j in pairs:
            writer.add(i, j, *truth.read(i, j))
            writer.add(j, i, *truth.read(j, i))


def _estimate_from_frames(job: _Job, pairs: list[tuple[int, int]], writer: OpticalFlowWriter) -> None:
    config = job.config
    estimator = build_estimator(config, job.device)
    frame = _make_frame_reader(job, max(config.spans))
    for i, j in pairs:
        forward = torch.from_numpy(estimator.estimate(frame(i), frame(j)))[None]
        backward = torch.from_numpy(estimator.estimate(frame(j), frame(i)))[None]
        tolerance = (config.relative_tolerance, config.absolute_tolerance)
        valid = forward_backward_validity(forward, backward, *tolerance)
        valid_back = forward_backward_validity(backward, forward, *tolerance)
        writer.add(i, j, forward[0].numpy(), valid[0, 0].numpy())
        writer.add(j, i, backward[0].numpy(), valid_back[0, 0].numpy())


def _make_frame_reader(job: _Job, span: int) -> Callable[[int], NDArray[np.uint8]]:
    """Return a function that reads a frame by index and caches it; frames more than `span` behind are evicted."""
    kept: dict[int, NDArray[np.uint8]] = {}

    def frame(index: int) -> NDArray[np.uint8]:
        if index not in kept:
            ref = job.video.frames[index].image
            image = job.manifest.image(ref)
            if image.shape[:2] != tuple(job.video.size):
                raise UserError(
                    f"{job.manifest.root / ref} is {image.shape[1]}x{image.shape[0]}, but the frames of its video "
                    f"{job.video.split}/{job.video.name} are {job.video.size[1]}x{job.video.size[0]}: resize all "
                    "frames of a video to one size"
                )
            kept[index] = resize_frame(image, job.reduced) if job.reduced else image
            for old in [known for known in kept if known < index - span]:
                del kept[old]
        return kept[index]

    return frame


ARCHIVE_FILLERS: dict[str, Callable[[_Job, list[tuple[int, int]], OpticalFlowWriter], None]] = {
    "exact": _copy_exact_flow,
    "archive": lambda job, pairs, writer: job.published.copy(pairs, writer),
    "none": lambda job, pairs, writer: None,
}
"""The functions that fill an archive for those "estimators" that do not compute flow from frames."""
