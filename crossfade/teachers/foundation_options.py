"""The options of a foundation teacher."""

from collections.abc import Mapping
from typing import Any, Literal

from pydantic import NonNegativeInt, PositiveInt, model_validator

from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.head import HeadConfig
from crossfade.teachers.rules import Rules


class FoundationOptions(TeacherOptions):
    """Options of `kind: foundation`; see also TeacherOptions.

    Attributes:
        encoder: "dinov2-small", "dinov2-base", "dinov2-large", or the name of another plain transformer in timm;
            "dinov2": the base model if rendered streets join, and otherwise the small one.
        pretrained: Load its published weights; without them it is random, which only tests have a use for.
        size: [H, W] at which it reads frames, fitted to their aspect ratio. A patch covers 16 pixels.
        source_frames: The largest number of labeled frames of the source that it reads, chosen for their variety.
        label_every: Beside the `frames` that it has learned from, it labels one in so many frames of every video,
            counted from the last; null: no others. Students read only labeled frames, so a long training needs this.
        names: The image-text model that reads the class names: "siglip2-base", or the folder of a SigLIP model; null:
            the names are not used.
        regions: The model that finds the regions which give the labels their outlines: "sam2.1-tiny", or the folder of
            a SAM 2 model; null: none. If rendered streets join, they are used only if names are read too.
        towns: How many frames of rendered streets join the source; 0: none. They do so only if they have at least half
            of the classes and look like the target.
        street_head: Start from the head that was trained on rendered streets, on the same conditions. Without the key,
            it does if `towns` is above 0.
        head: How the head is trained.
        rules: How names and regions shape its labels.
        precision: "fastest": the encoder computes in int8 and bfloat16 on devices that have instructions for them, so
            its features depend on the device; "fp32": it computes in float32 everywhere.
    """

    kind: Literal["foundation"] = "foundation"
    encoder: str = "dinov2-base"
    pretrained: bool = True
    size: tuple[PositiveInt, PositiveInt] = (480, 640)
    source_frames: PositiveInt = 16
    label_every: PositiveInt | None = None
    names: str | None = None
    regions: str | None = None
    towns: NonNegativeInt = 0
    street_head: bool = False
    head: HeadConfig = HeadConfig()
    rules: Rules = Rules()
    precision: Literal["fastest", "fp32"] = "fastest"

    @model_validator(mode="before")
    @classmethod
    def _head_with_towns(cls, given: Any) -> Any:
        return {"street_head": True, **given} if isinstance(given, Mapping) and given.get("towns") else given

    @property
    def title(self) -> str:
        """See TeacherOptions."""
        return self.encoder

    @property
    def variant(self) -> str:
        """See TeacherOptions."""
        helpers = " and ".join(filter(None, (self.names, self.regions)))
        return f"{self.encoder} with {helpers}" if helpers else self.encoder

    @property
    def uses_extra_source(self) -> bool:
        """Whether the options allow frames or a head of rendered streets."""
        return self.towns > 0 or (self.street_head and self.pretrained)
