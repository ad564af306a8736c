"""A damaged file gives what it gave before, or one sentence: never another result, and never a traceback."""

import random
from pathlib import Path

import pytest
from crash.operations import OPERATIONS

from crossfade.core.errors import message_for
from crossfade.core.files import read_json, write_json
from crossfade.data.manifest import Manifest
from crossfade.media.optical_flow.archive import OpticalFlowArchive
from crossfade.models.checkpoint_io import load_model
from crossfade.training.checkpoint import Checkpoints

pytestmark = pytest.mark.slow

BYTES = 100
"""Places in a file at which a bit is flipped."""


def read_checkpoint(folder):
    step, state = Checkpoints(folder, {"seed": 0}).newest()
    return step, state["network"]["w"].tolist()


def read_model(folder):
    model = load_model(folder / "model")
    return model.size, model.classes, model.colors.tolist(), model.description, str(model.network.state_dict())


def read_optical_flow(folder):
    with OpticalFlowArchive(folder / "0.flow") as archive:
        pairs = {pair: [array.tolist() for array in archive.read(*pair)] for pair in archive.pairs}
        return archive.size, archive.video, archive.frames, archive.content, archive.origin, pairs


def read_data_set(folder):
    OPERATIONS["data_set"][1](folder)  # compares the hashes of all files, as the index of a pair does
    manifest = Manifest.load(folder / "set")
    return manifest.data_set, manifest.labels, manifest.videos, dict(manifest.files)


def write_record(folder, version):
    write_json(folder / "run.json", {"seed": version, "data": {"source": {"sha256": "00ff"}}}, checked=True)


FILES = {
    "checkpoint": ("step-*.ckpt", OPERATIONS["checkpoint"][0], read_checkpoint),
    "weights": ("model/model.safetensors", OPERATIONS["model"][0], read_model),
    "description": ("model/model.json", OPERATIONS["model"][0], read_model),
    "optical flow": ("0.flow", OPERATIONS["optical_flow"][0], read_optical_flow),
    "frames": ("set/train/0000.zip", OPERATIONS["data_set"][0], read_data_set),
    "manifest": ("set/manifest.parquet", OPERATIONS["data_set"][0], read_data_set),
    "hashes": ("set/files.parquet", OPERATIONS["data_set"][0], read_data_set),
    "record": ("run.json", write_record, lambda folder: read_json(folder / "run.json")),
}
"""Name → the file that is damaged, what writes it, and what reads everything in it."""


def damages(content: bytes, seed: str) -> dict[str, bytes]:
    """The content cut off, with flipped bits, with zeros, and with further bytes."""
    chance, size = random.Random(seed), len(content)
    found = {f"cut at {k} tenths": content[: size * k // 10] for k in range(10)}
    for place in (chance.randrange(size) for _ in range(BYTES)):
        bit = chance.randrange(8)
        found[f"bit {bit} of byte {place}"] = (
            content[:place] + bytes([content[place] ^ 1 << bit]) + content[place + 1 :]
        )
    for place in (chance.randrange(size) for _ in range(8)):
        found[f"zeros from byte {place}"] = (content[:place] + bytes(16) + content[place + 16 :])[:size]
    return found | {"zeros": bytes(size), "longer": content + b"x" * 100, "later": b"x" + content, "twice": 2 * content}


@pytest.mark.parametrize("name", FILES)
def test_a_damaged_file(tmp_path, name, points):
    pattern, write, read = FILES[name]
    write(tmp_path, 1)
    (path,) = tmp_path.glob(pattern)
    whole, expected = path.read_bytes(), read(tmp_path)
    for what, content in points([*damages(whole, name).items()]):
        path.unlink()  # a new file: the old one may still be open, as archives are
        Path(path).write_bytes(content)
        try:
            found = read(tmp_path)
        except Exception as error:
            if message_for(error) is None:
                raise AssertionError(f"{what} ends in a traceback") from error
        else:
            assert found == expected, what
