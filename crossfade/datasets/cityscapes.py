"""Cityscapes with its sequences: leftImg8bit_sequence/<split>/<city>/… beside gtFine/<split>/<city>/….

One frame of each 30-frame snippet is labeled: usually number 19, but not in every city (267 of the 500 val frames have
another number). Therefore the label files, or the lists of a published setting, decide which frames are labeled. Each
labeled frame is indexed with `before` earlier and `after` later frames as one short video.

Source: Cordts et al., "The Cityscapes Dataset for Semantic Urban Scene Understanding", CVPR 2016.
"""

import re
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Literal, NamedTuple

from pydantic import Field, NonNegativeInt

from crossfade.core.errors import UserError
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ListReader, matched_path
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.folders import check_complete, existing_folder, list_files, list_folders, listed_paths, read_lines
from crossfade.media.images import read_image


class LabelFiles(NamedTuple):
    """A kind of label files: their folder, their suffix (<frame>_gtFine_<ending>.png) and their label mapping."""

    folder: str
    ending: str
    ids: str


LABEL_FILES = {
    "labelIds": LabelFiles("gtFine", "labelIds", "cityscapes_ids"),
    "labelTrainIds": LabelFiles("gtFine", "labelTrainIds", "cityscapes19"),
    "gtFine_19": LabelFiles("gtFine_19", "labelIds", "cityscapes19"),
}
"""The kinds of label files by the value of `labels` in params.yaml."""

RATE = 17.0
"""Frames per second."""
Split = Literal["train", "val"]
_NAME = re.compile(r"(?P<city>[\w-]+)_(?P<sequence>\d{6})_(?P<number>\d{6})(?:_\w+)?$")


class CityscapesConfig(FolderConfig):
    """Configuration of Cityscapes; `root` contains leftImg8bit_sequence/ and gtFine/.

    Attributes:
        splits: the splits to index.
        labels: which label files are read: "labelIds" (as downloaded), "labelTrainIds" (made by cityscapesScripts), or
            "gtFine_19" (TMANet's folder gtFine_19/ with train ids under the names _gtFine_labelIds.png).
        images: the folder of the frames; "leftImg8bit" if the sequences were merged into it (ETC).
        lists: {split: list file}, relative to `root` or absolute. Only the frames that the first word of a line refers
            to are indexed, with their neighbors. A second word must refer to the label of that frame; the words are
            separated by a tab or a space.
        before, after: numbers of earlier and later frames that are indexed with each labeled one.
    """

    kind: Literal["cityscapes"] = "cityscapes"
    splits: tuple[Split, ...] = Field(default=("train", "val"), min_length=1)
    labels: Literal["labelIds", "labelTrainIds", "gtFine_19"] = "labelIds"
    images: Literal["leftImg8bit_sequence", "leftImg8bit"] = "leftImg8bit_sequence"
    lists: dict[Split, Path] = Field(default_factory=dict)
    before: NonNegativeInt = 2
    after: NonNegativeInt = 0

    @property
    def label_files(self) -> LabelFiles:
        """The kind of label files that `labels` selects."""
        return LABEL_FILES[self.labels]


def prepare(config: CityscapesConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index Cityscapes: write `folder`/manifest.parquet. Nothing is copied."""
    root = existing_folder(config.root)
    videos = [video for split in dict.fromkeys(config.splits) for video in _index_split(root, split, config)]
    return Manifest(folder.name, config.label_files.ids, root, tuple(videos)).save(folder)


def _index_split(root: Path, split: Split, config: CityscapesConfig) -> list[Video]:
    tree = config.label_files.folder
    listed = _read_list(root / config.lists[split]) if split in config.lists else None
    videos: list[Video] = []
    missing: list[Path] = []
    for city in list_folders(root / tree / split, f"extract gtFine_trainvaltest.zip there ({tree}/)"):
        labels = any((root / tree / split / city).glob("*.png"))
        # A folder without labels and without a matching image folder was created by another program, and is skipped.
        foreign = not labels and not (root / config.images / split / city).is_dir()
        if not foreign and (listed is None or any(stem.startswith(f"{city}_") for stem in listed)):
            videos += _index_city(root, split, city, config, listed, missing)
    if listed:
        stem, line = next(iter(listed.items()))
        raise UserError(
            f"line {line} of {root / config.lists[split]} refers to {stem}, which has no label below "
            f"{root / tree / split}: is it a list of this split?"
        )
    hint = "extract these frames of leftImg8bit_sequence_trainvaltest.zip, or lower `before` and `after`"
    check_complete(missing, len(videos) * (config.before + config.after + 1), hint)
    height, width = read_image(root, videos[0].frames[0].image).shape[:2]
    return [replace(video, size=(height, width)) for video in videos]  # sizes are checked when a pair is indexed


def _index_city(
    root: Path, split: Split, city: str, config: CityscapesConfig, listed: dict[str, int] | None, missing: list[Path]
) -> list[Video]:
    """Index one city's snippets; found frames are removed from `listed`, and missing images added to `missing`."""
    tree, ending, _ = config.label_files
    hint = f"extract gtFine_trainvaltest.zip there, or choose other `labels` than {config.labels}"
    labels = list_files(root / tree / split / city, f"_gtFine_{ending}.png", hint)
    images = root / config.images / split / city
    existing = set(list_files(images, ".png", "extract leftImg8bit_sequence_trainvaltest.zip there"))
    videos = []
    for label in labels:
        stem = label.removesuffix(f"_gtFine_{ending}.png")
        match = _NAME.match(stem)
        if match is None:
            raise UserError(
                f"{root / tree / split / city / label} is not named <city>_<sequence>_<frame>_gtFine_….png: rename it"
            )
        if listed is not None and listed.pop(stem, None) is None:
            continue
        now, snippet = int(match["number"]), f"{match['city']}_{match['sequence']}"
        frames = []
        for number in range(now - config.before, now + config.after + 1):
            image = f"{snippet}_{number:06d}_leftImg8bit.png"
            if image not in existing:
                missing.append(images / image)
            known = f"{tree}/{split}/{city}/{label}" if number == now else None
            frames.append(Frame(f"{config.images}/{split}/{city}/{image}", known, round(number / RATE, 6)))
        videos.append(Video(stem, split, (0, 0), tuple(frames)))
    return videos


def _read_list(path: Path) -> dict[str, int]:
    """Read a list file as {<city>_<sequence>_<frame>: line number}."""
    found: dict[str, int] = {}
    for number, line in read_lines(path, "correct `lists`", lambda line: PurePosixPath(listed_paths(line)[0]).name):
        stems = []
        for word in listed_paths(line)[:2]:
            match = _NAME.match(PurePosixPath(word).name.removesuffix(".png"))
            if match is None:
                raise UserError(f"line {number} of {path}: '{word}' is not a frame of Cityscapes: correct the line")
            stems.append(f"{match['city']}_{match['sequence']}_{match['number']}")
        if len(set(stems)) > 1:
            raise UserError(f"line {number} of {path}: image and label belong to different frames: correct the line")
        found[stems[0]] = number
    return found


_SNIPPET = r"(?P<snippet>.+_\d{6})_(?P<number>\d{6})"


def _member_path(config: CityscapesConfig, name: str) -> str | None:
    pattern = rf"(?:^|/)((?:{config.images}|{config.label_files.folder})/\w+/[\w-]+/[^/]+\.png)$"
    return matched_path(re.compile(pattern), name)


def _select_members(config: CityscapesConfig, paths: set[str], lines: ListReader) -> set[str]:
    """Select the archive members to extract: the splits' (or listed) labels, and the frames around each."""
    tree, ending, _ = config.label_files
    label = re.compile(rf"{tree}/(?P<split>\w+)/(?P<city>[\w-]+)/{_SNIPPET}_gtFine_{ending}\.png")
    word = re.compile(rf"{_SNIPPET}(?:_\w+)?(?:\.png)?")
    listed: dict[str, set[tuple[str, str]]] = {}
    for split, path in config.lists.items():
        if split not in config.splits:
            continue
        found = (word.fullmatch(PurePosixPath(listed_paths(line)[0]).name) for line in lines(path))
        listed[split] = {(m["snippet"], m["number"]) for m in found if m}
    needed: set[str] = set()
    for file in paths:
        m = label.fullmatch(file)
        if m is None or m["split"] not in config.splits:
            continue
        if m["split"] in listed and (m["snippet"], m["number"]) not in listed[m["split"]]:
            continue
        now, stem = int(m["number"]), f"{config.images}/{m['split']}/{m['city']}/{m['snippet']}"
        frames = {f"{stem}_{n:06d}_leftImg8bit.png" for n in range(now - config.before, now + config.after + 1)}
        needed |= {file, *(frames & paths)}
    return needed


CITYSCAPES = DatasetSpec(
    config=CityscapesConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        _member_path,
        _select_members,
        "both leftImg8bit_sequence_trainvaltest.zip and gtFine_trainvaltest.zip, whose labels decide which frames are "
        "needed",
    ),
    instructions="""\
  1. Ask for an account at https://www.cityscapes-dataset.com/register/ (with an academic or company address), log in,
     and ask for access to the sequences as well, which is granted individually by e-mail.
  2. At https://www.cityscapes-dataset.com/downloads/ download
       gtFine_trainvaltest.zip                  0.24 GB
       leftImg8bit_sequence_trainvaltest.zip    324 GB
     or by script: pip install cityscapesscripts; csDownload gtFine_trainvaltest.zip … (asks for name and password).
  3. Do not extract them. Run
       crossfade use {name}=path/to/gtFine_trainvaltest.zip {name}=path/to/leftImg8bit_sequence_trainvaltest.zip
     Only the frames around the labeled ones are extracted: 22.5 GB with before: 2.""",
)
