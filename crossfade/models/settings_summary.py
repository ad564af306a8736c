"""Summarize a model's preprocessing and output, the origin of each setting, and which settings are only assumed."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from crossfade.data.input_size import InputSize
from crossfade.data.spelling import plain
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.third_party import OwnModel, OwnModelConfig
from crossfade.models.frame.third_party_outputs import key_text

MAX_LISTED_CLASSES = 8
"""The largest number of classes that the summary lists by name."""

_PYTHON_ONLY = ("output", "activation")
"""Facts without a command-line option. They are only assumed for modules, which are passed in Python."""

_OUTPUTS = {
    "none": "logits",
    "softmax": "softmax probabilities, which are converted to logits",
    "sigmoid": "sigmoid probabilities, which are converted to logits",
    "masks": "masks with class scores, which are combined to one map for each class",
}


@dataclass(frozen=True)
class Origin:
    """Where a model setting comes from ("from config.json"), or the reason for which it is assumed."""

    source: str
    assumed: bool = False


def origins_of(model: Model) -> dict[str, Origin]:
    """Return where each of a model's settings comes from, keyed by the argument of `crossfade.load_model` for it."""
    return {name: Origin(**origin) for name, origin in model.description.get("origins", {}).items()}


def understood(model: Model, name: str = "", option: str = "--{}") -> str:
    """Describe a model: in one line if crossfade trained it, and with its input and output otherwise.

    Args:
        model: any model.
        name: what the user calls it.
        option: how the user sets a fact, with {} for the fact's name: "--{}" on the command line, "{}=" in Python.
    """
    frame, title = _own_frame(model), f"model {name}".strip()
    millions = f"{sum(parameter.numel() for parameter in model.network.parameters()) / 1e6:.1f} million parameters"
    if frame is None:
        millions = "an exported graph" if "graph" in model.description else millions
        size = f"made for height {model.size[0]}, width {model.size[1]}"
        size = str(model.size.resizing) if isinstance(model.size, InputSize) else size
        return f"{title}: {millions}, {len(model.classes)} classes ({model.label_space}), {size}"
    lines = [f"  {topic + ':':<9}{text}" for topic, text, _ in _summary_lines(model, frame, option)]
    return "\n".join([f"{title}: {type(frame.module).__name__}, {millions}", *lines])


def assumptions(model: Model, option: str = "{}=") -> list[str]:
    """Return a line of text for each of a model's settings, such as its input size, that is only assumed."""
    frame = _own_frame(model)
    lines = () if frame is None else _summary_lines(model, frame, option)
    return [f"{topic}: {text}" for topic, text, assumed in lines if assumed]


def _own_frame(model: Model) -> OwnModel | None:
    return next((part for part in model.network.modules() if isinstance(part, OwnModel)), None)


def _summary_lines(model: Model, frame: OwnModel, option: str) -> Iterator[tuple[str, str, bool]]:
    """Yield the topic and the text of each line, and whether something in it is assumed."""
    origins = origins_of(model)
    for topic, text, facts in (
        ("size", _describe_size(model.size, frame.config), ("size",)),
        ("colors", _describe_colors(frame.config), ("mean", "std")),
        ("output", _describe_output(frame), _PYTHON_ONLY),
        ("classes", _describe_classes(model.classes), ("classes",)),
    ):
        groups: dict[Origin, list[str]] = {}
        for fact in filter(origins.__contains__, facts):
            groups.setdefault(origins[fact], []).append(fact)
        notes = []
        for origin, names in groups.items():
            options = " and ".join(("{}=" if name in _PYTHON_ONLY else option).format(name) for name in names)
            note = f"ASSUMED: {origin.source}; correct it with {options}" if origin.assumed else origin.source
            notes.append(f"{names[0]} {note}" if len(groups) > 1 else note)
        yield topic, text + "".join(f" ({note})" for note in notes), any(origin.assumed for origin in groups)


def _describe_size(size: tuple[int, int], config: OwnModelConfig) -> str:
    if not isinstance(size, InputSize):
        return f"frames are resized to height {size[0]}, width {size[1]}, or to as many pixels in their aspect ratio"
    rule = size.resizing
    fits = rule.multiple % config.multiple == 0 or (
        rule.rule == "stretch" and size[0] % config.multiple == size[1] % config.multiple == 0
    )
    return str(rule) + ("" if fits else f", and then to the multiples of {config.multiple} that the model needs")


def _describe_colors(config: OwnModelConfig) -> str:
    def numbers(values: Sequence[float]) -> str:
        shown = [sum(values) / 3] if config.gray or len({*values}) == 1 else values
        return " ".join(f"{value:.3g}" for value in shown)

    channels = "gray" if config.gray else "BGR" if config.bgr else "RGB"
    return f"{channels} from 0 to 1, normalized with mean {numbers(config.mean)} and std {numbers(config.std)}"


def _describe_output(frame: OwnModel) -> str:
    config, text = frame.config, _OUTPUTS[frame.config.activation]
    if config.output not in (None, (), ("logits",)):
        text = f"{key_text(config.output or ())} holds {text}"
    if frame.final_activation() is not None:
        text += ", taken before the model's last activation"
    return text + ("; its single channel scores the second class against the first" if config.binary else "")


def _describe_classes(names: Sequence[str]) -> str:
    text = ", ".join(f"{k} {name}" for k, name in enumerate(names[:MAX_LISTED_CLASSES]))
    text += f", … {len(names) - 1} {names[-1]}" if len(names) > MAX_LISTED_CLASSES else ""
    keys = [*map(plain, names)]
    repeated = [*dict.fromkeys(names[keys.index(key)] for key in keys if keys.count(key) > 1)]
    return text + (f"; ids with the same name count as one class: {', '.join(repeated)}" if repeated else "")
