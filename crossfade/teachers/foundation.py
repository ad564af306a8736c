"""A frozen foundation encoder with a small head, which learns from the pair's source, its class names and its target.

DINOv2 describes rendered and real scenes alike, so a head that has seen only the source is far better on the target
than a network that was trained end to end. How well it generalizes depends most on the variety of the source. Two
things make up for a narrow one: an extra source, such as rendered street scenes, and the names of the classes.
"""

import shutil
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any, Self, final

import torch
from torch import Tensor

from crossfade.core.files import atomic_path, expanded, write_png
from crossfade.core.versions import EXTRA_SOURCE, NAMING, name_of
from crossfade.data.dataset import Domain, Place, fitted_size
from crossfade.data.label_space import LabelSpace
from crossfade.models.checkpoint_io import DESCRIPTION, load_model, read_description, save_head
from crossfade.models.frame.base import FrameModel, upsample
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.weight_files import weights_hash
from crossfade.teachers.answers.learning import learn_answers
from crossfade.teachers.base import Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.fitting import Fitting
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.overview import UNCLAIMED, Understood
from crossfade.teachers.published import WEIGHTS
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.regions.sam import SAM, RegionFinder

UNANSWERED = "before_answers"
"""The folder within that of a corrected teacher that has its earlier head."""


@final
class FoundationTeacher(Teacher):
    """A head on a frozen encoder, which reads each frame once. Its folder is a model like any other."""

    config_class = FoundationOptions

    def __init__(self, network: EncodedNetwork) -> None:
        self.network = network
        self.frame = network.frame
        self.unknown = self.frame.unknown
        self._unanswered: FrameModel | None = None

    @classmethod
    def fit(
        cls, config: FoundationOptions, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log
    ) -> None:
        """Train the head on all that is known about the classes, and adapt it to the target.

        Raises:
            UserError: there is nothing that it could learn the classes from.
        """
        fitting = Fitting(config, data, context, seed, log)
        notes: dict[str, Any] = {"learned_from": fitting.train(), "trained_on": fitting.trained_on}
        trained = fitting.network
        size = fitted_size(data.target.size, config.size)
        save_head(folder, trained.network, trained.config, _as_drawn(context), size, **notes)
        Understood(
            words={context.label_space.classes[k]: fitting.phrases[k] for k in sorted(fitting.plan.named)},
            notes=tuple(fitting.notes),
            given=dict(context.label_space.phrases),
            without_outline=None if fitting.outlines.finder is None else tuple(sorted(fitting.outlines.parts)),
        ).write(folder)
        if fitting.unclaimed is not None:
            write_png(folder / UNCLAIMED, fitting.unclaimed)
        if data.points:
            cls.correct(config, data, context, folder, seed, log)

    @classmethod
    def correct(
        cls, config: FoundationOptions, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log
    ) -> None:
        """Replace the teacher in a folder by one that has learned from `data.points`."""
        teacher = cls.load(config, context, folder)
        described = read_description(folder)
        network = teacher.network
        for name in (WEIGHTS, DESCRIPTION):
            with atomic_path(folder / UNANSWERED / name) as copy:
                shutil.copyfile(folder / name, copy)
        frozen_vit(network.network).normalize.requires_grad_(False)  # as in `build_network`
        points, outlines = learn_answers(teacher.outlines(config, context, folder), data, config.head, seed, log)
        parts = None if outlines.finder is None else tuple(sorted(outlines.parts))
        rows = tuple((each.place[0].name, each.place[1], each.x, each.y, each.label) for each in points)
        changed = {"without_outline": parts, "given": dict(context.label_space.phrases), "answers": rows}
        Understood.read(folder).model_copy(update=changed).write(folder)
        learned_from = dict(described.get("learned_from", {}))
        trained_on = dict(described["trained_on"])
        for k, count in Counter(point.label for point in points).items():
            name = context.label_space.classes[k]
            answers = f"{count} answer{'s' * (count > 1)}"
            before = learned_from.get(name, "nothing")
            learned_from[name] = answers if before.startswith("nothing") else f"{before}, and {answers}"
        trained_on["target"] += f", with {len(points)} labeled points"
        size = fitted_size(data.target.size, config.size)
        notes: dict[str, Any] = {"learned_from": learned_from, "trained_on": trained_on}
        save_head(folder, network.network, network.config, _as_drawn(context), size, **notes)

    @classmethod
    def load(cls, config: FoundationOptions, context: TeacherContext, folder: Path) -> Self:
        """See Teacher."""
        model = load_model(folder, context.label_space)
        teacher = cls(EncodedNetwork(model.network, model.config, config.size, config.precision, context))
        teacher.learned_from = model.description.get("learned_from", {})
        if (folder / UNANSWERED / DESCRIPTION).is_file():
            teacher._unanswered = load_model(folder / UNANSWERED).network.frame.to(context.device)
        return teacher

    @classmethod
    def version(cls, config: FoundationOptions, root: Path) -> str:
        """Fingerprint the models in folders, and the rules for names, regions and an extra source."""
        helpers = (config.names, SIGLIP), (config.regions, SAM)
        own = [name for name, helper in helpers if name is not None and name not in helper.models]
        parts = [weights_hash(root / expanded(name) / WEIGHTS) for name in own]
        parts += [name_of("naming", NAMING)] if config.names or config.regions else []
        parts += [name_of("extra source", EXTRA_SOURCE)] if config.uses_extra_source else []
        return " ".join(parts) or "none"

    @torch.no_grad()
    def predict(self, domain: Domain, place: Place) -> Tensor:
        """See Teacher."""
        return upsample(self.network.logits(self.embed(domain, place))[None], domain.size)[0].softmax(0)

    @torch.no_grad()
    def changed_by_answers(self, domain: Domain, place: Place) -> Tensor | None:
        """See Teacher."""
        if self._unanswered is None:
            return None
        features = self.embed(domain, place)
        (stride,) = self.frame.channels
        before = self._unanswered.decode({stride: features.to(self.network.device).float()[None]}).logits[0]
        return (self.network.logits(features).softmax(0) - before.softmax(0)).abs().sum(0) / 2

    def embed(self, domain: Domain, place: Place) -> Tensor:
        """See Teacher."""
        return self.network.embed(domain, place)

    def outlines(self, config: FoundationOptions, context: TeacherContext, folder: Path) -> Outlines:
        """Load the regions that the teacher in a folder was fitted with."""
        parts = Understood.read(folder).without_outline
        if config.regions is None or parts is None:
            return Outlines(self.network, None)
        finder = RegionFinder(config.regions, context.root, self.network.features)
        return Outlines(self.network, finder, config.rules, frozenset(parts))


def _as_drawn(context: TeacherContext) -> LabelSpace:
    return replace(context.label_space, colors=context.label_space.overlay_colors)
