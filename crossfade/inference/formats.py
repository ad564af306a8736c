"""The file formats of exported graphs: how each one is written and loaded."""

import io
import os
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import torch

from crossfade.core.errors import UserError
from crossfade.inference.graphs import NamedGraph, Run, Tensors
from crossfade.inference.portable import portable
from crossfade.inference.runtimes import load_onnx, missing_packages

Format = tuple[str, Callable[[NamedGraph, Tensors], bytes], Callable[[Path, list[str]], Run | None]]
"""The suffix of a format's files, the function that writes a graph, and the one that loads it."""

_STDOUT = 1


def _export_program(graph: NamedGraph, arguments: Tensors) -> torch.export.ExportedProgram:
    free = (dict.fromkeys(graph.free_axes.get(name, ()), torch.export.Dim.AUTO) or None for name in graph.inputs)
    program = torch.export.export(graph, arguments, dynamic_shapes=(tuple(free),))
    for module in program.graph_module.modules():
        for node in module.graph.nodes if isinstance(module, torch.fx.GraphModule) else ():
            node.meta.pop("stack_trace", None)  # it has the paths of this machine
    return program


def _write_torch(graph: NamedGraph, arguments: Tensors) -> bytes:
    buffer = io.BytesIO()
    torch.export.save(_export_program(graph, arguments), buffer)
    return buffer.getvalue()


def _read_torch(file: Path, inputs: list[str]) -> Run:
    run: Run = torch.export.load(io.BytesIO(file.read_bytes())).module()
    return run


def _write_onnx(graph: NamedGraph, arguments: Tensors) -> bytes:
    if lacking := missing_packages("onnx", "onnxscript"):
        raise UserError(
            f"the format onnx needs {' and '.join(lacking)}, not installed here: run pip install onnx onnxscript "
            "onnxruntime (onnxruntime verifies the exported graph), or export with --format torch-export"
        )
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", ".*LeafSpec", FutureWarning)  # torch warns of its own use of it
        program = torch.onnx.export(
            _export_program(graph, arguments),
            input_names=graph.inputs,
            output_names=graph.outputs,
            dynamo=True,
            verbose=False,
        )
    assert program is not None
    for node in program.model.graph.all_nodes():
        node.metadata_props.clear()  # the exporter traces the graph again, and notes these paths too
    content: bytes = program.model_proto.SerializeToString()
    return _with_all_inputs(portable(content) if graph.labeled else content, graph, arguments)


def _trace_onnx(graph: NamedGraph, arguments: Tensors) -> bytes:
    """Write ONNX with torch's tracing exporter, which takes a seventh of the time but lacks some operations."""
    buffer: Any = io.BytesIO()
    with warnings.catch_warnings(), _discard_stdout():  # when an operation is missing, it prints the whole graph
        warnings.simplefilter("ignore")  # tracer warnings; the graph is compared with the network afterwards
        torch.onnx.export(
            graph,
            arguments,
            buffer,
            input_names=graph.inputs,
            output_names=graph.outputs,
            dynamic_axes=graph.free_axes or None,
            dynamo=False,
        )
    content: bytes = buffer.getvalue()
    return _with_all_inputs(portable(content) if graph.labeled else content, graph, arguments)


def _with_all_inputs(content: bytes, graph: NamedGraph, arguments: Tensors) -> bytes:
    """Declare the inputs that an exporter has dropped as unused, so that a program can feed all that are described."""
    if len(arguments) == 1:
        return content
    import onnx

    model = onnx.load_from_string(content)
    known = {each.name: each for each in model.graph.input}
    for name, value in zip(graph.inputs, arguments, strict=True):
        kind = onnx.helper.np_dtype_to_tensor_dtype(value.numpy().dtype)
        known.setdefault(name, onnx.helper.make_tensor_value_info(name, kind, value.shape))
    del model.graph.input[:]
    model.graph.input.extend(known[name] for name in graph.inputs)
    complete: bytes = model.SerializeToString()
    return complete


@contextmanager
def _discard_stdout() -> Iterator[None]:
    """Discard what is written to standard output inside the block, also by C++ code."""
    sys.stdout.flush()
    saved = os.dup(_STDOUT)
    try:
        with Path(os.devnull).open("wb") as nowhere:
            os.dup2(nowhere.fileno(), _STDOUT)
        yield
    finally:
        os.dup2(saved, _STDOUT)
        os.close(saved)


def _read_onnx(file: Path, inputs: list[str]) -> Run | None:
    """Load a graph into ONNX Runtime; if that is not installed, only check the file and return None."""
    if missing_packages("onnxruntime"):
        import onnx

        onnx.checker.check_model(str(file), full_check=True)
        return None
    return load_onnx(file, inputs)


FORMATS: dict[str, Format] = {
    "torch-export": (".pt2", _write_torch, _read_torch),
    "onnx": (".onnx", _write_onnx, _read_onnx),
}
"""The formats by the names that `crossfade export --format` takes."""
TRACED: Format = (".onnx", _trace_onnx, _read_onnx)
"""ONNX from the tracing exporter."""
