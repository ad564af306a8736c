"""Fine-tune a whole network, whose averaged weights are deployed and renew its pseudo-labels.

This is Mean Teacher (Tarvainen and Valpola, NeurIPS 2017) with ClassMix. By itself, that confirms the mistakes that it
starts with, so the stored pseudo-labels stay as an anchor. Without them, it trains on the source alone, which gives the
pretraining and the control the same crops, loss and averaging.

A few hundred crops show too little of the target for the head to learn what is clutter. So the last steps freeze the
encoder, whose features can then be cached, and fit the head to whole frames.

A step has two halves. The host chooses the `_Phase`, and joins the frames. All else is tensor operations of fixed
shapes that read no value back, so each phase compiles as one graph.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Annotated, Any, Literal, NamedTuple, Self, final

import numpy as np
import torch
from pydantic import Field, field_validator
from torch import Tensor
from torch.optim.swa_utils import get_ema_multi_avg_fn

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Clips
from crossfade.data.label_space import IGNORE
from crossfade.data.sampler import collate
from crossfade.data.transforms.geometric import GeometricConfig
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.data.transforms.target_style import recolored
from crossfade.data.transforms.zoomed_crop import Uncropped, zoomed_crops
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.ema_teacher import frozen_copy
from crossfade.methods.components.forward import enlarged_cross_entropy
from crossfade.methods.components.mic_parts import RareClassConfig, rare_class_sampling
from crossfade.methods.components.mixing import class_mask, pick_classes, present_classes
from crossfade.methods.components.whole_frames import Encoded, WholeFrames
from crossfade.models.batch_norm import batch_norms, copy_statistics
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frozen.patches import batch_loss
from crossfade.models.losses.cross_entropy import cross_entropy
from crossfade.models.losses.dice import dice_loss
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.config import TeacherSource

AUX_WEIGHT = 0.5
"""The weight of the head's own logits, which a memory of key frames learns from."""
SHARPNESS = 4
"""The factor of the logits in the Dice loss, which then scores the mask and not the probabilities. Without it, a faint
class can sink just below the threshold at almost no cost, and vanish."""
AVERAGED = 1 / 6
"""The share of the steps that the average of the weights spans, so that a longer training needs no other decay."""
NEW_STATISTICS = 0.5
"""The share of a new head's steps in which its BatchNorm layers gather their statistics."""
STORED_ALONE = 0.5
"""The share of the steps on crops before any renewal: the vote knows more than the student that they start from."""
STORED_FRAMES = 0.75
"""The share of the target's crops that come from frames with stored pseudo-labels, if these are renewed."""


class MeanTeacherConfig(MethodConfig):
    """Options of `mean_teacher`.

    Attributes:
        teacher: The stored pseudo-labels; null: it trains on the source alone.
        anchor: The weight of the stored pseudo-labels against the averaged network's probabilities; from 0.5 on, they
            never change. Null: the teacher's share of the vote, or 1 if there is no vote or only the teacher knows
            a class or a person's answers.
        whole_frames: The share of the steps, at the end, in which the encoder is frozen at its average, and the rest of
            a `detailed_vit` learns the stored pseudo-labels from the features of whole frames. It needs `keep_aspect`.
        new_head: The share of the steps, at the start, in which the encoder is frozen; true: all. The gradients of a
            head with random weights would distort it (Kumar et al., ICLR 2022).
        recolor: The probability that a source frame gets the mean color and the contrast of a target frame.
        paste: The probability that classes of the source are pasted onto a crop of the target.
        geometric, target_geometric: Flip and zoom of each domain. With `keep_aspect`, the zoom comes before the crop.
        photometric: Color augmentation, which the averaged network does not see.
        dice_weight: The weight of the Dice loss beside the cross-entropy.
        class_balance: Exponent of the inverse class frequency in the source that weights the pixels.
        rare_classes: Rare-class sampling of the source's frames; null: every frame once per epoch.
    """

    name: Literal["mean_teacher"] = "mean_teacher"
    teacher: TeacherSource | None = None
    anchor: float | None = Field(default=None, ge=0.0, le=1.0)
    whole_frames: float = Field(default=0.0, ge=0.0, le=1.0)
    new_head: bool | Annotated[float, Field(ge=0.0, le=1.0)] = False
    recolor: float = Field(default=0.0, ge=0.0, le=1.0)
    paste: float = Field(default=0.5, ge=0.0, le=1.0)
    geometric: GeometricConfig = GeometricConfig(scale=(0.5, 1.5))
    target_geometric: GeometricConfig = GeometricConfig(scale=(0.6, 1.25))
    photometric: PhotometricConfig = PhotometricConfig()
    dice_weight: float = Field(default=1.0, ge=0.0)
    class_balance: float = Field(default=0.25, ge=0.0, le=1.0)
    rare_classes: RareClassConfig | None = None

    @field_validator("teacher")
    @classmethod
    def _check_teacher(cls, teacher: TeacherSource | None) -> TeacherSource | None:
        if teacher is not None and (teacher.name is None or teacher.class_balance):
            raise ValueError("write `{kind: pseudo_labels, name: NAME}` and nothing else, with an entry of `teachers`")
        return teacher

    @property
    def other_teacher(self) -> TeacherSource | None:
        """See MethodConfig."""
        return self.teacher

    @property
    def is_source_only(self) -> bool:
        """See MethodConfig."""
        return self.teacher is None and not self.recolor

    def check_training(self, batch: int, keep_aspect: bool) -> None:
        """See MethodConfig."""
        if self.whole_frames and not keep_aspect:
            raise UserError("whole_frames needs keep_aspect: true in the training: set that, or set whole_frames to 0")


class _Phase(NamedTuple):
    """What a stretch of steps does: whether BatchNorm layers gather statistics, and what learns from what."""

    gathers_statistics: bool
    has_new_head: bool
    renews: bool
    on_whole_frames: bool


@final
class MeanTeacher(Method):
    """Trains on crops of the source, and of the target if it has pseudo-labels, with cross-entropy and Dice."""

    config_class = MeanTeacherConfig
    config: MeanTeacherConfig

    single_frames = True
    one_graph = True

    def __init__(self, config: MeanTeacherConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, network, class_names)
        self.average = frozen_copy(network)
        self._anchor = 1.0 if config.anchor is None else config.anchor
        self._decay = 0.0
        self._phase: _Phase | None = None
        self._held: list[Tensor] = []
        self._averaged: tuple[list[Tensor], list[Tensor]] = [], []
        self._run: Callable[..., dict[str, Tensor]] = MeanTeacher._losses
        if config.whole_frames:
            if config.teacher is None:
                raise UserError("whole_frames needs a `teacher`: set it to 0")
            self._whole_frames = WholeFrames(network)

    def set_teacher_share(self, share: float) -> None:
        """Take the teacher's share of the vote on the pseudo-labels as the anchor, unless the options state one."""
        self._anchor = share if self.config.anchor is None else self.config.anchor

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Ask for single frames; some may lack stored pseudo-labels if the averaged network can label them."""
        share = 1.0 if self._anchor >= 0.5 else STORED_FRAMES
        return None if self.config.is_source_only else ClipNeeds(labeled_share=share)

    def to(self, device: torch.device | str) -> Self:
        """See Method. A training begins with this, and its optimizer needs the weights that a stopped one has held."""
        self._release()
        return super().to(device)

    def compile(self, **options: Any) -> None:
        """See Method."""
        self._run = torch.compile(MeanTeacher._losses, **options)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute one loss for the crops of both domains."""
        assert source is not None
        p, self._decay = self.config, math.exp(-1 / (AVERAGED * total))
        first_whole = total - round(p.whole_frames * total)
        if step == first_whole:
            self.network.load_state_dict(self.average.state_dict())
        renews = self._anchor < 0.5 and STORED_ALONE * first_whole <= step < first_whole
        of_head = p.new_head * total
        phase = _Phase(step < NEW_STATISTICS * of_head, step < of_head, renews, step >= first_whole)
        if phase != self._phase or not self.network.training:
            self._enter(phase)
        encoded = self._whole_frames.encoded(target) if target is not None and phase.on_whole_frames else None
        return StepOutput(self._run(self, _frames(source), target and _frames(target), encoded, renews))

    def _enter(self, phase: _Phase) -> None:
        """Set the modes and what learns. Walking through the network at every step would keep a GPU waiting."""
        self._release()
        self._phase = phase
        self.network.train()
        for layer in () if phase.gathers_statistics else batch_norms(self.network):
            layer.eval()  # so that the weights settle on the statistics that are deployed, not on those of two crops
        if phase.has_new_head or phase.on_whole_frames:
            self._held = [each for each in self.network.frame.parameter_groups()["encoder"] if each.requires_grad]
        for each in self._held:
            each.requires_grad_(False)
        pairs = [*zip(self.average.parameters(), self.network.parameters(), strict=True)]
        self._averaged = [mean for mean, own in pairs if own.requires_grad], [x for _, x in pairs if x.requires_grad]

    def _release(self) -> None:
        for each in self._held:
            each.requires_grad_(True)
        self._phase, self._held = None, []

    def _losses(
        self, source: Uncropped | Clip, target: Uncropped | Clip | None, encoded: Encoded | None, renews: bool
    ) -> dict[str, Tensor]:
        p = self.config

        def of_source() -> Clip:
            crops = zoomed_crops(source, p.geometric)
            return crops if target is None else recolored(crops, source, target, p.recolor)

        crops = [of_source()]
        if target is not None and p.teacher is not None and encoded is None:
            labeled = zoomed_crops(target, p.target_geometric)
            crops.append(self._pasted(of_source(), self._renewed(labeled) if renews else labeled))
        batch = photometric(collate(crops), p.photometric)
        terms = self._terms(
            "crops", self.network.frame(batch.now), batch.labels_now, self.true_weight(batch.labels_now)
        )
        if encoded is None:
            return terms
        assert isinstance(target, Uncropped)
        # These terms have no class weights, which enlarge things.
        features, labels, patches = self._whole_frames.sample(target, encoded)
        terms.update(self._terms("whole_frames", self.network.frame.decode(features), labels))
        return terms | {"patches": batch_loss(self.network.frame, patches)[0]}

    def _terms(
        self, name: str, output: FrameOutput, labels: Tensor, weights: Tensor | None = None
    ) -> dict[str, Tensor]:
        """Compute the losses on enlarged logits: they have to see that enlarging thins out lines of a few pixels."""
        logits = self.network.enlarged(output.logits, (labels.shape[1], labels.shape[2]))
        terms = {name: cross_entropy(logits, labels, weights)}
        if output.aux is not None:
            terms[f"{name}_aux"] = AUX_WEIGHT * enlarged_cross_entropy(self.network, output.aux, labels, weights)
        return terms | {f"{name}_dice": self.config.dice_weight * dice_loss(SHARPNESS * logits, labels)}

    @torch.no_grad()
    def _renewed(self, crops: Clip) -> Clip:
        """Replace the stored labels of crops, and fill their gaps, where the averaged network outweighs the anchor."""
        stored = crops.labels_now
        logits = self.average.frame(crops.now).logits.float()
        if self.class_weights is not None:  # they make it overstate rare classes, which would grow with each renewal
            logits = logits - self.class_weights.log()[:, None, None]
        votes = (1 - self._anchor) * self.average.enlarged(logits, (stored.shape[1], stored.shape[2])).softmax(1)
        most, own = votes.max(1)
        agreeing = votes.gather(1, stored.clamp(max=self.num_classes - 1)[:, None])[:, 0] * (stored != IGNORE)
        return replace(crops, labels=torch.where(most > self._anchor + agreeing, own, stored)[:, None])

    def _pasted(self, source: Clip, target: Clip) -> Clip:
        """Paste half of the classes of each source crop onto some of the target's."""
        classes = pick_classes(present_classes(source.labels_now, self.num_classes), "half")
        happens = torch.rand(len(classes), 1, device=classes.device) < self.config.paste
        mask = class_mask(source.labels_now, classes & happens)
        frames = torch.where(mask[:, None, None], source.frames, target.frames)
        return replace(target, frames=frames, labels=torch.where(mask, source.labels_now, target.labels_now)[:, None])

    def sampling_weights(self, source: Clips) -> np.ndarray | None:
        """See Method."""
        return rare_class_sampling(source, self.config.rare_classes)

    def after_step(self, step: int) -> None:
        """Update the average."""
        get_ema_multi_avg_fn(self._decay)(*self._averaged, None)
        if self._phase and self._phase.gathers_statistics:
            copy_statistics(self.average, self.network)

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Let the encoder learn again, should the network be trained further."""
        self._release()

    def state_dict(self) -> dict[str, Any]:
        """See Method."""
        return {"average": self.average.state_dict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """See Method."""
        self.average.load_state_dict(state["average"])

    def deployed(self) -> VideoNetwork:
        """See Method."""
        return self.average

    @property
    def rule(self) -> str:
        """See Method."""
        return "last step, moving average"


def _frames(clip: Clip) -> Uncropped | Clip:
    """Return what crops are cut from, without the names, for each of which a graph would be compiled anew."""
    return Uncropped.of(clip.uncropped, clip.now.shape[2:]) if clip.uncropped else replace(clip, names=())
