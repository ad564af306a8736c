"""Building an encoder as in release 0.1.0: from single arguments, or with `Encoder.of` from a configuration."""

from crossfade.models.config import EncoderArguments
from crossfade.models.frame.encoders import Encoder


def encoder(
    self: Encoder,
    name: str,
    output_stride: int,
    pretrained: bool,
    before_last: bool = False,
    weights: str | None = None,
    adapter_rank: int = 0,
) -> None:
    """Initialize an `Encoder` from separate arguments, which are those of `EncoderArguments`."""
    file = None if weights is None else str(weights)
    config = EncoderArguments(encoder=name, pretrained=pretrained, encoder_weights=file, adapter_rank=adapter_rank)
    Encoder.__init__(self, config, output_stride, before_last)


def of(cls: type[Encoder], config: EncoderArguments, output_stride: int, before_last: bool = False) -> Encoder:
    """Build the encoder that a frame model's configuration describes."""
    return cls(config, output_stride, before_last)
