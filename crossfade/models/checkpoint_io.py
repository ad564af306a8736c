"""Read and write model folders: `model.safetensors` (weights), `model.json` (architecture), `README.md` (card)."""

import copy
import hashlib
import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Self

import numpy as np
import torch
from pydantic import BaseModel, Field, PositiveInt, StrictBool, model_validator
from safetensors import SafetensorError
from safetensors.torch import load, save

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, read_json, sha256, write_json
from crossfade.core.migrations.keys import upgraded_description, upgraded_weights
from crossfade.core.validation import validated
from crossfade.data.input_size import InputSize, Resizing
from crossfade.data.label_space import LabelSpace
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.model_card import model_card
from crossfade.models.video_network import VideoNetwork

WEIGHTS, DESCRIPTION, CARD = "model.safetensors", "model.json", "README.md"
ENCODER = ("frame.encoder.", "frame.inner.encoder.", "frame.coarse.encoder.", "frame.inner.coarse.encoder.")
"""The prefixes of the encoder's keys in a state dict."""
FORMAT = 2
"""Version of model.json; folders without one are upgraded when they are read (`crossfade.core.migrations.keys`)."""

_Byte = Annotated[int, Field(ge=0, le=255)]


@dataclass(frozen=True)
class Model:
    """A trained video network and the meaning of its output.

    Attributes:
        network: in eval mode, on the CPU.
        size: (H, W) in pixels to which frames are resized; an `InputSize` for a model of another library.
        label_space: name of the label space.
        classes: the K class names; a label is an index into them.
        colors: (K, 3) uint8 RGB, one color for each class.
        description: the content of model.json, with the keys of the current version.
        folder: the folder that `crossfade.load_model` has read it from; None if there is none.

    Examples:
        >>> import crossfade
        >>> model = crossfade.load_model("tiny-random")
        >>> model.colors.shape, model.steady, model.with_steady(True).steady
        ((11, 3), False, True)
    """

    network: VideoNetwork
    size: tuple[int, int]
    label_space: str
    classes: tuple[str, ...]
    colors: np.ndarray
    description: dict[str, Any]
    folder: Path | None = field(default=None, kw_only=True, compare=False, repr=False)

    def __repr__(self) -> str:
        """Summarize the network, its classes and its input size in three lines."""
        frame, (height, width) = self.network.frame, self.size
        millions = sum(parameter.numel() for parameter in self.network.parameters()) / 1e6
        names = ", ".join(self.classes[:5]) + (", …" if len(self.classes) > 5 else "")
        return (
            f"{type(getattr(frame, 'module', frame)).__name__} with {millions:.1f} million parameters\n"
            f"{len(self.classes)} classes ({self.label_space}): {names}\n"
            f"frames of {width}x{height} pixels{', with temporal smoothing' if self.steady else ''}"
        )

    @property
    def config(self) -> VideoNetworkConfig:
        """The configuration of the network."""
        return VideoNetworkConfig.model_validate(self.description["model"])

    @property
    def checkpoint(self) -> dict[str, str]:
        """Which step or file the weights are from ("which"), and how they were chosen ("rule"); empty if unknown."""
        return dict(self.description.get("checkpoint", {}))

    @property
    def steady(self) -> bool:
        """Whether the model's predictions for a video are smoothed over time along optical flow, to reduce flicker."""
        return bool(self.description.get("steady", False))

    def with_steady(self, steady: bool | None) -> "Model":
        """Return the model with temporal smoothing on or off, or unchanged for None; the network is not copied."""
        return self if steady is None else replace(self, description=self.description | {"steady": steady})

    def with_interval(self, interval: int | None) -> "Model":
        """Return the model with a key frame at least every `interval` frames; raises UserError if it has no memory."""
        if interval is None:
            return self
        if self.network.memory is None or interval < 1:
            raise UserError("an interval of key frames is a number above 0, for a model with a memory: leave it out")
        memory, description = copy.copy(self.network.memory), dict(self.description)
        memory.interval = interval
        if "model" in description:
            temporal = description["model"]["temporal"] | {"interval": interval}
            description["model"] = description["model"] | {"temporal": temporal}
        return replace(self, network=VideoNetwork(self.network.frame, memory).eval(), description=description)

    def remembers_on(self, device: torch.device) -> bool:
        """Tell whether its memory is used on a device. A GPU would wait for the optical flow, so it has to be asked."""
        is_asked = "interval" in self.description.get("model", {}).get("temporal", {})
        return self.network.memory is not None and (device.type == "cpu" or is_asked)

    def without_memory(self) -> "Model":
        """Return the model with its frame model on every frame, if it has a memory of key frames; nothing is copied."""
        if self.network.memory is None:
            return self
        description = dict(self.description)
        if "model" in description:  # an exported graph has none
            description["model"] = description["model"] | {"temporal": {"kind": "none"}}
        return replace(self, network=self.network.without_memory(), description=description)


def save_model(
    folder: Path,
    network: VideoNetwork,
    config: VideoNetworkConfig,
    label_space: LabelSpace,
    size: tuple[int, int],
    *,
    with_encoder: bool = True,
    **notes: Any,
) -> None:
    """Write a model folder: weights and model card first, model.json last, so that a folder with one is complete.

    Args:
        folder: created if missing.
        network: built from `config`.
        config: configuration of the network.
        label_space: the meaning of its classes.
        size: (H, W) in pixels to which frames are resized.
        with_encoder: False leaves out a frozen pretrained encoder, which `load_model` then downloads.
        notes: further entries of model.json; `crossfade.models.model_card` lists those that the card shows. With
            `steady=True`, the model's predictions for a video are temporally smoothed by default.

    Raises:
        UserError: weights are not finite, the folder cannot be written, or the disk is full.
    """
    with_encoder = with_encoder or not _has_published_encoder(config)
    tensors = {
        name: value.detach().cpu().clone(memory_format=torch.contiguous_format)  # two names may share a tensor
        for name, value in network.state_dict().items()
        if with_encoder or not name.startswith(ENCODER)
    }
    description: dict[str, Any] = {
        "format": FORMAT,
        "model": config.model_dump(),
        "label_space": label_space.name,
        "classes": list(label_space.classes),
        "colors": label_space.colors.tolist(),
        "size": list(size),
        "parameters": sum(parameter.numel() for parameter in network.parameters()),
        "weights": _write_weights(folder, tensors, with_encoder),
        **notes,
    }
    if isinstance(size, InputSize):
        description["resizing"] = size.resizing.model_dump()
    _write_description(folder, description)


save_head = partial(save_model, with_encoder=False)
"""`save_model` without a frozen pretrained encoder."""


def published_tensors(folder: Path) -> tuple[str, ...]:
    """Return the prefixes of the tensors in a model folder that `load_model` could download instead."""
    description = read_description(folder)
    is_stored = "encoder" not in description["weights"]
    return ENCODER if is_stored and _has_published_encoder(_parse_config(folder, description)) else ()


def _has_published_encoder(config: VideoNetworkConfig) -> bool:
    frame, options = config.frame, config.frame.arguments
    is_frozen = frame.kind in ("frozen_vit", "detailed_vit") and not options.get("trained_blocks")
    return bool(is_frozen and options.get("pretrained", True) and not options.get("encoder_weights"))


def check_model_folder(out: Path) -> None:
    """Raise a UserError if writing a model folder to `out` would overwrite something that is not a model."""
    if out.exists() and not (out / DESCRIPTION).is_file() and (not out.is_dir() or any(out.iterdir())):
        raise UserError(f"{out} exists and is not a model folder: give a new or empty folder for --out")


def halve_model(folder: Path, out: Path, with_encoder: bool = True) -> None:
    """Copy a model folder with float16 weights, which take half the space and are loaded as float32 again.

    Without `with_encoder`, a frozen pretrained encoder is left out, and downloaded when the model is
    loaded for the first time.

    Raises:
        UserError: `folder` is not a model folder or damaged, a weight is not finite, `out` holds something else or
            cannot be written, or the encoder would be left out although it was trained.
    """
    check_model_folder(out)
    description = read_description(folder) | {"format": FORMAT}
    config, published = _parse_config(folder, description), description["weights"].get("encoder")
    if not with_encoder and not _has_published_encoder(config):
        raise UserError(
            f"the encoder of {folder} is not a frozen pretrained one that can be downloaded, so it cannot be left out: "
            "use --format half"
        )
    tensors = {  # a tensor that would overflow, as a BatchNorm's variance can, keeps its type
        name: value.half() if value.is_floating_point() and value.half().isfinite().all() else value
        for name, value in _read_weights(folder, description).items()
        if with_encoder or not name.startswith(ENCODER)
    }
    description["weights"] = _write_weights(out, tensors, with_encoder and not published)
    _write_description(out, description)


def is_whole(folder: Path) -> bool:
    """Check whether a folder holds a complete model whose weights match their checksum."""
    try:
        weights = read_description(folder)["weights"]
        return sha256(folder / WEIGHTS) == str(weights["sha256"])
    except (UserError, FileNotFoundError):
        return False


def check_finite(weights: Mapping[str, torch.Tensor], consequence: str) -> None:
    """Raise a UserError if a value of a network's `state_dict()` is infinite or NaN.

    The message begins with `consequence`, such as "the model is not written".
    """
    # A finite sum has finite terms, and needs no mask of the size of the weights.
    broken = [name for name, value in weights.items() if not (math.isfinite(value.sum()) or value.isfinite().all())]
    if broken:
        raise UserError(
            f"{consequence}, because {len(broken)} of {len(weights)} tensors of the network have values that are not "
            f"finite (the first: {broken[0]}): lower the learning rate and train again"
        )


def _write_weights(folder: Path, tensors: dict[str, torch.Tensor], has_encoder: bool) -> dict[str, str]:
    """Write the weights of a model folder, and return their entry of model.json."""
    check_finite(tensors, f"{folder} is not written")
    with atomic_path(folder / WEIGHTS) as temporary:
        temporary.write_bytes(save(tensors))
    entry = {"file": WEIGHTS, "sha256": sha256(folder / WEIGHTS)}
    return entry if has_encoder else entry | {"encoder": "published"}


def _write_description(folder: Path, description: dict[str, Any]) -> None:
    """Write the model card, then model.json."""
    with atomic_path(folder / CARD) as temporary:
        temporary.write_text(model_card(description), encoding="utf-8", errors="replace")  # names may be other bytes
    write_json(folder / DESCRIPTION, description, checked=True)


def load_model(folder: Path, label_space: LabelSpace | None = None) -> Model:
    """Rebuild a network from its folder, also from a folder that an earlier version of crossfade wrote.

    Args:
        folder: a folder that `save_model` wrote.
        label_space: the label space that the model must have; None accepts any.

    Raises:
        DownloadError: its encoder is not part of it and cannot be downloaded.
        UserError: the folder is missing or damaged, has another label space, or holds the weights of another network.
    """
    raw = read_description(folder)
    if label_space is not None and tuple(raw["classes"]) != label_space.classes:
        raise UserError(
            f"the model in {folder} was trained for label space '{raw['label_space']}', not '{label_space.name}': "
            "choose a model that was trained for this domain pair, or give this one as `start` of a network in "
            "params.yaml, which maps its classes"
        )
    config, has_encoder = _parse_config(folder, raw), "encoder" not in raw["weights"]
    with WithoutInitialization():
        built = build_video_network(config.untrained() if has_encoder else config, len(raw["classes"]))
    try:
        tensors = _read_weights(folder, raw)
        if not has_encoder:
            tensors |= {name: value for name, value in built.state_dict().items() if name.startswith(ENCODER)}
        check_finite(tensors, f"{folder / WEIGHTS} is not used")
        built.load_state_dict(tensors, strict=True)
    except (SafetensorError, RuntimeError) as error:
        raise UserError(
            f"{folder / WEIGHTS} holds weights that do not match the network in {DESCRIPTION}: copy or train the model "
            "again"
        ) from error
    size = (int(raw["size"][0]), int(raw["size"][1]))
    if raw.get("resizing") is not None:
        size = InputSize(Resizing.model_validate(raw["resizing"]))
    colors = np.array(raw["colors"], np.uint8)
    return Model(built.eval(), size, raw["label_space"], tuple(raw["classes"]), colors, raw)


def _read_weights(folder: Path, description: Mapping[str, Any]) -> dict[str, torch.Tensor]:
    """Read the weights of a model folder, check their checksum, and translate the keys of earlier versions."""
    weights = folder / WEIGHTS
    content = weights.read_bytes() if weights.is_file() else b""
    if hashlib.sha256(content).hexdigest() != description["weights"]["sha256"]:
        raise UserError(
            f"{weights} is missing or damaged (its hash is not the one in {DESCRIPTION}): copy or train the model again"
        )
    return upgraded_weights(load(content))


def read_description(folder: Path) -> dict[str, Any]:
    """Read a folder's model.json and translate the keys of earlier versions; raise a UserError if it is invalid."""
    if not (folder / DESCRIPTION).is_file():
        raise UserError(_explain_missing_model(folder))
    content = read_json(folder / DESCRIPTION)
    raw = upgraded_description(content) if isinstance(content, dict) else {}
    if isinstance(raw.get("format"), int) and raw["format"] > FORMAT:
        raise UserError(
            f"{folder / DESCRIPTION} has format {raw['format']}, and this version of crossfade reads up to {FORMAT}: "
            "update crossfade"
        )
    missing = [key for key in ("model", "label_space", "classes", "colors", "size", "weights") if key not in raw]
    if missing:
        raise UserError(
            f"{folder / DESCRIPTION} has no entry '{missing[0]}', so crossfade did not write it: train the model again"
        )
    try:
        validated(_Description, raw)
    except UserError as error:
        raise UserError(f"{folder / DESCRIPTION}: {error}: undo the edit, or copy the model again") from error
    return raw


def _explain_missing_model(path: Path) -> str:
    """Return the error message for a path that is a file, or a folder without a model."""
    weights_alone = (
        "weights alone do not define the architecture, so build the network with your own code and load them; then "
        "call save_pretrained(FOLDER) for a model of transformers or segmentation_models_pytorch, or pass the module "
        "to crossfade.load_model; `crossfade import-weights` converts the checkpoints of published methods"
    )
    if path.is_file():
        if any((path.parent / name).is_file() for name in (DESCRIPTION, "config.json")):
            return f"{path} is a file, and a model is a folder: give the folder that holds it, {path.parent}"
        if path.suffix in (".onnx", ".pt2"):
            return f"{path} is an exported graph, and this needs a model folder: give the one that it was exported from"
        return f"{path} is a file, not a model folder: {weights_alone}"
    start = f"{path} is not a model folder (it has no {DESCRIPTION} and no config.json)"
    if inner := sorted(file.parent for name in (DESCRIPTION, "config.json") for file in path.glob(f"*/{name}")):
        return f"{start}: give one of the folders in it, such as {inner[-1]}"
    if any(file.suffix in (".safetensors", ".ckpt", ".pt", ".pth", ".bin") for file in path.glob("*")):
        return f"{start}: {weights_alone}"
    return f"{start}: give a folder that crossfade or save_pretrained wrote, or a name that `crossfade models` lists"


class _Weights(BaseModel):
    sha256: str


class _Network(BaseModel):
    frame: dict[str, Any]


class _Description(BaseModel):
    """The schema of the entries of model.json that this module reads; `model` is validated when it is built."""

    model: _Network
    label_space: str
    classes: list[str] = Field(min_length=1)
    colors: list[tuple[_Byte, _Byte, _Byte]]
    size: tuple[PositiveInt, PositiveInt]
    resizing: Resizing | None = None
    weights: _Weights
    checkpoint: dict[str, Any] = Field(default_factory=dict)
    steady: StrictBool = False
    format: int = 0

    @model_validator(mode="after")
    def _one_color_for_each_class(self) -> Self:
        if len(self.colors) != len(self.classes):
            raise ValueError(f"there are {len(self.classes)} classes and {len(self.colors)} colors")
        return self


def _parse_config(folder: Path, raw: Mapping[str, Any]) -> VideoNetworkConfig:
    try:
        return validated(VideoNetworkConfig, raw["model"], "model")
    except UserError as error:
        raise UserError(
            f"{folder / DESCRIPTION}: {error}: another version of crossfade wrote it; update crossfade or train the "
            "model again"
        ) from error
