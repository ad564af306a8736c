"""What a prediction is asked for, and what it reports."""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import permutations
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import sha256
from crossfade.inference.averaging import ONCE, AveragingConfig
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.outputs.areas import Areas
from crossfade.inference.outputs.base import Output
from crossfade.inference.outputs.coco import MIN_AREA, Coco
from crossfade.inference.outputs.masks import Labels, Masks
from crossfade.inference.outputs.overlay import Overlays, is_folder
from crossfade.inference.stream import Segmenter
from crossfade.media.video.live import DEFAULT_RECONNECT_SECONDS
from crossfade.media.video.selection import ALL_FRAMES, Selection
from crossfade.media.video.tracks import file_of
from crossfade.media.video.writer import check_rate
from crossfade.models.checkpoint_io import Model
from crossfade.models.weight_files import module_hash


@dataclass(frozen=True)
class Request:
    """Input, output and options of a prediction.

    Attributes:
        video: the Path of a video, a photo, a folder or a pattern, or a str that names live video; see `LiveVideo`.
        out: the overlay: the Path of an .mp4, a picture or a folder, or a str that names a stream; see `StreamWriter`.
        labels: a folder for one PNG of class ids for each frame; None: write none.
        optical_flow: "dis", "farneback" or "none"; None: "dis" where the network uses optical flow.
        device: a torch device; None: a GPU if there is one.
        rate: frames per second of a folder of frames, and of an overlay; None: as the video, or `FOLDER_RATE`.
        browser: write VP9, which web browsers play.
        averaging: the test-time augmentation.
        beside: a second model for comparison. The overlay is then split diagonally and shows its prediction in the
            lower right half.
        runtime: the runtime that runs the network; see `runner_for`.
        drop_frames, reconnect: as in `LiveVideo`.
        masks, areas, coco: a folder of PNGs with a palette, a table, and a data set; see `crossfade.inference.outputs`.
        more: further inputs, which follow `video`.
        overlays: a folder with an overlay for each input.
        selection: the frames of each input that are segmented.
        min_area: the pixels below which a region is no object of the data set.
        renew: replace the results in a folder that were made with other settings, or from other content.

    Raises:
        UserError: there is no output, or one is the video itself or lies inside another.
    """

    video: Path | str = field(repr=False)  # addresses may hold passwords
    model: Model
    out: Path | str | None = field(default=None, repr=False)
    labels: Path | None = None
    optical_flow: str | None = None
    device: str | None = None
    rate: float | None = None
    browser: bool = False
    averaging: AveragingConfig = ONCE
    beside: Model | None = None
    runtime: str | None = None
    drop_frames: bool | None = None
    reconnect: float = DEFAULT_RECONNECT_SECONDS
    masks: Path | None = None
    areas: Path | None = None
    coco: Path | None = None
    more: Sequence[Path] = ()
    overlays: Path | None = None
    selection: Selection = ALL_FRAMES
    min_area: int = MIN_AREA
    renew: bool = False

    def __post_init__(self) -> None:
        if not self.outputs:
            raise UserError(
                "say what to write: --out for an overlay, or --overlays, --masks, --areas, --coco or --labels"
            )
        if isinstance(self.video, str) and self.more:
            raise UserError("live video cannot be followed by other inputs: give it alone")
        if isinstance(self.video, str) and (self.overlays is not None or self.selection != ALL_FRAMES):
            raise UserError("--overlays, --start, --end and --every are for recordings: leave them out for live video")
        if self.rate is not None:
            check_rate(self.rate)
        if isinstance(self.out, str) and self.browser:
            raise UserError("--browser applies only to files, because a stream is always H.264: leave it out")
        if isinstance(self.out, Path):
            for video in (self.video, *self.more):
                check_not_input(self.out, video)
        paths = [(name, path) for name, path in self.outputs.items() if isinstance(path, Path)]
        for (_, inner), (name, outer) in permutations(paths, 2):
            if inner.resolve().is_relative_to(outer.resolve()):
                raise UserError(
                    f"{inner} is the folder for the {name}, or inside it: choose separate paths for the two"
                )

    @property
    def outputs(self) -> dict[str, Path | str]:
        """What is written, and where."""
        named = {
            "overlay": self.out,
            "overlays": self.overlays,
            "labels": self.labels,
            "masks": self.masks,
            "areas": self.areas,
            "COCO": self.coco,
        }
        return {name: place for name, place in named.items() if place is not None}

    @property
    def models(self) -> list[Model]:
        """The model, and the one beside it."""
        return [model for model in (self.model, self.beside) if model is not None]

    @property
    def whole_overlay(self) -> Path | str | None:
        """`out`, if it is one video or picture of all inputs; that cannot be continued."""
        return None if is_folder(self.out) else self.out

    def segmenters(self) -> list[Segmenter]:
        """Set up the `models`; raises UserError for an unknown device."""
        how, alone = (self.device, self.optical_flow, self.averaging, self.runtime), self.beside is None
        others = [] if self.beside is None else [Segmenter(self.beside, *how)]
        return [Segmenter(self.model, *how, overlap=alone), *others]

    def continued_outputs(self) -> list[Output]:
        """Build all other outputs."""
        outputs: list[Output] = []
        beside = {"--beside": _identity(self.beside)}
        if isinstance(self.out, Path) and is_folder(self.out):
            outputs.append(Overlays(self.out, self.models, beside))
        if self.overlays is not None:
            outputs.append(Overlays(self.overlays, self.models, beside, True, self.rate, self.browser))
        if self.labels is not None:
            outputs.append(Labels(self.labels))
        if self.masks is not None:
            outputs.append(Masks(self.masks, self.model))
        if self.areas is not None:
            outputs.append(Areas(self.areas, self.model))
        if self.coco is not None:
            outputs.append(Coco(self.coco, self.model, self.min_area))
        return outputs

    def settings(self) -> dict[str, object]:
        """Describe all that the predictions depend on, by the names that the user knows."""
        return {
            "model, or another --size, --steady, --interval or --no-memory": _identity(self.model),
            "--start, --end or --every": repr(self.selection),
            "--flip or --scales": self.averaging.forms,
            "--optical-flow": self.optical_flow,
            "--runtime": self.runtime,
            "--rate": self.rate,
        }


@dataclass(frozen=True)
class Summary:
    """Statistics of a prediction: frame counts, timings, and notes for the user.

    Attributes:
        frames: how many were segmented.
        seconds: the time of the whole prediction; for live video, from the first frame on.
        network_seconds: the part of it that the first model's network took.
        device: the name of the device.
        notes: remarks for the user.
        runtime: the runtime that ran the first model's network on most frames.
        dropped: how many frames of live video were dropped; None for other video.
        finished: how many inputs an earlier run had finished.
        delay: for live video, the median seconds from the decoding of a frame until its overlay was written.
    """

    frames: int
    seconds: float
    network_seconds: float
    device: str
    notes: list[str]
    runtime: str = "torch"
    dropped: int | None = None
    delay: float | None = None
    finished: int = 0


def check_not_input(out: Path, video: object) -> None:
    """Raise a UserError if `video` is a path to the same file as `out`."""
    if isinstance(video, Path) and out.exists() and file_of(video).exists() and out.samefile(file_of(video)):
        raise UserError(f"{out} is the input video: choose another output file")


def check_recorded(video: Path | str, drop_frames: bool | None) -> None:
    """Raise a UserError if frames of a file or a folder are to be dropped."""
    if drop_frames:
        raise UserError(
            f"only frames of live video can be dropped, and {video} is a file or folder: leave out --drop-frames"
        )


def _identity(model: Model | None) -> str | None:
    """Hash what a model's results depend on, wherever it is stored."""
    if model is None:
        return None
    frame, memory = model.network.frame, model.network.memory
    weights = sha256(frame.file) if isinstance(frame, OnnxFrameModel) else module_hash(model.network)
    facts = [weights, model.description.get("model"), model.size, model.classes, model.colors.tolist(), model.steady]
    return hashlib.sha256(json.dumps([facts, memory and memory.interval], default=str).encode()).hexdigest()[:16]
