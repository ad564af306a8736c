"""Read third-party checkpoints without executing any code that they contain."""

import hashlib
import pickle
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from safetensors import SafetensorError
from safetensors.torch import load
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, read_json, sha256


@dataclass(frozen=True)
class Weights:
    """The tensors of a checkpoint, and its class names in the order of the outputs, or None if it has no names."""

    state: dict[str, Tensor]
    classes: tuple[str, ...] | None


def read_weights(file: Path, prefixes: tuple[str, ...] = ("module.",)) -> Weights:
    """Read a file of weights and the names of its classes.

    These are in the file, as mmsegmentation writes them, or in the config.json beside it, as transformers does.
    Arguments and errors as in `read_state`.
    """
    content, config = _load_checkpoint(file), expanded(file).with_name("config.json")
    classes = class_names(content) or (class_names(read_json(config)) if config.is_file() else None)
    return Weights(_extract_state_dict(content, file, prefixes), classes)


def read_state(file: Path, prefixes: tuple[str, ...] = ("module.",)) -> dict[str, Tensor]:
    """Read the tensors of a file by key, also from an entry `state_dict` or `model`, and remove prefixes.

    Only tensors and plain containers are unpickled, of files that torch.save wrote (in the current format or the one
    before torch 1.6), and of safetensors files.

    Raises:
        UserError: the file is missing, truncated, no checkpoint, or holds other Python objects.
    """
    return _extract_state_dict(_load_checkpoint(file), file, prefixes)


def _load_checkpoint(file: Path) -> Any:
    file = expanded(file)
    _check_exists(file)
    try:
        safe = file.suffix == ".safetensors"
        return load(file.read_bytes()) if safe else torch.load(file, map_location="cpu", weights_only=True)
    except (SafetensorError, RuntimeError, pickle.UnpicklingError, EOFError, ValueError, KeyError, OSError) as error:
        objects = re.search(r"GLOBAL (\S+)", str(error))
        if objects:
            raise UserError(
                f"{file} holds more than weights ({objects[1]}) and is not loaded, because it could run code: if you "
                "trust the file, save its weights alone, with torch.save(torch.load(FILE, weights_only=False)"
                "['state_dict'], NEW)"
            ) from error
        raise UserError(f"{file} is not a complete checkpoint, perhaps truncated: download it again") from error


def _extract_state_dict(content: Any, file: Path, prefixes: tuple[str, ...]) -> dict[str, Tensor]:
    for wrapper in ("state_dict", "model"):
        if isinstance(content, dict) and isinstance(content.get(wrapper), dict):
            content = content[wrapper]
    entries = content.items() if isinstance(content, dict) else ()
    state = {key: value for key, value in entries if isinstance(key, str) and isinstance(value, Tensor)}
    if not state:
        raise UserError(f"{file} holds no named weights: give a checkpoint that contains a state dict")
    beginnings = re.compile(f"^(?:{'|'.join(map(re.escape, prefixes))})+")
    return {beginnings.sub("", key): value for key, value in state.items()}


def class_names(entries: Any) -> tuple[str, ...] | None:
    """Find the class names in a checkpoint or a configuration, also in its metadata; return None if it has none."""
    if not isinstance(entries, Mapping):
        return None
    for key in ("id2label", "CLASSES", "classes", "class_names"):
        names = entries.get(key)
        if isinstance(names, Mapping):  # {id: name}
            names = [names[k] for k in sorted(names, key=lambda k: int(k) if str(k).isdecimal() else -1)]
        if isinstance(names, list | tuple) and names and all(isinstance(name, str) for name in names):
            numbered = all(re.fullmatch(r"LABEL_\d+", name) for name in names)  # what transformers writes without names
            return None if numbered else tuple(names)
    inner = (class_names(entries.get(key)) for key in ("meta", "dataset_meta", "hyper_parameters"))
    return next((names for names in inner if names), None)


def module_hash(module: torch.nn.Module) -> str:
    """Compute the SHA-256 of a module's weights and buffers, on any device."""
    digest = hashlib.sha256()
    for value in module.state_dict().values():
        digest.update(value.cpu().contiguous().reshape(-1).view(torch.uint8).numpy().data)
    return digest.hexdigest()


def weights_hash(file: Path) -> str:
    """Compute the SHA-256 of a checkpoint, whose path may begin with `~`; raise a UserError if it is missing."""
    file = expanded(file)
    _check_exists(file)
    return sha256(file)


def _check_exists(file: Path) -> None:
    if not file.is_file():
        raise UserError(f"there is no file {file}: give the path of the downloaded checkpoint")
