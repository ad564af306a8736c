"""The source and target domains of a training, and the data sets of clips that a method needs from them."""

from collections.abc import Collection
from typing import NamedTuple, Protocol, final

from crossfade.core.errors import NoVideoError, UserError
from crossfade.data.clip import ClipNeeds
from crossfade.data.dataset import ClipDataset, Clips, Domain, JoinedClips
from crossfade.data.manifest import are_stills
from crossfade.methods.base import Method
from crossfade.methods.components.self_training_method import SelfTrainingMethod

LABELED_TARGET_SHARE = 0.25
"""The share of supervised samples that come from the few labeled target frames."""


class WithFewLabels(NamedTuple):
    """A labeled source together with a few labeled target frames, which are trained on as one supervised set."""

    source: Domain
    target: Domain

    @property
    def share(self) -> float:
        """The share of the samples that are of the target."""
        return LABELED_TARGET_SHARE


@final
class MostlyFewLabels(WithFewLabels):
    """The same with the shares swapped, to fine-tune on the target. The source supplies what those frames lack."""

    @property
    def share(self) -> float:
        """See WithFewLabels."""
        return 1 - LABELED_TARGET_SHARE


class TrainingPair(Protocol):
    """The two domains that a method is trained on, such as a `crossfade.pipeline.domain_pair.DomainPair`."""

    @property
    def source(self) -> Domain | WithFewLabels | None:
        """The labeled domain, if there is one."""

    @property
    def target(self) -> Domain:
        """The domain to adapt to; it is not accessed for methods that use no target."""

    @property
    def class_pixels(self) -> tuple[int, ...]:
        """The pixel count of each class in the supervised labels; empty if unknown."""


class Domains(NamedTuple):
    """A source and a target domain, in the form that the trainer takes (`TrainingPair`)."""

    source: Domain | WithFewLabels | None
    target: Domain
    class_pixels: tuple[int, ...] = ()


def set_class_pixels(method: Method, pair: TrainingPair) -> None:
    """Pass the class frequencies to a method; raises a UserError if it needs them and they are unknown."""
    if pair.class_pixels:
        method.set_class_pixels(pair.class_pixels)
    elif getattr(method.config, "class_balance", 0.0) > 0 and pair.source is not None:
        raise UserError(
            "the method's class_balance requires class frequencies, which these domains do not have: train on a "
            "DomainPair, or give Domains(source, target, class_pixels)"
        )


def with_pseudo_labels(method: Method, pair: TrainingPair, target: Domain, by_another: bool) -> Domains:
    """Return a pair's domains with the target replaced by `target`, which has offline pseudo-labels.

    Without a source, the target also acts as the source, so that its classes are pasted onto other target frames. The
    method gets the pseudo-labels' class frequencies, to upweight rare classes, only if another model made them
    (`by_another`), because the student's own errors would reinforce themselves.
    """
    pixels = tuple(ClipDataset(target, labels=True).class_counts().sum(0).tolist())
    if by_another and isinstance(method, SelfTrainingMethod):
        method.set_label_pixels(pixels)
    return Domains(pair.source or target, target, pair.class_pixels or pixels)


def resized(pair: TrainingPair, size: tuple[int, int]) -> Domains:
    """Return a pair's domains at another input size (H, W)."""
    source = pair.source
    if isinstance(source, WithFewLabels):
        source = source._replace(source=source.source.at(size), target=source.target.at(size))
    elif source is not None:
        source = source.at(size)
    return Domains(source, pair.target.at(size), pair.class_pixels)


def check_source(method: Method) -> None:
    """Raise a UserError if a method needs a labeled source; with offline pseudo-labels, the target replaces it."""
    if method.source_needs is not None and not method.config.has_pseudo_labels:
        raise UserError(
            f"the method '{method.config.name}' needs a labeled source domain, and the pair has none: choose adabn, or "
            "self_training on the pseudo-labels of an entry of `teachers`, or add `train_labels`"
        )


def dataset_for(
    domain: Domain | WithFewLabels | None, needs: ClipNeeds, crop: tuple[int, int] | None = None
) -> Clips | None:
    """Build the data set of the clips that a method needs from a domain, if any.

    `crop` is as in `ClipDataset`, and the errors are those of `check_spans`.
    """
    if isinstance(domain, WithFewLabels):
        many, few = (_build_clip_dataset(part, needs, crop) for part in domain)
        return JoinedClips(many, few, domain.share)
    if domain is None:
        return None
    clips = _build_clip_dataset(domain, needs, crop)
    if not domain.taught or needs.labeled_share >= 1:
        return clips
    every = ClipDataset(domain, needs.offsets, needs.optical_flow, True, crop, every_frame=True)
    return JoinedClips(every, clips, min(needs.labeled_share, 0.99))  # which bounds the length of an epoch


def _build_clip_dataset(domain: Domain, needs: ClipNeeds, crop: tuple[int, int] | None) -> ClipDataset:
    check_spans(domain, needs)
    return ClipDataset(domain, needs.offsets, needs.optical_flow, needs.labels or domain.taught, crop)


def check_spans(domain: Domain, needs: ClipNeeds) -> None:
    """Check that a domain has the videos and the optical flow spans that a method needs.

    A domain without any optical flow, whose frames are too far apart in time, passes: the loader then replaces missing
    neighbors. It does not pass if the needs have `requires_optical_flow`.

    Raises:
        UserError: the domain has single images, or a span is missing; the message names the shortest one.
    """
    name = domain.manifest.data_set
    if len(needs.offsets) > 1 and not needs.may_be_still and are_stills(domain.videos):
        raise NoVideoError(
            f"this recipe needs {len(needs.offsets)} consecutive frames, and '{name}' has single images: choose a "
            "method and a network that take single frames, such as quadmix, or a data set of videos"
        )
    missing = {needs.offsets[j] - needs.offsets[i] for i, j in needs.optical_flow}
    has_optical_flow = False
    for video in domain.videos:
        archive = domain.archive(video) if missing else None
        if archive is None:
            break
        archive.close()
        missing -= {j - i for i, j in archive.pairs}
        has_optical_flow = has_optical_flow or bool(archive.pairs)
    if missing and (has_optical_flow or needs.requires_optical_flow):
        raise missing_span(name, missing)


def missing_span(name: str, missing: Collection[int]) -> UserError:
    """Return the error for a data set without optical flow over some distances; it names the shortest one."""
    span = min(missing, key=abs)
    return UserError(
        f"this recipe needs optical flow from each frame of '{name}' to the frame {abs(span)} "
        f"{'before' if span < 0 else 'after'} it, and there is none: add {abs(span)} to "
        f"optical_flow.{name}.spans in params.yaml and check that max_gap is long enough, or choose a smaller span "
        "in the recipe"
    )
