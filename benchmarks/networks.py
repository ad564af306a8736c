"""Networks: a training step; a streamed frame, in torch and ONNX Runtime, against encoding the whole memory again."""

from collections.abc import Callable
from typing import Any

import torch

from benchmarks.measure import compared, cost
from crossfade.inference.averaging import AnyStream
from crossfade.inference.export import with_onnx_runtime
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.layers import DilatedDepthwise, LargeDepthwise
from crossfade.optical_flow.field import OpticalFlow

SIZE = (192, 256)
LAYOUTS = {"contiguous": torch.contiguous_format, "channels_last": torch.channels_last}
TEMPORAL_MODULES = {
    "fusion": "two-frame fusion",
    "tmanet": "TMANet, two frames of memory",
    "dtern": "DTERN, three frames of memory",
}

Work = Callable[[], object]


def rows() -> list[dict[str, Any]]:
    """Forward and backward in both memory formats; streaming against unrolling a clip."""
    last, contiguous = cost(_training, "channels_last"), cost(_training, "contiguous")
    what = "lite0 forward + backward, batch 4, 256x192, channels_last"
    found = [compared(what, last, "the same, contiguous", contiguous)]
    found.append(compared(what, last, "depthwise layers as torch has them", cost(_training, "channels_last", True)))
    for temporal, name in TEMPORAL_MODULES.items():
        streamed, unrolled = cost(_streamed, temporal, times=15), cost(_unrolled, temporal, times=15)
        what = f"{name}, one streamed frame, 256x192"
        found.append(compared(what, streamed, "encoding every frame again", unrolled, "ms", 1000))
        if temporal != "tmanet":  # untrained, its attention enlarges rounding beyond what an export accepts
            exported = cost(_exported, temporal, times=15)
            found.append(
                compared(f"{what}, ONNX Runtime", exported, "encoding every frame again", unrolled, "ms", 1000)
            )
    return found


def _training(layout: str, plain: bool = False) -> Work:
    network = _network("none").train().to(memory_format=LAYOUTS[layout])
    for layer in network.modules():
        if plain and isinstance(layer, DilatedDepthwise | LargeDepthwise):
            layer.__class__ = torch.nn.Conv2d
    images = torch.rand(4, 3, *SIZE)
    return lambda: network.frame(images).logits.mean().backward()


def _streamed(temporal: str) -> Work:
    """Prepare a step of a stream that has seen enough frames."""
    network = _network(temporal).eval()
    return _steps(network.stream(), network.past)


def _exported(temporal: str) -> Work:
    """Prepare the same step, which ONNX Runtime computes."""
    network = _network(temporal).eval()
    return _steps(with_onnx_runtime(network, SIZE).stream(), network.past)


def _steps(stream: AnyStream, past: int) -> Work:
    still = _still()

    @torch.inference_mode()
    def work() -> None:
        stream.step(torch.rand(1, 3, *SIZE), still)

    for _ in range(past):
        work()
    return work


def _unrolled(temporal: str) -> Work:
    """Prepare the same frame with the frames that its memory reads, as a clip."""
    network = _network(temporal).eval()
    frames = torch.rand(1, network.past + 1, 3, *SIZE)
    optical_flow = {(t, t - 1): _still() for t in range(1, network.past + 1)}

    @torch.inference_mode()
    def work() -> None:
        network.unroll(frames, optical_flow)

    return work


def _still() -> OpticalFlow:
    return OpticalFlow(torch.zeros(1, 2, *SIZE), torch.ones(1, 1, *SIZE, dtype=torch.bool))


def _network(temporal: str) -> Any:
    config = FrameModelConfig(kind="deeplab", pretrained=False)
    return build_video_network(VideoNetworkConfig(frame=config, temporal=temporal), 11)
