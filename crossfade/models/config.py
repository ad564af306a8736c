"""Configuration of frame models and temporal modules: one pydantic model for the arguments of each."""

from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    NonNegativeInt,
    PositiveInt,
    model_validator,
)


def _odd(side: int) -> int:
    if side % 2 == 0:
        raise ValueError("Input should be odd, so that the kernel has a center")
    return side


def _list_as_tuple(value: Any) -> Any:
    """Convert a list from YAML or JSON to a tuple, because configurations are immutable."""
    return tuple(value) if isinstance(value, list) else value


Factor = Annotated[float, Field(gt=0.0, allow_inf_nan=False)]
"""A width multiplier for the published number of channels; above 0."""
Dropout = Annotated[float, Field(ge=0.0, lt=1.0)]
"""Probability that a channel is dropped in training, from 0 to below 1."""
OutputStride = Literal[2, 4, 8, 16, 32]
"""Ratio of the input's size to that of the encoder's last features; no encoder supports all of them."""
OddSide = Annotated[PositiveInt, AfterValidator(_odd)]
"""Side length of a convolution kernel in pixels: 1, 3, 5, …"""
AsTuple = BeforeValidator(_list_as_tuple)
"""Accepts a list where a field is a tuple."""
PositiveInts = Annotated[tuple[PositiveInt, ...], AsTuple, Field(min_length=1)]
"""At least one whole number, each above 0."""


class Arguments(BaseModel):
    """Base of the configuration of every frame model and temporal module: immutable, strict, no unknown keys."""

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True)


class EncoderArguments(Arguments):
    """The arguments shared by all frame models whose encoder can be any timm model.

    Attributes:
        encoder: name of the encoder.
        pretrained: start from its ImageNet weights.
        encoder_weights: a file with weights for the encoder, which are used instead; relative to the project's folder.
        adapter_rank: the LoRA rank (Hu et al., ICLR 2022), for transformers. Above 0, the encoder is frozen and each
            of its linear layers gets a trainable low-rank adapter.
    """

    encoder: str
    pretrained: bool
    encoder_weights: str | None = None
    adapter_rank: NonNegativeInt = 0


class ComponentConfig(BaseModel):
    """The name of a registered class (`kind`) and its arguments. A plain string is read as a kind without arguments.

    The arguments are checked against the `config_class` of the registered class when the component is built
    (`validated`); the checks of params.yaml do the same before anything runs.

    Attributes:
        kind: the name under which it is registered.
    """

    model_config = ConfigDict(extra="allow", frozen=True)
    kind: str

    @model_validator(mode="before")
    @classmethod
    def _from_name(cls, raw: Any) -> Any:
        return {"kind": raw} if isinstance(raw, str) else raw

    @property
    def arguments(self) -> dict[str, Any]:
        """The given arguments, without `kind`; those that were left out have their defaults in the `config_class`."""
        return dict(self.model_extra or {})
