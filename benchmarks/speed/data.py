"""Data: extraction from archives, manifests of 150,000 frames, and reading compared with bare decoding.

Seconds of reading are those of one core (`process_time`), so that a busy machine does not blur them.
"""

import io
import tempfile
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr
from dataclasses import replace
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import psutil

from crossfade.data.clip import Clip
from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Frame, Manifest, Video, optical_flow_file
from crossfade.data.sampler import StepSampler, collate
from crossfade.data.shards import write_shards
from crossfade.datasets.acquire.archive import open_archive
from crossfade.datasets.acquire.extract import extract_members
from crossfade.datasets.acquire.select import select_members
from crossfade.datasets.cityscapes import CITYSCAPES, CityscapesConfig
from crossfade.media.optical_flow.archive import OpticalFlowWriter

SNIPPETS, FRAMES = 60, 30
SIZE, SMALL = (1024, 2048), (512, 1024)
MANY = 150_000


def cpu(work: Callable[[], Any], times: int = 3) -> float:
    """Minimum seconds of processor time over a few calls."""
    spent = []
    for _ in range(times):
        start = time.process_time()
        work()
        spent.append(time.process_time() - start)
    return min(spent)


def picture(size: tuple[int, int], seed: int = 0) -> np.ndarray:
    """A random image that compresses like a photograph: 2 bytes per pixel as PNG."""
    rng = np.random.default_rng(seed)
    octaves = [cv2.resize(rng.random((size[0] // s, size[1] // s, 3), np.float32), size[::-1]) for s in (64, 16, 4, 2)]
    return (np.mean(octaves, axis=0) * 255).astype(np.uint8)


def archive_rows() -> Iterator[dict[str, Any]]:
    """Archives named like the Cityscapes sequences: extraction of the needed members against the whole."""
    config = CityscapesConfig(root=Path())
    with tempfile.TemporaryDirectory() as name, redirect_stderr(io.StringIO()):
        folder = Path(name)
        one = np.random.default_rng(0).bytes(200_000)
        with zipfile.ZipFile(folder / "sequence.zip", "w") as archive:
            for k in range(SNIPPETS * FRAMES):
                stem = f"aachen_{k // FRAMES:06d}_{k % FRAMES:06d}"
                archive.writestr(f"leftImg8bit_sequence/train/aachen/{stem}_leftImg8bit.png", one)
        with zipfile.ZipFile(folder / "fine.zip", "w") as archive:
            for k in range(SNIPPETS):
                archive.writestr(f"gtFine/train/aachen/aachen_{k:06d}_000019_gtFine_labelIds.png", b"label")

        def unpack() -> None:
            with zipfile.ZipFile(folder / "sequence.zip") as archive:
                archive.extractall(folder / "all")

        def get() -> None:
            found = [open_archive(folder / file) for file in ("sequence.zip", "fine.zip")]
            selected = select_members(CITYSCAPES.selection, config, found, folder / "raw")
            extract_members(found, selected, folder / "raw", 2)

        start = time.perf_counter()
        get()
        first = time.perf_counter() - start
        start = time.perf_counter()
        get()
        again = time.perf_counter() - start
        start = time.perf_counter()
        unpack()
        whole = time.perf_counter() - start
        written = sum(path.stat().st_size for path in (folder / "raw").rglob("*.png"))
        total = sum(path.stat().st_size for path in (folder / "all").rglob("*.png"))
    what = f"archive: {SNIPPETS} snippets of {FRAMES}, before: 2"
    yield {"what": f"{what}, bytes", "value": written / 1e6, "unit": "MB", "against": "all", "ratio": total / written}
    yield {"what": what, "value": first, "unit": "s", "against": "unpacking it all", "ratio": whole / first}
    yield {"what": f"{what}, again", "value": again, "unit": "s", "against": "the first time", "ratio": first / again}


def manifest_rows() -> Iterator[dict[str, Any]]:
    """Saving and opening a manifest of 150,000 labeled frames."""
    videos, files = [], {}
    for v in range(MANY // FRAMES):
        stem = f"train/aachen/aachen_{v:06d}"
        frames = tuple(Frame(f"i/{stem}_{k:06d}.png", f"g/{stem}_{k:06d}.png", k / 17) for k in range(FRAMES))
        videos.append(Video(f"aachen_{v:06d}", "train", SIZE, frames))
        for k, frame in enumerate(frames):
            for ref in (frame.image, str(frame.label)):
                files[ref] = {"size": 2_160_000 + k, "sha256": f"{v * FRAMES + k:064x}"}
    with tempfile.TemporaryDirectory() as name:
        manifest = Manifest("large", "cityscapes_ids", Path(name), tuple(videos), files=files)
        save = cpu(lambda: manifest.save(Path(name)), 1)
        size = sum(path.stat().st_size for path in Path(name).iterdir())
        load = cpu(lambda: Manifest.load(Path(name)))
        everything = cpu(lambda: len(Manifest.load(Path(name)).files or {}))
    yield {"what": "manifest of 150,000 frames: save", "value": save, "unit": "s"}
    yield {"what": "manifest of 150,000 frames: open", "value": load, "unit": "s"}
    yield {"what": "manifest of 150,000 frames: open with 300,000 hashes", "value": everything, "unit": "s"}
    yield {"what": "manifest of 150,000 frames: on disk", "value": size / 1e6, "unit": "MB"}


def first_batch_rows() -> Iterator[dict[str, Any]]:
    """Seconds until the first batch of a data set of 150,000 frames, and the memory that further ones take."""
    size = (360, 480)
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        cv2.imwrite(str(root / "i.png"), picture(size))
        cv2.imwrite(str(root / "l.png"), np.zeros(size, np.uint8))
        frames = tuple(Frame("i.png", "l.png", k / 17) for k in range(FRAMES))
        videos = tuple(Video(f"{v:06d}", "train", size, frames) for v in range(MANY // FRAMES))
        Manifest("large", "cityscapes19", root, videos, files={}).save(root)
        with OpticalFlowWriter(root / "flow", size, frames=FRAMES) as writer:
            for k in range(1, FRAMES):
                writer.add(k, k - 1, np.zeros((2, *size), np.float32), np.ones(size, bool))
        (root / "train").mkdir()
        for video in videos:
            optical_flow_file(root, video).hardlink_to(root / "flow")

        def first() -> Iterator[Clip]:
            domain = Domain(Manifest.load(root), root, load_label_space("camvid11"), (192, 256), ("train",))
            dataset = ClipDataset(domain, (-1, 0), ((1, 0),), labels=True)
            clips = (collate([dataset[k] for k in each]) for each in StepSampler(len(dataset), 4, seed=0))
            next(clips)
            return clips

        start = time.perf_counter()
        clips = first()
        spent, memory = time.perf_counter() - start, []
        for _ in range(2):
            for _ in range(200):
                next(clips)
            memory.append(psutil.Process().memory_info().rss / 2**20)
    yield {"what": "150,000 frames with labels and optical flow: first batch", "value": spent, "unit": "s"}
    yield {"what": "150,000 frames: memory that grows over 200 batches", "value": memory[1] - memory[0], "unit": "MiB"}


def reading_rows() -> Iterator[dict[str, Any]]:
    """Clips of two frames on one core, against only decoding the same files and inflating the whole optical flow."""
    cv2.setNumThreads(1)
    for ending, size, small in (("png", SIZE, SMALL), ("jpg", (1080, 1920), SMALL), ("jpg", (1080, 1920), (512, 960))):
        with tempfile.TemporaryDirectory() as name:
            domain = _domain(Path(name), ending, size, small)
            root = Path(name)
            files = [(root / f"{k}.{ending}", cv2.IMREAD_COLOR) for k in (0, 1)]
            named = [(root / f"{k}_label.png", cv2.IMREAD_UNCHANGED) for k in (0, 1)]
            for what, labels, pairs in (
                ("two frames", False, ()),
                ("with labels", True, ()),
                ("with labels, optical flow", True, ((1, 0),)),
            ):
                dataset = ClipDataset(domain, (-1, 0), pairs, labels)

                def decode(read: Any = files + named * labels, pairs: Any = pairs, root: Path = root) -> None:
                    for file, mode in read:
                        cv2.imread(str(file), mode)
                    if pairs:
                        with zipfile.ZipFile(root / "train/v.optical_flow") as archive:
                            archive.read("pairs/1_0")

                bare, own = cpu(decode, 10), cpu(lambda dataset=dataset: dataset[0], 10)
                yield {
                    "what": f"{ending} {size[1]}x{size[0]} to {small[1]}x{small[0]}: {what}",
                    "value": 2 / own,
                    "unit": "frames/s",
                    "against": "decoding, inflating alone",
                    "ratio": bare / own,
                }


def shard_rows() -> Iterator[dict[str, Any]]:
    """The same clips from shards, against the data set."""
    cv2.setNumThreads(1)
    for ending, size in (("png", SIZE), ("jpg", (1080, 1920))):
        with tempfile.TemporaryDirectory() as name:
            domain = _domain(Path(name), ending, size, SMALL)
            list(write_shards(domain, Path(name) / "shards"))
            sharded = replace(domain, shards=Path(name) / "shards")
            clips = [ClipDataset(side, (-1, 0), (), True) for side in (domain, sharded)]
            own, quick = (cpu(lambda data=data: data[0], 10) for data in clips)
        yield {
            "what": f"{ending} {size[1]}x{size[0]} to {SMALL[1]}x{SMALL[0]}: shards",
            "value": 2 / quick,
            "unit": "frames/s",
            "against": "the data set",
            "ratio": own / quick,
        }


def _domain(root: Path, ending: str, size: tuple[int, int], small: tuple[int, int]) -> Domain:
    ids = np.random.default_rng(0).integers(0, 19, (16, 32), np.uint8)
    frames = []
    for k in range(3):
        cv2.imwrite(str(root / f"{k}.{ending}"), picture(size, k))
        cv2.imwrite(str(root / f"{k}_label.png"), cv2.resize(ids, size[::-1], interpolation=cv2.INTER_NEAREST))
        frames.append(Frame(f"{k}.{ending}", f"{k}_label.png", k / 17))
    flow = cv2.GaussianBlur(np.random.default_rng(0).normal(0, 9, (*size, 2)).astype(np.float32), (0, 0), 15)
    with OpticalFlowWriter(root / "train/v.optical_flow", size, "v", 3) as writer:
        for k in (1, 2):
            writer.add(k, k - 1, np.ascontiguousarray(flow.transpose(2, 0, 1)), np.ones(size, bool))
    manifest = Manifest("d", "cityscapes19", root, (Video("v", "train", size, tuple(frames)),), files={})
    return Domain(manifest, root, load_label_space("camvid11"), small, ("train",))


def rows() -> list[dict[str, Any]]:
    """All rows of this module."""
    return [*archive_rows(), *manifest_rows(), *first_batch_rows(), *reading_rows(), *shard_rows()]
