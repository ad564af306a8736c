"""Indexes a folder of images in place, with or without labels; a folder of videos is read as footage."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.data.labels_apart import APART, save_apart
from crossfade.data.manifest import Frame, Manifest, Origin, Reading, Video
from crossfade.data.manifest_places import root_name
from crossfade.datasets.folder.config import OwnFolderConfig, input_paths
from crossfade.datasets.folder.labels import check_classes, id_table, read_labels
from crossfade.datasets.folder.several import joined_files, joined_footage, parts_of
from crossfade.datasets.folder.splits import (
    CLIP_FRAMES,
    MIN_UNSCORED,
    SHARES,
    Files,
    count_apart,
    count_scored,
    find_videos,
    held_out_sequences,
    is_split_by_labels,
    origins,
    own_splits,
    wants_all_scored,
)
from crossfade.datasets.footage import index as footage
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.footage.labeled_frames import keep_labeled_frames
from crossfade.datasets.footage.labels import check_apart, find_labels
from crossfade.datasets.spec import DatasetSpec
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.assignment.match import match_at
from crossfade.labels.assignment.rounds import with_other_exports
from crossfade.labels.batches import joined
from crossfade.labels.classes.class_list import CLASS_LIST_NAMES
from crossfade.labels.exports import EXPORTS
from crossfade.labels.files.kinds import Sorted, label_pictures, sort_pictures
from crossfade.labels.files.paths import Picture, describe, list_pictures, match
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, Matches, counted, label_count, left_out, places, range_notes
from crossfade.labels.subset import describe_folders, describe_scored_labels, describe_subset
from crossfade.media.folders import existing_folder, files_with_suffix, named_path, real_path
from crossfade.media.images import IMAGE_SUFFIXES, image_size, read_image
from crossfade.media.pictures.array_formats import ARRAY_SUFFIXES, HDF5_SUFFIXES
from crossfade.media.video.folder import in_order
from crossfade.media.video.reader import VIDEO_SUFFIXES, FolderFrames

TOO_DENSE = "scoring all labels would leave too few frames to adapt to; to score all, add footage without labels"
ORACLE_APART = "`oracle` learns a part of these labels, so it is scored on the others, apart from the table"


def prepare(config: OwnFolderConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index the images, print what was found, and write `folder`/manifest.parquet with any converted labels."""
    files = find_files(config)
    if videos := footage_of(config, files):
        if config.sequences is False and config.is_all_for_training and videos.labels is not None:
            return keep_labeled_frames(videos, folder, config.frames)
        try:
            return footage.prepare(videos, folder, workers, score_all=_count_if_all_scored(config, videos) > 0)
        except footage.TooShortError:
            if not files.images:  # images can still be read in place
                raise
    root = files.root
    few = _train_files(config)
    files, found, usage = _select_images(config, files, few)
    labels = read_labels(files.labels_of([image for _, images in found for image in images]), config, folder)
    for sentence in (*files.notes, *labels.notes, *usage):
        print(f"{folder.name}: {sentence}")
    clips, roots = [], {root_name(k): each for k, each in enumerate([root, *map(existing_folder, config.more_roots)])}
    known = origins(config, files)
    for split, images in found:
        size, frames = image_size(root / images[0].path), []
        for k, image in enumerate(images):
            ref = labels.refs[files.labels[image.path]] if image.path in files.labels else None
            frames.append(Frame(str(root / image.path), ref, round(k / config.rate, 6)))
        name = _clip_name(Path(images[0].path), roots)
        clips.append(Video(name, split, size, tuple(frames), origin=known.get(images[0].path)))
    bases = roots | {key: (root / expanded(path)).resolve() for key, path in config.label_places.items()}
    if few is not None and config.labels_apart:
        _store_apart(config, few, clips, known, folder)
        del bases["train_labels"]
    reading = Reading(labels="palette")
    return Manifest(folder.name, labels.table, folder, tuple(clips), reading=reading, bases=bases).save(folder)


def _store_apart(
    config: OwnFolderConfig, few: Files, clips: Sequence[Video], known: Mapping[str, Origin], folder: Path
) -> None:
    """Copy the labeled images of `few`, and note where the `clips` have them."""
    reader, copies = LabelReader([*few.matched.values()], id_table(config)), []
    images = {few.root / image for image in few.labels}
    for k, (path, label) in enumerate(few.labels.items()):
        image = read_image(few.root, path)
        ids = reader.read(label, (image.shape[0], image.shape[1]))
        copy = footage.write_clip(folder / APART, "train", f"{k:06d}", [image], np.zeros(1), {0: ids})
        copies.append(replace(copy, origin=known.get(path, Origin(""))._replace(title=path)))
    for sentence in (f"to train on: {label_count(few.matched.values())}", *reader.sentences()):
        print(f"{folder.name}: {sentence}")
    same = ((clip, k) for clip in clips for k, frame in enumerate(clip.frames) if Path(frame.image) in images)
    save_apart(folder, reader.labels, copies, same)


def _clip_name(first: Path, roots: Mapping[str, Path]) -> str:
    """Name a clip after its first image, without the place of its folder on this machine."""
    named = (name / first.relative_to(root) for name, root in roots.items() if first.is_relative_to(root))
    return "-".join(next(named, first).with_suffix("").parts)


def describe_source_use(config: OwnFolderConfig, labeled: int) -> str:
    """Say how many of a source's `labeled` frames `prepare` will use."""
    total = counted(labeled, "labeled frame")
    if config.frames is not None and config.frames < labeled:
        return f"training on up to {config.frames} of {total}, and on more for rare classes"
    return f"training on {total}" if config.is_all_for_training else "training on its split train"


def describe_use(config: OwnFolderConfig, has_oracle: bool = False) -> list[str]:
    """Say how many of a target's frames `prepare` will use, and how many of its labels are scored."""
    files, oracle = find_files(config), [ORACLE_APART] if has_oracle else []
    if not (videos := footage_of(config, files)):
        said = _select_images(config, files, _train_files(config))[2]
        return said + (oracle if is_split_by_labels(config, files) else [])
    used = _describe_kept(videos)
    _check_labels_apart(videos)
    if count := _count_if_all_scored(config, videos):
        return [used, describe_scored_labels(count, count), *oracle]
    if videos.labels is None or not videos.labels.for_oracle:
        return [used]
    part = f"only about the last {1 - videos.labels.for_oracle:.0%} of the labeled clips are scored"
    return [used, part, TOO_DENSE] if config.score_all and not config.splits else [used, part]


def _describe_kept(videos: FootageConfig) -> str:
    """Say how much of some footage is stored, as far as its files state their lengths."""
    sources = [*open_videos(videos.patterns)[0].values()]
    limit = f"up to {videos.clips} clips or photos without labels are used"
    if len(sources) > videos.clips:
        return f"{limit}, which leaves out {len(sources) - videos.clips} of the {len(sources)} files; raise `frames`"
    fits = videos.expected_frames(sources) < videos.clips * videos.clip_frames
    if videos.joined_frames and fits and all(each.count and each.is_video for each in sources):
        return f"all of the footage is used, at up to {videos.rate:g} frames a second, except near scored frames"
    return f"{limit}, spread over all of the footage; what does not move is mostly left out"


def _check_labels_apart(videos: FootageConfig) -> None:
    if videos.labels and videos.train_labels:
        opened, _ = open_videos(videos.patterns)
        both = (find_labels(each, [*opened], [*opened.values()]) for each in (videos.train_labels, videos.labels))
        for source, trained, scored in zip(opened.values(), *both, strict=True):
            check_apart(trained, scored, source.rate)


def _count_if_all_scored(config: OwnFolderConfig, videos: FootageConfig) -> int:
    """Count the labels of videos if `score_all` applies, for which enough clips must fit between them; otherwise 0."""
    if not config.score_all or config.splits or videos.labels is None:
        return 0
    opened, _ = open_videos(videos.patterns)
    labels = find_labels(videos.labels, [*opened], [*opened.values()])
    free = total = 0
    for source, own in zip(opened.values(), labels, strict=True):
        end = source.count or max(own, default=0) + 1
        free += count_apart(sorted(own), end, (source.rate or config.rate) if source.is_video else None)
        total += end
    return sum(map(len, labels)) if free >= MIN_UNSCORED * total else 0


def _train_files(config: OwnFolderConfig) -> Files | None:
    return find_files(config.model_copy(update={"labels": config.train_labels})) if config.train_labels else None


def _select_images(
    config: OwnFolderConfig, files: Files, few: Files | None
) -> tuple[Files, list[tuple[str, Sequence[Picture]]], list[str]]:
    """Return the files with the labels that are read, (split, images) of every clip, and sentences on what is used."""
    if few is not None:
        files = replace(
            files, labels={image: label for image, label in files.labels.items() if image not in few.labels}
        )
    if few is not None and not config.labels_apart:
        kept, found = _with_train_labels(config, files, few)
    else:
        kept, found = files, find_videos(config, files)
    is_limited = config.frames is not None and config.frames < len(files.images)
    unlimited = find_videos(config.model_copy(update={"frames": None}), files) if is_limited else found
    used, total = (len({image for _, images in clips for image in images}) for clips in (found, unlimited))
    said = [*describe_subset(used, total), *count_scored(files, found)]
    said += describe_folders(files.labels_of([p for _, clip in found for p in clip]), files.labels_of(files.images))
    videos = [files.root / video for video in list_pictures(files.root, VIDEO_SUFFIXES)]
    said += left_out(videos, "video", "the folder is read as images; to use a video too, save its frames there")
    if not is_split_by_labels(config, files):
        said += [TOO_DENSE] if wants_all_scored(config, files) else []
        said += footage.describe_held_out(held_out_sequences(config, found))
    return kept, found, said


def _with_train_labels(
    config: OwnFolderConfig, files: Files, few: Files
) -> tuple[Files, list[tuple[str, Sequence[Picture]]]]:
    """Split the images, and move those that `few` labels into the split "train", as its only labeled ones."""
    found: list[tuple[str, Sequence[Picture]]] = [
        (split, [*run])
        for split, images in find_videos(config, files)
        for is_trained, run in groupby(images, lambda image: image.path in few.labels)
        if not is_trained
    ]
    held_out = {image.path for split, images in found if split != "train" for image in images}
    if not held_out:
        raise UserError(f"train_labels covers all held-out images of {files.root}: add images, or change `splits`")
    found += [("train", [image]) for image in few.images if image.path in few.labels]
    labels = {image: label for image, label in files.labels.items() if image in held_out} | dict(few.labels)
    notes = [*files.notes, f"to train on: {label_count(few.matched.values())}"]
    matched = {label.path: label for label in joined(files.matched.values(), few.matched.values())}
    return Files(files.root, files.images, labels, matched, notes), found


def find_files(config: OwnFolderConfig) -> Files:
    """Find the images, in order, and their labels; raises UserError if labels exist but none matches an image."""
    if parts := parts_of(config):
        return joined_files([*map(find_files, parts)])
    root = existing_folder(config.root)
    place = named_path(root / expanded(config.labels)) if config.labels else root
    if not place.exists():
        raise UserError(f"there is no folder or file {place}: correct the path of the labels")
    found = sort_pictures(root, config.images, None if place == root else place)
    images = []
    for _, group in groupby(found.images, lambda image: image.path.rpartition("/")[0]):
        known = {Path(image.path): image for image in group}
        images += [known[path] for path in in_order([*known])]
    if not images or _are_beside_videos(config, root, found):
        return Files(root, [], {})
    matches = _match_labels(config, root, place, found)
    matched = {label.path: replace(label, photo=root / image) for image, label in matches.labels.items()}
    photos = [root / image.path for image in images]
    notes = [f"{counted(len(images), 'image')} in {places(photos)}; {label_count(matched.values())}", *matches.notes]
    notes += left_out([root / p.path for p in found.others], "file", "by its name, it is neither a photo nor a label")
    reason = "by its name and number, it is another render pass of a frame; if it is a frame, give it another number"
    notes += left_out([root / p.path for p in found.passes], "file", reason)
    for reason, arrays in found.arrays.items():
        notes += left_out([root / p.path for p in arrays], "file", reason)
    if found.are_flat:
        notes.append("the images consist of a few flat colors, like labels; assumed: they are frames nevertheless")
    labels = {image: label.path for image, label in matches.labels.items()}
    return Files(root, images, labels, matched, [*notes, *range_notes(photos[0])])


def _are_beside_videos(config: OwnFolderConfig, root: Path, found: Sorted) -> bool:
    """Tell whether a target's images are photos among its videos, with their labels elsewhere, as footage has them."""
    if not config.score_all or config.is_arranged or any("/" in image.path for image in found.images):
        return False
    others = {file.name for file in files_with_suffix(root, {*IMAGE_SUFFIXES, *EXPORTS, ".txt"})}
    others -= {*CLASS_LIST_NAMES, *(image.path for image in found.images)}
    return not others and not found.masks and bool(files_with_suffix(root, VIDEO_SUFFIXES))


def _match_labels(config: OwnFolderConfig, root: Path, place: Path, found: Sorted) -> Matches[str]:
    """Match the images with the labels at the user's `labels` path or, by default, with those found below `root`."""

    def unused(pictures: Sequence[Picture], reason: str) -> list[str]:
        return left_out([root / p.path for p in pictures], "file", reason)

    flat = "it consists of a few flat colors, like a label"
    if config.labels is False:
        return Matches({}, unused(found.masks, flat))
    if place == root:
        required = bool(found.labels or config.labels)
        matches = _match_images(config, root, found.images, root, found.labels or found.masks, required)
        notes = unused(found.masks, flat) if found.labels else []
        if not matches.labels and found.owners:
            matches = Matches({frame.path: Label(root / mask) for mask, frame in found.owners.items()})
            mask, frame = next(iter(found.owners.items()))
            notes = [f"assumed: {mask} is the label of {frame.path}, whose number it has, and so on"]
            notes += unused([p for p in found.masks if p.path not in found.owners], flat)
    else:
        pictures = label_pictures(place, [root / p.path for p in found.images])
        matches = _match_images(config, root, found.images, place, [p for p in pictures if p.kind != "other"])
        if not root.is_relative_to(place):
            matches = with_other_exports(place, matches, partial(_match_images, config, root, found.images, labels=()))
        notes = unused([*found.labels, *found.masks] if not root.is_relative_to(place) else (), "it is not a photo")
    if config.labels and not matches.labels:
        raise UserError(f"there are no PNGs in {place}, and no export of a labeling tool: correct the path")
    return Matches(matches.labels, [*matches.notes, *notes])


def _match_images(
    config: OwnFolderConfig,
    root: Path,
    images: Sequence[Picture],
    place: Path,
    labels: Sequence[Picture],
    required: bool = True,
) -> Matches[str]:
    """Call `match_at` for the images below `root`, and return their labels by the images' paths."""
    frame_of = {image.path: (0, k) for k, image in enumerate(images)}

    def assign(pictures: Sequence[Picture]) -> dict[Place, str]:
        return {frame_of[image]: label for image, label in match(images, pictures).items()}

    frames = Frames([root], {frame: root / image for image, frame in frame_of.items()})
    is_source = config.is_all_for_training and config.train_labels is None
    found = match_at(place, labels, assign, frames, id_table(config), required, is_source)
    return Matches({images[k].path: label for (_, k), label in sorted(found.labels.items())}, found.notes)


def footage_of(config: OwnFolderConfig, files: Files) -> FootageConfig | None:
    """Configure the clips that are stored of a folder with these files; None if its images are read in place."""
    if not files.images:
        return as_footage(config)
    if config.clip_frames is None or config.is_arranged or own_splits(files) is not None:
        return None
    few = _train_files(config)
    if files.labels.keys() - (few.labels if few else ()):  # they are scored at their own size, and not compressed again
        return None
    clips = _clips_of(config, [files.root], None)
    try:
        opened, _ = open_videos(clips.patterns)
        if clips.train_labels:
            find_labels(clips.train_labels, [*opened], [*opened.values()])
    except UserError:  # the reader of images knows more layouts, such as a renderer's
        return None
    read = {real_path(file) for each in opened.values() if isinstance(each, FolderFrames) for file in each.files}
    return clips if read == {real_path(files.root / image.path) for image in files.images} else None


def as_footage(config: OwnFolderConfig) -> FootageConfig:
    """Build the footage configuration for a folder of videos; the "val" fraction also splits its labeled frames."""
    root = existing_folder(config.root)
    if parts := parts_of(config):
        return joined_footage([*map(as_footage, parts)])
    videos = list_pictures(root, VIDEO_SUFFIXES)
    if not videos:
        raise _no_frames_error(root)
    share = config.splits.get("val", SHARES["val"])
    if config.images is not None or isinstance(share, str):
        raise UserError(f"{root} holds videos: remove `images`, and give `val` in `splits` as a fraction")
    others = {path.name for path in root.iterdir()} - {video.partition("/")[0] for video in videos}
    inside = [root / name for name in sorted(others) if describe(f"{name}/0").kind == "label"]
    few = config.train_labels and named_path(root / expanded(config.train_labels))
    inside = [place for place in inside if few is None or not few.is_relative_to(place.resolve())]
    folder = root / expanded(config.labels) if config.labels else next(iter(inside), None)
    table = str(config.table_file or config.table)
    has_labels = folder is not None and config.labels is not False
    trained = 1.0 if config.is_all_for_training else 0.0 if few and not config.labels_apart else 1 - share
    labels = FootageLabels(folder=folder, table=table, for_oracle=trained) if folder and has_labels else None
    is_whole = config.clip_frames is not None and folder is None  # so the videos have the order of `crossfade adapt`
    return _clips_of(config, [root] if is_whole else {(root / video).parent for video in videos}, labels)


def _clips_of(config: OwnFolderConfig, folders: Iterable[Path], labels: FootageLabels | None) -> FootageConfig:
    few = config.train_labels and named_path(existing_folder(config.root) / expanded(config.train_labels))
    length = config.clip_frames or CLIP_FRAMES
    return FootageConfig(
        videos=tuple(sorted(map(str, folders))),
        rate=config.rate,
        clip_frames=length,
        joined_frames=config.joined_frames,
        clips=max(2, (config.frames or 720) // length),
        height=config.height,
        validation=min(float(config.splits.get("val", config.validation)), 0.9),
        validation_of_each=labels is None if config.validation_of_each is None else config.validation_of_each,
        labels=labels,
        train_labels=FootageLabels(folder=few, table=str(config.table_file or config.table)) if few else None,
        labels_apart=config.labels_apart,
    )


def _no_frames_error(root: Path) -> UserError:
    arrays = [path for path in list_pictures(root, ARRAY_SUFFIXES) if describe(path).kind == "image"]
    if not arrays:
        return UserError(f"there are no images and no videos in {root}: name another folder")
    if arrays[0].lower().endswith(HDF5_SUFFIXES):
        read_image(root, arrays[0])  # raises an error that says what the file lacks
    return UserError(
        f"there are no images and no videos in {root}, but {counted(len(arrays), 'file')} such as {arrays[0]}: save "
        "the frames as PNG or JPEG; only the labels may be arrays or EXR"
    )


FOLDER = DatasetSpec(
    config=OwnFolderConfig, prepare=prepare, inputs=input_paths, version=3, check_classes=check_classes
)
