"""A frozen foundation encoder with a small head, trained on the pair's own source and adapted to its target.

DINOv2 describes rendered and real scenes alike, so a head that has seen only the source is far better on the target
than a network that was trained end to end. How well it generalizes depends most on the variety of the source. Where
classes have the names of a street's, crossfade's rendered towns therefore join the source, and the head starts from
one that was trained on hundreds of them.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Literal, Self, final

import numpy as np
import torch
from pydantic import NonNegativeInt, PositiveInt
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place, fitted_size
from crossfade.data.label_space import load_label_space
from crossfade.datasets.street.dataset import LABELS
from crossfade.datasets.street.towns import rendered_towns, street_classes
from crossfade.errors import UserError
from crossfade.models.checkpoint_io import Model, load_model, save_head
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.base import upsample
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.merged_classes import ClassMerging, MergedClasses
from crossfade.models.shipped import model_path
from crossfade.models.video_network import VideoNetwork
from crossfade.progress import ProgressBar
from crossfade.teachers.base import Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.features import FeatureCache
from crossfade.teachers.head import MAX_PATCHES, HeadConfig, Patches, self_train, supervise
from crossfade.teachers.precision import Precision
from crossfade.teachers.select import varied_frames
from crossfade.threads import parallel_map

ENCODERS = {f"dinov2-{size}": f"vit_{size}_patch14_dinov2" for size in ("small", "base", "large")}
"""Short names of encoders, and their names in timm."""
HEADS = {"dinov2-small": "street-dinov2", "dinov2-base": "street-dinov2-base"}
"""The models that come with crossfade whose heads were trained on these encoders."""
DROPOUT = 0.25
"""Share of the channels of the features that dropout removes while the head is trained."""


class FoundationOptions(TeacherOptions):
    """Options of `kind: foundation`; see also TeacherOptions.

    Attributes:
        encoder: "dinov2-small", "dinov2-base", "dinov2-large", or the name of another plain transformer in timm.
        pretrained: Load its published weights; without them it is random, which only tests have a use for.
        size: [H, W] at which it reads frames, fitted to their aspect ratio. A patch covers 16 pixels.
        source_frames: The largest number of labeled frames of the source that it reads, chosen for their variety.
        towns: How many rendered towns join the source, if any of the classes has the name of a street's.
        street_head: Start from the head that comes with crossfade for this encoder, on the same condition.
        head: How the head is trained.
        precision: "fastest": the encoder computes in int8 and bfloat16 on CPUs that have instructions for them, so its
            features depend on the CPU; "fp32": it computes in float32 everywhere.
    """

    kind: Literal["foundation"] = "foundation"
    encoder: str = "dinov2-base"
    pretrained: bool = True
    size: tuple[PositiveInt, PositiveInt] = (480, 640)
    source_frames: PositiveInt = 16
    towns: NonNegativeInt = 16
    street_head: bool = True
    head: HeadConfig = HeadConfig()
    precision: Literal["fastest", "fp32"] = "fastest"

    @property
    def title(self) -> str:
        """See TeacherOptions."""
        return self.encoder

    @property
    def smaller(self) -> Self | None:
        """The next smaller DINOv2, which may have been downloaded before."""
        names = [*ENCODERS]
        if self.encoder not in names[1:]:
            return None
        return self.model_copy(update={"encoder": names[names.index(self.encoder) - 1]})


@final
class FoundationTeacher(Teacher):
    """A `FrozenViT` whose encoder reads each frame once. What `fit` writes is a model folder like any other."""

    config_class = FoundationOptions

    def __init__(self, network: VideoNetwork, config: FoundationOptions, context: TeacherContext) -> None:
        """Move the network to the context's device."""
        self.frame, self.size, self.device = network.to(context.device).frame, config.size, context.device
        precision = Precision.fastest(context.device) if config.precision == "fastest" else Precision()
        self.features = FeatureCache(_inner(network), context.cache / "features", precision)
        self.unknown = self.frame.unknown

    @classmethod
    def fit(
        cls, config: FoundationOptions, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log
    ) -> None:
        """Train the head on all labeled frames, unless it knows every class already, and adapt it to the target.

        Raises:
            UserError: there is nothing that it could learn the classes from.
        """
        space, street = context.label_space, street_classes(context.label_space)
        shipped = HEADS.get(config.encoder) if config.street_head and config.pretrained and any(street) else None
        own = _labeled_frames(data.source, config.source_frames, street)
        given = _labeled_frames(data.labeled_target, MAX_PATCHES, street)
        shown = _classes_in(data.source, own) | _classes_in(data.labeled_target, given)
        has_towns = config.towns > 0 and any(street)
        if not (shown or shipped or has_towns):
            raise UserError(
                f"the teacher has no labeled frames to learn the classes {', '.join(space.classes[:5])} from: give it "
                "a labeled source, or some labeled frames of the target"
            )
        torch.manual_seed(seed)
        start = None if shipped is None else load_model(model_path(shipped))
        described, network = _network(config, street if shipped or has_towns else [()] * len(street), shown, start)
        teacher = cls(network, config, context)

        source = [] if data.source is None else [teacher._patches(data.source, own, "source")]
        if has_towns:
            towns = rendered_towns(config.towns, space, context.cache / "towns", context.workers)
            source.append(teacher._patches(towns, varied_frames(towns, config.towns), "rendered towns"))
        few = [] if data.labeled_target is None else [teacher._patches(data.labeled_target, given, "labeled frames")]
        points = [
            Patches.of_point(teacher.embed(data.target, point.place), point.x, point.y, point.label)
            for point in data.points
            if point.label not in teacher.unknown
        ]
        target = teacher._patches(data.target, data.frames, "target")

        if start is None or any(not street[k] for k in shown):
            supervise(network.frame, [*source, *few], config.head, start is None, log)
        self_train(network.frame, {"source": source, "labeled_target": few, "points": points}, target, config.head, log)
        notes = {"trained_on": _trained_on(config, data, shipped, any(street), seed)}
        save_head(folder, network, described, space, fitted_size(data.target.size, config.size), **notes)

    @classmethod
    def load(cls, config: FoundationOptions, context: TeacherContext, folder: Path) -> Self:
        """See Teacher."""
        return cls(load_model(folder, context.label_space).network, config, context)

    @torch.no_grad()
    def predict(self, domain: Domain, place: Place) -> Tensor:
        """See Teacher."""
        features = self.embed(domain, place).to(self.device).float()
        (stride,) = self.frame.channels
        return upsample(self.frame.decode({stride: features[None]}).logits, domain.size)[0].softmax(0)

    def embed(self, domain: Domain, place: Place) -> Tensor:
        """See Teacher."""
        return self.features.of(self._fitted(domain).image(*place))

    def _fitted(self, domain: Domain) -> Domain:
        return domain.at(fitted_size(domain.size, self.size))

    def _patches(self, domain: Domain, places: Sequence[Place], name: str) -> Patches:
        """Collect the patches of some frames of a domain, with their labels where there are any."""
        domain, parts = self._fitted(domain), []
        encoded = parallel_map(lambda place: self.features.of(domain.image(*place)), places, self.device.type == "cpu")
        with ProgressBar(f"teacher: features of the {name}", len(places)) as bar:
            for (video, k), features in zip(places, encoded, strict=True):
                labels = None if video.frames[k].label is None else domain.label_of(video, k)
                most = max(1, (MAX_PATCHES if labels is not None else MAX_PATCHES // 4) // len(places))
                parts.append(Patches.of_frame(features, labels, most))
                bar.advance()
        return Patches.joined(parts)


def _labeled_frames(domain: Domain | None, count: int, street: Sequence[tuple[int, ...]]) -> list[Place]:
    """Choose `count` varied labeled frames, and one more for each class that is in neither these nor the towns."""
    if domain is None:
        return []
    chosen = varied_frames(domain, count, labeled=True)
    missing = {k for k, parts in enumerate(street) if not parts} - _classes_in(domain, chosen)
    for place in varied_frames(domain, MAX_PATCHES, labeled=True) if missing else ():
        if missing and (found := missing & _classes_in(domain, [place])):
            chosen.append(place)
            missing -= found
    return chosen


def _classes_in(domain: Domain | None, places: Sequence[Place]) -> set[int]:
    """Return the ids of the classes that occur in the labels of some frames."""
    if domain is None:
        return set()
    return {int(k) for place in places for k in np.unique(domain.label_of(*place))} - {IGNORE}


def _network(
    config: FoundationOptions, street: Sequence[tuple[int, ...]], shown: set[int], start: Model | None
) -> tuple[VideoNetworkConfig, VideoNetwork]:
    """Build the encoder with a head for the user's classes.

    `street` lists, for each class, the street classes that it consists of; their outputs are merged into it. Any other
    class gets an output of its own if it is `shown` by labels, and otherwise stays unknown to the teacher.
    """
    arguments = {"encoder": ENCODERS.get(config.encoder, config.encoder), "pretrained": config.pretrained}
    frame = FrameModelConfig.model_validate({"kind": "frozen_vit", "dropout": DROPOUT, **arguments})
    outputs, classes = len(load_label_space(LABELS).classes) if any(street) else 0, len(street)
    new = [k for k in sorted(shown) if not street[k]]
    merged = tuple((outputs + new.index(k),) if k in new else parts for k, parts in enumerate(street))
    same = merged == tuple((k,) for k in range(outputs + len(new)))
    merging = None if same else ClassMerging(classes=outputs + len(new), merged=merged)
    described = VideoNetworkConfig(frame=frame, merging=merging)
    if start is None:
        network = build_video_network(described, classes).eval()
    else:
        network = start.network
        inner = _inner(network)
        inner.add_classes(len(new))
        network.frame = inner if merging is None else MergedClasses(inner, merging)
    _inner(network).normalize.requires_grad_(False)  # its gradient would cost as much as all others, and add nothing
    return described, network


def _inner(network: VideoNetwork) -> FrozenViT:
    frame = network.frame.inner if isinstance(network.frame, MergedClasses) else network.frame
    assert isinstance(frame, FrozenViT)
    return frame


def _trained_on(
    config: FoundationOptions, data: TeacherData, shipped: str | None, street: bool, seed: int
) -> dict[str, str | int]:
    """Describe the training data for the model card."""
    sources = [data.source.manifest.data_set] if data.source is not None else []
    sources += [f"{config.towns} rendered towns"] if config.towns and street else []
    labels = "without labels" if data.labeled_target is None else "with the labels of a few frames"
    labels += f", with {len(data.points)} labeled points" if data.points else ""
    return {
        **({"source": f"{' and '.join(sources)}, with labels"} if sources else {}),
        "target": f"{data.target.manifest.data_set}, {labels}",
        "initial_weights": f"encoder: {config.encoder}; head: {shipped or 'random'}",
        "seed": seed,
    }
