"""Read the results of papers, one file per benchmark, which the report shows beside the measured ones."""

from pathlib import Path
from typing import Annotated, Self

from pydantic import BaseModel, ConfigDict, Field, model_validator

from crossfade.core.errors import unknown_name
from crossfade.core.validation import validated
from crossfade.core.yaml_files import parse

FOLDER = Path(__file__).parent / "published_results"


Percent = Annotated[float, Field(ge=0.0, le=100.0)]


class PublishedResult(BaseModel):
    """One published result: the mIoU and, where the paper gives it, the IoU of each class, in percent.

    `note` says what a reader must know to compare it with a measured number.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    miou: Percent
    note: str = ""
    iou: tuple[Percent, ...] = ()


class Published(BaseModel):
    """The published results on one benchmark, by the name of the recipe or method.

    Attributes:
        source: where the numbers were printed.
        rule: how the checkpoint that was evaluated had been chosen.
        classes: the scored classes, in the order of each result's `iou`.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    source: str
    rule: str
    classes: tuple[str, ...] = ()
    results: dict[str, PublishedResult] = Field(min_length=1)

    @model_validator(mode="after")
    def _one_number_a_class(self) -> Self:
        for name, result in self.results.items():
            if len(result.iou) not in (0, len(self.classes)):
                raise ValueError(f"{name} has {len(result.iou)} values of IoU for {len(self.classes)} classes")
        return self

    def class_iou(self, name: str) -> dict[str, float]:
        """Return a recipe's published IoU by class in percent; the result is empty if the paper gives none."""
        result = self.results.get(name)
        return dict(zip(self.classes, result.iou, strict=True)) if result is not None and result.iou else {}


def published_names() -> list[str]:
    """Return the sorted names of the benchmarks that have published results."""
    return sorted(path.stem for path in FOLDER.glob("*.yaml"))


def read_published(name: str | None) -> Published | None:
    """Read the published results of a benchmark in `published_names()`; None gives None."""
    if name is None:
        return None
    if name not in published_names():
        raise unknown_name("published setting", name, published_names())
    file = FOLDER / f"{name}.yaml"
    return validated(Published, parse(file.read_text(encoding="utf-8"), file.name), file.name)
