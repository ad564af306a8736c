"""Convert a published checkpoint to a model folder; keys must match exactly, and no code of the file is executed."""

import logging
from dataclasses import dataclass
from pathlib import Path

import torch

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import sha256
from crossfade.data.label_space import IGNORE, LabelSpace, label_space_names
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import find_label_space
from crossfade.models.checkpoint_io import check_model_folder, save_model
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.pretrained import IMPORTERS
from crossfade.models.pretrained.base import Size, State, System
from crossfade.models.starting_weights import reordered_weights
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import Weights, read_weights

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Imported:
    """A converted checkpoint: the network in eval mode, its configuration, class count and dropped unused keys."""

    network: VideoNetwork
    config: VideoNetworkConfig
    classes: int
    dropped: tuple[str, ...]


def import_weights(
    system: str, file: Path, out: Path, label_space: str | None = None, size: Size | None = None
) -> Imported:
    """Write a model folder with the weights of a published checkpoint.

    Args:
        system: a key of `IMPORTERS`.
        file: the checkpoint as published (written by torch.save, in the current format or the one before torch 1.6).
        out: the model folder to write.
        label_space: name of a label space; None: the one with the classes that the checkpoint names, or, where it names
            none, the one that the system was published for with that many classes.
        size: (H, W) in pixels to which frames are resized; None: as published.

    Raises:
        UserError: the file cannot be read, belongs to another system, or does not fit; or `out` holds something else.
    """
    if system not in IMPORTERS:
        raise unknown_name("system", system, IMPORTERS)
    chosen = IMPORTERS[system]
    check_model_folder(out)
    weights = read_weights(file, ("module.", *chosen.prefixes))
    _check_signature(system, weights.state, file)
    space, order = _resolve_label_space(chosen, weights, label_space, file)
    imported = converted(chosen, weights.state, str(file))
    if order != sorted(order):
        imported.network.load_state_dict(reordered_weights(imported.network, imported.config, order))
        _log.warning("%s orders its classes differently from '%s': they are reordered to match", file, space.name)
    usual = next(iter(chosen.published.values()))
    at = size or chosen.published.get(imported.classes, usual)[1]
    source = {"system": system, "file": file.name, "sha256": sha256(file)}
    checkpoint = {"which": file.name, "rule": "imported"}
    save_model(out, imported.network, imported.config, space, at, checkpoint=checkpoint, imported=source)
    return imported


def converted(system: System, state: State, where: str) -> Imported:
    """Build a video network from a state dict with stripped prefixes; `where` names the file in error messages.

    Raises:
        UserError: a tensor is missing, left over, or has another shape.
    """

    def refused(problem: str) -> UserError:
        what = f"{where} is not a complete checkpoint of {system.title}"
        return UserError(f"{what}: {problem}; check that it is not from another version or variant of the method")

    try:
        state = system.prepare(state)
        config = VideoNetworkConfig.model_validate(system.model(state))
    except KeyError as error:
        raise refused(f"{error.args[0]} is missing") from error
    classes = state[system.classifier].shape[0]
    named = {key: system.rename(key) for key in state}
    dropped = tuple(key for key, name in named.items() if name is None)
    published = {name: key for key, name in named.items() if name is not None}
    ours = {name: state[key] for name, key in published.items()}
    with WithoutInitialization():
        network = build_video_network(config.untrained(), classes).eval()
    wanted = network.state_dict()
    for name in wanted:
        if name.endswith(".num_batches_tracked") and name not in ours:  # missing in files of early versions of torch
            ours[name] = torch.zeros_like(wanted[name])
    if missing := [name for name in wanted if name not in ours]:
        raise refused(f"{_format_names_with_verb(missing)} missing (names of the converted network)")
    if left := [k for k, name in named.items() if name is not None and not (name in wanted and published[name] == k)]:
        raise refused(f"{_format_names_with_verb(left)} left over")
    for name, value in ours.items():
        shape = wanted[name].shape
        if _squeeze_shape(value.shape) != _squeeze_shape(shape):
            raise refused(f"{published[name]} has shape {tuple(value.shape)}, expected {tuple(shape)}")
        ours[name] = value.reshape(shape)
    network.load_state_dict(ours)
    return Imported(network, config, classes, dropped)


def _check_signature(system: str, state: State, file: Path) -> None:
    """Raise a UserError if a checkpoint lacks the keys that identify `system`, naming the systems that do match."""
    chosen = IMPORTERS[system]
    lacking = [key for key in (*chosen.sign, chosen.classifier) if key not in state]
    if lacking:
        shown = {name: len(s.sign) for name, s in IMPORTERS.items() if {*s.sign, s.classifier} <= state.keys()}
        others = [name for name, signs in shown.items() if signs == max(shown.values())]
        hint = f"it looks like {' or '.join(others)}" if others else f"its first key is {next(iter(state))}"
        raise UserError(f"{file} is not a checkpoint of {chosen.title} (there is no {lacking[0]}): {hint}")


def _resolve_label_space(
    system: System, weights: Weights, name: str | None, file: Path
) -> tuple[LabelSpace, list[int]]:
    """Determine a checkpoint's label space (`name`, if given), and the checkpoint's index of each of its classes."""
    classes = weights.state[system.classifier].shape[0]
    usual = system.published[classes][0] if classes in system.published else None
    if weights.classes is not None:
        names = [system.spelling.get(each, each) for each in weights.classes]
        return _match_class_names(
            names, classes, [name] if name else [*filter(None, [usual]), *label_space_names()], file
        )
    if name is None and usual is None:
        raise UserError(
            f"{file} has {classes} classes: say which they are with --label-space (`crossfade labels` lists them)"
        )
    space = find_label_space(name or str(usual), {})
    if len(space.classes) != classes:
        raise UserError(
            f"{file} has {classes} classes, but label space '{space.name}' has {len(space.classes)}: choose another "
            "--label-space"
        )
    if name is None:
        order = ", ".join(space.classes)
        _log.warning("%s does not name its classes: assuming those of '%s', in this order: %s", file, usual, order)
    return space, list(range(classes))


def _match_class_names(names: list[str], classes: int, spaces: list[str], file: Path) -> tuple[LabelSpace, list[int]]:
    """Find the first label space whose classes match the checkpoint's class names, and the index of each class."""
    if len(names) == classes + 1:  # mmsegmentation also names the background that `reduce_zero_label` takes out
        names = names[1:]
    if len(names) != classes:
        raise UserError(
            f"{file} has {classes} classes, but {len(names)} names come with it ({_format_names(names)}): if the "
            "config.json beside it belongs to another model, move the file to a folder of its own"
        )
    for space in (find_label_space(name, {}) for name in spaces):
        ids = [space.names.get(plain(name), IGNORE) for name in names]
        if sorted(ids) == list(range(len(space.classes))):
            return space, [ids.index(k) for k in range(classes)]
    which = f"label space '{spaces[0]}' has" if len(spaces) == 1 else "any label space has (`crossfade labels`)"
    raise UserError(
        f"the names that come with {file} are not the classes that {which}: {_format_names(names)}; correct the names, "
        "or list them in a file and name it with --label-space"
    )


def _squeeze_shape(shape: torch.Size) -> list[int]:
    """Drop a shape's dimensions of size 1, so that a linear layer matches a 1x1 convolution."""
    return [n for n in shape if n != 1]


def _format_names(names: list[str]) -> str:
    """List the first three names, followed by the number of remaining ones."""
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def _format_names_with_verb(names: list[str]) -> str:
    """List names as `_format_names` does, followed by "is" or "are"."""
    return _format_names(names) + (" is" if len(names) == 1 else " are")
