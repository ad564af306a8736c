"""Replace the ONNX operations that OpenCV 5.0 gets wrong by others with the same result.

They occur where a graph computes with the size of its input, in crossfade's resizing and inside networks.
"""

from typing import Any


def portable(content: bytes) -> bytes:
    """Rewrite a serialized ONNX model so that it neither clips integers, compares booleans, nor casts scalars."""
    import onnx

    model = onnx.load_from_string(content)
    inferred = onnx.shape_inference.infer_shapes(content).graph
    types = {value.name: value.type.tensor_type for value in (*inferred.input, *inferred.value_info)}
    nodes = [
        new
        for node in model.graph.node
        for new in (_replacement(node, types[node.input[0]]) if node.input and node.input[0] in types else [node])
    ]
    del model.graph.node[:]
    model.graph.node.extend(nodes)
    rewritten: bytes = model.SerializeToString()
    return rewritten


def _replacement(node: Any, operand: Any) -> list[Any]:
    """Return the nodes that take the place of one whose first input has the tensor type `operand`."""
    import onnx

    nodes: list[Any] = []

    def add(operator: str, *inputs: str, **attributes: Any) -> str:
        name = f"{node.output[0]}/portable_{len(nodes)}"
        nodes.append(onnx.helper.make_node(operator, inputs, [name], name, **attributes))
        return name

    if node.op_type == "Clip" and operand.elem_type == onnx.TensorProto.INT64:
        value = node.input[0]
        for operator, bound in zip(("Max", "Min"), node.input[1:], strict=False):
            value = add(operator, value, bound) if bound else value
    elif node.op_type == "Equal" and operand.elem_type == onnx.TensorProto.BOOL:
        add("Not", add("Xor", *node.input))
    elif node.op_type == "Cast" and operand.HasField("shape") and not operand.shape.dim:
        axes = add("Constant", value=onnx.helper.make_tensor("", onnx.TensorProto.INT64, [1], [0]))
        vector = add("Unsqueeze", node.input[0], axes)
        add("Squeeze", add("Cast", vector, to=onnx.helper.get_node_attr_value(node, "to")), axes)
    if not nodes:
        return [node]
    nodes[-1].output[0] = node.output[0]
    return nodes
