"""The model card: a README.md beside the weights, written from the content of model.json alone."""

from collections.abc import Iterable, Mapping
from typing import Any

from crossfade.core.markdown import escape

UNKNOWN = "not recorded"
OWN = "own"
"""The label space name of a model whose classes match no built-in label space."""
STEADY_NOTE = "temporal smoothing: probabilities are blended along optical flow (`--no-steady` turns that off)"


def model_card(description: Mapping[str, Any]) -> str:
    """Write a model card as Markdown.

    `description` is the content of model.json. Besides the keys that every model has, the card uses `trained_on`
    ({"source": …, "target": …, further facts by name}), `imported`, `checkpoint`, `class_pixels` (class name → number
    of labeled pixels in training), `licenses` (data set → license), `parameters` (their number) and `steady`.
    """
    lines = [
        f"# {_title(description)}",
        "",
        "A video segmentation model of crossfade: `model.safetensors` holds the weights, "
        "`model.json` everything that is needed to rebuild the network.",
        "",
        "## Training",
        "",
        *_table(_training_rows(description)),
        "",
        "## Input and output",
        "",
        *_table(_interface_rows(description)),
        "",
        "## Classes",
        "",
        *_class_lines(description),
        "",
        "## Results",
        "",
        "`crossfade evaluate FOLDER --pair NAME` scores this model on labeled video.",
        "",
        "## License of the data",
        "",
        *_license_lines(description),
        "",
        "## Use",
        "",
        "```bash",
        "crossfade predict drive.mp4 --model PATH/TO/THIS/FOLDER --out overlay.mp4",
        "```",
        "",
        "```python",
        "import crossfade as cf",
        "",
        'model = cf.load_model("PATH/TO/THIS/FOLDER")',
        'for frame in cf.predict(model, "drive.mp4"):',
        "    print(frame.labels.shape, frame.confidence.mean())",
        "```",
    ]
    return "\n".join(lines) + "\n"


def _title(description: Mapping[str, Any]) -> str:
    model = description["model"]
    parts = [str(model["frame"]["kind"])]
    temporal = _temporal(description)
    if temporal["kind"] != "none":
        parts.append(str(temporal["kind"]))
    own = f"{len(description['classes'])} classes of its own"
    return f"{' + '.join(parts)} for {own if description['label_space'] == OWN else description['label_space']}"


def _training_rows(description: Mapping[str, Any]) -> dict[str, str]:
    if "imported" in description:
        imported = description["imported"]
        return {
            "Origin": f"published weights of {imported['system']}, file {_escape_inline(imported['file'])}",
            "SHA-256 of that file": f"`{imported['sha256']}`",
            "Training data": "see the publication of these weights",
        }
    facts = {
        _escape_inline(key.replace("_", " ").capitalize()): _escape_inline(value)
        for key, value in (description.get("trained_on") or {}).items()
    }
    checkpoint = description.get("checkpoint", {})
    if checkpoint:
        facts["Weights"] = f"{checkpoint.get('which', UNKNOWN)} (rule: {checkpoint.get('rule', UNKNOWN)})"
    return facts or {"Training data": UNKNOWN}


def _interface_rows(description: Mapping[str, Any]) -> dict[str, str]:
    height, width = description["size"]
    parameters, space = description.get("parameters"), description["label_space"]
    return {
        "Input": f"RGB frames, resized to {height} x {width} pixels (height x width)",
        "Output": f"one of {len(description['classes'])} classes for every pixel",
        "Label space": "its own" if space == OWN else f"`{space}` (`crossfade labels {space}` shows it)",
        "Frame model": f"`{_format_component(description['model']['frame'])}`",
        "Temporal module": f"`{_format_component(_temporal(description))}`",
        **({"Video": STEADY_NOTE} if description.get("steady") else {}),
        "Parameters": f"{parameters:,}" if isinstance(parameters, int) else UNKNOWN,
    }


def _temporal(description: Mapping[str, Any]) -> Mapping[str, Any]:
    """Get the entry of the temporal module, which hand-written files may leave out."""
    found: Mapping[str, Any] = description["model"].get("temporal", {"kind": "none"})
    return found


def _format_component(component: Mapping[str, Any]) -> str:
    """Format a component with its arguments: "deeplab(channels=96)"."""
    shown = {key: "…" if key == "config" else value for key, value in component.items() if key != "kind"}
    arguments = ", ".join(f"{key}={value}" for key, value in shown.items())
    return f"{component['kind']}({arguments})"


def _class_lines(description: Mapping[str, Any]) -> Iterable[str]:
    pixels = description.get("class_pixels")
    names = ", ".join(f"{k} {_escape_inline(name)}" for k, name in enumerate(description["classes"]))
    yield names
    yield ""
    if pixels is None:
        yield f"How often each class occurs in the training labels: {UNKNOWN}."
        return
    unseen = [name for name in description["classes"] if not pixels.get(name)]
    if unseen:
        yield f"**Never labeled in training, so do not rely on them: {_escape_inline(', '.join(unseen))}.**"
    else:
        yield "Every class occurs in the training labels."


def _license_lines(description: Mapping[str, Any]) -> Iterable[str]:
    licenses = description.get("licenses")
    if not licenses:
        yield f"The license of the training data is {UNKNOWN}; check it before you share or sell this model."
        return
    yield from _table({_escape_inline(name): _escape_inline(license) for name, license in licenses.items()})


def _escape_inline(value: object) -> str:
    """Escape a user's text for use inside a line of Markdown."""
    return escape(str(value), line_start=False)


def _table(rows: Mapping[str, str]) -> list[str]:
    return ["| | |", "|---|---|", *(f"| {name} | {value} |" for name, value in rows.items())]
