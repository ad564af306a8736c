"""Imports precomputed optical flow: finds its files by name, checks them, and resizes the flow to the frames.

The names are built from the numbers in a frame's name, never by replacing text in it: in aachen_000019_000019, sequence
and frame have the same number, and replacing both gives the file of another sequence (as happens in TPS).
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.core.spacing import evenly_spaced
from crossfade.data.manifest import Manifest, Video
from crossfade.media.optical_flow.archive import OpticalFlowWriter
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.formats import READERS
from crossfade.media.optical_flow.sanity import find_misalignment
from crossfade.media.optical_flow.warp import forward_backward_validity, inside_frame

_FRAME = re.compile(r"(?P<sequence>.*?)_?(?P<number>\d+)(?P<kind>_leftImg8bit)?$")
INT16X10_PATTERNS = {
    "Cityscapes": "{sequence}_{t:06d}_{s:06d}_int16_x10.npy",
    "VIPER": "{sequence}_{t:05d}{s:05d}_int16_x10.npy",
    "SYNTHIA": "{t:06d}_int16_x10.npy",
}
"""File name patterns of the int16x10 flow of TPS and STCL, by data set; all files are in one folder."""
FRAME_NAME_PATTERNS = {"kitti": ("{folder}/{stem}.png", "{stem}.png"), "flo": ("{folder}/{stem}.flo", "{stem}.flo")}
"""File name patterns of the other formats: the name of the flow's first frame, with or without its folder."""


@dataclass(frozen=True)
class FrameName:
    """The parts of a frame's file name, and its innermost folder.

    `stem` is the name without its suffix, `sequence` the part before the number ("aachen_000019", "001", ""), and
    `family` the naming scheme, a key of `INT16X10_PATTERNS`.
    """

    folder: str
    stem: str
    sequence: str
    number: int
    family: str

    @staticmethod
    def parse(ref: str) -> "FrameName":
        """Split the name of a frame; UserError if it does not end in a number."""
        path = PurePosixPath(ref.replace("!", "/"))
        match = _FRAME.fullmatch(path.stem)
        if match is None:
            raise UserError(
                f"the frame {ref} does not end in a number, by which published optical flow is found: rename it"
            )
        family = "Cityscapes" if match["kind"] else "VIPER" if match["sequence"] else "SYNTHIA"
        return FrameName(path.parent.name, path.stem, match["sequence"], int(match["number"]), family)


def templates(config: OpticalFlowConfig, family: str) -> tuple[str, ...]:
    """Return the file name patterns of precomputed optical flow, the preferred one first.

    `family` is the naming scheme of the frames, a key of `INT16X10_PATTERNS`.
    """
    if config.names is not None:
        return (config.names,)
    return (INT16X10_PATTERNS[family],) if config.kind == "int16x10" else FRAME_NAME_PATTERNS[str(config.kind)]


def candidates(config: OpticalFlowConfig, i: str, j: str, backward: bool) -> list[Path]:
    """List the possible paths of the optical flow from frame `i` to frame `j`, the preferred one first.

    The list is empty if no folder is configured for this direction. Raises a UserError if there are several spans but
    the file names do not contain the second frame, or if `names` is not a valid pattern.
    """
    first, second = FrameName.parse(i), FrameName.parse(j)
    patterns = templates(config, first.family)
    both = all(re.search(r"\{s[:}]", pattern) for pattern in patterns)  # otherwise only the first frame is named
    if len(config.spans) > 1 and not both:
        raise UserError(
            f"files named {patterns[0]} do not name the frame that optical flow leads to and "
            f"can therefore have one span only: set spans: [{min(config.spans)}], or 'names' to a pattern with {{s}}"
        )
    folders = config.root if backward or (both and config.ahead is None) else config.ahead
    if folders is None:
        return []
    known = {"folder": first.folder, "stem": first.stem, "sequence": first.sequence}
    try:
        names = [pattern.format(**known, t=first.number, s=second.number) for pattern in patterns]
    except (KeyError, IndexError, ValueError, AttributeError, TypeError) as error:
        raise UserError(
            f"the optical flow's 'names' {config.names!r} is not a valid pattern ({error}): it may contain "
            "{folder}, {stem}, {sequence}, {t} and {s}, with digits as in {t:06d}"
        ) from error
    return [expanded(folder) / name for folder in folders for name in names]


def find(config: OpticalFlowConfig, i: str, j: str, backward: bool) -> Path | None:
    """Return the path of the optical flow file from frame `i` to frame `j`, or None if no such file exists."""
    return next((path for path in candidates(config, i, j, backward) if path.is_file()), None)


ASPECT_RATIO_TOLERANCE = 0.02
"""Files and frames have the same shape if their aspect ratios differ by at most this share; sizes are rounded."""
DIRECTION_CHECK_PAIRS = 6
"""Number of pairs, evenly spaced over all, whose frames are used to check the direction of the optical flow."""


@dataclass(frozen=True)
class Published:
    """The precomputed optical flow files of one video."""

    manifest: Manifest
    video: Video
    config: OpticalFlowConfig

    def frames(self, i: int, j: int) -> tuple[str, str]:
        """Return the file references of the images of frames `i` and `j`."""
        return self.video.frames[i].image, self.video.frames[j].image

    def path(self, i: int, j: int) -> Path | None:
        """Return the file of the optical flow from frame i to frame j, or None if there is none."""
        return find(self.config, *self.frames(i, j), backward=j < i)

    def read(self, i: int, j: int) -> OpticalFlow | None:
        """Read the optical flow i→j on the frames' grid; None if there is no file. Errors as in `read_published`."""
        path = self.path(i, j)
        if path is None:
            return None
        return read_published(path, str(self.config.kind), self.video.size, self.manifest.reading.crop_bottom)

    def copy(self, pairs: Sequence[tuple[int, int]], writer: OpticalFlowWriter) -> None:
        """Copy the optical flow of pairs (later, earlier) to an archive; errors as in `read_published`.

        If there is optical flow in the other direction too, each direction is checked against the other.
        """
        tolerance = (self.config.relative_tolerance, self.config.absolute_tolerance)
        for i, j in pairs:
            back, ahead = self.read(i, j), self.read(j, i)
            if back is None:
                raise UserError(
                    f"the file of the optical flow from {' to '.join(self.frames(i, j))} was removed: restore it"
                )
            for (a, b), own, other in (((i, j), back, ahead), ((j, i), ahead, back)):
                if own is None:
                    continue
                valid = own.valid & inside_frame(own.flow)
                if other is not None:
                    valid &= forward_backward_validity(own.flow, other.flow, *tolerance)
                writer.add(a, b, own.flow[0].numpy(), valid[0, 0].numpy())


def check_published(videos: Sequence[tuple[Published, Sequence[tuple[int, int]]]]) -> None:
    """Check that each pair (later frame, earlier frame) of each video has its own precomputed optical flow file.

    A UserError is raised if a file is missing, is shared by two pairs, or has flow in the wrong direction.
    """
    missing: list[tuple[Published, int, int]] = []
    found: dict[Path, tuple[Published, int, int]] = {}
    for video, pairs in videos:
        for i, j in pairs:
            path = video.path(i, j)
            if path is None:
                missing.append((video, i, j))
                continue
            first, k, m = found.setdefault(path, (video, i, j))
            if first.frames(k, m) != video.frames(i, j):
                raise UserError(
                    f"{path} would be the optical flow of both {first.frames(k, m)[0]} and {video.frames(i, j)[0]}: "
                    "set 'names' to a pattern that distinguishes them, with {folder} or {sequence}"
                )
    if missing:
        video, i, j = missing[0]
        places = candidates(video.config, *video.frames(i, j), backward=True)
        raise UserError(
            f"{len(missing)} of {len(missing) + len(found)} optical flow files are missing, first "
            f"{' or '.join(map(str, places))} (from {' to '.join(video.frames(i, j))}): extract them there, correct "
            f"'root', 'names' or 'spans' ({list(video.config.spans)}), or use the estimator 'dis', which needs no files"
        )
    _check_direction(list(found.values()))


def _check_direction(files: Sequence[tuple[Published, int, int]]) -> None:
    """Raise a UserError if a variant such as the reversed flow aligns most of the sampled frame pairs better."""
    checked = [files[k] for k in evenly_spaced(len(files), DIRECTION_CHECK_PAIRS)]
    found = []
    for video, i, j in checked:
        optical_flow = video.read(i, j)
        now, before = (video.manifest.image(ref) for ref in video.frames(i, j))
        found.append(None if optical_flow is None else find_misalignment(now, before, optical_flow))
    for name in {name for name in found if name is not None}:
        if 2 * found.count(name) > len(found):
            video, i, j = checked[found.index(name)]
            roots = ", ".join(map(str, video.config.root or ()))
            raise UserError(
                f"in {found.count(name)} of {len(found)} pairs the optical flow in {roots} does not warp the earlier "
                f"frame onto the later one; {name} would fit better (first {video.path(i, j)}): are folder, kind and "
                "span right? Optical flow from earlier to later frames belongs in 'ahead'"
            )


def read_published(path: Path, kind: str, size: tuple[int, int], cut: int) -> OpticalFlow:
    """Read an optical flow file of the format `kind`, resized to `size` (H, W), as a batch of one in pixel units.

    `cut` rows were cut off at the bottom of the frames, and are cut off here if the file has them. Raises a UserError
    if it is damaged, has the wrong format, or differs in shape from the frames.
    """
    flow, valid = READERS[kind](path)
    height, width = valid.shape
    for rows in (size[0], size[0] + cut):
        if abs(height * size[1] / (width * rows) - 1) <= ASPECT_RATIO_TOLERANCE:
            whole = _resize_valid_flow(flow, valid, (rows, size[1]))
            return OpticalFlow(whole.flow[..., : size[0], :].contiguous(), whole.valid[..., : size[0], :].contiguous())
    raise UserError(
        f"{path} contains optical flow of {width}x{height}, which is not the shape of the {size[1]}x{size[0]} frames: "
        "does it belong to this data set?"
    )


def _resize_valid_flow(flow: NDArray[np.float32], valid: NDArray[np.bool_], size: tuple[int, int]) -> OpticalFlow:
    """Resize flow like `OpticalFlow.resized`, but keep invalid values (-512 px in some formats) out of valid ones."""
    known = torch.from_numpy(valid)[None, None]
    optical_flow = OpticalFlow(torch.from_numpy(flow)[None] * known, known)
    if optical_flow.size == size:
        return optical_flow
    weight = F.interpolate(known.float(), size, mode="bilinear", align_corners=False)
    resized = optical_flow.resized(size)
    return OpticalFlow(resized.flow / weight.clamp(min=1e-6), resized.valid)
