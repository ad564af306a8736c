"""Train the head of a foundation teacher on all that is known about the classes.

Without the class names, one head learns from the labeled frames and then self-trains on the target. With them, a first
head learns from the labeled frames, its predictions and the names vote in the regions of the target, and a new head
learns from the result. Only that head is kept, so the teacher needs neither SigLIP nor SAM to predict.
"""

import copy
import logging
from collections.abc import Iterable, Sequence
from typing import final

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Place
from crossfade.data.extra_source import ExtraSource
from crossfade.data.rest import rest_class
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import best_classes
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.patches import Patches
from crossfade.models.shipped import model_path
from crossfade.teachers.base import Log, TeacherContext, TeacherData
from crossfade.teachers.encoded import ANY_SIZE, EncodedNetwork, build_network
from crossfade.teachers.first_labels import MIN_TESTED, Labeled, Voting
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.head import confident, last_block, self_train, supervise
from crossfade.teachers.names.phrases import class_phrases
from crossfade.teachers.names.reading import NameReader
from crossfade.teachers.names.weighing import NameWeights
from crossfade.teachers.plan import plan_teaching
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.regions.sam import RegionFinder
from crossfade.teachers.select import varied_frames
from crossfade.teachers.sources import COMPARED_FRAMES, Sources, resembles

_log = logging.getLogger(__name__)

LABELED_SHARE = 0.5
"""Patches of each labeled domain in a batch of the new head, for each patch of the target."""


@final
class Fitting:
    """One training of a teacher's head.

    Attributes:
        sources: the labeled data that it uses.
        plan: what teaches each class.
        network: the encoder and the head.
        outlines: its regions, after `train`.
        notes, unclaimed: see `FirstLabels`.
    """

    outlines: Outlines
    notes: Sequence[str] = ()
    unclaimed: np.ndarray | None = None

    def __init__(
        self, config: FoundationOptions, data: TeacherData, context: TeacherContext, seed: int, log: Log
    ) -> None:
        """Choose what to learn from, and build the network; raises a UserError if there is nothing."""
        self.config = config
        self.data = data
        self.context = context
        self.seed = seed
        self.log = log
        space = context.label_space
        self.phrases = class_phrases(space) if config.names else [()] * len(space.classes)
        extra = _towns()
        parts = extra.parts(space)
        has_more = data.source is not None or data.labeled_target is not None or any(self.phrases)
        usable = config.towns > 0 or self._head_of(extra) is not None
        joins = usable and any(parts) and (extra.fits(space) or not has_more)
        is_the_source = config.towns == 0 and all(parts)  # then the source stands in for its frames
        if joins and has_more and not is_the_source and not self._resembles(extra):
            _log.warning("the target does not look like the %s, so the teacher does without them", extra.title)
            joins = False
        self._prepare(extra if joins else None)

    def train(self) -> dict[str, str]:
        """Train the head, and return what it has learned each class from."""
        config = self.config
        network = self.network
        context = self.context
        # The downloads come first, because they may fail. An extra source teaches its own classes without halos.
        regions = config.regions if self.sources.extra is None or self.plan.named else None
        finder = None if regions is None else RegionFinder(regions, context.root, network.features)
        reader = None
        if self.plan.named:
            reader = NameReader(str(config.names), context.root, context.label_space, network, config.rules)
            self.phrases = reader.phrases
        labeled = self._labeled()
        patches = [network.patches(domain, places, name) for name, domain, places in labeled]
        network.encode(self.data.target, self.data.frames, "target")
        self.outlines = self._useful(self._tested_outlines(finder, labeled))
        self.outlines.find(self.data.target, self.data.frames, "target")
        if config.names is not None and (self.sources.extra is None or self.plan.named):
            counts = self._learn_by_names(labeled, patches, reader).counts
        else:
            self._self_train(patches)
            counts = self._mask(frozenset())
        if self.outlines.finder is not None and config.rules.learn_outlines:
            self._learn_outlines(patches)
        network.forget([k for k in self.plan.named - self.plan.taught if not counts[k]])
        return self._learned_from(counts)

    @property
    def trained_on(self) -> dict[str, str | int]:
        """A description of the training data for the model card."""
        config = self.config
        data = self.data
        extra = self.sources.extra
        sources = [data.source.manifest.data_set] if data.source is not None else []
        sources += [f"{config.towns} {extra.title}"] if extra and config.towns else []
        labels = "without labels" if data.labeled_target is None else "with the labels of a few frames"
        return {
            **({"source": f"{' and '.join(sources)}, with labels"} if sources else {}),
            **({"class_names": f"read by {config.names}"} if self.plan.named else {}),
            "target": f"{data.target.manifest.data_set}, {labels}",
            "initial_weights": f"encoder: {self._encoder(extra)}; head: {self._head_of(extra) or 'random'}",
            "seed": self.seed,
        }

    def _encoder(self, extra: ExtraSource | None) -> str:
        if self.config.encoder != ANY_SIZE:
            return self.config.encoder
        return "dinov2-small" if extra is None else "dinov2-base"

    def _resembles(self, extra: ExtraSource) -> bool:
        """Compare the target with an extra source, by the encoder that is used if they differ."""
        config = self.config
        context = self.context
        torch.manual_seed(self.seed)
        head = self._head_of(extra) if config.encoder != ANY_SIZE else None  # which may bring an encoder of its own
        start = None if head is None else load_model(model_path(head, context.root))
        built = build_network(self._encoder(None), config.pretrained, [()], 0, [0], start)
        frames = extra.frames(COMPARED_FRAMES, context.label_space, context.cache / "sample_streets", context.workers)
        return resembles(frames, self.data, EncodedNetwork(*built, config.size, config.precision, context).embed)

    def _prepare(self, extra: ExtraSource | None) -> None:
        """Choose the labeled frames and the names, with or without an extra source, and build a head for them."""
        config = self.config
        classes = self.context.label_space.classes
        self.sources = sources = Sources.of(self.data, config.source_frames, extra)
        in_extra_source = frozenset(k for k, ids in enumerate(sources.parts) if ids)
        readable = frozenset(k for k, phrases in enumerate(self.phrases) if phrases) if config.names else None
        self.plan = plan_teaching(classes, sources.shown, in_extra_source, readable, self.data.source_model is not None)
        torch.manual_seed(self.seed)
        head = self._head_of(extra)
        wanted = self.plan.taught | self.plan.named
        start = None if head is None else load_model(model_path(head, self.context.root))
        outputs = 0 if extra is None else extra.classes
        built = build_network(self._encoder(extra), config.pretrained, sources.parts, outputs, wanted, start)
        self.network = EncodedNetwork(*built, config.size, config.precision, self.context, config.head.patches)
        self._is_new = start is None

    @property
    def _bf16(self) -> bool:
        return self.network.features.precision.bf16

    def _head_of(self, extra: ExtraSource | None) -> str | None:
        config = self.config
        return extra.heads.get(self._encoder(extra)) if extra and config.street_head and config.pretrained else None

    def _labeled(self) -> list[Labeled]:
        """List the labeled domains; that of the target comes last."""
        data = self.data
        context = self.context
        extra = self.sources.extra
        count = self.config.towns
        found = [] if data.source is None else [Labeled("source", data.source, self.sources.source)]
        if extra is not None and count:
            frames = extra.frames(count, context.label_space, context.cache / "streets", context.workers)
            found.append(Labeled(extra.title, frames, varied_frames(frames, count)))
        if data.labeled_target is not None:
            found.append(Labeled("labeled frames", data.labeled_target, self.sources.given))
        return found

    def _tested_outlines(self, finder: RegionFinder | None, labeled: Sequence[Labeled]) -> Outlines:
        """Test regions on a few labeled frames, or else on the source model's predictions for some of the target."""
        target = self.data.target
        outlines = Outlines(self.network, finder, self.config.rules)
        if labeled:
            last = labeled[-1]  # labeled frames of the target tell more than the source does
            outlines.find(last.domain, last.tested, last.name)
            return outlines.tested_on(last.domain, ((place, last.domain.label_of(*place)) for place in last.tested))
        if (model := self.data.source_model) is None:
            return outlines
        places = spread_evenly(self.data.frames, MIN_TESTED)
        outlines.find(target, places, "tested frames")
        predicted = (best_classes(model.predict(target, place)[None])[0].byte().cpu().numpy() for place in places)
        return outlines.tested_on(target, zip(places, predicted, strict=True))

    def _useful(self, outlines: Outlines) -> Outlines:
        """Drop regions that would draw no class, since finding them in the target is a third of a teacher's time."""
        if not outlines.parts or outlines.rules.patch_weight < 1 or self.plan.named - self.plan.taught:
            return outlines
        self.notes = ["Regions cannot draw the labeled objects, so the teacher does without them."]
        return Outlines(self.network, None, outlines.rules)

    def _self_train(self, labeled: list[Patches]) -> None:
        """Train the head on the labeled patches, unless it knows every class already, and adapt it to the target."""
        frame = self.network.frame
        config = self.config.head
        parts = self.sources.parts
        target = self.network.patches(self.data.target, self.data.frames, "target")
        if self._is_new or any(not parts[k] for k in self.sources.shown):
            supervise(frame, labeled, config, self._is_new, self.log)
        sources = len(labeled) - (self.data.labeled_target is not None)
        self_train(frame, {"source": labeled[:sources], "labeled_target": labeled[sources:]}, target, config, self.log)

    def _learn_by_names(
        self, labeled: Sequence[Labeled], patches: list[Patches], reader: NameReader | None
    ) -> NameWeights:
        """Label the target by a first head and the names, and train the final head on that and the labeled patches."""
        head = {name: part for name, part in frozen_vit(self.network.network).named_children() if name != "encoder"}
        untrained = copy.deepcopy(head)
        learned = self._first_predictions(patches)
        voting = Voting(self.data.target, self.data.frames, self.outlines, reader)
        first = voting.labels(learned, labeled, self._mask(self.plan.taught), self._mask(self.plan.named))
        self.notes = [*self.notes, *first.notes]
        self.unclaimed = first.unclaimed
        if self._is_new:  # a head of an extra source goes on, because it knows far more frames than these
            for name, part in head.items():
                part.load_state_dict(untrained[name].state_dict())
        self._learn_target(confident(*first.probabilities.max(1)), patches, self._is_new, "target")
        return first.weights

    def _learn_outlines(self, patches: Sequence[Patches]) -> None:
        """Train the head on its own predictions as regions redraw them: confident labels leave the borders out."""
        target = self.data.target
        redrawn = (
            self.outlines.redraw(self.network.probabilities(target, place), target, place) for place in self.data.frames
        )
        self._learn_target((each.max(0).indices for each in redrawn), patches, False, "outlines")

    def _learn_target(self, labels: Iterable[Tensor], patches: Sequence[Patches], is_new: bool, term: str) -> None:
        """Train the head on labels (2h, 2w) of the target's frames, and on the labeled patches."""
        network = self.network
        most = max(1, self.config.head.patches // len(self.data.frames))
        frames = [
            Patches.of_frame(network.embed(self.data.target, place), ids.to(torch.uint8).numpy(), most)
            for place, ids in zip(self.data.frames, labels, strict=True)
        ]
        domains = [Patches.joined(frames), *patches]
        shares = [1.0, *[LABELED_SHARE] * len(patches)]
        supervise(network.frame, domains, self.config.head, is_new, self.log, shares, term, self._bf16)

    def _first_predictions(self, patches: Sequence[Patches]) -> Tensor:
        """Train a first head, and return its probabilities (N, K, 2h, 2w) for the target's frames.

        Without labeled patches, they are those of the source model, or else 0.
        """
        network = self.network
        target = self.data.target
        model = self.data.source_model
        # The earlier blocks describe textures, which differ most between the domains.
        visible = last_block if self._is_new and self.config.rules.last_block else lambda features, dim: features
        if patches:
            seen = [Patches(visible(each.features, 1), each.labels) for each in patches]
            supervise(network.frame, seen, self.config.head, self._is_new, self.log, bf16=self._bf16)

        def predict(place: Place, features: Tensor) -> Tensor:
            logits = network.logits(visible(features, 0)).cpu()
            if self.plan.asks_model and model is not None:
                # It is pooled on the CPU, since Apple's GPU needs sizes that divide.
                return F.adaptive_avg_pool2d(model.predict(target, place).cpu(), (logits.shape[1], logits.shape[2]))
            return logits.softmax(0) if self.plan.taught else torch.zeros_like(logits)

        return torch.stack([predict(place, network.embed(target, place)) for place in self.data.frames])

    def _mask(self, classes: frozenset[int]) -> Tensor:
        return torch.tensor([k in classes for k in range(len(self.phrases))])

    def _learned_from(self, counts: Tensor) -> dict[str, str]:
        """Say for each class what it was learned from; `counts` (K,) tells whose names do."""
        sources = self.sources
        found = {}
        rest = rest_class(self.context.label_space.classes)
        for k, name in enumerate(self.context.label_space.classes):
            parts = ["the source model"] if self.plan.asks_model else []
            parts += ["rendered streets" if k in sources.rendered else "your labels"] if k in sources.shown else []
            parts += [sources.extra.title] if sources.extra and sources.parts[k] else []
            passed = bool(counts[k])
            text = " and ".join([*dict.fromkeys(parts), *(["its name"] if passed else [])]) or "nothing"
            if k in self.plan.named and not passed:
                text += "" if k == rest else " (its name does not help)"
            elif self.config.names and not self.phrases[k]:
                text += " (its name says nothing)"
            found[name] = text
        return found


def _towns() -> ExtraSource:
    from crossfade.datasets.street.towns import TOWNS  # so that importing a teacher loads no renderer

    return TOWNS
