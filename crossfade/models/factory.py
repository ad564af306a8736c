"""Build a video network from its configuration."""

from collections.abc import Callable
from typing import Any, final

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from crossfade.core.validation import Section
from crossfade.models.frame import FrameModelConfig, build_frame_model
from crossfade.models.frame.layers import speed_up_depthwise
from crossfade.models.frame.merged_classes import ClassMerging, MergedClasses
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.video_network import VideoNetwork


class VideoNetworkConfig(Section):
    """Everything that determines a video network besides its weights.

    Attributes:
        frame: the frame model.
        merging: how its classes are merged into those of the video network; None: they are the same.
        temporal: the temporal module.
    """

    frame: FrameModelConfig
    merging: ClassMerging | None = None
    temporal: TemporalModuleConfig = TemporalModuleConfig()

    def untrained(self) -> "VideoNetworkConfig":
        """Return this configuration without pretrained weights, for a network whose weights are loaded afterwards."""
        return self.model_copy(update={"frame": self.frame.untrained()})


def build_video_network(config: VideoNetworkConfig, num_classes: int) -> VideoNetwork:
    """Build a video network that predicts `num_classes` classes; a UserError names a kind or argument that is wrong.

    Its convolutions use the channels-last layout, which takes less than half the time of the default on a CPU.
    """
    if config.merging is None:
        frame = build_frame_model(config.frame, num_classes)
    else:
        frame = MergedClasses(build_frame_model(config.frame, config.merging.classes), config.merging)
    temporal = build_temporal_module(config.temporal, frame, num_classes)
    network = VideoNetwork(frame, temporal)
    if config.frame.kind == "own":  # its code may depend on the memory layout, so it chooses the layout itself
        return network
    speed_up_depthwise(network)
    return network.to(memory_format=torch.channels_last)  # type: ignore[call-overload]


@final
class WithoutInitialization(TorchFunctionMode):
    """A context that skips random weight initialization, which takes most of the time of building a network.

    For networks whose weights are all loaded afterwards, or that have none (`torch.device("meta")`).
    """

    RANDOM_INITIALIZERS = (nn.init.kaiming_uniform_, nn.init.uniform_, nn.init.normal_)
    IN_PLACE_OPERATIONS = (
        Tensor.uniform_,
        Tensor.normal_,
        Tensor.erfinv_,
        Tensor.mul_,
        Tensor.add_,
        Tensor.clamp_,
        Tensor.fill_,
    )

    def __torch_function__(
        self, func: Callable[..., Any], types: Any, args: tuple[Any, ...] = (), kwargs: dict[str, Any] | None = None
    ) -> Any:
        """Skip a random initializer and return its tensor; call any other function as usual."""
        given = kwargs or {}
        if func in self.RANDOM_INITIALIZERS:
            return given["tensor"]
        if func in self.IN_PLACE_OPERATIONS and args[0].is_meta:
            return args[0]
        if func in (Tensor.uniform_, Tensor.normal_):  # `nn.init.trunc_normal_` repeats them until values are in bounds
            return args[0].zero_()
        return func(*args, **given)
