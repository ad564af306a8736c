"""Key frames: the cost of DAVSS against its network on every frame, and the accuracy of a trained model.

As a command: ``python -m benchmarks.speed key_frames --model DIR [--pair street] [--json FILE]`` prints mIoU, temporal
consistency and speed of a trained model with DAVSS on the pair's evaluation split, by the interval of its key frames,
and how mIoU falls with the distance from a key frame at the model's own interval.
"""

import argparse
import dataclasses
import math
import statistics
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import torch

from benchmarks.measure import Cost, compared, cost
from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.files import write_json
from crossfade.data.dataset import Domain
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.evaluation.keyframes import DISTANCES, accuracy_by_distance, scheduled
from crossfade.models.checkpoint_io import load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.workspace import Workspace

SIZE = (192, 256)
INTERVALS = (1, 2, 5, 10)
WIDTH = 0.25
"""Width of DAVSS's light networks; lite0 is itself small."""


@dataclasses.dataclass(frozen=True)
class IntervalPoint:
    """Accuracy and speed at one interval of key frames.

    Attributes:
        interval: frames from one key frame to the next, or fewer with a threshold; 1 is the per-frame network alone.
        miou: in [0, 1], None without labels.
        consistency: temporal consistency in [0, 1], None without optical flow.
        rate: frames per second, with the time that estimating the optical flow takes where the network reads it; None
            if that time is unknown.
    """

    interval: int
    miou: float | None
    consistency: float | None
    rate: float | None


def key_frame_schedule(network: VideoNetwork) -> KeyFrames:
    """The network's schedule of key frames; raises a UserError if it has none."""
    schedule = network.temporal.schedule
    if not isinstance(schedule, KeyFrames):
        raise UserError("the network has no key frames: give a model whose temporal module is davss")
    return schedule


def accuracy_by_interval(
    network: VideoNetwork, domain: Domain, intervals: Sequence[int] = INTERVALS, device: torch.device | str = "cpu"
) -> list[IntervalPoint]:
    """Evaluate the network once for every interval of key frames; its own schedule is restored afterwards.

    Args:
        domain: the target of a pair, with its splits set to the evaluation split.
        intervals: frames from one key frame to the next, each at least 1.

    Raises:
        UserError: the network has no key frames.
    """
    schedule = key_frame_schedule(network)
    points = []
    for interval in intervals:
        with scheduled(network, KeyFrames(interval, schedule.reach, schedule.threshold)):
            options = Options(strips=0, clip_frames=0)
            metrics = evaluate(network, domain, device=device, options=options).metrics
        consistency = metrics["temporal_consistency"]["value"]
        rate = metrics["frames_per_second"]["network" if interval == 1 else "with_optical_flow"]
        points.append(IntervalPoint(interval, metrics["miou"], consistency, rate))
    return points


def rows() -> list[dict[str, Any]]:
    """Milliseconds for each frame over whole intervals, with initial weights, which do not change the time."""
    found: list[dict[str, Any]] = []
    heavy: Cost | None = None
    for interval in INTERVALS:
        spent = cost(_interval, interval)
        what = f"lite0 + DAVSS (width {WIDTH:g}), key frame every {interval}, 256x192"
        row = {"what": what, "value": 1000 * spent.seconds / interval, "unit": "ms/frame", "peak": spent.peak}
        if heavy is not None:
            ratio = heavy.seconds * interval / spent.seconds
            row |= {"against": "lite0 on every frame", "ratio": ratio, "peak_ratio": heavy.peak / spent.peak}
        heavy = heavy or spent
        found.append(row)
    every, rare = cost(_interval, 1, "deeplab_v2"), cost(_interval, 10, "deeplab_v2")
    what = f"deeplab_v2 + DAVSS (width {WIDTH:g}), key frame every 10"
    rare = dataclasses.replace(rare, seconds=rare.seconds / 10)
    return [*found, compared(what, rare, "deeplab_v2 on every frame", every, "ms/frame", 1000)]


def _interval(interval: int, kind: str = "deeplab") -> Callable[[], object]:
    """Prepare a video of one key frame and the frames up to the next."""
    frame = FrameModelConfig(kind=kind, pretrained=False)
    temporal = {"kind": "davss", "width": WIDTH, "interval": interval}
    network = build_video_network(VideoNetworkConfig.model_validate({"frame": frame, "temporal": temporal}), 11).eval()
    frames = torch.rand(interval, 1, 3, *SIZE)

    @torch.inference_mode()
    def work() -> None:
        stream = network.stream()
        for frame in frames:
            stream.step(frame, None)

    return work


def main() -> int:
    """Print the curves of a trained model."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--model", type=Path, required=True, metavar="DIR", help="a model folder")
    parser.add_argument("--pair", default="street", help="the pair to evaluate on (default: street)")
    parser.add_argument("--intervals", type=int, nargs="+", default=INTERVALS, metavar="N", help="default: 1 2 5 10")
    parser.add_argument("--json", type=Path, help="also write both curves to this file")
    arguments = parser.parse_args()
    try:
        if min(arguments.intervals) < 1:
            raise UserError("--intervals are at least 1: every N-th frame is a key frame")
        domain = DomainPair.open(Workspace(), arguments.pair).evaluation
        model = load_model(arguments.model, domain.label_space)
        device = choose_device(None)
        points = accuracy_by_interval(model.network, domain, arguments.intervals, device)
        interval = key_frame_schedule(model.network).interval
        distances = [distance for distance in DISTANCES if distance < interval]
        by_distance = accuracy_by_distance(model.network, domain, distances, device)
    except UserError as error:
        print(f"key_frames: {error}", file=sys.stderr)
        return 2
    print("| key frame every | mIoU | temporal consistency | frames/s |\n|---:|---:|---:|---:|")
    for point in points:
        shares = (f"{100 * share:.1f} %" if share is not None else "" for share in (point.miou, point.consistency))
        rate = "unknown" if point.rate is None else f"{point.rate:.1f}"
        print(f"| {point.interval} | {' | '.join(shares)} | {rate} |")
    print("\n| frames since the key frame | mIoU |\n|---:|---:|")
    for distance, miou in by_distance.items():
        print(f"| {distance} | {100 * miou:.1f} % |")
    print(f"| mean | {100 * statistics.mean(by_distance.values()):.1f} % |")
    if arguments.json:
        found = {distance: None if math.isnan(miou) else miou for distance, miou in by_distance.items()}
        write_json(arguments.json, {"intervals": [dataclasses.asdict(point) for point in points], "distances": found})
    return 0


if __name__ == "__main__":
    sys.exit(main())
