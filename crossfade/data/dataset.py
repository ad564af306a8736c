"""A source or target domain as a data set of short clips, or as whole videos."""

import copy
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import groupby
from pathlib import Path
from typing import final

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.utils.data import Dataset

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipParts, Part, joined
from crossfade.data.decoded import Decoded
from crossfade.data.input_size import InputSize, original_shape
from crossfade.data.label_space import IGNORE, LabelSpace
from crossfade.data.manifest import Frame, Manifest, Video, optical_flow_file
from crossfade.data.scans import scan, stored
from crossfade.media.images import read_image, read_label
from crossfade.media.optical_flow.archive import MAX_UPSCALING, OpticalFlowArchive, check_fits
from crossfade.media.optical_flow.field import OpticalFlow

RESIZE_VERSION = 2
"""The version of the resizing code; raising it invalidates existing shards."""
MAX_STRETCH = 1.2
"""The largest factor of aspect ratio change with which a video is still resized to a model's own input size."""
STRETCHED = 1.4
"""The factor of aspect ratio change from which the user is warned; resizing 16:9 video to 4:3 gives 1.33."""
MAX_SHRINKING = 2.5
"""The factor by which the sides of a frame may shrink for a network without a note; 1080p by 3.4 loses half of the
people of a street."""

Place = tuple[Video, int]
"""A video and the position of a frame in it."""


@dataclass(frozen=True)
class Domain:
    """The source or the target of a domain pair, ready to be read.

    Attributes:
        manifest: the data set.
        optical_flow: the folder of its optical flow archives, if it has any.
        label_space: the label space that its labels are mapped to.
        size: the network's input size (H, W).
        splits: the splits that are read.
        shards: a folder of copies of frames and labels at `size`, which are read instead of the data set where they
            exist; see crossfade/data/shards.py.
        taught: whether its labels are pseudo-labels, which every method may use.
        allows_flips: whether a horizontally flipped frame has the same classes.
        scans: a folder for what was found by reading many frames or labels; see `stored`.
    """

    manifest: Manifest
    optical_flow: Path | None
    label_space: LabelSpace
    size: tuple[int, int]
    splits: tuple[str, ...]
    shards: Path | None = None
    taught: bool = False
    allows_flips: bool = field(default=True, kw_only=True, repr=False)
    scans: Path | None = field(default=None, kw_only=True, repr=False, compare=False)

    @property
    def videos(self) -> tuple[Video, ...]:
        """The videos of the splits."""
        return self.manifest.split(*self.splits)

    @property
    def labeled_frames(self) -> list[Frame]:
        """The frames of these videos that have a label, by time within a recording, whose clips can interleave."""
        recordings = (clips for _, clips in groupby(self.videos, lambda video: video.recording))
        labeled = ([frame for clip in clips for frame in clip.frames if frame.label] for clips in recordings)
        return [frame for frames in labeled for frame in sorted(frames, key=lambda frame: frame.time)]

    def archive(self, video: Video) -> OpticalFlowArchive | None:
        """Open a video's optical flow archive, if there is one; UserError if it is damaged or of another video."""
        if self.optical_flow is None:
            return None
        whole, first = video.part_of or (video, 0)
        archive = OpticalFlowArchive(optical_flow_file(self.optical_flow, whole))
        check_fits(archive, whole)
        if video.part_of:
            archive.keep(first, len(video.frames))
        return archive

    def image(self, video: Video, k: int) -> np.ndarray:
        """Read frame `k` of a video at the domain's size, (h, w, 3) uint8 RGB; errors as in `read_image`."""
        shard = self._shard(video, f"{k:06d}.png")
        if shard is not None:
            return read_image(*shard)
        (h, w), (height, width) = self.size, (MAX_UPSCALING * video.size[0], MAX_UPSCALING * video.size[1])
        shrink = next((s for s in (8, 4, 2) if s * h <= height and s * w <= width), 1)
        return resize_frame(self.manifest.image(video.frames[k].image, shrink), self.size)

    def label(self, ref: str) -> np.ndarray:
        """Read a label image at its own size: (H, W) uint8 class ids of the label space, 255 = ignored.

        Errors as in `read_label`, and a UserError if an id is not in the label mapping.
        """
        return self._map_label(self.manifest.label(ref), ref)

    def label_of(self, video: Video, k: int) -> np.ndarray:
        """Read the label of frame `k` of a video, resized to the domain's size; ids and errors are as in `label`."""
        ref, shard = video.frames[k].label, self._shard(video, f"{k:06d}-label.png")
        assert ref is not None
        # Mapping after resizing gives the same result for fewer pixels.
        raw = resize_labels(self.manifest.label(ref), self.size) if shard is None else read_label(*shard)
        return self._map_label(raw, ref)

    def at(self, size: tuple[int, int]) -> "Domain":
        """Return a copy of the domain with the input size (H, W); pre-resized shards of another size are dropped."""
        return self if size == self.size else replace(self, size=size, shards=None)

    def undistorted(self, video: Video) -> "Domain":
        """Return the domain at a size that suits a video of another shape, such as an upright photo."""
        if isinstance(self.size, InputSize) or stretch(video.size, self.size) <= STRETCHED:
            return self
        return self.at(fitted_size(video.size, self.size))

    def without_shards(self) -> "Domain":
        """Return a copy of the domain that reads the original files instead of the pre-resized copies (shards)."""
        return replace(self, shards=None)

    def stored(self, refs: Sequence[str], settings: object, compute: Callable[[], np.ndarray]) -> np.ndarray:
        """Compute something from files of this domain, unless another stage has; see `crossfade.data.scans.stored`."""
        folder = self.scans if type(self) is Domain else None  # a subclass may show the same files otherwise
        return stored(folder, self.manifest, refs, (settings, *self.size, RESIZE_VERSION), compute)

    def _map_label(self, raw: np.ndarray, ref: str) -> np.ndarray:
        mapped = self.label_space.map(raw, self.manifest.labels, str(self.manifest.root / ref))
        if self.manifest.ego_mask is not None:
            size = (raw.shape[0], raw.shape[1])
            mask = resize_labels(read_label(self.manifest.root, self.manifest.ego_mask), size)
            mapped = np.where(mask > 0, np.uint8(IGNORE), mapped)
        return mapped

    def _shard(self, video: Video, member: str) -> tuple[Path, str] | None:
        """Return (shards folder, "archive!member") for a file in a video's shard, or None if the video has no shard."""
        archive = shard_of(video)
        if self.shards is None or not (self.shards / archive).is_file():
            return None
        return self.shards, f"{archive}!{member}"


def shard_of(video: Video) -> str:
    """Return the path of a video's shard (its archive of pre-resized frames), relative to the folder of shards."""
    return f"{video.split}/{video.name}.zip"


def resize_frame(image: np.ndarray, size: tuple[int, int]) -> np.ndarray:
    """Resize an (H, W, 3) uint8 image to `size` = (h, w): by area averaging if it shrinks, else bilinearly."""
    h, w = size
    if image.shape[:2] == size:
        return image
    shrinks = image.shape[0] >= h and image.shape[1] >= w
    return cv2.resize(image, (w, h), interpolation=cv2.INTER_AREA if shrinks else cv2.INTER_LINEAR)


def stretch(shape: tuple[int, int], size: tuple[int, int]) -> float:
    """Return the factor, at least 1, by which resizing from `shape` (H, W) to `size` changes the aspect ratio."""
    ratio = (size[1] / size[0]) / (shape[1] / shape[0])
    return max(ratio, 1 / ratio)


def fitted_size(shape: tuple[int, int], size: tuple[int, int]) -> tuple[int, int]:
    """Return the input size for frames of `shape` (H, W), given a network that was trained at `size` (h, w).

    It is `size`, unless that would change the aspect ratio by more than `MAX_STRETCH`: then the multiples of 32 with
    nearly as many pixels and the aspect ratio of the frames. An `InputSize` follows its own rule instead.
    """
    shape = original_shape(shape)  # a teacher sees frames undistorted, also if its student stretches them
    if isinstance(size, InputSize):
        return InputSize(size.resizing, shape)
    if stretch(shape, size) <= MAX_STRETCH:
        return size
    factor = (size[0] * size[1] / (shape[0] * shape[1])) ** 0.5
    height, width = (max(32, 32 * round(side * factor / 32)) for side in shape)
    return height, width


def rows_to_store(shapes: Iterable[tuple[int, int]], size: tuple[int, int]) -> int:
    """Return the most rows that a network of `size` reads, if it reads frames of these (H, W) undistorted."""
    return max([size[0], *(fitted_size(shape, size)[0] for shape in shapes if stretch(shape, size) > STRETCHED)])


def shrinking_note(shape: tuple[int, int], size: tuple[int, int]) -> str | None:
    """Say that small things are lost if frames of `shape` (H, W) are read at the much smaller `size`."""
    if shape[0] * shape[1] <= MAX_SHRINKING**2 * size[0] * size[1]:
        return None
    return (
        f"these frames of {shape[1]} by {shape[0]} pixels are segmented at {size[1]} by {size[0]}, so small things "
        f"may be lost: for these, give a larger --size, up to {shape[0]} {shape[1]}"
    )


def frame_to_tensor(image: np.ndarray, size: tuple[int, int]) -> tuple[np.ndarray, Tensor]:
    """Resize an (H, W, 3) uint8 frame to `size` (h, w); return it as uint8, and as (1, 3, h, w) float32 in [0, 1]."""
    image = resize_frame(image, size)
    return image, torch.from_numpy(image).permute(2, 0, 1)[None].float() / 255


def resize_labels(labels: np.ndarray, size: tuple[int, int]) -> np.ndarray:
    """Resize (H, W) class ids to `size` = (h, w) by nearest neighbor at pixel centers."""
    h, w = size
    if labels.shape == size:
        return labels
    rows = ((np.arange(h) + 0.5) * labels.shape[0] / h).astype(np.int64)
    columns = ((np.arange(w) + 0.5) * labels.shape[1] / w).astype(np.int64)
    return labels.take(rows, 0).take(columns, 1)


@final
class ClipDataset(Dataset[Clip]):
    """A data set of short clips, each of which consists of a current frame and some of its neighbors.

    With `labels`, only labeled frames serve as current frames; otherwise no label file is opened. If some frames of a
    video have all their neighbors, only those serve as current frames. If none has, all frames do, and neighbors that
    are missing or too far away in time are replaced by the oldest reachable frame, which may be the current one.
    """

    def __init__(
        self,
        domain: Domain,
        offsets: Sequence[int] = (0,),
        optical_flow: Sequence[tuple[int, int]] = (),
        labels: bool = False,
        crop: tuple[int, int] | None = None,
        every_frame: bool = False,
    ) -> None:
        """Index the domain; UserError if it has no frame or, with `labels`, no labeled one.

        `offsets` and `optical_flow` are as in `ClipNeeds`. With a `crop` (h, w), each video keeps its own shape, and is
        at least as large as that; clips can then be joined into a batch only after they are cropped. With
        `every_frame`, frames without a label serve too, and are 255 everywhere.
        """
        self.domain = domain
        self.offsets, self.pairs, self.labels = tuple(offsets), tuple(optical_flow), labels
        self.videos = domain.videos
        self._reader = _Reader(domain, labels, crop)
        self.items = [(v, k) for v in range(len(self.videos)) for k in self._newest_frames(v, every_frame)]
        if not self.items:
            what = "labeled frame" if labels else "frame"
            raise UserError(f"data set '{domain.manifest.data_set}' has no {what} in {'+'.join(domain.splits)}")

    def _newest_frames(self, v: int, every_frame: bool) -> list[int]:
        """List the indices of the frames of video number `v` that can be the newest frame of a clip."""
        video = self.videos[v]
        usable = [k for k, frame in enumerate(video.frames) if frame.label or every_frame or not self.labels]
        if self.offsets == (0,):
            return usable
        known = self._known(v)
        whole = [k for k in usable if all(self._reachable(k + o, k, known, video) for o in self.offsets)]
        return whole or usable

    def __len__(self) -> int:
        return len(self.items)

    def __getitem__(self, index: int) -> Clip:
        """Read one clip, as a batch of one; errors as in `Domain.image` and `Domain.label`."""
        return joined([self.parts(index).mapped(lambda part: part.read())])

    def parts(self, index: int) -> ClipParts[Part, Part]:
        """List what a clip consists of, without reading it."""
        (v, now), reader = self.items[index], self._reader
        video, frames, own = self.videos[v], self._frames(v, now), (id(self.domain), v)
        optical_flow = {
            (i, j): Part((*own, frames[i], frames[j]), partial(reader.optical_flow, v, frames[i], frames[j]))
            for i, j in self.pairs
        }
        pictures = [Part((*own, k), partial(reader.frame, v, k)) for k in frames]
        return ClipParts(pictures, optical_flow, f"{video.split}/{video.name}/{now}", self.labels)

    def class_counts(self) -> np.ndarray:
        """Count the pixels of K classes in the newest frames of N clips, as (N, K) int64; reads all labels."""
        if not self.labels:
            raise ValueError("classes cannot be counted in an unlabeled data set")
        space, manifest = self.domain.label_space, self.domain.manifest
        classes = len(space.classes)

        def count(item: tuple[int, int]) -> np.ndarray:
            v, now = item
            return np.bincount(self._reader.sized(v).label_of(self.videos[v], now).ravel(), minlength=256)[:classes]

        refs = [*filter(None, (manifest.ego_mask, *(self.videos[v].frames[now].label for v, now in self.items)))]
        settings = "class counts", classes, space.table(manifest.labels).tolist(), self._reader.crop
        # One array, because a small one for each label would keep the heap from reusing that label's memory.
        row = np.dtype((np.int64, (classes,)))
        return self.domain.stored(refs, settings, lambda: np.fromiter(scan(count, self.items), row))

    def _frames(self, v: int, now: int) -> list[int]:
        """List the frame indices of the clip whose newest frame is `now`, oldest first."""
        video, known = self.videos[v], self._known(v)
        back = [frame for frame in range(now + min(self.offsets), now + 1) if self._reachable(frame, now, known, video)]
        return [min(frame for frame in back if frame >= now + offset) for offset in self.offsets]

    def _known(self, v: int) -> frozenset[tuple[int, int]]:
        """Return the frame pairs with optical flow, if any is read; otherwise the video needs no archive."""
        return self._reader.known(v) if self.pairs else frozenset()

    def _reachable(self, frame: int, now: int, known: frozenset[tuple[int, int]], video: Video) -> bool:
        """Return whether `frame` exists and, if optical flow is needed, is linked to the frame `now` by optical flow.

        `known` are the frame pairs that have optical flow. The link may be direct or through the frames in between.
        """
        if not 0 <= frame < len(video.frames):
            return False
        if frame == now or not self.pairs:
            return True
        steps = range(frame, now) if frame < now else range(now, frame)
        return (now, frame) in known or all((k + 1, k) in known or (k, k + 1) in known for k in steps)


@final
class JoinedClips(Dataset[Clip]):
    """Concatenates a large data set with a small one, which is oversampled to make up a given share of all clips."""

    def __init__(self, many: ClipDataset, few: ClipDataset, share: float) -> None:
        """Join two data sets of clips: each clip of `many` occurs once, and those of `few` are repeated.

        The clips of `few` make up the fraction `share`, in (0, 1), of an epoch, as nearly as whole repetitions allow.
        """
        self.many, self.few = many, few
        self.repeats = max(1, round(share / (1 - share) * len(many) / len(few)))

    @property
    def domain(self) -> Domain:
        """The domain of the larger data set; both have frames of the same size."""
        return self.many.domain

    def __len__(self) -> int:
        return len(self.many) + self.repeats * len(self.few)

    def __getitem__(self, index: int) -> Clip:
        return joined([self.parts(index).mapped(lambda part: part.read())])

    def parts(self, index: int) -> ClipParts[Part, Part]:
        """See ClipDataset."""
        beyond = index - len(self.many)
        return self.many.parts(index) if beyond < 0 else self.few.parts(beyond % len(self.few))

    def class_counts(self) -> np.ndarray:
        """Count the pixels of each class in each clip, as (N, K); see `ClipDataset.class_counts`."""
        return np.concatenate([self.many.class_counts(), *[self.few.class_counts()] * self.repeats])


Clips = ClipDataset | JoinedClips
"""A data set from which training batches are drawn."""


@final
class _Reader:
    """Reads frames, their labels if wanted, and optical flow of a domain at its size. Several threads may use it."""

    def __init__(self, domain: Domain, labels: bool, crop: tuple[int, int] | None) -> None:
        self.domain, self.labels, self.crop = domain, labels, crop
        self.archives: dict[int, OpticalFlowArchive | None] = {}

    @cached_property
    def _videos(self) -> tuple[Video, ...]:
        return self.domain.videos

    def sized(self, v: int) -> Domain:
        """Return the domain at the size at which video number `v` is read."""
        if self.crop is None:
            return self.domain
        size = fitted_size(self._videos[v].size, self.domain.size)
        factor = max(1.0, self.crop[0] / size[0], self.crop[1] / size[1])
        return self.domain.at((round(factor * size[0]), round(factor * size[1])))

    def known(self, v: int) -> frozenset[tuple[int, int]]:
        """Return the pairs of frame indices for which video number `v` has optical flow."""
        archive = self._archive(v)
        return frozenset() if archive is None else frozenset(archive.pairs)

    def frame(self, v: int, k: int) -> Decoded:
        """Read frame `k` of video `v`."""
        domain, video = self.sized(v), self._videos[v]
        ids = domain.label_of(video, k) if self.labels and video.frames[k].label else None
        return Decoded.of(domain.image(video, k), ids)

    def optical_flow(self, v: int, i: int, j: int) -> OpticalFlow:
        """Read the optical flow i→j at the domain's size; zero and nowhere valid if there is none."""
        archive = self._archive(v)
        if archive is None or (i, j) not in archive.pairs:
            h, w = self.sized(v).size
            return OpticalFlow(torch.zeros(1, 2, h, w), torch.zeros(1, 1, h, w, dtype=torch.bool))
        with copy.copy(archive) as own:  # or one thread would close the file that another is reading
            return own.read_tensors(i, j, self.sized(v).size)

    def _archive(self, v: int) -> OpticalFlowArchive | None:
        """Return a video's optical flow archive, closed, because there may be more videos than file descriptors."""
        if v not in self.archives:
            archive = self.domain.archive(self._videos[v])
            if archive is not None:
                archive.close()
            self.archives[v] = archive
        return self.archives[v]


@dataclass(frozen=True)
class VideoFrame:
    """One frame of a video that is read in order.

    Attributes:
        frame: (1, 3, H, W) float32 RGB in [0, 1] at the domain's size.
        label: (1, h, w) int64 class ids at the label's own size, 255 = ignored; None if the frame is not labeled.
        optical_flow: from this frame to the one before, at the domain's size; None if there is none.
        time: seconds since the beginning of the video.
    """

    frame: Tensor
    label: Tensor | None
    optical_flow: OpticalFlow | None
    time: float = 0.0


def frames_in_order(domain: Domain, video: Video) -> Iterator[VideoFrame]:
    """Read every frame of a video, one at a time; errors as in `Domain.image` and `Domain.label`."""
    archive = domain.archive(video)
    for k, frame in enumerate(video.frames):
        _, tensor = frame_to_tensor(domain.image(video, k), domain.size)
        label = None if frame.label is None else torch.from_numpy(domain.label(frame.label).astype(np.int64))[None]
        optical_flow = None
        if archive is not None and (k, k - 1) in archive.pairs:
            optical_flow = archive.read_tensors(k, k - 1, domain.size)
        yield VideoFrame(tensor, label, optical_flow, frame.time)
