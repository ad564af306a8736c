"""Configuration of optical flow: one entry of `optical_flow` in params.yaml."""

from pathlib import Path
from typing import Annotated

from pydantic import BeforeValidator, Field, PositiveInt, model_validator

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.validation import Section
from crossfade.media.optical_flow.formats import READERS
from crossfade.media.optical_flow.warp import ABSOLUTE_TOLERANCE, RELATIVE_TOLERANCE

PRESETS: dict[str, tuple[str, ...]] = {
    "exact": (),
    "dis": ("medium", "fast", "ultrafast"),
    "farneback": (),
    "raft": ("small", "large"),
    "archive": (),
    "none": (),
}
"""The presets of each estimator; the first one is the default."""


Folders = Annotated[
    tuple[Path, ...] | None, Field(min_length=1), BeforeValidator(lambda v: (v,) if isinstance(v, str | Path) else v)
]
"""One folder or several."""


class OpticalFlowConfig(Section):
    """How the optical flow of a data set is obtained.

    Attributes:
        estimator: "dis", "farneback" and "raft" estimate it from the frames; "exact" copies the renderer's; "archive"
            reads published files; "none" computes none, for recipes that use single frames.
        preset: "medium", "fast" or "ultrafast" for dis, and "small" or "large" for raft; None: the first of these.
        weights: raft only: a file with a state dict; None: torchvision's weights, downloaded once.
        spans: for each span s, optical flow is obtained between frames i and i - s, in both directions.
        max_gap: frames further apart in time than this are not treated as neighbors, seconds.
        relative_tolerance: the squared error that the forward-backward check allows, as a share of the squared lengths.
        absolute_tolerance: absolute tolerance of the same check, px².
        kind: archive only: the format of the files, "int16x10" (TPS and STCL), "kitti" or "flo".
        root: archive only: the folder, or several folders that are searched in order, of the optical flow from each
            frame to an earlier one.
        ahead: archive only: the folders of the optical flow from each frame to a later one, if it is not in `root`.
        names: archive only: pattern of the files' names, if they follow no published scheme. It may contain
            {folder}, {stem} and {sequence} of the first frame, and the numbers {t} and {s} of both, as in {t:06d}.
        size: [H, W] at which it is estimated and stored if the frames have more pixels; None: at their own size. The
            pair's `size`, at which trainings read it, saves most of the time and the disk.
    """

    estimator: str = "dis"
    preset: str | None = None
    weights: str | None = None
    spans: tuple[int, ...] = (1, 2)
    max_gap: float = Field(default=0.25, gt=0)
    relative_tolerance: float = Field(default=RELATIVE_TOLERANCE, ge=0)
    absolute_tolerance: float = Field(default=ABSOLUTE_TOLERANCE, ge=0)
    kind: str | None = None
    root: Folders = None
    ahead: Folders = None
    names: str | None = None
    size: tuple[PositiveInt, PositiveInt] | None = Field(default=None, repr=False)

    @model_validator(mode="after")
    def _check_options(self) -> "OpticalFlowConfig":
        if self.estimator not in PRESETS:
            raise unknown_name("optical flow estimator", self.estimator, PRESETS)
        if self.preset is not None and not PRESETS[self.estimator]:
            raise UserError(f"optical flow estimator '{self.estimator}' has no presets: remove the key 'preset'")
        if self.preset is not None and self.preset not in PRESETS[self.estimator]:
            raise unknown_name(
                f"preset of optical flow estimator '{self.estimator}'", self.preset, PRESETS[self.estimator]
            )
        if self.weights is not None and self.estimator != "raft":
            raise UserError(f"optical flow estimator '{self.estimator}' uses no weights: remove the key 'weights'")
        if self.size is not None and self.estimator in ("exact", "archive"):
            raise UserError(f"optical flow '{self.estimator}' is copied at its own size: remove the key 'size'")
        self._check_archive()
        if not self.spans or min(self.spans) < 1 or len(set(self.spans)) != len(self.spans):
            raise UserError(f"the optical flow spans {list(self.spans)} must be distinct integers of at least 1")
        return self

    def _check_archive(self) -> None:
        given = [key for key in ("kind", "root", "ahead", "names") if vars(self)[key] is not None]
        if self.estimator != "archive":
            if given:
                raise UserError(
                    f"optical flow estimator '{self.estimator}' does not use {', '.join(given)}: remove it, or "
                    "choose 'archive'"
                )
        elif self.kind is None or self.root is None:
            raise UserError(
                f"optical flow estimator 'archive' needs 'kind' ({', '.join(READERS)}) and 'root' (folders)"
            )
        elif self.kind not in READERS:
            raise unknown_name("kind of optical flow archive", self.kind, READERS)

    @property
    def chosen_preset(self) -> str | None:
        """The configured preset or, if none is set, the estimator's default; None if it has no presets."""
        return self.preset or next(iter(PRESETS[self.estimator]), None)
