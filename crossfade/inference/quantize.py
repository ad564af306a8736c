"""Post-training quantization of an ONNX graph to int8, calibrated on the user's own frames."""

import logging
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np

from crossfade.core.errors import UserError

_OPS_WITH_WEIGHTS = ("Conv", "ConvTranspose", "MatMul", "Gemm")


def quantize(file: Path, out: Path, inputs: Iterable[np.ndarray]) -> None:
    """Write a copy of a graph with int8 weights and activations, in QDQ form, for ONNX Runtime and OpenVINO.

    Weights get a scale for each channel, and 7 bits, because x86 CPUs without VNNI overflow with 8. Activations get one
    scale for each tensor, from its range on `inputs`, and a zero point, which TensorRT does not take.

    Args:
        file: a graph with one input.
        out: the file to write; it may be `file`.
        inputs: values of that input.

    Raises:
        UserError: the graph has no layer to quantize.
    """
    import onnx
    from onnxruntime import quantization

    with TemporaryDirectory() as folder, _hide_quantizer_warnings():
        folded = Path(folder, "folded.onnx")
        quantization.quant_pre_process(file, folded, skip_symbolic_shape=True)
        graph = onnx.load(folded).graph
        inner = _inner_nodes(graph)
        if not inner:
            raise UserError("this network has too few layers for int8: leave out --int8")
        batches = ({graph.input[0].name: value} for value in inputs)

        class Reader(quantization.CalibrationDataReader):
            def get_next(self) -> dict[str, np.ndarray] | None:
                return next(batches, None)

        quantization.quantize_static(
            folded,
            out,
            Reader(),
            per_channel=True,
            reduce_range=True,
            activation_type=quantization.QuantType.QUInt8,
            nodes_to_exclude=[node.name for node in graph.node if node.name not in inner],
        )


def _inner_nodes(graph: Any) -> set[str]:
    """Return the names of the nodes to quantize: from the first layer with weights up to, but excluding, the last.

    The other nodes stay in floating point: the resizing of frames, and the classifier, whose rounded logits would tie.
    """
    computed: set[str] = set()  # the tensors that come from a layer with weights
    for node in graph.node:
        if node.op_type in _OPS_WITH_WEIGHTS or computed.intersection(node.input):
            computed.update(node.output)
    needed: set[str] = set()  # the tensors that lead to one
    for node in reversed(graph.node):
        if node.op_type in _OPS_WITH_WEIGHTS or needed.intersection(node.output):
            needed.update(node.input)
    return {node.name for node in graph.node if computed.intersection(needed, node.output)}


@contextmanager
def _hide_quantizer_warnings() -> Iterator[None]:
    """Hide the quantizer's warnings on the root logger, which are meant for developers."""

    def is_shown(record: logging.LogRecord) -> bool:
        return record.levelno > logging.WARNING or "onnxruntime" not in record.pathname

    logging.getLogger().addFilter(is_shown)
    try:
        yield
    finally:
        logging.getLogger().removeFilter(is_shown)
