"""The mixed ("fused") domains of STCL (arXiv 2311.13254): which patches are pasted onto source and target clips.

The same patches are pasted onto a source clip, which gives the mixed source domain, and onto a target clip, which gives
the mixed target domain. From bottom to top, the patches are classes of another source clip; still patches of rare
classes, each cut from a single source frame; and confidently pseudo-labeled classes of another target clip.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, Literal, final

import torch
import torch.nn.functional as F
from pydantic import Field, NonNegativeInt, PositiveInt
from torch import Tensor

from crossfade.core.device import constant
from crossfade.core.errors import UserError
from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods.components.mixing import (
    Layer,
    Mixed,
    class_counts,
    class_mask,
    clip_mask,
    compose,
    pick_classes,
    present_classes,
    rolled,
    whole,
)
from crossfade.methods.components.pseudo_labels import ClipLabels
from crossfade.models.frame.base import Edits
from crossfade.models.temporal.base import TemporalModule
from crossfade.models.temporal.score_fusion import ScoreFusion

RARE_BELOW = 0.02
"""Classes with a smaller share of the source's labeled pixels are rare, unless an option lists the rare ones."""

TAIL_CAPACITY = 8
"""The number of source frames that the bank keeps for each rare class."""


Direction = Literal["S->S", "S->T", "T->S", "T->T"]

TARGET_CLASSES = 2
"""The number of random classes in a target patch; they exclude the classes drawn for the source patch."""


class MixingConfig(Section):
    """Which patches are pasted onto which domain.

    Attributes:
        directions: "A->B" pastes patches of domain A onto clips of domain B, with S for source and T for target. The
            mixed source domain is used only if a direction ends in S, and the mixed target domain only if one ends in
            T.
        templates: The clips that patches are cut from. "batch": each clip's neighbor in the batch. "previous": the
            previous step's clips (published, for a batch size of 1); the first step then has no mixed domains.
        source_classes: How many random classes the source patch has (published: 2), or "half" of those in it.
        tail_always: Whether rare classes are always in the source patch as well (published).
        tail_classes: Names of the rare classes; empty: those below 2 % of all source pixels seen so far.
        long_tail: How many still patches of rare classes are pasted (published: 2 or 3); 0: none.
        tail_min_pixels: The number of pixels of a rare class that a frame needs to enter the bank for that class.
        tail_class_pixels: Overrides of `tail_min_pixels` by class name (published for VIPER: 101 for bicycle).
        target_threshold: Confidence above which target pixels are pasted.
        mix_optical_flow: Whether moving patches bring their own optical flow; if not, the base clip's is kept. Under
            still patches, optical flow is always invalid.
        optical_flow_mask: Which frame's paste masks mix the optical flow: "now", the frame that it starts from, or
            "previous", the frame that it points into (published).
        check_origin: Whether to invalidate optical flow that leads from one patch into another.
        tail_mask: What score fusion uses inside still patches instead of the previous frame's logits. "clip01": the
            current frame's logits. "sum": the same, but where two patches overlap, their masks add up and extrapolate
            from both frames (published).
    """

    directions: tuple[Direction, ...] = ("S->S", "S->T", "T->S", "T->T")
    templates: Literal["batch", "previous"] = "batch"
    source_classes: PositiveInt | Literal["half"] = "half"
    tail_always: bool = True
    tail_classes: tuple[str, ...] = ()
    long_tail: NonNegativeInt = 2
    tail_min_pixels: PositiveInt = 16
    tail_class_pixels: dict[str, PositiveInt] = Field(default={})
    target_threshold: float = Field(default=0.9, ge=0.0, le=1.0)
    mix_optical_flow: bool = True
    optical_flow_mask: Literal["now", "previous"] = "now"
    check_origin: bool = True
    tail_mask: Literal["clip01", "sum"] = "clip01"

    def onto(self, domain: Literal["S", "T"]) -> bool:
        """Return whether any patches are pasted onto a domain."""
        return any(direction.endswith(domain) for direction in self.directions)


SHALLOW_STRIDE = 4
"""The stride of "shallow" features; a network without this stride uses its smallest stride above 1."""


class BlendConfig(Section):
    """Options for blending the encoder features of the mixed source domain into those of the mixed target domain.

    The target features G_T become G_T + U·w·(G_S − G_T), where G_S are the source features, and U is the mask of the
    patches that are pasted onto both domains.

    Attributes:
        level: "shallow": at stride 4 (the paper's text); "last": at the last stage (published code); "off".
        weight: w, in [0, 1].
        mask: Which target patch counts toward U: the one that was pasted ("prev"), or the same classes in the current
            target clip ("current", published). It matters only if `mixing.directions` pastes target patches onto both
            domains.
        start: Share of the steps after which the blend begins (published: 8,000 of 40,000).
    """

    level: Literal["shallow", "last", "off"] = "shallow"
    weight: float = Field(default=0.3, ge=0.0, le=1.0)
    mask: Literal["prev", "current"] = "prev"
    start: float = Field(default=0.2, ge=0.0, le=1.0)

    def begun(self, step: int, total: int) -> bool:
        """Return whether features are blended at a step."""
        return self.level != "off" and self.weight > 0 and step / max(1, total) >= self.start


@dataclass(frozen=True)
class Templates:
    """The clips that patches are cut from: labeled source clips and pseudo-labeled target clips.

    `confidence` (B, T, H, W) is the confidence of the target's pseudo-labels.
    """

    source: Clip
    target: Clip
    confidence: Tensor

    def rolled(self) -> "Templates":
        """Return these clips shifted by one along the batch, so that each sample gets patches from another one."""
        return Templates(rolled(self.source), rolled(self.target), self.confidence.roll(1, 0))

    def fitting(self, batch: int) -> "Templates | None":
        """Return the templates if their batch size is `batch`, else None; a resumed run may use another size."""
        return self if len(self.confidence) == batch else None

    def state_dict(self) -> dict[str, Any]:
        """Return the clips and confidences as plain tensors and lists."""
        return {"source": _clip_state(self.source), "target": _clip_state(self.target), "confidence": self.confidence}

    @staticmethod
    def from_state(state: dict[str, Any], device: torch.device) -> "Templates":
        """Restore a `state_dict`."""
        source, target = (_clip_from(state[side], device) for side in ("source", "target"))
        return Templates(source, target, state["confidence"].to(device))


@dataclass(frozen=True)
class Patches:
    """The patches that are pasted onto the source and target clips in one training step.

    Attributes:
        config: Which patches each mixed domain gets (`directions`), and how they are pasted.
        source: The patch from another source clip; its mask is empty where that clip lacks the classes.
        still: The still patches of rare classes, which are pasted onto both domains.
        target: The patch from another target clip.
        target_classes: (B, K) bool, the classes of the target patch.
    """

    config: MixingConfig
    source: Layer
    still: list[Layer]
    target: Layer
    target_classes: Tensor

    def of(self, domain: Literal["S", "T"]) -> list[Layer]:
        """Return the layers that are pasted onto a domain, from bottom to top."""
        layers = [self.source] if f"S->{domain}" in self.config.directions else []
        layers += self.still
        return [*layers, self.target] if f"T->{domain}" in self.config.directions else layers

    def over(self, domain: Literal["S", "T"], clip: Clip, weight: Tensor | None) -> Mixed:
        """Paste a domain's patches onto a labeled clip, whose own pixels have the loss weights `weight` (B, H, W)."""
        m = self.config
        return compose(whole(clip, weight), self.of(domain), m.mix_optical_flow, m.optical_flow_mask, m.check_origin)

    def shared(self, own: ClipLabels | None) -> Tensor:
        """Return a 0/1 mask (B, 1, H, W) of where both mixed domains have the same patch in the newest frame.

        `own` are the pseudo-labels of the target clips before pasting. If they are given, the target patch counts where
        they confidently show one of the patch's classes, instead of where the patch was pasted.
        """
        union = torch.zeros_like(self.source.mask[:, -1])
        others = {id(layer) for layer in self.of("T")}
        for layer in self.of("S"):
            if id(layer) not in others:
                continue
            mask = layer.mask[:, -1]
            if layer is self.target and own is not None:
                sure = own.confidence[:, -1] > self.config.target_threshold
                mask = class_mask(own.labels[:, -1], self.target_classes) & sure
            union = union | mask
        return union[:, None].float()

    def weighted(self, true_weight: Callable[[Tensor], Tensor | None]) -> "Patches":
        """Return the patches with class weights on those that have ground-truth labels; see `Method.true_weight`."""
        source = replace(self.source, weight=true_weight(self.source.labels))
        still = [replace(layer, weight=true_weight(layer.labels)) for layer in self.still]
        return replace(self, source=source, still=still)

    def still_sum(self) -> Tensor:
        """Count the still patches (cut from single frames) that cover each pixel; returns (B, 1, H, W) float."""
        return torch.stack([layer.mask[:, -1:] for layer in self.still]).sum(0).float()


def choose_patches(
    templates: Templates, config: MixingConfig, tail: Tensor, drawn: list[tuple[Tensor, Tensor, Tensor]]
) -> Patches:
    """Draw classes and cut their patches from the templates; the still patches come from `LongTailBank.draw`.

    `tail` is a (K,) bool mask of the rare classes. The templates have as many frames as the mixed clips.
    """
    source, target = templates.source, templates.target
    assert source.labels is not None
    assert target.labels is not None
    device, count = source.frames.device, source.length
    present = present_classes(source.labels[:, -1], len(tail))
    picked = pick_classes(present, config.source_classes)
    classes = picked | constant(tail.tolist(), device, torch.bool) if config.tail_always else picked
    patch = Layer(source.frames, source.labels, clip_mask(source.labels, classes), source.optical_flow)
    still = []
    for images, masks, ids in drawn:
        labels = ids[:, None, None, None].expand_as(source.labels)
        frames = images[:, None].expand(-1, count, -1, -1, -1)
        still.append(Layer(frames, labels, masks[:, None].expand_as(labels), None))
    sure = templates.confidence > config.target_threshold
    shown = present_classes(target.labels[:, -1].masked_fill(~sure[:, -1], IGNORE), len(tail))
    target_classes = pick_classes(shown & ~picked, TARGET_CLASSES)
    mask = clip_mask(target.labels, target_classes, sure)
    return Patches(config, patch, still, Layer(target.frames, target.labels, mask, target.optical_flow), target_classes)


def check_fusion(config: MixingConfig, temporal: TemporalModule) -> None:
    """Raise a UserError if the temporal module would propagate pixels hidden by a patch, or cannot use `tail_mask`."""
    fusion = temporal if isinstance(temporal, ScoreFusion) else None
    if config.tail_mask == "sum" and temporal.schedule.past > 0 and fusion is None:
        raise UserError("method stcl: tail_mask: sum works only with temporal: fusion: set tail_mask: clip01")
    hides = config.check_origin or (config.long_tail > 0 and config.tail_mask != "sum")
    if fusion is not None and not fusion.validity and hides:
        raise UserError(
            "method stcl: the network's fusion has validity: false, so it would fuse pixels that pasted patches "
            "occlude: set mixing: {check_origin: false, tail_mask: sum} (as published)"
        )


def blend_edits(config: BlendConfig, features: dict[int, Tensor], patches: Patches, own: ClipLabels) -> Edits:
    """Return {stride: function} that blends the mixed source domain's `features` into the mixed target domain's.

    `features` are encoder features by stride, and gradients flow to both domains. The published code blends on a grid
    of a quarter of the frame and resizes back; this function uses the grid of the encoder stage. `own` are the
    pseudo-labels of the target clips before pasting.
    """
    union = patches.shared(own if config.mask == "current" else None)
    shallow = SHALLOW_STRIDE if SHALLOW_STRIDE in features else min(s for s in features if s > 1)
    stride = shallow if config.level == "shallow" else max(features)

    def blended(maps: Tensor) -> Tensor:
        mask = F.interpolate(union, maps.shape[-2:], mode="nearest-exact").to(maps.dtype) * config.weight
        return maps + mask * (features[stride].to(maps.dtype) - maps)

    return {stride: blended}


@final
class LongTailBank:
    """Keeps, for each rare class, the most recent source frames that show it, on the device that they came from.

    A class is rare if it is listed or, without a list, if its share of all source pixels so far is below a bound.

    STCL's published code draws patches from an index file of the whole source data set. The bank needs no such file,
    but holds only frames that training has seen so far, after flipping and zooming.
    """

    def __init__(
        self, num_classes: int, listed: Sequence[int], min_pixels: int, class_pixels: Mapping[int, int] | None = None
    ) -> None:
        """Create an empty bank.

        Args:
            num_classes: The number of classes, K.
            listed: Ids of the rare classes; empty: those with a share of the pixels under `RARE_BELOW`.
            min_pixels: Pixels of a class that a frame needs to be kept for it.
            class_pixels: Overrides of `min_pixels`, by class id.
        """
        self.num_classes, self.listed = num_classes, tuple(listed)
        self.min_pixels = dict.fromkeys(range(num_classes), min_pixels) | dict(class_pixels or {})
        self.counts = torch.zeros(num_classes, dtype=torch.float64)
        self.patches: dict[int, list[tuple[Tensor, Tensor]]] = {}

    def tail(self) -> Tensor:
        """Return a (K,) bool mask of the rare classes."""
        rare = torch.zeros(self.num_classes, dtype=torch.bool)
        if self.listed:
            rare[list(self.listed)] = True
            return rare
        return (self.counts > 0) & (self.counts < RARE_BELOW * self.counts.sum())

    @torch.no_grad()
    def update(self, images: Tensor, labels: Tensor) -> None:
        """Count the classes of a source batch and keep one frame of it for each rare class.

        `images` are (B, 3, H, W) in [0, 1], and kept as bytes; `labels` are (B, H, W).
        """
        counts = class_counts(labels, self.num_classes).cpu()  # the only wait for the GPU in a training step
        as_bytes = cache(lambda b: (images[b].clamp(0, 1) * 255).round().to(torch.uint8))  # classes share a frame
        self.counts = self.counts + counts.sum(0).double()
        for k in torch.nonzero(self.tail()).flatten().tolist():
            shows = torch.nonzero(counts[:, k] >= self.min_pixels[k]).flatten()
            for b in shows[torch.randperm(len(shows))[:1]].tolist():
                ring = self.patches.setdefault(k, [])
                ring.append((as_bytes(b), labels[b] == k))
                del ring[:-TAIL_CAPACITY]

    def draw(self, batch: int, count: int) -> list[tuple[Tensor, Tensor, Tensor]]:
        """Draw `count` random patches for each of `batch` samples, each with its own classes, without replacement.

        Returns:
            `count` entries (fewer if the bank has fewer classes): images (B, 3, H, W) in [0, 1], masks (B, H, W) bool,
            class ids (B,).
        """
        tail = self.tail()
        known = [k for k in sorted(self.patches) if tail[k]]
        count = min(count, len(known))
        picks = [torch.randperm(len(known))[:count].sort().values.tolist() for _ in range(batch)]
        drawn = []
        for place in range(count):
            classes = [known[pick[place]] for pick in picks]
            entries = [self.patches[k][int(torch.randint(len(self.patches[k]), ()))] for k in classes]
            images = torch.stack([image for image, _ in entries]).float() / 255
            masks = torch.stack([mask for _, mask in entries])
            drawn.append((images, masks, constant(classes, images.device, torch.int64)))
        return drawn

    def state_dict(self) -> dict[str, Any]:
        """Return the pixel counts and the stored frames."""
        return {
            "counts": self.counts.clone(),
            "patches": {
                k: {"images": torch.stack([i for i, _ in ring]), "masks": torch.stack([m for _, m in ring])}
                for k, ring in self.patches.items()
            },
        }

    def load_state_dict(self, state: dict[str, Any], device: torch.device | str = "cpu") -> None:
        """Restore a `state_dict`, with the frames on `device`."""
        self.counts = state["counts"].cpu().clone()
        self.patches = {
            int(k): list(zip(ring["images"].to(device).unbind(), ring["masks"].to(device).unbind(), strict=True))
            for k, ring in state["patches"].items()
        }


def _clip_state(clip: Clip) -> dict[str, Any]:
    optical_flow = [{"pair": list(pair), "flow": m.flow, "valid": m.valid} for pair, m in clip.optical_flow.items()]
    return {"frames": clip.frames, "labels": clip.labels, "optical_flow": optical_flow, "names": list(clip.names)}


def _clip_from(state: dict[str, Any], device: torch.device) -> Clip:
    optical_flow = {(m["pair"][0], m["pair"][1]): OpticalFlow(m["flow"], m["valid"]) for m in state["optical_flow"]}
    return Clip(state["frames"], state["labels"], optical_flow, tuple(state["names"])).to(device)
