"""Configuration of the data set kind `folder`: the user's own images or videos."""

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Literal

from pydantic import Field, NonNegativeInt, PositiveFloat, PositiveInt

from crossfade.core.files import expanded
from crossfade.data.label_space import OWN
from crossfade.datasets.acquire import FolderConfig
from crossfade.datasets.spec import input_paths as usual_paths
from crossfade.labels.assignment.annotated_pictures import inputs_beside
from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES

Share = Annotated[float, Field(gt=0, le=1)]


class OwnFolderConfig(FolderConfig):
    """Configuration of a folder of images or videos. Paths are relative to `root`.

    Attributes:
        images: the folder of the images, or a glob pattern; by default they are detected by name and content.
        labels: the folder of the labels, or the export of a labeling tool. Without it, they are looked for below
            `root`; false: there are none.
        train_labels: like `labels`, for a few frames that are trained on. These are in the split "train", which then
            has no other labels, and are never scored.
        labels_apart: whether copies of these frames are stored apart instead, for recipes with `fine_tuning`. The
            splits are then the same as without these labels, so that new ones repeat only the fine-tuning.
        table: what the ids in the labels mean: "own" (those of the pair's `label_space`), a label mapping that
            `crossfade labels NAME` shows, or a file that lists classes.
        splits: {split: a list of images, a pattern of their paths, or a fraction of them}. By default, folders such as
            `train` and `val` are used, or the lists train.txt and val.txt; otherwise the last fifth is "val".
        sequences: whether the images of a folder are the frames of a video; by default this is detected. If false, and
            "train" is the only split, only the labeled frames of videos are kept.
        rate: frames per second of sequences and videos.
        frames: the largest number of images in a split, from all parts of it, labeled ones first. If "train" is the
            only split or `sequences` is false, several folders share it equally, and rare classes get more.
        height: larger frames of stored clips are reduced to this height, pixels; other images are read as they are.
        validation_of_each: whether a fraction in `splits` is taken from the end of each video or sequence, and not from
            the last ones, which are then never trained on. By default it is if there are no labels to score.
        score_all: whether all labeled frames are in "val", however many `frames` allows, and the others in "train".
            Splits that you define stay, and so does the last fifth if less than a fifth would be left to adapt to.
            With it, photos that lie among videos in `root` are read along with these.
        more_roots: in paths.yaml, further folders of a source. Each folder is then read by its own list of classes, or
            without one by `table`, and the classes are joined by name.
        folders: how many folders paths.yaml has to name, so that none is forgotten on another machine.
        clip_frames: frames per clip of videos; None: 12. With it, images are stored as clips too, exactly as
            `crossfade adapt` does, unless they have splits or labels to score, or `images` or `sequences` is set.
            With `sequences: true`, it is the length of the runs of images of which `frames` keeps some.
        joined_frames: as for `footage`, for the clips that are stored.
        validation: the share of those clips without labels that is held out, unless `splits` has `val`.
        test: of a target, a folder of labeled pictures or clips, which are scored in place of its own. They are copied
            apart, so that a change trains nothing again.
    """

    kind: Literal["folder"] = "folder"
    images: str | None = None
    labels: Path | Literal[False] | None = None
    train_labels: Path | None = Field(default=None, repr=False)
    table: str = OWN
    splits: dict[str, Share | str] = Field(default_factory=dict)
    sequences: bool | None = None
    rate: PositiveFloat = 12.0
    frames: PositiveInt | None = None
    height: int = Field(default=480, ge=32)
    validation_of_each: bool | None = Field(default=None, repr=False)
    score_all: bool = Field(default=False, repr=False)
    more_roots: tuple[Path, ...] = Field(default=(), repr=False)
    folders: PositiveInt = Field(default=1, repr=False)
    clip_frames: int | None = Field(default=None, ge=3, repr=False)
    joined_frames: NonNegativeInt = Field(default=0, repr=False)
    validation: float = Field(default=0.2, gt=0, lt=1, repr=False)
    labels_apart: bool = Field(default=False, repr=False)
    test: Path | None = Field(default=None, repr=False)

    @property
    def label_places(self) -> dict[str, Path]:
        """{key: path} of the labels whose place is given."""
        return {key: path for key, path in (("labels", self.labels), ("train_labels", self.train_labels)) if path}

    @property
    def is_arranged(self) -> bool:
        """Whether it has a setting for images that are read in place."""
        return bool(self.splits or self.images) or self.sequences is not None

    @property
    def is_all_for_training(self) -> bool:
        """Whether nothing is held out, as for a source."""
        return self.splits == {"train": 1.0}

    @property
    def is_like_a_source(self) -> bool:
        """Whether it has one of the settings that `init` and `adapt` give to a source, and never to a target."""
        return self.is_all_for_training or self.sequences is False

    @property
    def table_file(self) -> Path | None:
        """The path of the class list if `table` is a file, otherwise None."""
        path = expanded(self.root).resolve() / expanded(self.table)
        return path if path.suffix.lower() in CLASS_LIST_SUFFIXES else None


def input_paths(config: OwnFolderConfig) -> Iterator[tuple[str, Path]]:
    """Yield (configuration key, path) for every file or folder that the data set reads."""
    yield from usual_paths(config)
    yield from (("more_roots", expanded(root)) for root in config.more_roots)
    for key, labels in config.label_places.items():
        if (place := expanded(config.root) / expanded(labels)).is_file():
            yield from ((key, path) for path in inputs_beside(place))
    if config.table_file is not None:
        yield "table", config.table_file
