"""Storage of optical flow: one archive per video, read pair by pair, at about a sixteenth of the size of float32.

An archive is a zip file. Its member `optical_flow.json` describes what it belongs to; the member `pairs/<i>_<j>` is the
optical flow i→j. Each member has a checksum, and the file's comment is a hash of their names and checksums, so that a
damaged archive gives an error and never wrong optical flow.

Components are rounded to 1/32 px (an error of at most 1/64 px) and stored as int16. Each is replaced by its difference
from the plane through its left, upper and upper-left neighbors modulo 2^16, which takes two subtractions and is undone
by two cumulative sums. Then the signs are moved to the lowest bit, and low bytes, high bytes and validity (one bit per
pixel) are compressed by deflate.

Networks often take large frames at half resolution or less. If height and width are even, the archives of such frames
therefore hold every pair a second time, at half the size (`halves/<i>_<j>`), which is read in a quarter of the time.
"""

import hashlib
import json
import os
import zipfile
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, final

import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, MEMBER_DATE, atomic_path

if TYPE_CHECKING:
    from crossfade.media.optical_flow.field import OpticalFlow

HEADER, FORMAT = "optical_flow.json", "crossfade optical flow 1"
EARLIER_HEADER, EARLIER_FORMAT = "motion.json", "crossfade motion 1"
"""The names that earlier releases used for the same format; such archives are still read."""
STEPS_PER_PIXEL = 32
"""Optical flow is stored in steps of 1/32 px."""
MAX_FLOW_PIXELS = (2**15 - 1) / STEPS_PER_PIXEL
"""The largest component of optical flow that can be stored, in pixels (about 1024)."""
MIN_PIXELS_TO_HALVE = 512 * 512
"""The frame size, in pixels, from which optical flow is also stored at half resolution."""
MAX_UPSCALING = 9 / 8
"""The largest upscaling that is accepted in order to read optical flow or frames at a reduced size. A JPEG that is
decoded at half size and enlarged by a fifteenth has a PSNR of 39 dB against one that is decoded at full size."""
DEFLATE_LEVEL = 3
"""Compression level: three times as fast as level 6, with files that are a seventh larger."""


class VideoLike(Protocol):
    """The properties of a video that are checked to tell whether an optical flow archive was made for it."""

    @property
    def name(self) -> str:
        """The video's name, unique within its split."""

    @property
    def size(self) -> tuple[int, int]:
        """The size (H, W) of the video's frames."""

    @property
    def frames(self) -> tuple[Any, ...]:
        """The video's frames, in order."""


def pack(flow: NDArray[np.float32], valid: NDArray[np.bool_]) -> bytes:
    """Encode optical flow and its validity mask as bytes for an archive, before compression.

    Args:
        flow: (2, H, W) pixels, within ±`MAX_FLOW_PIXELS`.
        valid: (H, W).
    """
    code = np.rint(flow * STEPS_PER_PIXEL).astype(np.int16)
    across = code.copy()
    across[:, :, 1:] -= code[:, :, :-1]
    residual = across.copy()
    residual[:, 1:] -= across[:, :-1]
    folded = ((residual << 1) ^ (residual >> 15)).view(np.uint16)
    low, high = folded.astype(np.uint8), (folded >> 8).astype(np.uint8)
    return low.tobytes() + high.tobytes() + np.packbits(valid).tobytes()


def unpack(payload: bytes, size: tuple[int, int]) -> tuple[NDArray[np.float32], NDArray[np.bool_]]:
    """Decode the bytes of an archive member into optical flow (2, H, W) and its validity mask, for `size` (H, W).

    Raises a ValueError if the number of bytes does not fit that size.
    """
    pixels = size[0] * size[1]
    if len(payload) != 4 * pixels + (pixels + 7) // 8:
        raise ValueError(f"{len(payload)} bytes do not hold optical flow of {size[0]}x{size[1]}")
    raw = np.frombuffer(payload, np.uint8)
    folded = raw[: 2 * pixels].astype(np.uint16) | raw[2 * pixels : 4 * pixels].astype(np.uint16) << 8
    residual = ((folded >> 1) ^ (0 - (folded & 1))).view(np.int16).reshape(2, *size)
    for row in range(1, size[0]):  # modulo 2^16, as in `pack`; twenty times as fast as cumsum along this axis
        residual[:, row] += residual[:, row - 1]
    code = residual.cumsum(axis=2, dtype=np.int16)
    valid = np.unpackbits(raw[4 * pixels :], count=pixels).reshape(size).astype(bool)
    return code * np.float32(1 / STEPS_PER_PIXEL), valid


@final
class OpticalFlowWriter:
    """Writes the archive of one video; a context manager. The file is written completely, or not at all after an error.

    Args:
        path: the archive.
        size: (H, W) of the video's frames.
        video: the video's name, and `frames` how many it has, so that an archive of another video is recognized.
        origin: JSON that describes how the optical flow was made (estimator, parameters).
        content: the hash of the video's frames, so that an archive of another data set is recognized.
        reduced: (H, W) of the optical flow, if it was estimated on smaller frames. It then has no half-size copies.
    """

    def __init__(
        self,
        path: Path,
        size: tuple[int, int],
        video: str | None = None,
        frames: int | None = None,
        origin: dict[str, Any] | None = None,
        content: str | None = None,
        reduced: tuple[int, int] | None = None,
    ) -> None:
        self.path, self.size, self.frames = path, (int(size[0]), int(size[1])), frames
        self._header = {
            "format": FORMAT, "size": list(self.size), "video": video, "frames": frames, "content": content,
            "origin": origin,
        }  # fmt: skip
        self._may_halve = reduced is None
        if reduced is not None:
            self._header |= {"size": list(reduced), "frame_size": list(self.size)}
            self.size = reduced
        self._pairs: set[tuple[int, int]] = set()
        self._stack = ExitStack()
        self._zip: zipfile.ZipFile | None = None

    def __enter__(self) -> "OpticalFlowWriter":
        temporary = self._stack.enter_context(atomic_path(self.path))
        self._zip = self._stack.enter_context(zipfile.ZipFile(temporary, "w"))
        self._write(HEADER, json.dumps(self._header, sort_keys=True).encode())
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._zip is not None:
            self._zip.comment = _digest(self._zip)
        self._stack.__exit__(kind, error, trace)
        self._zip = None

    def add(self, i: int, j: int, flow: NDArray[np.float32], valid: NDArray[np.bool_]) -> None:
        """Add the optical flow i→j, (2, H, W) float32 pixels on frame i's grid, and where it is valid, (H, W) bool.

        Where it is not valid, it is clipped to ±`MAX_FLOW_PIXELS`; valid optical flow that is larger is a UserError.
        """
        if flow.shape != (2, *self.size) or valid.shape != self.size:
            raise ValueError(
                f"optical flow {flow.shape} and validity {valid.shape} are not of the video's size {self.size}"
            )
        if (i, j) in self._pairs or min(i, j) < 0 or max(i, j) >= (self.frames or np.inf):
            raise ValueError(f"optical flow {i}→{j} was added before, or is not of this video of {self.frames} frames")
        fits = (np.abs(flow) <= MAX_FLOW_PIXELS) | ~valid  # False for NaN
        if not fits.all():
            raise UserError(
                f"the optical flow from frame {i} to frame {j} for {self.path} reaches "
                f"{np.abs(flow[:, valid]).max():.0f} px, but at most {MAX_FLOW_PIXELS:.0f} px can be stored: use "
                "smaller frames or a shorter span"
            )
        flow = np.clip(np.nan_to_num(flow, nan=0.0), -MAX_FLOW_PIXELS, MAX_FLOW_PIXELS)
        self._write(f"pairs/{i}_{j}", pack(flow, valid))
        self._pairs.add((i, j))
        height, width = self.size
        if self._may_halve and height * width >= MIN_PIXELS_TO_HALVE and height % 2 == width % 2 == 0:
            half = _as_tensors(flow, valid).resized((height // 2, width // 2))
            self._write(f"halves/{i}_{j}", pack(half.flow[0].numpy(), half.valid[0, 0].numpy()))

    def _write(self, name: str, content: bytes) -> None:
        if self._zip is None:
            raise ValueError("the optical flow writer is not open: use it as `with OpticalFlowWriter(...) as writer`")
        member = zipfile.ZipInfo(name, MEMBER_DATE)
        self._zip.writestr(member, content, zipfile.ZIP_DEFLATED, DEFLATE_LEVEL)


@final
class OpticalFlowArchive:
    """Reads the archive of one video; cheap to open, can be pickled and used after a fork; a context manager.

    It raises a UserError if the file is missing or damaged.
    """

    def __init__(self, path: Path) -> None:
        self.path = Path(path)
        self._zip: zipfile.ZipFile | None = None
        self._owner = self._first = 0
        try:
            archive = self._open()
            if archive.comment not in (b"", _digest(archive)):  # older archives have none
                raise ValueError("its list of members does not match its checksum")
            names = archive.namelist()
            header = json.loads(archive.read(EARLIER_HEADER if EARLIER_HEADER in names else HEADER))
            if header["format"] not in (FORMAT, EARLIER_FORMAT):
                raise ValueError(f"unknown format {header['format']!r}")
            self.size: tuple[int, int] = (int(header["size"][0]), int(header["size"][1]))
            self.frame_size = tuple(header.get("frame_size", self.size))
            self.video: str | None = header["video"]
            self.frames: int | None = header["frames"]
            self.content: str | None = header.get("content")
            self.origin: dict[str, Any] | None = header["origin"]
            self.pairs: frozenset[tuple[int, int]] = frozenset(map(_parse_pair, names)) - {(-1, -1)}
            self._halved = any(name.startswith("halves/") for name in names)
        except (TypeError, *DAMAGED_ZIP) as error:
            self.close()
            raise self._damaged_error(error) from error

    def keep(self, first: int, count: int) -> None:
        """Offer only the pairs among `count` frames from `first` on, which becomes frame 0."""
        moved = ((i - first, j - first) for i, j in self.pairs)
        self.pairs = frozenset(pair for pair in moved if min(pair) >= 0 and max(pair) < count)
        self._first += first

    def read(self, i: int, j: int, half: bool = False) -> tuple[NDArray[np.float32], NDArray[np.bool_]]:
        """Read the optical flow i→j, (2, H, W) float32 pixels on frame i's grid, and where it is valid, (H, W) bool.

        With `half`, it is read at half the size of the frames; the archive must store such half-size copies. Raises a
        UserError if the archive is damaged or does not contain the pair.
        """
        if (i, j) not in self.pairs:
            raise UserError(
                f"{self.path} has no optical flow from frame {i} to frame {j}: run the optical flow stage with "
                "that span"
            )
        folder, size = ("halves", (self.size[0] // 2, self.size[1] // 2)) if half else ("pairs", self.size)
        try:
            return unpack(self._open().read(f"{folder}/{self._first + i}_{self._first + j}"), size)
        except DAMAGED_ZIP as error:
            raise self._damaged_error(error) from error

    def read_tensors(self, i: int, j: int, size: tuple[int, int] | None = None) -> "OpticalFlow":
        """Read the optical flow i→j as a batch of one, resized to `size` (H, W) if it is given; errors as in `read`."""
        size = size or self.size
        half = self._halved and all(
            2 * wanted <= MAX_UPSCALING * own for wanted, own in zip(size, self.size, strict=True)
        )
        return _as_tensors(*self.read(i, j, half)).resized(size)

    def close(self) -> None:
        """Close the file; reading opens it again."""
        if self._zip is not None and self._owner == os.getpid():
            self._zip.close()
        self._zip = None

    def __enter__(self) -> "OpticalFlowArchive":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_zip": None}

    def _open(self) -> zipfile.ZipFile:
        """Return the zip file, reopened after a fork so that processes do not share a file position."""
        if self._zip is None or self._owner != os.getpid():
            try:
                self._zip = zipfile.ZipFile(self.path)
            except FileNotFoundError as error:
                raise UserError(
                    f"the optical flow archive {self.path} is missing: run the optical flow stage"
                ) from error
            self._owner = os.getpid()
        return self._zip

    def _damaged_error(self, error: Exception) -> UserError:
        return UserError(
            f"the optical flow archive {self.path} is truncated or damaged ({error}): "
            "delete it and run the optical flow stage again"
        )


def check_fits(archive: OpticalFlowArchive, video: VideoLike) -> None:
    """Raise a UserError if an archive was made for a video of another name, number of frames, size or content."""
    own = {"video": archive.video, "frames": archive.frames, "size": archive.frame_size}
    expected = {"video": video.name, "frames": len(video.frames), "size": tuple(video.size)}
    content: str | None = getattr(video, "content", None)  # videos of a saved manifest have it
    if archive.content is not None and content is not None:
        own["content"], expected["content"] = archive.content[:12], content[:12]
    for key, value in own.items():
        if value is not None and value != expected[key]:
            raise UserError(
                f"the optical flow archive {archive.path} does not fit video {video.name} (its {key} is "
                f"{value}, the video's is {expected[key]}): run the optical flow stage again"
            )


def _digest(archive: zipfile.ZipFile) -> bytes:
    """Hash the names, checksums and sizes of all members."""
    known = sorted((member.filename, member.CRC, member.file_size) for member in archive.infolist())
    return hashlib.sha256(json.dumps(known).encode()).hexdigest().encode()


def _parse_pair(member: str) -> tuple[int, int]:
    """Parse the frame pair (i, j) from a member's name; (-1, -1) for other members."""
    folder, _, name = member.partition("/")
    if folder != "pairs":
        return -1, -1
    i, j = name.split("_")
    return int(i), int(j)


def _as_tensors(flow: NDArray[np.float32], valid: NDArray[np.bool_]) -> "OpticalFlow":
    """Convert arrays to a batch of one. torch is imported late, so that rendering processes start faster."""
    import torch

    from crossfade.media.optical_flow.field import OpticalFlow

    return OpticalFlow(torch.from_numpy(flow)[None], torch.from_numpy(valid)[None, None])
