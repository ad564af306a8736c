"""The manifest: which videos, frames and labels a data set has, and where their files are.

Every data set, rendered or found on disk, is read through a manifest. Frames are indexed, not copied; each is named by
a ref (see `crossfade.media.images`), whose path is absolute or relative to the manifest's root. Data inside of a
project move with it.
"""

import hashlib
import json
import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import groupby, islice
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.data.manifest_io import FRAMES, FileTable, damaged, hash_cache, hash_files, read_frames, write_tables
from crossfade.data.manifest_places import loaded_place, noted_root, project_of, saved_place
from crossfade.media.images import LabelForm, read_image, read_label, split_ref

UNLABELED = "none"
"""The name of the label mapping of a data set that has no labels."""


@dataclass(frozen=True)
class Frame:
    """One frame: the file references of its image and its label (None if unlabeled), and its timestamp in seconds."""

    image: str
    label: str | None
    time: float


class Origin(NamedTuple):
    """Where a clip of the user's is from.

    Attributes:
        recording: identifies its video or its sequence of frames by their content; empty for a photo.
        start: the seconds to add to the times of its frames for their times in that recording.
        title: the name of the user's file, if the frames are copies.
    """

    recording: str
    start: float = 0.0
    title: str = ""


@dataclass(frozen=True)
class Video:
    """Consecutive frames of one camera, in order of time, of `size` (H, W).

    Attributes:
        name: unique within its split ("train", "val", …).
        truth: file reference of an archive with the exact optical flow, where it is known.
        content: hash of its frames, so that optical flow of other frames is detected; None until the manifest is saved.
        batch: the number of the batch of footage that it was added with.
        origin: where it is from, if other clips may be from there too.
        part_of: the stored video that it was cut from, and the position of its first frame there.
    """

    name: str
    split: str
    size: tuple[int, int]
    frames: tuple[Frame, ...]
    truth: str | None = None
    content: str | None = field(default=None, compare=False)
    batch: int = field(default=0, repr=False)
    origin: Origin | None = field(default=None, repr=False, compare=False)
    part_of: tuple["Video", int] | None = field(default=None, repr=False, compare=False)

    def moment(self, k: int) -> tuple[str, float] | None:
        """Return the recording of a frame and its seconds in that, if they are known."""
        origin = self.origin
        return (origin.recording, origin.start + self.frames[k].time) if origin and origin.recording else None

    @property
    def recording(self) -> tuple[int, str]:
        """What the clips around the labeled frames of one video of footage have in common, and no other videos."""
        return self.batch, self.name.partition("-labeled-")[0]


@dataclass(frozen=True)
class Reading:
    """How the images of a data set are decoded.

    Attributes:
        labels: how its label images store ids; see `read_label`.
        crop_bottom: rows that are cut off at the bottom of images and labels.
        ego_class: the connected part of this id that touches the middle of the bottom row is the ego vehicle and is
            ignored; None if there is none.
    """

    labels: LabelForm = "ids"
    crop_bottom: int = 0
    ego_class: int | None = None


def are_stills(videos: Iterable[Video]) -> bool:
    """Tell whether all are single images, such as photos, to which nothing about video applies."""
    return all(len(video.frames) == 1 for video in videos)


def optical_flow_file(folder: Path, video: Video) -> Path:
    """Return the path of a video's optical flow archive in the output folder of the optical flow stage."""
    return folder / video.split / f"{video.name}.optical_flow"


@dataclass(frozen=True)
class Manifest:
    """A data set that is ready to be read.

    Attributes:
        data_set: its name in params.yaml.
        labels: name of the label mapping that its label images use ("cityscapes19", "camvid11"), or `UNLABELED`.
        root: the folder that refs are relative to.
        videos: the videos of all splits.
        ego_mask: ref of an image that is non-zero where the ego vehicle is visible, if there is one.
        files: {file: {size, sha256}} of every file that refs name, so that changes on disk are noticed.
        reading: how its images are decoded.
        bases: {name: folder} of files that are not below `root`. An absolute ref below such a folder is saved as
            @name/…, so that the hash of the content does not depend on where the data are.
    """

    data_set: str
    labels: str
    root: Path
    videos: tuple[Video, ...]
    ego_mask: str | None = None
    files: Mapping[str, dict[str, Any]] | None = None
    reading: Reading = Reading()
    bases: Mapping[str, Path] = field(default_factory=dict)

    def image(self, ref: str, shrink: int = 1) -> np.ndarray:
        """Read the image file `ref` as (H, W, 3) uint8 RGB; `shrink` and the errors are as in `read_image`."""
        with self._naming_missing_data():
            image = read_image(self.root, ref, 1 if self.reading.crop_bottom else shrink)
        return image[: image.shape[0] - self.reading.crop_bottom]

    def label(self, ref: str) -> np.ndarray:
        """Read one label image as `read_label` does, with 255 (ignored) on the ego vehicle."""
        with self._naming_missing_data():
            label = read_label(self.root, ref, self.reading.labels)
        label = label[: label.shape[0] - self.reading.crop_bottom]
        return label if self.reading.ego_class is None else _mask_ego_vehicle(label, self.reading.ego_class)

    def check_present(self) -> None:
        """Raise a UserError if the user's files are not on this machine."""
        for place in (self.root, *self.bases.values()):
            if not place.exists():
                raise UserError(
                    f"the files of the data set '{self.data_set}' are not in {place}, and DVC does not store them: say "
                    f"in paths.yaml where they are on this machine, or run crossfade use {self.data_set}=PATH"
                )

    @contextmanager
    def _naming_missing_data(self) -> Iterator[None]:
        try:
            yield
        except UserError:
            self.check_present()
            raise

    def split(self, *names: str) -> tuple[Video, ...]:
        """Return the videos of the named splits; raises UserError for an unknown split."""
        known = {video.split for video in self.videos}
        for name in names:
            if name not in known:
                raise UserError(f"data set '{self.data_set}' has no split '{name}'; it has: {', '.join(sorted(known))}")
        return tuple(video for video in self.videos if video.split in names)

    def with_labels_of(self, labels: Collection[str | None]) -> "Manifest":
        """Return a copy that keeps only the label files listed in `labels`; all other frames become unlabeled."""

        def kept(frame: Frame) -> Frame:
            return frame if frame.label is None or frame.label in labels else replace(frame, label=None)

        videos = tuple(replace(video, frames=tuple(map(kept, video.frames))) for video in self.videos)
        return replace(self, videos=videos)

    def without(self, frames: Mapping[str, Collection[int]]) -> "Manifest":
        """Return a copy in which videos are cut into parts around some frames, given as {"split/video": positions}."""

        def parts(video: Video) -> Iterator[Video]:
            if not (left_out := {*frames.get(f"{video.split}/{video.name}", ())}):
                yield video
                return
            for is_left_out, run in groupby(range(len(video.frames)), left_out.__contains__):
                if not is_left_out:
                    first, *others = run
                    kept = video.frames[first : first + 1 + len(others)]
                    yield replace(video, name=f"{video.name}+{first}+{len(kept)}", frames=kept, part_of=(video, first))

        return replace(self, videos=tuple(part for video in self.videos for part in parts(video)))

    def save(self, folder: Path) -> "Manifest":
        """Write manifest.parquet and files.parquet (file sizes and hashes) to `folder`, and return the result."""
        inside, root = self.root.resolve() == folder.resolve(), noted_root(folder)
        about: dict[str, Any] = {
            "data_set": self.data_set,
            "labels": self.labels,
            "root": "." if inside else saved_place(self.root.resolve(), folder),
            "bases": {name: saved_place(base, folder, name) for name, base in self.bases.items()},
            "ego_mask": self.saved_ref(self.ego_mask),
            "reading": asdict(self.reading),
            "videos": [[v.name, v.split, *v.size, self.saved_ref(v.truth), len(v.frames)] for v in self.videos],
        }
        if any(video.batch for video in self.videos):
            about["batches"] = [video.batch for video in self.videos]
        if any(video.origin for video in self.videos):
            about["origins"] = [video.origin for video in self.videos]
        if root is None and (self.bases or not inside) and (project := project_of(folder)):
            about["project"] = str(project)
        every = [(video, frame) for video in self.videos for frame in video.frames]
        frames: dict[str, list[Any]] = {
            "split": [video.split for video, _ in every],
            "video": [video.name for video, _ in every],
            "image": [self.saved_ref(frame.image) for _, frame in every],
            "label": [self.saved_ref(frame.label) for _, frame in every],
            "time": [frame.time for _, frame in every],
        }
        files = self.files or self._hash_files(hash_cache(folder), inside)
        about["videos_content"] = [self._hash_video(video, files) for video in self.videos]
        write_tables(folder, about, frames, {str(self.saved_ref(file)): known for file, known in files.items()})
        return Manifest.load(folder)

    def saved_ref(self, ref: str | None) -> str | None:
        """Return a file reference in its stored form, in which a leading folder from `bases` is replaced by @name."""
        if ref is None or not ref.startswith("/"):
            return ref
        for name, base in sorted(self.bases.items(), key=lambda item: -len(str(item[1]))):  # the innermost first
            if ref.startswith(f"{base}/"):
                return f"@{name}{ref.removeprefix(str(base))}"
        return ref

    @staticmethod
    def load(folder: Path) -> "Manifest":
        """Load a manifest from `folder`; file sizes and hashes are read lazily. Raises UserError if it is damaged."""
        about, (images, labels, times) = read_frames(folder, ["image", "label", "time"])
        try:
            present = partial(loaded_place, folder=folder, saved_in=about.get("project"))
            bases = {name: present(base) for name, base in about.get("bases", {}).items()}
            resolve = partial(_resolve_ref, {f"@{name}": str(base) for name, base in bases.items()})
            frames = map(Frame, map(resolve, images), map(resolve, labels), times)
            contents = about.get("videos_content", [None] * len(about["videos"]))
            rows = zip(about["videos"], contents, about.get("batches", [0] * len(contents)), strict=True)
            videos = tuple(
                Video(name, split, (height, width), tuple(islice(frames, count)), resolve(truth), content, batch)
                for (name, split, height, width, truth, count), content, batch in rows
            )
            if origins := about.get("origins"):
                videos = tuple(replace(v, origin=o and Origin(*o)) for v, o in zip(videos, origins, strict=True))
            root = folder if about["root"] == "." else present(about["root"])
            reading, files = Reading(**about["reading"]), FileTable(folder, about["content"], resolve)
            ego_mask = resolve(about["ego_mask"])
            return Manifest(about["data_set"], about["labels"], root, videos, ego_mask, files, reading, bases)
        except (KeyError, TypeError, ValueError) as error:
            raise damaged(folder / FRAMES, error) from error

    def _refs(self) -> Iterator[str]:
        for video in self.videos:
            for frame in video.frames:
                yield frame.image
                if frame.label is not None:
                    yield frame.label
            if video.truth is not None:
                yield video.truth
        if self.ego_mask is not None:
            yield self.ego_mask

    def _hash_video(self, video: Video, files: Mapping[str, dict[str, Any]]) -> str:
        """Hash a video's frame size and the refs, timestamps and content of its frames."""
        known = [[self.saved_ref(f.image), f.time, files[split_ref(f.image)[0]]["sha256"]] for f in video.frames]
        return hashlib.sha256(json.dumps([video.size, known]).encode()).hexdigest()

    def _hash_files(self, cache: Path, generated: bool) -> dict[str, dict[str, Any]]:
        """Compute {file: {size in bytes, sha256}} for every file that the manifest refers to.

        For a `generated` data set, the files below the root are rewritten each time, so their hashes are not cached.
        """
        files = list(dict.fromkeys(split_ref(ref)[0] for ref in self._refs()))
        paths = {file: os.path.join(self.root, file) for file in files}  # noqa: PTH118 (faster than Path)
        if not generated:
            return hash_files(paths, cache)
        own = {file: path for file, path in paths.items() if not file.startswith("/")}
        known = hash_files(own, None) | hash_files({file: paths[file] for file in files if file not in own}, cache)
        return {file: known[file] for file in files}


def _resolve_ref(bases: Mapping[str, str], ref: Any) -> Any:
    """Expand a stored file reference "@name/…" to an absolute path, given `bases` as {name: folder}."""
    if not bases or ref is None or not ref.startswith("@"):
        return ref
    name, _, rest = ref.partition("/")
    return f"{bases[name]}/{rest}" if name in bases else ref


def _mask_ego_vehicle(label: np.ndarray, ego_class: int) -> np.ndarray:
    """Set the ego vehicle to 255: the 8-connected region of `ego_class` that touches the middle of the bottom row."""
    middle = label.shape[1] // 2
    if label[-1, middle] != ego_class:
        return label
    _, pieces = cv2.connectedComponents((label == ego_class).astype(np.uint8), connectivity=8)
    return np.where(pieces == pieces[-1, middle], np.uint8(255), label)
