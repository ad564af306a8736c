"""Read the class names in frames: in windows, which know the context, and in cut-outs, which know nothing else."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import final

import torch
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import LabelSpace
from crossfade.data.rest import rest_class
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.names.phrases import SURROUNDINGS, THINGS, own_phrases, rest_words
from crossfade.teachers.names.propagation import SHARPNESS, propagated
from crossfade.teachers.names.siglip import PhraseScorer
from crossfade.teachers.regions.catalog import Catalog
from crossfade.teachers.rules import Rules

CUT_OUTS, CUT_OUTS_PER_FRAME = 96, 4
"""The most regions that are read as pictures of their own, in all and for each frame."""
SYNONYM_COSINE = 0.94
"""A word for the background is left out if its embedding is this close to a class's, as "grass" is to `lawn`."""


@final
class NameReader:
    """The image-text model with P phrases: those of the classes, and then the `words` for all else."""

    def __init__(self, model: str, root: Path, space: LabelSpace, network: EncodedNetwork, rules: Rules) -> None:
        """Load the model and embed the phrases."""
        self._network = network
        self._rules = rules
        self._phrases = own_phrases(space)
        self._background = rest_class(space.classes)
        self.words = rest_words(space)
        phrases = [phrase for each in (*self._phrases, self.words) for phrase in each]
        self.scorer = PhraseScorer(model, root, phrases, network.features)
        self._handicaps = torch.tensor([rules.thing_handicap * (word in THINGS) for word in self.words])
        first = len(phrases) - len(self.words)
        for phrase, cosines in zip(phrases[:first], self.scorer.cosines[:first, first:], strict=True):
            if phrase not in (*SURROUNDINGS, *THINGS) and (cosines >= SYNONYM_COSINE).any():
                self._handicaps[cosines.argmax()] = torch.inf

    @property
    def phrases(self) -> list[tuple[str, ...]]:
        """All that is read for each class."""
        words = tuple(word for word, handicap in zip(self.words, self._handicaps, strict=True) if handicap.isfinite())
        return [own + words if k == self._background else own for k, own in enumerate(self._phrases)]

    def in_windows(self, domain: Domain, places: Sequence[Place], name: str) -> Tensor:
        """Compute the phrases' logits (N, P, h, w) for some frames of the domain `name`."""
        read = partial(self.scorer.scores, keep_features=self._network.caches_whole(domain, places))
        scores = torch.stack([*self._network.each(read, domain, places, f"class names in the {name}")])
        return scores - self._rules.centering * scores.mean((0, 2, 3), keepdim=True)

    def in_target(self, target: Domain, places: Sequence[Place], catalog: Catalog) -> Tensor:
        """Compute the same, blended with the logits of similar patches and of the cut-outs of similar regions."""
        network = self._network
        rules = self._rules
        scores = self.in_windows(target, places, "target")
        embeddings = [catalog.patches.of(place).half() for place in places]
        with network.features.precision.autocast(network.device), torch.random.fork_rng(devices=[]):
            scores = propagated(scores, embeddings, rules, network.device)
        if shown := catalog.typical(min(CUT_OUTS, CUT_OUTS_PER_FRAME * len(places))):
            read = network.map(lambda k: self.scorer.whole(catalog.cut_out(k)), shown, "class names in cut-outs")
            logits = torch.stack([*read])
            logits = logits - rules.centering * logits.mean(0)
            for own, patches in zip(scores, embeddings, strict=True):
                weights = (SHARPNESS * catalog.embeddings[shown] @ patches.flatten(1).float()).softmax(0)
                own.lerp_((logits.T @ weights).view(own.shape), rules.cut_out_weight)
        return scores

    def probabilities(self, scores: Tensor) -> Tensor:
        """Turn the phrases' logits (N, P, h, w) into probabilities (N, K, h, w); a class takes its best phrase.

        The `words` count for the background. Without one, they stand for the classes whose names say nothing, and
        their probability is left out.
        """
        classes, words = self._split(scores)
        others = words.amax(1)
        if self._background is not None:
            classes[:, self._background] = classes[:, self._background].maximum(others)
        elif not all(self._phrases):
            return torch.cat([classes, others[:, None]], 1).softmax(1)[:, :-1]
        return classes.softmax(1)

    def best_words(self, scores: Tensor) -> tuple[Tensor, Tensor]:
        """For logits (N, P, ...), return by how much the best of the `words` beats all classes, and its position."""
        classes, words = self._split(scores)
        best, positions = words.max(1)
        return best - classes.amax(1), positions

    def _split(self, scores: Tensor) -> tuple[Tensor, Tensor]:
        *groups, words = scores.split([*map(len, self._phrases), len(self.words)], 1)
        never = torch.full_like(scores[:, 0], -torch.inf)
        classes = torch.stack([group.amax(1) if group.shape[1] else never for group in groups], 1)
        return classes, torch.cat([(words.movedim(1, -1) - self._handicaps).movedim(-1, 1), never[:, None]], 1)
