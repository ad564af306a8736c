"""The frozen encoder with crossfade's int8 layers, beside those of torchao and ONNX Runtime.

    pip install -e '.[benchmarks]'
    python -m benchmarks.speed int8 PHOTO

All quantize the linear layers alone, and need no calibration. The error is that of the features, relative to float32.
"""

import argparse
import copy
import time
from collections.abc import Callable, Iterator
from functools import partial
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory

import torch
from onnxruntime import InferenceSession, SessionOptions
from onnxruntime.quantization import quantize_dynamic
from torch import Tensor, nn

from benchmarks.measure import median_and_range
from benchmarks.tables import print_table
from crossfade.cli.command import keep_freed_memory
from crossfade.data.dataset import frame_to_tensor
from crossfade.media.images import read_image
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frozen.precision import Precision, reduce_linear_layers

RUNS = 3
Encode = Callable[[Tensor], Tensor]


class Encoder(nn.Module):
    """The features of DINOv2-small that a head reads."""

    def __init__(self) -> None:
        super().__init__()
        self.model = FrozenViT(FrozenViTConfig(), 2)

    def forward(self, frame: Tensor) -> Tensor:
        return self.model.encode(frame)[self.model.stride]


def _in_torch(encoder: Encoder, precision: Precision) -> Iterator[tuple[str, Encode]]:
    yield "PyTorch, float32", encoder
    reduce_linear_layers(own := copy.deepcopy(encoder), precision)
    yield f"crossfade, {precision}", own
    torchao = import_module("torchao.quantization")  # by name, since `--help` and the type checker do without it
    torchao.quantize_(other := copy.deepcopy(encoder), torchao.Int8DynamicActivationInt8WeightConfig())
    yield "torchao, int8", other


def _in_onnx(encoder: Encoder, precision: Precision, frame: Tensor) -> Iterator[tuple[str, Encode]]:
    options = SessionOptions()
    options.intra_op_num_threads = torch.get_num_threads()
    with TemporaryDirectory() as folder:
        exact, small = Path(folder, "float32.onnx"), Path(folder, "int8.onnx")
        torch.onnx.export(encoder, (frame,), exact, input_names=["frame"], verbose=False)
        narrow = precision.weight_bits < 8
        quantize_dynamic(exact, small, op_types_to_quantize=["MatMul"], per_channel=True, reduce_range=narrow)
        for file in (exact, small):
            yield f"ONNX Runtime, {file.stem}", partial(_run, InferenceSession(file, options))


def _run(session: InferenceSession, frame: Tensor) -> Tensor:
    return torch.from_numpy(session.run(None, {"frame": frame.numpy()})[0])


def _seconds(encode: Encode, frame: Tensor) -> float:
    start = time.process_time()
    encode(frame)
    return time.process_time() - start


@torch.no_grad()
def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("photo", type=Path, metavar="PHOTO")
    parser.add_argument("--size", nargs=2, type=int, default=(352, 352), metavar=("HEIGHT", "WIDTH"))
    options = parser.parse_args()
    keep_freed_memory()
    _, frame = frame_to_tensor(read_image(options.photo.parent, options.photo.name), tuple(options.size))
    fastest = Precision.fastest(torch.device("cpu"))
    if not fastest.int8:
        raise SystemExit("benchmark: crossfade does not compute in int8 on this CPU")
    encoder, precision = Encoder().eval(), Precision(int8=True, weight_bits=fastest.weight_bits)
    ways = dict([*_in_torch(encoder, precision), *_in_onnx(encoder, precision, frame)])
    exact = encoder(frame)
    errors = [(encode(frame) - exact).norm() / exact.norm() for encode in ways.values()]  # which also warms them up
    runs = [[_seconds(encode, frame) for encode in ways.values()] for _ in range(RUNS)]
    rows = [
        [name, median_and_range([run[0] / run[k] for run in runs]), f"{errors[k]:.1%}"] for k, name in enumerate(ways)
    ]
    print_table(["encoder", "speedup in CPU time", "error"], rows)


if __name__ == "__main__":
    main()
