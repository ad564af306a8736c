"""Checks before a training whether a GPU can run it with `deterministic: true`.

torch refuses an operation without a deterministic kernel only when it gets there, which for a method with several
stages may be hours into the training.
"""

import copy
from collections.abc import Iterable, Iterator

from torch import Tensor
from torch.autograd.graph import Node

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.methods.base import Method

NONDETERMINISTIC = {
    "GridSampler2DBackward": "warping by optical flow (grid_sample)",
    "CudnnGridSamplerBackward": "warping by optical flow (grid_sample)",
    "AdaptiveAvgPool2DBackward": "adaptive average pooling",
    "AdaptiveMaxPool2DBackward": "adaptive max pooling",
    "UpsampleBicubic2DBackward": "bicubic resizing, as of a vision transformer's position embeddings",
    "UpsampleBicubic2DAaBackward": "bicubic resizing, as of a vision transformer's position embeddings",
    "UpsampleBilinear2DAaBackward": "antialiased resizing",
    "ReflectionPad2DBackward": "reflection padding",
}
"""The autograd nodes that the documentation of `torch.use_deterministic_algorithms` lists for CUDA, in plain words."""


def check_deterministic(method: Method, total: int, source: Clip | None, target: Clip | None) -> None:
    """Run the first and last forward passes of a training on a copy of the method, and inspect their autograd graphs.

    Two steps are tried at either end, because some methods alternate between two kinds of step.

    Args:
        method: the method, which is left unchanged.
        total: the number of training steps.
        source, target: one batch of each domain that the method uses.

    Raises:
        UserError: a gradient would need an operation that has no deterministic GPU kernel.
    """
    trial, found = copy.deepcopy(method), set[str]()
    for step in sorted({0, 1, total - 2, total - 1} & set(range(total))):
        found |= nondeterministic_operations(trial.step(step, total, source, target).terms.values())
    if found:
        raise UserError(
            f"`deterministic: true` is not possible on a GPU with the method '{method.config.name}' and this network, "
            f"because torch has no deterministic gradient of {' or of '.join(sorted(found))}: set "
            "`deterministic: false`, or train on the CPU"
        )


def nondeterministic_operations(losses: Iterable[Tensor]) -> set[str]:
    """Return the descriptions of the operations in `NONDETERMINISTIC` that the gradients of `losses` pass through."""
    names = {node.name().rstrip("0123456789") for node in _walk_graph(losses)}
    return {description for name, description in NONDETERMINISTIC.items() if name in names}


def _walk_graph(losses: Iterable[Tensor]) -> Iterator[Node]:
    pending, visited = [loss.grad_fn for loss in losses], set[Node]()
    while pending:
        node = pending.pop()
        if node is not None and node not in visited:
            visited.add(node)
            pending += [following for following, _ in node.next_functions]
            yield node
