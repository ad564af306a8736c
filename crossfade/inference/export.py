"""Export a model as graphs that run without crossfade (`crossfade export`), or that `predict` runs in a faster runtime.

`crossfade.inference.graphs` explains the graphs. A JSON file beside them describes their inputs and outputs.
"""

import copy
import json
import logging
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
import torch
from torch import Tensor

from crossfade.core.errors import UserError, first_line, unknown_name
from crossfade.core.files import write_json
from crossfade.core.outputs import check_file
from crossfade.core.results import recover, replacing_files
from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.input_size import InputSize
from crossfade.inference.bounded import needs_windows
from crossfade.inference.calibration import Samples, sample_videos
from crossfade.inference.exported import VERSION, OnnxFrameModel
from crossfade.inference.formats import FORMATS, TRACED, Format
from crossfade.inference.graphs import Graph, Graphs, Run, plan_of
from crossfade.inference.memory_graphs import OnnxMemory, described, graph_names, memory_files, write_memory
from crossfade.inference.quantize import quantize
from crossfade.inference.quantize_tokens import quantize_by_token
from crossfade.inference.resizing import resize_in_graph
from crossfade.inference.runtimes import NAMES, int8_runtime, load_onnx, missing_packages, require_packages
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.plain_vit import PlainViT
from crossfade.models.temporal.base import Slot
from crossfade.models.video_network import VideoNetwork

TOLERANCE = 1e-4
"""Largest accepted difference from the network, relative to its largest logit."""
ONNX_RUNTIME = ("onnx", "onnxscript", "onnxruntime")
"""The packages that `with_onnx_runtime` needs."""
MIN_FRAMES_TO_TRACE, MIN_FRAMES_TO_EXPORT = 100, 500
"""Lengths of a video, in frames, from which ONNX Runtime saves more time than the export takes: 2 s for networks that
can be traced, and 10 to 40 s for the others."""
MOVING = "torch.export.passes.move_to_device_pass(program, device), because a graph fixes the device of its tensors"
"""How a program of torch.export is put on a GPU."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Agreement:
    """How well an int8 graph reproduces the classes that the original network predicts.

    Attributes:
        calibrated: the number of frames that the graph was calibrated on.
        compared: the number of held-out frames on which the graph was compared with the network.
        pixels: the fraction of the held-out pixels for which both predict the same class.
        iou: by class name, against the original's predictions, for the classes with at least 0.1 % of the pixels.
        runtime: "onnx" or "openvino", which has run the graph; `predict` takes the same on this machine.
    """

    calibrated: int
    compared: int
    pixels: float
    iou: dict[str, float]
    runtime: str = "onnx"


@dataclass(frozen=True)
class Exported:
    """The result of an export.

    Attributes:
        files: the graph files, with the main graph first, and the JSON file that describes them.
        frames: number of frames over which graphs and network were compared.
        difference: the largest difference between the logits of graphs and network, relative to the largest logit; None
            where the graphs could not be run. For an int8 graph, this is measured before the quantization.
        size: (H, W), the network's input size.
        keeps_aspect: whether the graph adapts that size to each frame's aspect ratio, as `predict` does.
        agreement: how well an int8 graph agrees with the network; None for float32.
    """

    files: tuple[Path, ...]
    frames: int
    difference: float | None
    size: tuple[int, int] | None = None
    keeps_aspect: bool = False
    agreement: Agreement | None = None


def export(
    model: Model,
    form: str,
    out: Path,
    labels: bool = False,
    size: tuple[int, int] | None = None,
    int8: Sequence[Path] = (),
) -> Exported:
    """Write the graphs of a model, load them again, and compare them with the network.

    An earlier export is replaced only after all of that has succeeded.

    Args:
        model: the model; its network is moved to another memory layout, or copied if it is on a GPU.
        form: a key of `FORMATS`.
        out: file of the graph (of `step`, where there are two); the others and a .json file go beside it.
        labels: whether the graph takes frames of any size and returns class ids of that size, instead of logits.
            A memory of key frames, which needs logits, is then left out.
        size: (H, W), a fixed input size for the network. None: the model's size, or the one that `predict` uses for
            the first video of `int8`; an ONNX graph with `labels` chooses it for each frame where the network allows.
        int8: videos, or folders of videos or frames, on which to calibrate an int8 graph; none: the graph is float32.

    Raises:
        UserError: an unknown format, a wrong suffix, missing packages, a network that cannot be exported or quantized,
            or a graph whose logits differ from those of the network.
    """
    if isinstance(model.network.frame, OnnxFrameModel):
        raise UserError(
            f"{model.network.frame.file} is already an exported graph: give the model that it was exported from"
        )
    description = _check_output(form, out)
    if not all(weight.is_cpu for weight in model.network.parameters()):  # as a prediction on a GPU leaves it
        model = replace(model, network=copy.deepcopy(model.network).cpu())
    files, start = {"step": out}, out.with_name(f"{out.stem}-start{out.suffix}")
    if plan_of(model.network).places:
        check_file(start)
        files["start"] = start
    whole, model = model.network, model.without_memory()
    of_memory = [] if labels else [*memory_files(out, graph_names(whole)).values()]
    for file in of_memory:
        check_file(file)
    graph_files = *files.values(), *of_memory
    # Those of an earlier export are removed.
    earlier = [file for file in (start, *memory_files(out).values()) if json.dumps(file.name) in _text_of(description)]
    with replacing_files([*dict.fromkeys([description, *earlier, *graph_files[::-1]])]) as staged:
        temporary = {name: staged / file.name for name, file in files.items()}
        agreement, written, calibration = None, None, None
        if int8:
            _check_int8(model, form)
            samples = sample_videos(int8, model.size, size)
            size = samples.size
            calibration = (frame_to_tensor(image, samples.size)[1] for image in samples.calibration)
            written = _write_as_onnx(model.network, size, temporary, labels)
            agreement = _quantize_and_compare(model, temporary["step"], samples)
        elif labels and form == "onnx" and size is None and len(files) == 1:
            written = _write_for_any_aspect(model, temporary)
        size = size or model.size
        graphs, frames, difference = written or _write_graphs(model.network, size, FORMATS[form], temporary, labels)
        content = _describe_export(model, form, size, graphs, temporary, bool(int8))
        if of_memory:
            traced = TRACED if form == "onnx" else FORMATS[form]
            content["memory"] = write_memory(whole, size, traced, temporary["step"], calibration)
        write_json(staged / description.name, content)
    keeps_aspect = graphs.graphs["step"].keeps_aspect
    return Exported((*graph_files, description), frames, difference, size, keeps_aspect, agreement)


def _check_output(form: str, out: Path) -> Path:
    """Check that the graph file `out` and its JSON description can be written, and return the description's path."""
    if form not in FORMATS:
        raise unknown_name("format", form, FORMATS)
    suffix = FORMATS[form][0]
    if out.suffix != suffix:
        raise UserError(f"a graph in the format {form} must end in {suffix}, not '{out.suffix}' ({out})")
    recover(out.parent)
    description = out.with_suffix(".json")
    for file in (out, description):
        check_file(file)
    if description.exists() and f'"format": "{form}"' not in _text_of(description):
        raise UserError(
            f"{description} exists and does not describe a graph in the format {form}: choose another folder or name "
            f"than {out}"
        )
    return description


def _text_of(file: Path) -> str:
    return file.read_text(encoding="utf-8", errors="replace") if file.exists() else ""


def _check_int8(model: Model, form: str) -> None:
    if form != "onnx":
        raise UserError("--int8 writes ONNX: give --out a name that ends in .onnx")
    if plan_of(model.network).places:
        raise UserError("--int8 cannot quantize a network with this temporal module: leave out --int8")
    require_packages("--int8", *ONNX_RUNTIME)


@torch.no_grad()
def _quantize_and_compare(model: Model, file: Path, samples: Samples) -> Agreement:
    """Overwrite the ONNX graph `file` with an int8 version, and measure how well it agrees with the original."""
    size, count, runtime = samples.size, len(model.classes), int8_runtime()
    original = load_onnx(file, ["frame"])  # it equals the network, and is faster
    has_tokens = any(isinstance(module, FrozenViT | PlainViT) for module in model.network.modules())
    inputs = (frame_to_tensor(image, size)[1].contiguous().numpy() for image in samples.calibration)
    (quantize_by_token if has_tokens else quantize)(file, file, inputs)
    quantized = load_onnx(file, ["frame"], runtime)

    def classes(run: Run, image: np.ndarray) -> Tensor:
        output = run(frame_to_tensor(image, size)[1])[0]
        return output.long() if output.ndim == 3 else best_classes(model.network.enlarged(output, size))

    confusion = torch.zeros(count, count)
    for image in samples.held_out:
        pairs = classes(original, image) * count + classes(quantized, image)
        confusion += pairs.flatten().bincount(minlength=count * count).view(count, count)
    confusion /= confusion.sum()
    same, shares = confusion.diagonal(), confusion.sum(1)
    iou = same / (shares + confusion.sum(0) - same)
    by_name = {name: float(iou[k]) for k, name in enumerate(model.classes) if shares[k] >= 0.001}
    return Agreement(len(samples.calibration), len(samples.held_out), float(same.sum()), by_name, runtime)


def runner_for(
    network: VideoNetwork, size: tuple[int, int] | None, frames: int | None, runtime: str | None, at_once: int = 1
) -> VideoNetwork | Graphs:
    """Choose the runtime for a video, and return the network itself or its exported graphs in that runtime.

    Args:
        network: in eval mode, on its device.
        size: (H, W), its input size; None: several sizes.
        frames: the number of frames in the video, or None if it is unknown.
        runtime: "torch", "onnx" or "openvino". None: ONNX Runtime where that saves time, and else torch. OpenVINO is
            never chosen automatically, because its bfloat16 arithmetic changes the result.
        at_once: how many threads are going to run the graph at the same time.

    Raises:
        UserError: the requested runtime cannot run this network on this machine.
    """
    if runtime is not None and runtime not in NAMES:
        raise unknown_name("runtime", runtime, NAMES)
    if isinstance(network.frame, OnnxFrameModel):
        if runtime in ("onnx", "openvino"):
            network.frame.runtime = runtime
        network.frame.at_once = at_once
        network.frame.load()
        if isinstance(network.memory, OnnxMemory):
            network.memory.runtime = network.frame.runtime
            network.memory.load()
        return network
    on_cpu = next(network.parameters()).device.type == "cpu"
    if runtime in ("onnx", "openvino"):
        if not on_cpu:
            raise UserError(f"--runtime {runtime} runs only on the CPU: add --device cpu, or leave out --runtime")
        if size is None:
            raise UserError(
                f"--runtime {runtime} needs a fixed input size: leave out --scales, or choose --runtime torch"
            )
        return with_onnx_runtime(network, size, runtime=runtime, at_once=at_once)
    count = frames or 0
    if (
        runtime == "torch"
        or size is None
        or needs_windows(network, size)
        or not on_cpu
        or count < MIN_FRAMES_TO_TRACE
        or missing_packages(*ONNX_RUNTIME)
    ):
        return network
    try:
        return with_onnx_runtime(network, size, traced_only=count < MIN_FRAMES_TO_EXPORT, at_once=at_once)
    except (UserError, RuntimeError) as error:  # torch's export errors derive from RuntimeError
        if count >= MIN_FRAMES_TO_EXPORT:
            _log.warning("falling back to PyTorch, because ONNX Runtime cannot run this network: %s", first_line(error))
        return network


def with_onnx_runtime(
    network: VideoNetwork, size: tuple[int, int], traced_only: bool = False, runtime: str = "onnx", at_once: int = 1
) -> Graphs:
    """Export a network for frames of (H, W), and load its graphs into `runtime`, "onnx" or "openvino".

    `at_once` is as in `load_onnx`.

    Raises:
        UserError: packages are missing, the schedule cannot be exported, or the graphs differ from the network.
        RuntimeError: with `traced_only`, the network has an operation that cannot be traced.
    """
    require_packages(NAMES[runtime], *ONNX_RUNTIME, *(["openvino"] if runtime == "openvino" else []))
    with TemporaryDirectory() as folder:
        files = {name: Path(folder, f"{name}.onnx") for name in ("step", "start")}
        graphs = _write_as_onnx(copy.deepcopy(network), size, files, traced_only=traced_only)[0]
        if network.memory is not None:
            memory = OnnxMemory(files["step"], write_memory(graphs.network, size, TRACED, files["step"]), runtime)
            memory.load()  # while the files exist
            graphs = replace(graphs, memory=memory)
        if (runtime, at_once) == ("onnx", 1):
            return graphs
        runs = {name: load_onnx(files[name], graph.inputs, runtime, at_once) for name, graph in graphs.graphs.items()}
        return replace(graphs, runs=runs, runtime=runtime)


Written = tuple[Graphs, int, float | None]
"""The graphs that were written, with `frames` and `difference` of `Exported`."""


def _write_as_onnx(
    network: VideoNetwork,
    size: tuple[int, int],
    files: dict[str, Path],
    labels: bool = False,
    traced_only: bool = False,
) -> Written:
    """Write ONNX graphs by tracing, and with the slower exporter if the network cannot be traced."""
    try:
        return _write_graphs(network, size, TRACED, files, labels)
    except (UserError, RuntimeError):
        if traced_only:
            raise
    return _write_graphs(network, size, FORMATS["onnx"], files, labels)


def _write_for_any_aspect(model: Model, files: dict[str, Path]) -> Written | None:
    """Write an ONNX graph that adapts the network's input size to each frame's aspect ratio; None if that fails.

    Only tracing can record such a graph, and a trace may hold for one size only, so the graph is also compared with the
    network on other frame shapes.
    """
    if isinstance(model.size, InputSize) or missing_packages(*ONNX_RUNTIME):
        return None
    try:
        written = _write_graphs(model.network, model.size, TRACED, files, labels=True, keeps_aspect=True)
        height, width = model.size
        differences = [
            _measure_difference(written[0], shape, 1) for shape in ((height, 2 * width), (height, width // 2))
        ]
    except OSError:  # a full disk says nothing about the network
        raise
    except Exception as error:  # ONNX Runtime's errors for a wrong shape have no common base class
        _log.info("the network cannot be traced for several sizes: %s", first_line(error))
        return None
    return written if max(differences) <= TOLERANCE else None


def _write_graphs(
    network: VideoNetwork,
    size: tuple[int, int],
    form: Format,
    files: dict[str, Path],
    labels: bool = False,
    keeps_aspect: bool = False,
) -> Written:
    """Write the graphs of a network, load them again, and raise a UserError if they differ from it."""
    _, write, read = form
    network = network.to(memory_format=torch.contiguous_format)  # type: ignore[call-overload]
    plan = plan_of(network)
    with torch.no_grad(), torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        slot = _encode_slot(network, torch.rand(1, 3, *size)) if plan.places else {}
        state = tuple(torch.zeros(plan.places, *slot[name].shape, dtype=slot[name].dtype) for name in sorted(slot))
        labeled = (size[0], size[1]) if labels else None
        graphs = {"step": Graph(network, plan, sorted(slot), bool(plan.places), labeled, keeps_aspect).eval()}
        if plan.places:
            graphs["start"] = Graph(network, plan, sorted(slot), False, labeled).eval()
        runs = {}
        for name, graph in graphs.items():
            turn = next(turn for turn in plan.turns if turn.graph == name or not plan.places)
            arguments = graph.arguments(turn, torch.rand(1, 3, *size), None, state)
            files[name].write_bytes(write(graph, arguments))
            if run := read(files[name], graph.inputs):
                runs[name] = run
        found = Graphs(network, plan, graphs, runs, state)
        if len(runs) < len(graphs):
            return found, 0, None
        frames = len(plan.turns) + plan.repeat + 1
        difference = _measure_difference(found, size, frames)
    if not difference <= TOLERANCE:
        raise UserError(
            f"the graph differs from the network by {difference:.1e} of the largest logit and was not written: try "
            f"another format ({', '.join(name for name, other in FORMATS.items() if other is not form)})"
        )
    return found, frames, difference


def _encode_slot(network: VideoNetwork, frame: Tensor) -> Slot:
    """Return the tensors that the temporal module stores for one frame.

    Raises a UserError if the set of tensors changes from frame to frame, because such a network cannot be exported.
    """
    slot = network.temporal.encode(network.segmented(frame))
    extra = sorted(network.temporal.advance(slot, frame, None).keys() ^ slot.keys())
    if extra:
        raise UserError(
            f"this network cannot be exported, because the state of its temporal module gains or loses the tensor "
            f"'{extra[0]}' between frames: run it with PyTorch"
        )
    return slot


@torch.no_grad()
def _measure_difference(graphs: Graphs, size: tuple[int, int], frames: int) -> float:
    """Return the largest difference between graphs and network on random frames, relative to the largest logit.

    For a graph that returns class ids, the network's logits of these classes are compared with its highest ones.
    """
    network, exported, worst, largest = graphs.network.stream(), graphs.stream(), 0.0, 0.0
    graph = graphs.graphs["step"]
    for t in range(frames):
        frame = resized = torch.rand(1, 3, *size)
        if graph.labeled is not None and graph.keeps_aspect:
            resized = resize_in_graph(frame, fitted_size(size, graph.labeled))
        optical_flow = OpticalFlow(torch.randn(1, 2, *size) * 2, torch.rand(1, 1, *size) > 0.1) if t else None
        logits, expected = exported.step(frame, optical_flow), network.step(resized, optical_flow)
        if graph.labeled is not None:
            full = graphs.network.enlarged(expected, size)
            logits, expected = full.gather(1, logits[:, None].long()), full.amax(1, keepdim=True)
        worst = max(worst, float((logits - expected).abs().max()))
        largest = max(largest, float(expected.abs().max()))
    return worst / max(largest, 1e-12)


def _describe_export(
    model: Model, form: str, size: tuple[int, int], written: Graphs, files: dict[str, Path], is_int8: bool
) -> dict[str, Any]:
    plan, graphs, names = written.plan, written.graphs, written.graphs["step"].names
    labeled = graphs["step"].labeled is not None
    return {
        "format": form,
        "version": VERSION,
        "graphs": {name: described(files[name], graph) for name, graph in graphs.items()},
        **({"other_device": MOVING} if form == "torch-export" else {}),
        "frame": "(1, 3, height, width) float32, RGB in [0, 1]" + (", of any size" if labeled else ""),
        "size": list(size),
        **({} if labeled else {"other_aspect": "shrink the frame until it fits `size`, and fill the rest with 0.5"}),
        "keeps_aspect": graphs["step"].keeps_aspect,
        "precision": "int8" if is_int8 else "float32",
        "enlargement": {"mode": "bilinear", "align_corners": model.network.align_corners},
        "optical_flow": "flow (1, 2, height, width) at `size`, in pixels from this frame to the one before; "
        "valid: bool, False: unknown",
        "state": {
            name: {"shape": list(tensor.shape), "dtype": str(tensor.dtype).removeprefix("torch."), "start": 0}
            for name, tensor in zip(names, written.state, strict=True)
        },
        "plan": {"turns": [asdict(turn) for turn in plan.turns], "repeat": plan.repeat} if plan.places else None,
        "steady": model.steady,
        "label_space": model.label_space,
        "classes": list(model.classes),
        "colors": model.colors.tolist(),
    }
