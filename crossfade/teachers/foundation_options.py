"""The options of a foundation teacher."""

from typing import Literal

from pydantic import Field, NonNegativeInt, PositiveInt

from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.head import HeadConfig
from crossfade.teachers.rules import Rules


class FoundationOptions(TeacherOptions):
    """Options of `kind: foundation`; see also TeacherOptions.

    Attributes:
        encoder: "dinov2-small", "dinov2-base", "dinov2-large", or the name of another plain transformer in timm;
            "dinov2": the base model if the extra source joins, and otherwise the small one.
        pretrained: Load its published weights; without them it is random, which only tests have a use for.
        size: [H, W] at which it reads frames, fitted to their aspect ratio. A patch covers 16 pixels.
        source_frames: The largest number of labeled frames of the source that it reads, chosen for their variety.
        label_every: Beside the `frames` that it has learned from, it labels one in so many frames of every video,
            counted from the last; null: no others. Students read only labeled frames, so a long training needs this.
        names: The image-text model that reads the class names: "siglip2-base", or the folder of a SigLIP model; null:
            the names are not used.
        regions: The model that finds the regions which give the labels their outlines: "sam2.1-tiny", or the folder of
            a SAM 2 model; null: none. If the extra source joins, they are used only if names are read too.
        extra_source: A key of `EXTRA_SOURCES`: labeled frames that join the source if they have at least half of the
            classes and look like the target. "towns" are rendered streets.
        towns: How many of its frames join the source.
        street_head: Start from the head that it has for this encoder, on the same conditions.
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
    label_every: PositiveInt | None = Field(default=None, repr=False)
    names: str | None = None
    regions: str | None = None
    extra_source: str = "towns"
    towns: NonNegativeInt = 16
    street_head: bool = True
    head: HeadConfig = HeadConfig()
    rules: Rules = Field(default=Rules(), repr=False)
    precision: Literal["fastest", "fp32"] = "fastest"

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
        """Whether the options allow frames or a head of the extra source."""
        return self.towns > 0 or (self.street_head and self.pretrained)
