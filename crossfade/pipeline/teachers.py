"""Other models that teach: a recipe's, any model, or label images; and labels written before a training.

A teacher that stays as it is can take its time over every frame, once. The model that training starts from can have a
say beside another teacher: what two such models agree on is right more often than what either says. Each frame is read
at several sizes and mirrored, classes are more probable where the target mostly has them, and small patches of one
surface within another disappear. The labels are images in the folder of the training's checkpoints, so that an
interrupted training finds them again.
"""

import hashlib
import logging
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Self, final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, frame_to_tensor, resize_labels, stretch
from crossfade.data.folders import existing_folder, is_hidden
from crossfade.data.images import image_size
from crossfade.data.manifest import Frame, Reading, Video
from crossfade.data.manifest_io import hash_files
from crossfade.data.spacing import spread_evenly
from crossfade.errors import DownloadError, UserError
from crossfade.inference.averaging import ONCE, AveragedStream, AveragingConfig
from crossfade.inference.edges import snapped_to_edges
from crossfade.inference.stream import frame_logits
from crossfade.io.files import DAMAGED_ZIP, atomic_path, expanded, write_png
from crossfade.methods.components.ema_teacher import OfflineConfig, TeacherSource
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import best_classes
from crossfade.models.shipped import SMALLER, model_path
from crossfade.models.starting_weights import class_merging, with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.optical_flow.field import OpticalFlow
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.progress import ProgressBar

_log = logging.getLogger(__name__)

ROUNDED = 1.05
"""Value of `stretch` up to which two sizes may be the same aspect ratio, rounded to whole pixels."""


@final
@dataclass(frozen=True)
class KeptPredictions:
    """As `Stream`, but each frame is read as the first of a video, and its logits are kept for later trainings.

    Attributes:
        folder: may be removed at any time; damaged files in it are made again.
        identity: tells networks with different predictions apart.
    """

    network: VideoNetwork
    folder: Path
    identity: str

    def stream(self) -> Self:
        """It has no memory, so that one serves every video."""
        return self

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment a frame, or find its logits; arguments as in `Stream.step`, but the optical flow is not used."""
        file = self.folder / f"{self._key(frame)}.npz"
        try:
            with np.load(file) as arrays:
                return torch.from_numpy(arrays["logits"]).to(frame.device)
        except DAMAGED_ZIP:  # or missing
            logits = self.network.stream().step(frame, None).contiguous()
        with atomic_path(file) as temporary, temporary.open("wb") as opened:
            np.savez(opened, logits=logits.cpu().numpy())
        return logits

    def _key(self, frame: Tensor) -> str:
        """A hash of the frame and of all that changes its logits, also in the last digit."""
        how = f"{self.identity} {tuple(frame.shape)} {frame.device.type} {torch.get_num_threads()}"
        return hashlib.sha256(how.encode() + frame.cpu().numpy().tobytes()).hexdigest()[:32]


@dataclass(frozen=True)
class Teacher:
    """A teacher: a network, or a target with the label images that it wrote.

    Attributes:
        sha256: hash of its weights or of its label images.
        kept: what the network has predicted for earlier trainings; None: nothing is kept, because another training of
            the teacher would make it useless.
    """

    sha256: str
    network: VideoNetwork | None = None
    target: Domain | None = None
    kept: KeptPredictions | None = None


def load_teacher(pair: DomainPair, source: TeacherSource | None, model_folder: Path | None) -> Teacher | None:
    """Load another model that teaches; None if the student is its own teacher, or an optional one cannot be downloaded.

    Label images teach where there is no `model_folder`.

    Raises:
        UserError: there is no such model, its classes do not correspond to those of the pair, or a label image does not
            belong to one frame of the target.
    """
    if source is None:
        return None
    if model_folder is None:
        folder = existing_folder(pair.workspace.root / expanded(str(source.folder)), "`folder` of the teacher")
        images = _label_images(pair.target, folder)
        hashes = hash_files({image: str(file) for image, file in images.items()}, None)
        every = "".join(f"{image} {known['sha256']}\n" for image, known in sorted(hashes.items()))
        target = with_label_images(pair.target, images, source.table or pair.label_space.name)
        return Teacher(hashlib.sha256(every.encode()).hexdigest(), target=target)
    try:
        model = load_model(model_folder)
    except DownloadError as error:
        if not source.optional:
            raise
        if smaller := SMALLER.get(str(source.folder)):
            _log.warning("trying '%s' in place of '%s', because %s", smaller, source.folder, error)
            return load_teacher(pair, source.model_copy(update={"folder": smaller}), model_path(smaller))
        _log.warning("the start model labels the target without '%s', because %s", source.folder, error)
        return None
    sha256 = str(model.description["weights"]["sha256"])
    partly = getattr(source, "offline", None) is not None  # the start model then labels the other classes
    network = with_classes(model, pair.label_space, partly)
    if unknown := [pair.classes[k] for k in network.frame.unknown]:
        _log.warning("%s does not know %s: there, the start model labels", source.folder, ", ".join(unknown))
    if source.kind == "recipe":  # another training of it would make kept predictions useless
        return Teacher(sha256, network)
    identity = f"{sha256} {class_merging(model, pair.label_space, partly)}"
    return Teacher(sha256, network, kept=KeptPredictions(network, pair.workspace.predictions, identity))


def _label_images(domain: Domain, folder: Path) -> dict[str, Path]:
    """{ref of a frame: its label image}, of which each belongs to one frame; see docs/teachers.md for the names."""
    files = {
        path.relative_to(folder).with_suffix("").as_posix(): path
        for path in sorted(folder.rglob("*.png"))
        if not is_hidden(path.name)
    }
    frames: dict[str, str] = {}
    for video, frame in ((each, frame) for each in domain.videos for frame in each.frames):
        name = next((name for name in _names(frame) if name in files), None)
        whole = video.size[0] + domain.manifest.reading.crop_bottom, video.size[1]
        if name is not None and stretch(image_size(files[name]), whole) > ROUNDED:
            raise UserError(f"{files[name]} has another aspect ratio than its frame: save labels of the whole frame")
        if name is not None and frames.setdefault(name, frame.image) != frame.image:
            raise UserError(
                f"{files[name]} has the name of several frames of '{domain.manifest.data_set}': put it into a folder "
                "that is named like that of its frame"
            )
    if not frames:
        *_, example = _names(domain.videos[0].frames[0])
        raise UserError(
            f"no PNG in {folder} has the name of a frame of '{domain.manifest.data_set}', such as {example}.png: "
            "name label images like their frames"
        )
    return {image: files[name] for name, image in frames.items()}


def _names(frame: Frame) -> Iterator[str]:
    """The path of a frame without its suffix, the same without its first folder, and so on."""
    parts = PurePosixPath(frame.image.replace(".zip!", "/")).with_suffix("").parts
    return ("/".join(parts[k:]) for k in range(len(parts)))


def with_label_images(domain: Domain, images: Mapping[str, Path], table: str) -> Domain:
    """A domain with the labels of another model in place of its own.

    `images` has the label image of a frame, which shows the whole frame, by the frame's ref; frames without one have no
    label. `table` is that of the ids in the images.
    """
    manifest = domain.manifest

    def labeled(frame: Frame) -> Frame:
        return replace(frame, label=str(images[frame.image]) if frame.image in images else None)

    videos = tuple(replace(video, frames=tuple(map(labeled, video.frames))) for video in manifest.videos)
    reading = Reading(labels="palette", crop_bottom=manifest.reading.crop_bottom)
    return replace(
        domain, manifest=replace(manifest, labels=table, videos=videos, reading=reading), shards=None, taught=True
    )


PRIOR_FRAMES = 100
"""The largest number of frames that the spatial prior is estimated on."""
NEIGHBORHOOD = 8
"""A class is counted within a height / 8 of a place, to all sides."""
RARE = 0.01
"""Share of the pixels that is added to every class, so that the places of a rare class count little."""
MIRRORED = AveragingConfig(flip=True)
"""How the model that training starts from reads a frame beside another teacher."""

Place = tuple[Video, int]
"""A video and the position of a frame in it."""


def labeled_offline(
    network: VideoNetwork,
    domain: Domain,
    config: OfflineConfig,
    folder: Path,
    title: str = "",
    start: VideoNetwork | None = None,
    kept: KeptPredictions | None = None,
) -> Domain:
    """Label frames of a domain with a network, which reads each of them as the first of a video.

    Args:
        network: with the classes of the domain; it is used in eval mode.
        domain: its own labels are not read, and the result has the new ones alone.
        folder: gets a label image for each frame; images that it has already are kept.
        title: of the progress bar; empty: none is drawn.
        start: the model that training starts from, where `config.start_weight` gives it a say beside `network`.
        kept: what `network` has predicted for earlier trainings.
    """
    places = [(video, k) for video in domain.videos for k in range(len(video.frames))]
    chosen = spread_evenly(range(len(places)), config.frames)
    files = {k: folder.absolute() / f"{k:06d}.png" for k in chosen}
    missing = [k for k, file in files.items() if not file.is_file()]
    networks = [network] if start is None else [network, start]
    were_training = [each.training for each in networks]
    for each in networks:
        each.eval()
    prior = torch.ones((), device=next(network.parameters()).device)
    if missing and config.spatial_prior > 0:
        sample = [places[k] for k in spread_evenly(chosen, PRIOR_FRAMES)]
        prior = spatial_prior(networks[-1], domain, sample) ** config.spatial_prior
    averaging = AveragingConfig(flip=config.flip, scales=config.scales)
    surfaces = [k for k, name in enumerate(domain.label_space.classes) if name.lower() in SURFACES]
    with ProgressBar(title, len(files), completed=len(files) - len(missing), shown=bool(title and missing)) as bar:
        for k in missing:
            scores = probabilities(kept or network, domain, places[k], averaging)
            if config.edges:
                _, frame = frame_to_tensor(domain.image(*places[k]), domain.size)
                scores = snapped_to_edges(scores, frame[0].contiguous().to(scores.device), config.edges)
            own = None if start is None else probabilities(start, domain, places[k], MIRRORED)
            scores = _with_opinions(scores, prior, own, config, surfaces, network.frame.unknown)
            labels = best_classes(scores[None])[0].to("cpu", torch.uint8).numpy()
            labels = without_islands(labels, surfaces, config.islands)
            write_png(files[k], _whole_frame(labels, domain, places[k]))
            bar.advance()
    for each, was_training in zip(networks, were_training, strict=True):
        each.train(was_training)
    images = {video.frames[frame].image: files[k] for k in chosen for video, frame in [places[k]]}
    return with_label_images(domain, images, domain.label_space.name)


def _with_opinions(
    scores: Tensor,
    prior: Tensor,
    own: Tensor | None,
    config: OfflineConfig,
    surfaces: list[int],
    unknown: Sequence[int],
) -> Tensor:
    """A teacher's scores after the spatial prior and the start model (`own`, see `joint_scores`) have had their say."""
    weight = config.start_weight
    if config.surfaces_only:
        known = [k for k in surfaces if k not in unknown]
        scores, weight = weighed_among(scores, prior if own is None else prior * own**weight, known), 0.0
    else:
        scores = scores * prior
    return scores if own is None else joint_scores(scores, own, weight, unknown)


def spatial_prior(network: VideoNetwork, domain: Domain, places: Sequence[Place]) -> Tensor:
    """How much more frequent a network finds each class around a place than in the frames as a whole, (K, H, W)."""
    total = probabilities(network, domain, places[0])
    for place in places[1:]:
        total += probabilities(network, domain, place)
    around = domain.size[0] // NEIGHBORHOOD
    padded = F.pad((total / len(places))[None], (around,) * 4, mode="replicate")
    side = 2 * around + 1
    local = F.avg_pool2d(F.avg_pool2d(padded, (side, 1), stride=1), (1, side), stride=1)[0]  # quicker than at once
    return (local + RARE) / (local.mean((1, 2), keepdim=True) + RARE)


def probabilities(
    network: VideoNetwork | KeptPredictions, domain: Domain, place: Place, averaging: AveragingConfig = ONCE
) -> Tensor:
    """Probabilities (K, H, W) of the classes in a frame, at the domain's size."""
    stream = AveragedStream(network.stream, averaging)
    _, frame = frame_to_tensor(domain.image(*place), domain.size)
    return frame_logits(stream, frame, None, next(stream.network.parameters()).device)[0].exp()


def weighed_among(scores: Tensor, factors: Tensor, classes: list[int]) -> Tensor:
    """Scores (K, H, W) in which some classes share their sum anew, by `factors`; the others keep their scores."""
    weighed, result = (scores * factors)[classes], scores.clone()
    result[classes] = weighed / weighed.sum(0).clamp(min=torch.finfo(scores.dtype).tiny) * scores[classes].sum(0)
    return result


def joint_scores(scores: Tensor, own: Tensor, weight: float, unknown: Sequence[int] = ()) -> Tensor:
    """What a teacher and the model that training starts from say together, (K, H, W).

    Unknown classes keep the start model's probabilities, and so do the others where the teacher sees something that
    none of the classes is.

    Args:
        scores: (K, H, W) of the teacher, at least 0.
        own: (K, H, W) probabilities by the start model.
        weight: power of `own`.
        unknown: ids of classes that the teacher does not know, see `FrameModel`.
    """
    joint = scores * own**weight
    if not unknown:
        return joint
    of_start = torch.zeros_like(scores[:, :1, :1]).index_fill_(0, torch.tensor(unknown, device=scores.device), 1.0)
    tiny = torch.finfo(scores.dtype).tiny
    nameless = (scores * of_start).sum(0) / scores.sum(0).clamp(min=tiny)
    taught = joint * (1 - of_start) * (1 - (own * of_start).sum(0))
    taught /= (joint * (1 - of_start)).sum(0).clamp(min=tiny)
    return torch.where(of_start > 0, own, taught.lerp(own, nameless))


def _whole_frame(labels: np.ndarray, domain: Domain, place: Place) -> np.ndarray:
    """The labels with the rows that are cut off when frames of this domain are read."""
    rows = domain.manifest.reading.crop_bottom
    if rows == 0:
        return labels
    return np.pad(resize_labels(labels, place[0].size), ((0, rows), (0, 0)), constant_values=IGNORE)


SURFACES = frozenset({"road", "sidewalk", "pavement", "building", "vegetation", "tree", "terrain", "sky"})
"""Names of the classes that cover large connected areas. An object, such as a car, is rightly surrounded by another."""
SURROUNDED = 0.7
"""Share of the pixels around a region that need to be of one class."""


def without_islands(labels: NDArray[np.uint8], surfaces: Collection[int], largest: float) -> NDArray[np.uint8]:
    """Give small regions of a surface the class of another surface by which they are surrounded.

    Regions of up to 3 % of the frame with 70 % of their border in one class gave the best labels of real video. With up
    to 10 % of the frame, the labels got worse.

    Args:
        labels: (H, W) class ids.
        surfaces: ids of the classes that are changed and may take their place.
        largest: share of all pixels that a region may have to be changed, in [0, 1].
    """
    labels = labels.copy()
    for surface in surfaces if largest > 0 else ():
        mask = (labels == surface).astype(np.uint8)
        count, regions, boxes, _ = cv2.connectedComponentsWithStats(mask, connectivity=4)
        for region in range(1, count):
            left, top, width, height, pixels = boxes[region]
            if pixels > largest * labels.size:
                continue
            near = np.s_[max(top - 1, 0) : top + height + 1, max(left - 1, 0) : left + width + 1]
            inside = (regions[near] == region).astype(np.uint8)
            around = labels[near][cv2.dilate(inside, np.ones((3, 3), np.uint8)) > inside]
            counts = np.bincount(around, minlength=1)
            common = int(counts.argmax())
            if common in surfaces and counts[common] >= SURROUNDED * len(around) > 0:
                labels[near][inside > 0] = common
    return labels
