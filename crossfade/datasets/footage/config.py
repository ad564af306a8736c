"""Configuration of the user's own footage."""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Literal, Self

from pydantic import Field, NonNegativeInt, model_validator

from crossfade.core.files import expanded
from crossfade.core.validation import Section
from crossfade.labels.assignment.annotated_pictures import inputs_beside
from crossfade.labels.classes.id_table import is_file_table
from crossfade.media.video.moments import CLIP_RATE
from crossfade.media.video.source import FrameSource
from crossfade.media.video.tracks import file_of


class EarlierLabels(Section):
    """Further labels of the footage.

    Attributes:
        folder: contains the label images, or is the export of a labeling tool.
        table: what their ids mean, as for the latest labels.
        videos: the positions of the videos that they belong to, from 0, if their names fit others too.
    """

    folder: Path
    table: str
    videos: tuple[NonNegativeInt, ...] = ()


class FootageLabels(Section):
    """Label images for some frames of the footage.

    Attributes:
        folder: contains the label images, as large as the frames; or the export of a labeling tool (docs/own-data.md).
        table: what the ids mean: a built-in label mapping (`crossfade labels NAME` lists them:
            "cityscapes_ids", "camvid11", …), "own" for the ids of the pair's `label_spaces` entry, or a file that lists
            classes, in any of the forms of docs/reference/formats.md.
        for_oracle: the fraction of the labeled clips, taken from the start, that go to the split "train" instead of
            "val", which keeps at least one unless it is 1. Of a target, only the oracle reads their labels.
        videos: the positions of the videos that they belong to, from 0, if their names fit others too.
        earlier: further labels, the oldest first, which are joined with these by the names of their classes. Of two
            labels of one frame, the later counts.
    """

    folder: Path
    table: str
    for_oracle: float = Field(default=0.0, ge=0.0, le=1.0)
    videos: tuple[NonNegativeInt, ...] = Field(default=(), repr=False)
    earlier: tuple[EarlierLabels, ...] = Field(default=(), repr=False)

    @property
    def parts(self) -> list[EarlierLabels]:
        """The `earlier` labels, and then these."""
        return [*self.earlier, EarlierLabels(folder=self.folder, table=self.table, videos=self.videos)]

    @classmethod
    def of(cls, parts: Sequence[EarlierLabels], for_oracle: float = 0.0) -> Self:
        """Join some `parts`. Defaults stay unset, so that params.yaml does not show them."""
        *earlier, last = (part.model_dump(exclude_defaults=True) for part in parts)
        more = {"earlier": earlier, "for_oracle": for_oracle}
        return cls.model_validate(last | {key: value for key, value in more.items() if value})

    def with_paths(self, change: Callable[[Path], Path]) -> Self:
        """Return a copy with other paths of all labels and class lists."""

        def changed(part: EarlierLabels) -> EarlierLabels:
            table = str(change(expanded(part.table))) if is_file_table(part.table) else part.table
            return EarlierLabels(folder=change(expanded(part.folder)), table=table, videos=part.videos)

        return self.of([*map(changed, self.parts)], self.for_oracle)


class FootageConfig(Section):
    """Configuration of footage: which videos are read, and which clips of them are kept.

    Attributes:
        videos: a pattern ("drives/*.mp4"), a video, a photo, a folder, or a list of these. What a pattern or a folder
            contains, at any depth, is read in order of name. A photo is a clip of one frame.
        found: a fingerprint of the video files, taken when `videos` was set; it is recorded only so that DVC detects
            changed files.
        rate: frames per second within a clip (of a folder of frames: the rate at which it was recorded).
        clip_frames: frames per clip; shorter remainders of a shot are left out. Clips are shorter if there would be too
            few otherwise.
        joined_frames: clips to train on that follow each other in a shot are joined, up to this many frames, so that
            optical flow links them; 0: none are. With it, footage that fits into `clips` is kept whole, and so is a
            video without any clip.
        clips: the largest number of clips that are kept, evenly spaced over all clips that were found.
        height: larger frames are reduced to this height, pixels.
        validation: share of the clips that form the split "val", the last ones; they are never trained on.
        validation_of_each: whether "val" takes the last clips of each video, proportionally, not the last overall.
        labels: label images for some frames. Clips around these are kept in addition, for evaluation, and no other clip
            overlaps them.
        train_labels: label images for other frames, on which a recipe with `train_labels` trains. Clips around these
            are in split "train"; `for_oracle` has no effect here.
        labels_apart: whether the clips around `train_labels` are stored apart, for recipes with `fine_tuning`. The
            other clips are then the same as without these labels, so that new ones repeat only the fine-tuning.
        batches: for each video in order, the number of the batch that it came with, such as its week; videos beyond
            the list are a new batch. Each batch gets its own `clips`, and a teacher's `frames`. So new footage takes
            nothing from the old, and only its own frames are encoded.
        labels_root: in paths.yaml, the folder from which the paths in `labels`, `train_labels` and `test` start; by
            default the project's.
        test: a folder of labeled pictures or clips, which are scored in place of the split "val". They are copied
            apart, so that a change trains nothing again.
    """

    kind: Literal["footage"] = "footage"
    videos: str | tuple[str, ...]
    found: str = ""
    rate: float = Field(default=CLIP_RATE, gt=0, le=120)
    clip_frames: int = Field(default=12, ge=3)
    joined_frames: NonNegativeInt = Field(default=0, repr=False)
    clips: int = Field(default=60, ge=2)
    height: int = Field(default=480, ge=32)
    validation: float = Field(default=0.2, gt=0, lt=1)
    validation_of_each: bool = False
    labels: FootageLabels | None = None
    train_labels: FootageLabels | None = None
    batches: tuple[NonNegativeInt, ...] = Field(default=(), repr=False)
    labels_root: Path | None = Field(default=None, repr=False)
    labels_apart: bool = Field(default=False, repr=False)
    test: Path | None = Field(default=None, repr=False)

    @model_validator(mode="after")
    def _check_same_mapping(self) -> Self:
        if self.labels and self.train_labels and self.labels.table != self.train_labels.table:
            raise ValueError("labels and train_labels have different tables: use the same ids in both folders")
        return self

    def located(self) -> Self:
        """Return a copy whose labels have paths that hold without `labels_root`."""
        if self.labels_root is None:
            return self
        root, given = expanded(self.labels_root), {"labels": self.labels, "train_labels": self.train_labels}
        found = {key: labels.with_paths(root.joinpath) for key, labels in given.items() if labels}
        return self.model_copy(update={**found, "labels_root": None, "test": self.test and root / expanded(self.test)})

    def expected_frames(self, videos: Sequence[FrameSource]) -> float:
        """Estimate how many frames of some videos are kept, without reading them; an unknown length counts as 0."""
        sampled = sum((video.count or 0) * min(1.0, self.rate / (video.rate or self.rate)) for video in videos)
        return min(sampled, self.clips * self.clip_frames)

    def batch_of(self, video: int) -> int:
        """Return the batch of the video at a position."""
        return self.batches[video] if video < len(self.batches) else max(self.batches, default=-1) + 1

    @property
    def patterns(self) -> tuple[str, ...]:
        """The paths or glob patterns in `videos`, always as a tuple."""
        return (self.videos,) if isinstance(self.videos, str) else self.videos


def input_paths(config: FootageConfig) -> Iterator[tuple[str, Path]]:
    """Yield (configuration key, path) for every input of the footage; glob patterns are not expanded."""
    yield from (("videos", file_of(expanded(pattern))) for pattern in config.patterns)
    config = config.located()
    yield from [("test", expanded(config.test))] if config.test else []
    for key, given in (("labels", config.labels), ("train_labels", config.train_labels)):
        for labels in given.parts if given else ():
            yield f"{key}.folder", expanded(labels.folder)
            yield from ((f"{key}.folder", path) for path in inputs_beside(expanded(labels.folder)))
            if is_file_table(labels.table):
                yield f"{key}.table", expanded(labels.table)
