"""Initializes networks from another model's weights, and converts models to other classes."""

from collections.abc import Mapping, Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, label_space_names
from crossfade.data.spelling import plain
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.detailed_vit import DetailedViT
from crossfade.models.frame.merged_classes import ClassMerging, MergedClasses
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.temporal import TEMPORAL_MODULES
from crossfade.models.video_network import VideoNetwork


def network_with_weights(
    config: VideoNetworkConfig, start: Model, label_space: LabelSpace | None = None
) -> VideoNetwork:
    """Build a recipe's network in train mode, initialized with the weights of the model `start`.

    A temporal module that the recipe adds keeps its initial weights. One of the same kind as in `start` gets that
    model's weights, even if its key frame schedule differs.

    Args:
        config: the configuration of the network that the recipe trains.
        start: the initial checkpoint, usually the source model.
        label_space: the classes that the network predicts, if they are not the model's; `config` then has the
            `class_merging` of both.

    Raises:
        UserError: that model's frame model differs from the recipe's, or its temporal module is incompatible.
    """
    known = start.config
    _check_start(config, known)
    classes = start.classes if label_space is None else label_space.classes
    frame = start.network.frame.inner if isinstance(start.network.frame, MergedClasses) else start.network.frame
    if isinstance(frame, OwnModel):
        frame.remember()
    network = build_video_network(config.untrained(), len(classes))
    weights = start.network.state_dict()
    if classes != start.classes and label_space is not None:
        weights = converted_weights(start, label_space)
    for part in ("frame", "temporal"):
        if part == "frame" or known.temporal.kind == config.temporal.kind:
            own = {name.removeprefix(f"{part}."): x for name, x in weights.items() if name.startswith(f"{part}.")}
            network.get_submodule(part).load_state_dict(own)
    return network.train()


def with_classes(model: Model, label_space: LabelSpace, partly: bool = False) -> VideoNetwork:
    """Return a model's network in eval mode, with its output converted to the classes of a label space.

    See `class_merging` for `partly` and for the errors.
    """
    if model.classes == label_space.classes:
        return model.network
    merging = class_merging(model, label_space, partly)
    has_fixed_memory = model.network.memory is not None and isinstance(model.network.frame, DetailedViT)
    if merging is not None and (_is_graph(model) or has_fixed_memory):
        return VideoNetwork(MergedClasses(model.network.frame, merging), model.network.temporal).eval()
    return network_with_weights(model.config.model_copy(update={"merging": merging}), model, label_space).eval()


def with_detail(start: Model, label_space: LabelSpace, frame: FrameModelConfig, seed: int) -> Model:
    """Build the `detailed_vit` that `frame` describes on the encoder and the head of a `frozen_vit`.

    The detail branch reads the classes of the label space, so each of them gets one output of the head: the mean of
    those that it merges. The training that follows makes up for the difference.

    Raises:
        UserError: that model has another encoder or head, or lacks one of the classes.
    """
    merging, config = class_merging(start, label_space), VideoNetworkConfig(frame=frame)
    head = start.network.frame.inner if isinstance(start.network.frame, MergedClasses) else start.network.frame
    weights = head.state_dict()
    if merging is not None:
        known = start.description.get("class_pixels") if start.config.merging is None else None
        pixels = 1 + torch.tensor([*known.values()] if known else [0] * merging.classes).float()
        shares = torch.tensor([[k in ids for k in range(merging.classes)] for ids in merging.merged]) * pixels
        for name in ("classifier.weight", "classifier.bias"):
            weights[name] = torch.tensordot(F.normalize(shares, 1).to(weights[name]), weights[name], dims=1)
    torch.manual_seed(seed)
    network = build_video_network(config.untrained(), len(label_space.classes))
    try:
        network.get_submodule("frame.coarse").load_state_dict(weights)
    except RuntimeError as error:
        raise UserError(
            "the model that this network starts from has another `encoder` or other `channels`: set the model's values"
        ) from error
    description = start.description | {"model": config.model_dump()}
    return Model(
        network.eval(), start.size, label_space.name, label_space.classes, label_space.overlay_colors, description
    )


def _is_graph(model: Model) -> bool:
    """Tell whether a model is an exported graph, which has no configuration to build its network from."""
    return "graph" in model.description


def _check_start(config: VideoNetworkConfig, known: VideoNetworkConfig) -> None:
    """Raise a UserError if a network of `config` cannot be initialized from a model with the configuration `known`."""
    if known.frame != config.frame:
        old, new = known.frame.model_dump(), config.frame.model_dump()
        keys = ", ".join(key for key in {**old, **new} if old.get(key) != new.get(key))
        raise UserError(
            f"the model that this recipe starts from differs from params.yaml in {keys}: set the model's values in "
            "params.yaml, or train it again"
        )
    kind, module = config.temporal.kind, TEMPORAL_MODULES[config.temporal.kind]
    if known.temporal.kind == kind:
        differing = known.temporal.differs_in(config.temporal)
        if differing:
            now, before = (getattr(t.checked(), differing[0]) for t in (config.temporal, known.temporal))
            raise UserError(
                f"the model that this recipe starts from has a temporal module '{kind}' with {differing[0]}: {before}, "
                f"and params.yaml now has {now}: set the former value, train that model again, or start from a model "
                "without a temporal module"
            )
    elif not (module.starts_as_identity or module.trained_by):
        raise UserError(
            f"the model that this recipe starts from has the temporal module '{known.temporal.kind}', and params.yaml "
            f"now has '{kind}', which is pretrained together with its network: train that model again"
        )


def class_merging(start: Model, label_space: LabelSpace, partly: bool = False) -> ClassMerging | None:
    """Compute how the classes of a model's frame model merge into those of a label space; None if they are the same.

    With `partly`, the model needs to cover only some of the label space's classes; the others become `unknown`.

    Raises:
        UserError: there is no mapping between the two label spaces, or no class of the model maps to some class.
    """
    merging = None if _is_graph(start) else start.config.merging
    if start.classes == label_space.classes:
        return merging
    table = _map_classes(label_space, start)
    merged: list[tuple[int, ...]] = [()] * len(label_space.classes)
    for old in range(len(start.classes)):
        if table[old] != IGNORE:
            merged[table[old]] += (old,) if merging is None else merging.merged[old]
    lacking = [name for name, parts in zip(label_space.classes, merged, strict=True) if not parts]
    if lacking and not (partly and any(merged)):
        raise UserError(
            f"a model for the classes of '{start.label_space}' cannot be used for those of '{label_space.name}': none "
            f"of its classes maps to {', '.join(lacking)}; choose another model"
        )
    return ClassMerging(classes=len(start.classes) if merging is None else merging.classes, merged=tuple(merged))


def _map_classes(label_space: LabelSpace, start: Model) -> Sequence[int]:
    """Map each class of a model to its id in a label space: by a built-in mapping, or by name for custom classes."""
    if OWN in label_space.tables or start.label_space not in label_space_names():
        return [label_space.names.get(plain(name), IGNORE) for name in start.classes]
    if start.label_space not in label_space.tables:
        raise UserError(
            f"a model for the classes of '{start.label_space}' cannot be used for those of '{label_space.name}': that "
            f"label space has no label mapping from '{start.label_space}'; choose another model"
        )
    return label_space.table(start.label_space).tolist()


def converted_weights(start: Model, label_space: LabelSpace) -> dict[str, Tensor]:
    """Convert a model's state dict for a network that merges its classes into those of another label space.

    The frame model's weights are unchanged. In the temporal module, each per-class row of a new class is the mean of
    the rows of the classes that it merges, weighted by their frequency in the training labels. A layer that takes
    logits as input (`ScoreFusion`) recovers the old classes from the new ones by the pseudo-inverse. This is an
    approximation, which a few training steps correct.
    """
    config = start.config
    inner = "frame.inner." if config.merging is None else "frame."
    state = start.network.state_dict()
    weights = {
        inner + name.removeprefix("frame.") if name.startswith("frame.") else name: state[name] for name in state
    }
    mixture = _merging_matrix(start, label_space)
    back = torch.linalg.pinv(mixture)
    for name, repeated in _class_dimensions(config, len(start.classes)).items():
        if name.startswith("temporal."):
            weights[name] = torch.tensordot(mixture.to(weights[name]), weights[name], dims=1)
            if 1 in repeated:
                parts = weights[name].chunk(repeated[1], dim=1)
                weights[name] = torch.cat([torch.einsum("nk...,km->nm...", p, back.to(p)) for p in parts], dim=1)
    return weights


def _merging_matrix(start: Model, label_space: LabelSpace) -> Tensor:
    """Return the (K new, K old) matrix of each old class's pixel fraction within each new class; rows sum to 1."""
    known: Mapping[str, int] = start.description.get("class_pixels") or {}
    table = _map_classes(label_space, start)
    mixture = torch.zeros(len(label_space.classes), len(start.classes))
    for old, name in enumerate(start.classes):
        if table[old] != IGNORE:
            mixture[table[old], old] = 1e-6 + float(known.get(name, 1))
    return mixture / mixture.sum(1, keepdim=True).clamp(min=1e-6)


def reordered_weights(network: VideoNetwork, config: VideoNetworkConfig, order: Sequence[int]) -> dict[str, Tensor]:
    """Return a network's state dict with its classes permuted, so that new class k is the old class `order[k]`."""
    weights, classes = network.state_dict(), torch.tensor(order)
    for name, repeated in _class_dimensions(config, len(order)).items():
        for dimension, times in repeated.items():
            places = torch.cat([classes + k * len(order) for k in range(times)])
            weights[name] = weights[name].index_select(dimension, places)
    return weights


def _class_dimensions(config: VideoNetworkConfig, classes: int) -> dict[str, dict[int, int]]:
    """Find the tensors whose shape depends on the number of classes K, as {name: {dimension: multiple of K}}."""
    config = config.untrained().model_copy(update={"merging": None})
    with torch.device("meta"):
        one, other = (build_video_network(config, count).state_dict() for count in (classes, classes + 1))
    sizes = {name: enumerate(zip(value.shape, other[name].shape, strict=True)) for name, value in one.items()}
    found = {name: {k: more - size for k, (size, more) in both if more > size} for name, both in sizes.items()}
    return {name: repeated for name, repeated in found.items() if repeated}
