"""Quantization of a transformer's ONNX graph to int8, with a scale for each token that is computed as the graph runs.

A few tokens of a vision transformer such as DINOv2 are far larger than the others (Darcet et al., ICLR 2024). One scale
for a whole tensor, as in `crossfade.inference.quantize`, would round the others to almost nothing.

So each token is divided by its largest magnitude before a linear layer, and multiplied by it afterward. In between, one
fixed scale fits all tokens, and the graph needs only standard operators, which ONNX Runtime and OpenVINO fuse into
integer products. That is faster in both than ONNX Runtime's own `MatMulNBits`.

Channels that are large in most tokens hand a part of their size to the weights, as in SmoothQuant (Xiao et al., ICML
2023). Only this needs calibration.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
import torch

from crossfade.inference.runtimes import load_onnx

MAX_ACTIVATION = 127
MAX_WEIGHT = 63
"""Weights have 7 bits, because x86 CPUs without VNNI overflow with 8."""
MIN_MAGNITUDE = 1e-6
"""Keeps a token or a channel of zeros from being divided by zero."""
MIN_SIZE = 1 / MAX_ACTIVATION
"""A channel that was smaller in calibration counts as this large, because other frames may use it."""


def quantize_by_token(file: Path, out: Path, inputs: Iterable[np.ndarray], *others: torch.Tensor) -> None:
    """Write a copy of a graph whose linear layers multiply 8-bit integers; attention and convolutions stay as they are.

    Args:
        file: the graph.
        out: the file to write; it may be `file`.
        inputs: values of its first input.
        others: its further inputs, which are the same in each run.
    """
    import onnx

    model = onnx.load(file)
    graph, nodes = model.graph, []
    weights: list[Any] = []
    matrices = {tensor.name: tensor for tensor in graph.initializer if len(tensor.dims) == 2}
    linear = [node for node in graph.node if node.op_type == "MatMul" and node.input[1] in matrices]
    sizes = _channel_sizes(file, sorted({node.input[0] for node in linear}), inputs, others)
    for node in graph.node:
        if node in linear:
            tokens, weight = node.input[0], onnx.numpy_helper.to_array(matrices[node.input[1]])
            added, constants = _int8_product(tokens, sizes[tokens], weight, node.output[0])
            nodes += added
            weights += constants
        else:
            nodes.append(node)
    used = {name for node in nodes for name in node.input}
    weights += [tensor for tensor in graph.initializer if tensor.name in used]
    graph.CopyFrom(onnx.helper.make_graph(nodes, graph.name, graph.input, graph.output, weights))
    onnx.save(model, out)


def _channel_sizes(
    file: Path, names: Sequence[str], inputs: Iterable[np.ndarray], others: Sequence[torch.Tensor]
) -> dict[str, np.ndarray]:
    """Measure the root mean square (K,) of each channel of the named tensors (…, K), with every token scaled to 1."""
    import onnx

    model = onnx.load(file)
    del model.graph.output[:]
    model.graph.output.extend(onnx.ValueInfoProto(name=name) for name in names)
    with TemporaryDirectory() as folder:
        onnx.save(model, Path(folder, "tokens.onnx"))
        run = load_onnx(Path(folder, "tokens.onnx"), [each.name for each in model.graph.input])
    squares: dict[str, list[torch.Tensor]] = {name: [] for name in names}
    for value in inputs:
        for name, tokens in zip(names, run(torch.from_numpy(value), *others), strict=True):
            scaled = tokens / tokens.abs().amax(-1, keepdim=True).clamp(min=MIN_MAGNITUDE)
            squares[name].append(scaled.square().flatten(0, -2).mean(0))
    return {name: torch.stack(found).mean(0).sqrt().numpy() for name, found in squares.items()}


def _int8_product(tokens: str, sizes: np.ndarray, weight: np.ndarray, result: str) -> tuple[list[Any], list[Any]]:
    """Return the nodes and the constants that multiply the tensor `tokens` (…, K) by a weight (K, N).

    `sizes` (K,) are those of the tokens' channels, and `result` is the name of the product.
    """
    import onnx

    nodes: list[Any] = []
    constants: list[Any] = []

    def add(operator: str, *inputs: str, **attributes: Any) -> str:
        name = f"{result}/int8_{len(nodes)}"
        nodes.append(onnx.helper.make_node(operator, inputs, [name], name, **attributes))
        return name

    def constant(value: Any, dtype: type = np.float32) -> str:
        name = f"{result}/constant_{len(constants)}"
        constants.append(onnx.numpy_helper.from_array(np.asarray(value, dtype), name))
        return name

    rows = np.sqrt(np.square(weight).mean(1))
    balance = np.sqrt(rows.clip(min=MIN_MAGNITUDE) / sizes.clip(min=MIN_SIZE))
    tokens, weight = add("Mul", tokens, constant(balance)), weight / balance[:, None]
    largest = add("Max", add("ReduceMax", add("Abs", tokens), constant([-1], np.int64)), constant(MIN_MAGNITUDE))
    grid = constant(1 / MAX_ACTIVATION), constant(MAX_ACTIVATION + 1, np.uint8)
    rounded = add("DequantizeLinear", add("QuantizeLinear", add("Div", tokens, largest), *grid), *grid)
    scales = np.abs(weight).max(0).clip(min=MIN_MAGNITUDE) / MAX_WEIGHT
    integers, zeros = constant((weight / scales).round(), np.int8), constant(np.zeros_like(scales), np.int8)
    product = add("MatMul", rounded, add("DequantizeLinear", integers, constant(scales), zeros, axis=1))
    return [*nodes, onnx.helper.make_node("Mul", [product, largest], [result], f"{result}/int8")], constants
