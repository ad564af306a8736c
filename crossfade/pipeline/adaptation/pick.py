"""Picks the frames that are most worth labeling, and writes them for labeling (`crossfade pick`).

Everything comes from the `artifacts` of a result or a project, with the fitted teacher and its cached features.
Only frames of the training clips are picked. The held-out clips stay unseen, so that they can still judge the model.
"""

from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from pathlib import Path
from typing import final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.progress import ProgressBar
from crossfade.core.results import creating, locked, recover, replacing
from crossfade.core.spacing import spread_evenly
from crossfade.core.steps import find_damage, inputs_of
from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, label_space_names, load_label_space, usual_colors
from crossfade.data.labels_apart import labeled_elsewhere
from crossfade.data.leaks import is_near
from crossfade.data.manifest import Manifest, Video
from crossfade.data.manifest_io import read_about
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import find_files, footage_of
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos
from crossfade.inference.averaging import ONCE
from crossfade.labels.classes.synonyms import with_synonyms
from crossfade.labels.exports.tasks import IMAGES, write_tasks
from crossfade.media.folders import is_hidden
from crossfade.media.images import is_photo, split_ref
from crossfade.media.thumbnails import same_picture, thumbnail
from crossfade.media.video.identity import find_video, possible_paths
from crossfade.media.video.reader import FolderFrames, FrameSource, open_frames
from crossfade.media.video.tracks import name_of
from crossfade.models.checkpoint_io import is_whole, load_model
from crossfade.models.shipped import shipped_models
from crossfade.pipeline.adaptation.coverage import FramePatches, most_covering
from crossfade.pipeline.adaptation.footage import recorded_rate, recorded_videos, thumbnail_of, video_number
from crossfade.pipeline.adaptation.layout import WORK, Parts, model_folder, planned_classes, teacher_inputs
from crossfade.pipeline.adaptation.without_checksums import data_set_seems_whole, labels_seem_whole, teacher_seems_whole
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.run import FINE_TUNING
from crossfade.pipeline.teach import teacher_context
from crossfade.pipeline.workspace import TARGET, Workspace
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.label import read_pseudo_labels
from crossfade.teachers.model import ModelOptions, ModelTeacher
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import fitted_options, load_fitted, teacher_code
from crossfade.training.config import Runtime
from crossfade.training.tracking.provenance import read_run

MAX_CANDIDATES = 120
"""At most this many of the teacher's frames are compared, which bounds time and memory."""
GRID = (30, 40)
"""Rows and columns of patches for a teacher that has no features."""
REPEAT = "repeat crossfade adapt, or dvc repro in a project, and then pick"


@dataclass(frozen=True)
class PickedFrame:
    """A frame to label.

    Attributes:
        video: the video file, the photo or the folder of frames.
        index: the frame's number in it, counted from 0.
        name: the name, without a suffix, by which `--labels` finds the frame again.
        uncertainty: the teacher's mean uncertainty in the frame, from 0 to 1.
    """

    video: Path
    index: int
    name: str
    uncertainty: float


def pick_frames(result: Path, count: int, device: str | None = None) -> list[tuple[Path, int]]:
    """Choose the frames whose labels would teach most; see `crossfade.pipeline.adaptation.coverage` for the rule.

    Args:
        result: the folder that `crossfade adapt` wrote, or a project; there, its first pair, teacher and seed count.
        count: the number of frames.
        device: where the teacher runs; None chooses a GPU if there is one.

    Returns:
        (video, index of the frame, counted from 0) of each frame, the most useful first.

    Raises:
        UserError: `result` is not a finished adaptation, has too few frames, or its videos are gone or changed.
    """
    with _opened(result, device) as adaptation:
        chosen = adaptation.choose(count)
        found = {place: frame for place, frame, _ in adaptation.originals(chosen)}
    return [(found[place].video, found[place].index) for place in chosen]


def write_picked(result: Path, count: int, out: Path, device: str | None = None) -> list[PickedFrame]:
    """Choose frames as `pick_frames` does, and write them with the teacher's masks for CVAT and Label Studio.

    `out` has to be new or empty; see `write_tasks` for its files. Returns the frames, the most useful first.
    """
    _check_empty(out)
    found: dict[Place, PickedFrame] = {}
    with _opened(result, device) as adaptation, _filling(out) as folder:
        chosen = adaptation.choose(count)

        def frames() -> Iterator[tuple[str, NDArray[np.uint8], NDArray[np.uint8]]]:
            for place, frame, image in adaptation.originals(chosen):
                found[place] = frame
                yield frame.name, image, _enlarged(adaptation.mask(place), (image.shape[0], image.shape[1]))

        write_tasks(folder, frames(), adaptation.target.label_space)
    return [found[place] for place in chosen]


def is_project(folder: Path) -> bool:
    """Tell other projects from a result of `crossfade adapt`, which knows its videos also after a move."""
    return (folder / "dvc.yaml").is_file() and not (folder / WORK).is_dir()


def _check_empty(out: Path) -> None:
    recover(out)
    if out.exists() and (not out.is_dir() or not all(is_hidden(path.name) for path in out.iterdir())):
        raise UserError(f"{out} exists and is not empty: choose a new --out, so that no work on labels is overwritten")


@contextmanager
def _filling(out: Path) -> Iterator[Path]:
    """Yield a folder whose entries appear in `out` together. An existing `out` stays, as it may be the current one."""
    if not out.exists():
        with creating(out) as folder:
            yield folder
        return
    with locked(out):
        _check_empty(out)  # another process may have filled it meanwhile
        with replacing(out, [IMAGES]) as folder:
            yield folder


@contextmanager
def _opened(result: Path, device: str | None) -> Iterator["_Adaptation"]:
    """Lock and open an adaptation; raises UserError unless its steps are whole and belong together."""
    if is_project(result):
        with chdir(result):  # the paths in its files are relative to it
            adaptation = _of_project(Workspace(Path.cwd()), device)
        yield adaptation
        return
    if not (result / WORK).is_dir():
        raise UserError(
            f"{result} is not a result of `crossfade adapt` with its folder {WORK}, nor a project: give the --out of a "
            "finished `crossfade adapt`, or the folder with dvc.yaml"
        )
    parts = Parts.of(result)
    with locked(result):
        damaged = find_damage(parts.teacher, teacher_seems_whole) or find_damage(parts.labels, labels_seem_whole)
        if damaged or not data_set_seems_whole(damaged := parts.footage):
            raise UserError(f"{damaged} is damaged, missing or unfinished: repeat crossfade adapt, and then pick")
        is_current = read_about(parts.footage)["content"] in teacher_inputs(parts.teacher)["data"]
        if not is_current or inputs_of(parts.labels)["teacher"] != inputs_of(parts.teacher):
            raise UserError(f"the last adaptation in {result} was interrupted: repeat crossfade adapt, and then pick")
        yield _of_result(result, parts, device)


def _of_result(result: Path, parts: Parts, device: str | None) -> "_Adaptation":
    inputs, rate, manifest = teacher_inputs(parts.teacher), recorded_rate(result), Manifest.load(parts.footage)
    space, (height, width) = planned_classes(result) or _label_space(inputs["classes"]), inputs["size"]
    target = Domain(manifest.with_labels_of(()), None, space, (height, width), ("train",))
    videos = [
        find_video(video.path, video.content, result, partial(_begins_with_clip, manifest, rate, number))
        for number, video in enumerate(recorded_videos(result))
    ]
    context = TeacherContext(space, result, parts.cache, choose_device(device))
    teacher, seen = _load_teacher(result, parts.teacher, inputs["version"], context), inputs["teacher"]["frames"]
    tuned = _fine_tuned([model_folder(result, "adapted")], context)
    return _Adaptation(target, manifest.split("train"), teacher, seen, parts.labels, videos, rate, tuned=tuned)


def _of_project(workspace: Workspace, device: str | None) -> "_Adaptation":
    params = read_params()
    pair, seed = next(iter(params.pairs)), params.seeds[0]
    data = params.data_sets[params.pairs[pair].target]
    taught = [each for each in product(params.teachers, params.networks) if each in params.learned]
    if not taught or not isinstance(data, OwnFolderConfig | FootageConfig):
        raise UserError(
            f"pick needs a target of your own and a recipe with a teacher, and the pair '{pair}' lacks one of them: "
            "create a project with `crossfade init --source DIR --target DIR`, or choose some varied frames yourself"
        )
    name, network = taught[0]
    fitted, labels = workspace.teacher(pair, name, seed), workspace.pseudo_labels(pair, name, network, seed)
    advice = f"run `dvc repro label@{pair}-{name}-{network}-{seed}` in {workspace.root}, and then pick"
    if (
        any(map(find_damage, (fitted, labels)))
        or inputs_of(labels).get("teacher") != inputs_of(fitted)
        or inputs_of(fitted)["data"][TARGET]["data_hash"]
        != read_about(workspace.data(params.pairs[pair].target))["content"]
    ):
        raise UserError(f"the pseudo-labels are missing, damaged or out of date: {advice}")
    domains = indexed_pair(workspace, params, pair)
    teacher = load_fitted(fitted, context := teacher_context(domains, Runtime(device=device)))
    print(f"picking for the pair {pair}, with the teacher {name} of seed {seed}")
    footage = footage_of(data, find_files(data)) if isinstance(data, OwnFolderConfig) else data
    videos = [path.absolute() for path in open_videos(footage.patterns)[0]] if footage else []
    clips, seen = domains.target_with_labels.videos, params.teachers[name].frames
    scored = domains.held_out.videos if footage else ()
    tuned = _fine_tuned([workspace.model(pair, recipe, seed) for recipe in params.recipes], context)
    return _Adaptation(domains.target, clips, teacher, seen, labels, videos, data.rate, scored, tuned)


def _fine_tuned(folders: Sequence[Path], context: TeacherContext) -> Teacher | None:
    """Load the first model that was fine-tuned on labels, which its teacher and its pseudo-labels know nothing of."""
    folder = next((each for each in folders if FINE_TUNING in read_run(each).get("parameters", {})), None)
    return (
        None if folder is None else ModelTeacher(load_model(folder).without_memory().network.to(context.device), ONCE)
    )


@final
@dataclass
class _Adaptation:
    """The videos, the training clips and the teacher of a result or a project.

    Attributes:
        clips: those of `target` that are not scored, with any true labels.
        seen: how many frames the teacher has read.
        videos: what the clips were cut from, at `rate` frames a second.
        scored: the clips of these videos that are scored.
        tuned: the model that has learned earlier labels, whose uncertainty and masks then count.
    """

    target: Domain
    clips: Sequence[Video]
    teacher: Teacher
    seen: int
    pseudo_labels: Path
    videos: Sequence[Path]
    rate: float
    scored: Sequence[Video] = ()
    tuned: Teacher | None = None
    _uncertainty: dict[Place, float] = field(default_factory=dict)

    def choose(self, count: int) -> list[Place]:
        """Choose among the frames that the teacher has read, or among more if these would leave no choice."""
        splits = {clip.split for clip in self.clips}
        pairs = list(zip((clip for clip in self.target.videos if clip.split in splits), self.clips, strict=True))
        labeled = [(clip, k) for clip, own in pairs for k, frame in enumerate(own.frames) if frame.label is not None]
        free = tuple(clip for clip, own in pairs if all(frame.label is None for frame in own.frames))
        labeled += labeled_elsewhere(self.target.manifest.root, free)
        known = labeled_elsewhere(self.target.manifest.root, self.target.manifest.videos)
        available = [(clip, k) for clip in free for k in range(len(clip.frames)) if not self._repeats((clip, k), known)]
        if not 1 <= count <= len(available):
            raise UserError(
                f"{count} frames cannot be picked: the adaptation trained on {len(available)} unlabeled ones"
            )
        apart = [*filter(self._is_apart, available)]
        places = [each for each in varied_frames(self.target, self.seen) if each[0] in free and self._is_apart(each)]
        places = spread_evenly([each for each in places if not self._repeats(each, known)], MAX_CANDIDATES)
        if len(places) < 2 * count:
            places = spread_evenly(apart if len(apart) >= count else available, 2 * count)
        patches = []
        with ProgressBar("comparing frames", len(places) + len(labeled)) as bar:
            for place in (*places, *labeled):
                patches.append(self._patches(place))
                self._uncertainty[place] = float(patches[-1].uncertainty.mean())
                bar.advance()
        return [places[k] for k in most_covering(patches[: len(places)], count, patches[len(places) :])]

    def mask(self, place: Place) -> NDArray[np.uint8]:
        """Return the `tuned` model's mask of a frame, or else its pseudo-labels, whose gaps the teacher fills."""
        predicted = (self.tuned or self.teacher).predict(self.target, place).argmax(0).to("cpu", torch.uint8).numpy()
        if self.tuned is not None:
            return predicted
        pseudo_labeled = read_pseudo_labels(self.target, self.pseudo_labels)
        clip, k = pseudo_labeled.videos[self.target.videos.index(place[0])], place[1]
        known = predicted if clip.frames[k].label is None else pseudo_labeled.label_of(clip, k)
        return np.where(known == IGNORE, predicted, known)

    def originals(self, places: Sequence[Place]) -> Iterator[tuple[Place, PickedFrame, NDArray[np.uint8]]]:
        """Find frames of the clips in the videos, and yield each with its full-size image, in the videos' order."""
        manifest = self.target.manifest
        images = [manifest.root / frame.image for clip in manifest.videos for frame in clip.frames]
        if not split_ref(str(images[0]))[1]:  # a project reads images in place
            for clip, k in places:
                path = manifest.root / (ref := clip.frames[k].image)
                frame = PickedFrame(path, 0, _distinct_name(path, images), self._uncertainty[clip, k])
                yield (clip, k), frame, manifest.image(ref)
            return
        if max(video_number(clip) for clip, _ in places) >= len(self.videos):
            raise UserError(f"some videos are gone since the adaptation: {REPEAT}")
        for number, path in enumerate(self.videos):
            wanted = [place for place in places if video_number(place[0]) == number]
            for place, index, source, image in _read(manifest, self.rate, path, wanted) if wanted else ():
                name = _name(path, source, index, self.videos)
                yield place, PickedFrame(path, index, name, self._uncertainty[place]), image

    def _repeats(self, place: Place, others: Sequence[Place]) -> bool:
        """Tell whether a frame is one of some others, or shows nearly the same moment of their video."""
        clip, k = place
        is_cut = bool(self.videos) and len(clip.frames) > 1
        own = ((each, j) for each, j in others if each == clip or (is_cut and video_number(each) == video_number(clip)))
        return is_near(clip.frames[k].time, (each.frames[j].time for each, j in own))

    def _is_apart(self, place: Place) -> bool:
        clip, k = place
        own = (each for each in self.scored if len(each.frames) > 1 and video_number(each) == video_number(clip))
        return not is_near(clip.frames[k].time, (frame.time for each in own for frame in each.frames if frame.label))

    @torch.no_grad()
    def _patches(self, place: Place) -> FramePatches:
        probabilities = (self.tuned or self.teacher).predict(self.target, place).cpu()
        features = self.teacher.embed(self.target, place)
        if features is None:  # patches then resemble each other by their classes and their color
            _, frame = frame_to_tensor(self.target.image(*place), self.target.size)
            features = F.adaptive_avg_pool2d(torch.cat([probabilities.sqrt(), frame[0]]), GRID)
        return FramePatches.of(features, probabilities)


def _read(
    clips: Manifest, rate: float, video: Path, places: Sequence[Place]
) -> Iterator[tuple[Place, int, FrameSource, NDArray[np.uint8]]]:
    """Yield frames of the clips from their video, with their indices; raises UserError if it shows others."""
    wanted, source = {clip.frames[k].time: (clip, k) for clip, k in places}, open_frames(video, partly=True)
    for index, seconds, image in source.sampled(rate):
        if (place := wanted.pop(round(seconds, 6), None)) is not None:
            if not same_picture(thumbnail_of(place, clips), thumbnail(image)):
                break
            yield place, index, source, image
            if not wanted:
                return
    raise UserError(f"the frames of {video} have changed since the adaptation: {REPEAT}")


def _begins_with_clip(clips: Manifest, rate: float, number: int, video: Path) -> bool:
    """Return whether a video has the first frame that was kept of the video with a number."""
    first = [(clip, 0) for clip in clips.videos if video_number(clip) == number][:1]
    try:
        return not first or bool([*_read(clips, rate, video, first)])
    except UserError:  # it only has the name of the video
        return False


def _load_teacher(result: Path, fitted: Path, version: str, context: TeacherContext) -> Teacher:
    """Load the teacher of a result. One that is a model folder of some `version` may have moved with the result."""
    options = fitted_options(fitted)
    if isinstance(options, ModelOptions) and Path(options.folder).is_absolute():
        for folder in filter(is_whole, (*possible_paths(Path(options.folder), result), *shipped_models().values())):
            if teacher_code(moved := options.model_copy(update={"folder": str(folder)}), Path()) in version:
                return ModelTeacher.load(moved, context, folder)
        raise UserError(
            f"the teacher {options.folder} is missing or has changed: put it back or beside {result}, or repeat "
            "crossfade adapt"
        )
    return load_fitted(fitted, context)


def _label_space(classes: Sequence[str]) -> LabelSpace:
    """Find the label space that has exactly these classes, or make one."""
    known = (space for space in map(load_label_space, label_space_names()) if space.classes == tuple(classes))
    return next(known, None) or with_synonyms(classes, usual_colors(classes).tolist()).label_space(OWN)


def _name(video: Path, source: FrameSource, index: int, videos: Sequence[Path]) -> str:
    """Name a frame after its video and its place in that."""
    if isinstance(source, FolderFrames) and len(videos) == 1:
        return source.name(index)
    return _distinct_name(video, videos) + ("" if is_photo(video) else f"_{source.name(index)}")


def _distinct_name(video: Path, videos: Sequence[Path]) -> str:
    """Name a video or a photo, with as many of the folders above it as tell it from the others."""
    paths = {path: name_of(path).parts for path in videos}
    parts, others = paths.pop(video), paths.values()
    depth = next((n for n in range(1, len(parts)) if all(other[-n:] != parts[-n:] for other in others)), 1)
    return "_".join(parts[-depth:])


def _enlarged(label: NDArray[np.uint8], size: tuple[int, int]) -> NDArray[np.uint8]:
    """Resize a label image with smooth borders. Nearest-neighbor resizing would leave stairs to correct by hand."""
    result, best = np.zeros(size, np.uint8), np.zeros(size, np.float32)
    for k in np.unique(label):
        share = cv2.resize((label == k).astype(np.float32), size[::-1], interpolation=cv2.INTER_LINEAR)
        result[share > best] = k
        best = np.maximum(best, share)
    return result
