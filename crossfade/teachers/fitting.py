"""Train the head of a foundation teacher on all that is known about the classes.

Without the class names, one head learns from the labeled frames and then self-trains on the target. With them, a first
head learns from the labeled frames, its predictions for the target are combined with what the names say, and a new head
learns from the result. Only that head is kept, so the teacher needs no image-text model to predict.
"""

import copy
import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.extra_source import ExtraSource
from crossfade.errors import UserError
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import upsample
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.models.shipped import model_path
from crossfade.teachers.base import Log, TeacherContext, TeacherData
from crossfade.teachers.encoded import EncodedNetwork, build_network, frozen_vit
from crossfade.teachers.head import MAX_PATCHES, Patches, confident, last_block, self_train, supervise
from crossfade.teachers.image_text import PhraseScorer
from crossfade.teachers.names import Check, Trust, name_probabilities, smoothed_across_frames
from crossfade.teachers.phrases import class_phrases, surroundings
from crossfade.teachers.select import varied_frames
from crossfade.teachers.sources import COMPARED_FRAMES, Sources, find_extra_source, resembles

if TYPE_CHECKING:
    from crossfade.teachers.foundation import FoundationOptions

_log = logging.getLogger(__name__)

LABELED_SHARE = 0.5
"""Patches of each labeled domain in a batch of the new head, for each patch of the target."""
MIN_PATCHES = 10
"""A class with fewer labeled patches is hardly learned from them, so its name counts as if it had none."""

Labeled = tuple[str, Domain, Sequence[Place]]
"""The name of a labeled domain in messages, the domain, and the frames of it that are read."""
Predictor = Callable[[Place], Tensor]
"""Gives the class probabilities (K, 2h, 2w) for a frame of the target with h by w patches."""


@final
class Fitting:
    """One training of a teacher's head.

    Attributes:
        sources: the labeled data that it uses.
        named: the ids of the classes whose names it reads.
        network: the encoder and the head.
    """

    def __init__(
        self, config: "FoundationOptions", data: TeacherData, context: TeacherContext, seed: int, log: Log
    ) -> None:
        """Choose what to learn from, and build the network; raises a UserError if there is nothing."""
        self.config, self.data, self.context, self.seed, self.log = config, data, context, seed, log
        space = context.label_space
        self.phrases = class_phrases(space) if config.names else [()] * len(space.classes)
        extra = find_extra_source(config.extra_source)
        parts = extra.parts(space)
        has_more = data.source is not None or data.labeled_target is not None or any(self.phrases)
        usable = config.towns > 0 or self._head_of(extra) is not None
        self._prepare(extra if usable and any(parts) and (extra.fits(space) or not has_more) else None)
        is_the_source = config.towns == 0 and all(parts)  # then the source stands in for its frames
        if self.sources.extra is not None and has_more and not is_the_source:
            frames = extra.frames(COMPARED_FRAMES, space, context.cache / "compared_towns", context.workers)
            if not resembles(frames, data, self.network.embed):
                _log.warning("the target does not look like the %s, so the teacher does without them", extra.title)
                self._prepare(None)

    def train(self) -> dict[str, str]:
        """Train the head, and return what it has learned each class from."""
        by_names = self.config.names is not None and (self.sources.extra is None or bool(self.named))
        scorer = self._scorer() if self.named else None  # first, because its download may fail
        labeled = self._labeled()
        self._check_room(labeled, scorer)
        patches = {name: self.network.patches(domain, places, name) for name, domain, places in labeled}
        if not by_names:
            self._self_train(patches)
            return self._learned_from(None)
        trust = self._learn_by_names(labeled, [*patches.values()], scorer)
        self.network.forget([k for k in self.named - self._taught if not trust.alone[k]])
        return self._learned_from(trust)

    @property
    def trained_on(self) -> dict[str, str | int]:
        """A description of the training data for the model card."""
        config, data, extra = self.config, self.data, self.sources.extra
        sources = [data.source.manifest.data_set] if data.source is not None else []
        sources += [f"{config.towns} {extra.title}"] if extra and config.towns else []
        labels = "without labels" if data.labeled_target is None else "with the labels of a few frames"
        return {
            **({"source": f"{' and '.join(sources)}, with labels"} if sources else {}),
            **({"class_names": f"read by {config.names}"} if self.named else {}),
            "target": f"{data.target.manifest.data_set}, {labels}",
            "initial_weights": f"encoder: {config.encoder}; head: {self._head_of(extra) or 'random'}",
            "seed": self.seed,
        }

    def _prepare(self, extra: ExtraSource | None) -> None:
        """Choose the labeled frames and the names, with or without an extra source, and build a head for them."""
        config, classes = self.config, self.context.label_space.classes
        self.sources = sources = Sources.of(self.data, config.source_frames, extra)
        labeled = sources.shown | {k for k, ids in enumerate(sources.parts) if ids}
        self._asks_model = not labeled and self.data.source_model is not None and config.names is not None
        self._taught = frozenset(range(len(classes))) if self._asks_model else labeled
        self.named = frozenset(k for k, phrases in enumerate(self.phrases) if phrases)
        if extra is not None:  # its variety teaches better than names do
            self.named -= self._taught
        if self.data.source_model is not None:  # which labels the other classes better than their names would
            self.named &= self._taught
        if not (self._taught or self.named):
            raise UserError(
                f"the teacher has no labeled frames to learn the classes {', '.join(classes[:5])} from: give it a "
                "labeled source or some labeled frames of the target, or let it read the class names (`names`)"
            )
        torch.manual_seed(self.seed)
        head, wanted = self._head_of(extra), self._taught | self.named
        start = None if head is None else load_model(model_path(head, self.context.root))
        outputs = 0 if extra is None else extra.classes
        built = build_network(config.encoder, config.pretrained, sources.parts, outputs, wanted, start)
        self.network, self._is_new = EncodedNetwork(*built, config.size, config.precision, self.context), start is None

    @property
    def _bf16(self) -> bool:
        return self.network.features.precision.bf16

    def _head_of(self, extra: ExtraSource | None) -> str | None:
        config = self.config
        return extra.heads.get(config.encoder) if extra and config.street_head and config.pretrained else None

    def _labeled(self) -> list[Labeled]:
        """List the labeled domains."""
        data, context, extra, count = self.data, self.context, self.sources.extra, self.config.towns
        found: list[Labeled] = [] if data.source is None else [("source", data.source, self.sources.source)]
        if extra is not None and count:
            frames = extra.frames(count, context.label_space, context.cache / "towns", context.workers)
            found.append((extra.title, frames, varied_frames(frames, count)))
        if data.labeled_target is not None:
            found.append(("labeled frames", data.labeled_target, self.sources.given))
        return found

    def _check_room(self, labeled: Sequence[Labeled], scorer: PhraseScorer | None) -> None:
        """Say how large the cache gets, and raise a UserError if the disk has no room for it."""
        network, target = self.network, self.data.target
        entries = network.entries(target, self.data.frames, scorer)
        entries += network.entries(target, [point.place for point in self.data.points])
        for k, (_, domain, places) in enumerate(labeled):  # the names are tested on the first
            entries += network.entries(domain, places, scorer if k == 0 and self._taught else None)
        network.features.check_room("teacher", entries)

    def _self_train(self, labeled: dict[str, Patches]) -> None:
        """Train the head on the labeled patches, unless it knows every class already, and adapt it to the target."""
        frame, config, parts = self.network.frame, self.config.head, self.sources.parts
        target = self.network.patches(self.data.target, self.data.frames, "target")
        if self._is_new or any(not parts[k] for k in self.sources.shown):
            supervise(frame, [*labeled.values()], config, self._is_new, self.log)
        source = [patches for name, patches in labeled.items() if name != "labeled frames"]
        few = [patches for name, patches in labeled.items() if name == "labeled frames"]
        self_train(frame, {"source": source, "labeled_target": few}, target, config, self.log)

    def _learn_by_names(self, labeled: Sequence[Labeled], patches: list[Patches], scorer: PhraseScorer | None) -> Trust:
        """Label the target by a first head and the names, and train the final head on that and the labeled patches."""
        network, config = self.network, self.config.head
        head = {name: part for name, part in frozen_vit(network.network).named_children() if name != "encoder"}
        untrained = copy.deepcopy(head)
        learned = self._first_predictions(patches)
        names = self._read_names(scorer, self.data.target, self.data.frames, "target")
        trust = self._test_names(scorer, labeled, learned, names)
        target = self._pseudo_label(trust, learned, names)
        if self._is_new:  # a head of an extra source goes on, because it knows far more frames than these
            for name, part in head.items():
                part.load_state_dict(untrained[name].state_dict())
        shares = [1.0, *[LABELED_SHARE] * len(patches)]
        supervise(network.frame, [target, *patches], config, self._is_new, self.log, shares, "target", self._bf16)
        return trust

    def _test_names(
        self, scorer: PhraseScorer | None, labeled: Sequence[Labeled], learned: Predictor, names: Tensor
    ) -> Trust:
        """Test the names on the first labeled domain, and against the `learned` predictions for the target."""
        checks, shown = [], self._mask(self._taught)
        if scorer is not None and self._taught:
            predicted = [F.avg_pool2d(learned(place), 2).argmax(0) for place in self.data.frames]
            checks = [self._check(scorer, *each) for each in labeled[:1]]
            checks.append(Check(names.movedim(1, -1).flatten(0, 2), torch.stack(predicted).flatten()))
        if checks and self.sources.extra is None:
            shown &= checks[0].labels.bincount(minlength=len(shown))[: len(shown)] >= MIN_PATCHES
        return Trust.of(checks, shown, self._mask(self.named))

    def _pseudo_label(self, trust: Trust, learned: Predictor, names: Tensor) -> Patches:
        """Combine the `learned` predictions for the target with the names', and keep the confident labels."""
        target, places, best = self.data.target, self.data.frames, []
        for place, by_names in zip(places, names, strict=True):
            first = learned(place)
            by_names = upsample(by_names[None], (first.shape[1], first.shape[2]))[0]
            best.append(trust.combine(first.flatten(1).T, by_names.flatten(1).T).T.view_as(first).max(0))
        labels = confident(*(torch.stack(maps) for maps in zip(*best, strict=True))).to(torch.uint8).numpy()
        most, features = max(1, MAX_PATCHES // len(places)), (self.network.embed(target, place) for place in places)
        return Patches.joined([Patches.of_frame(*frame, most) for frame in zip(features, labels, strict=True)])

    def _first_predictions(self, patches: Sequence[Patches]) -> Predictor:
        """Train a first head, and return what gives its probabilities.

        Without labeled patches, they are those of the source model, or else 0.
        """
        network, target, model = self.network, self.data.target, self.data.source_model
        # The earlier blocks describe textures, which differ most between the domains.
        visible = last_block if self._is_new else lambda features, dim: features
        if patches:
            seen = [Patches(visible(each.features, 1), each.labels) for each in patches]
            supervise(network.frame, seen, self.config.head, self._is_new, self.log, bf16=self._bf16)

        def predict(place: Place) -> Tensor:
            logits = network.logits(visible(network.embed(target, place), 0)).cpu()
            if self._asks_model and model is not None:
                return F.adaptive_avg_pool2d(model.predict(target, place), (logits.shape[1], logits.shape[2])).cpu()
            return logits.softmax(0) if self._taught else torch.zeros_like(logits)

        return predict

    def _scorer(self) -> PhraseScorer:
        """Load the image-text model. If some class has no name, the usual surroundings compete with the others."""
        rest = () if all(self.phrases) else surroundings(self.phrases)
        phrases = [phrase for each in (*self.phrases, rest) for phrase in each]
        return PhraseScorer(str(self.config.names), self.context.root, phrases, self.network.features)

    def _read_names(self, scorer: PhraseScorer | None, domain: Domain, places: Sequence[Place], name: str) -> Tensor:
        """Compute the names' probabilities (N, K, h, w) for some frames; 0 if no name is read."""
        if scorer is None:
            grids = [each.shape[1:] for each in self.network.each(self.network.features.of, domain, places, name)]
            return torch.zeros(len(places), len(self.phrases), *grids[0])
        read = partial(scorer.scores, keep_features=self.network.caches_whole(domain, places))
        scores = torch.stack([*self.network.each(read, domain, places, f"class names in the {name}")])
        if domain is self.data.target:
            features = [self.network.embed(domain, place).chunk(BLOCKS)[-1].clone() for place in places]
            with torch.autocast("cpu", torch.bfloat16, self._bf16):
                scores = smoothed_across_frames(scores, features)
        patches = scores.movedim(1, -1)
        probabilities = name_probabilities(patches.flatten(0, 2), [len(each) for each in self.phrases])
        return probabilities.unflatten(0, patches.shape[:3]).movedim(-1, 1)

    def _check(self, scorer: PhraseScorer, name: str, domain: Domain, places: Sequence[Place]) -> Check:
        """Read the names in labeled frames."""
        probabilities = self._read_names(scorer, domain, places, name)
        grid = probabilities.shape[2], probabilities.shape[3]
        labels = [torch.from_numpy(resize_labels(domain.label_of(*place), grid).copy()) for place in places]
        return Check(probabilities.movedim(1, -1).flatten(0, 2), torch.stack(labels).flatten().long())

    def _mask(self, classes: frozenset[int]) -> Tensor:
        return torch.tensor([k in classes for k in range(len(self.phrases))])

    def _learned_from(self, trust: Trust | None) -> dict[str, str]:
        """Say for each class what it was learned from."""
        sources, found = self.sources, {}
        for k, name in enumerate(self.context.label_space.classes):
            parts = ["the source model"] if self._asks_model else []
            parts += ["rendered towns" if k in sources.rendered else "your labels"] if k in sources.shown else []
            parts += [sources.extra.title] if sources.extra and sources.parts[k] else []
            passed = trust is not None and bool(trust.helping[k] or trust.alone[k])
            text = " and ".join([*dict.fromkeys(parts), *(["its name"] if passed else [])]) or "nothing"
            if k in self.named and not passed:
                text += " (its name matches another class better)"
            elif self.config.names and not self.phrases[k]:
                text += " (its name says nothing)"
            found[name] = text
        return found
