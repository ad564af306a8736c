"""Manifests, label spaces, the reading of label images, and the checks of a data set."""

import os
import pickle
import shutil
import struct
import time
import zlib
from dataclasses import replace

import cv2
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from crossfade.core.errors import UserError
from crossfade.core.files import sha256
from crossfade.data import manifest_io
from crossfade.data.checks import (
    check_files,
    check_hashes,
    check_optical_flow,
    check_videos,
    count_classes,
)
from crossfade.data.label_space import label_space_names, load_label_space
from crossfade.data.manifest import Manifest, Reading
from crossfade.data.manifest_io import read_about
from crossfade.labels.classes.id_table import read_table
from crossfade.media.images import read_image, read_label, split_ref
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter, check_fits

CITYSCAPES_TO_CAMVID = [3, 4, 1, 1, 7, 2, 6, 6, 5, 5, 0, 9, 10, 8, 8, 8, 8, 10, 10]


def test_cityscapes_maps_into_camvid():
    table = load_label_space("camvid11").table("cityscapes19")
    assert table[:19].tolist() == CITYSCAPES_TO_CAMVID
    assert (table[19:] == 255).all()


@pytest.mark.parametrize("name", label_space_names())
def test_every_label_space_maps_its_own_ids_to_themselves(name):
    space = load_label_space(name)
    assert space.table(name)[: len(space.classes)].tolist() == list(range(len(space.classes)))
    assert len({tuple(c) for c in space.colors.tolist()}) == len(space.classes)


def test_unknown_space_and_table():
    with pytest.raises(UserError, match="did you mean 'camvid11'"):
        load_label_space("camvid_11")
    with pytest.raises(UserError, match="no mapping from the ids of 'synthia'"):
        load_label_space("viper15").table("synthia")


def test_manifest_round_trip(tiny):
    again = Manifest.load(tiny.root)
    assert again.videos == tiny.videos
    assert len(again.files) == 30
    with pytest.raises(UserError, match=r"no manifest\.parquet"):
        Manifest.load(tiny.root / "train")


def test_manifest_round_trip_without_labels_or_frames(tmp_path, tiny):
    """A video without frames, frames without labels, times with many digits, and a root outside the folder."""
    bare = tuple(replace(frame, label=None, time=frame.time + 1 / 3) for frame in tiny.videos[0].frames)
    videos = (replace(tiny.videos[0], frames=()), replace(tiny.videos[1], frames=bare))
    odd = replace(tiny, files=None, labels="none", videos=videos, ego_mask="val/c/0_label.png")
    odd = replace(odd, reading=Reading("red", 3, 7))
    odd.save(tmp_path / "odd")
    again = Manifest.load(tmp_path / "odd")
    assert again == replace(odd, root=tiny.root.resolve(), files=again.files)
    assert len(pickle.loads(pickle.dumps(again)).files) == 6


def test_hash_depends_on_the_content_and_not_on_its_place(tmp_path, tiny):
    replace(tiny, files=None).save(tmp_path / "a")
    shutil.copytree(tiny.root / "train", tmp_path / "elsewhere/train")
    shutil.copytree(tiny.root / "val", tmp_path / "elsewhere/val")
    replace(tiny, files=None, root=tmp_path / "elsewhere").save(tmp_path / "b")
    changed = replace(tiny.videos[0].frames[0], time=-1.0)
    video = replace(tiny.videos[0], frames=(changed, *tiny.videos[0].frames[1:]))
    replace(tiny, files=None, videos=(video, *tiny.videos[1:])).save(tmp_path / "c")
    (tiny.root / tiny.videos[0].frames[0].image).write_bytes(b"else")
    replace(tiny, files=None).save(tmp_path / "d")
    a, b, c, d = (read_about(tmp_path / name)["content"] for name in "abcd")
    assert a == b
    assert len({a, c, d}) == 3


def test_only_changed_files_are_hashed_again(tmp_path, tiny, monkeypatch):
    hashed = []
    monkeypatch.setattr(manifest_io, "sha256", lambda path: hashed.append(path.name) or sha256(path))
    bare = replace(tiny, files=None)
    long_ago = time.time_ns() - 10**10
    for file in tiny.files:
        os.utime(tiny.root / file, ns=(long_ago, long_ago))
    for _ in range(2):
        bare.save(tmp_path / "x")
        assert len(hashed) == 30
    first, second = (tiny.root / frame.image for frame in tiny.videos[0].frames[:2])
    first.write_bytes(first.read_bytes()[::-1])  # of the same size
    hashed.clear()
    for _ in range(2):  # just written: its time of change may not tell the next change, so it is not remembered
        bare.save(tmp_path / "x")
    assert hashed == [first.name] * 2
    assert Manifest.load(tmp_path / "x").files[str(first.relative_to(tiny.root))]["sha256"] == sha256(first)
    (tmp_path / ".x.hashes.parquet").write_bytes(b"nonsense")
    bare.save(tmp_path / "x")
    assert len(hashed) == 32
    second.unlink()
    with pytest.raises(UserError, match="missing: restore it"):
        bare.save(tmp_path / "x")


@pytest.mark.parametrize("name", ["manifest.parquet", "files.parquet"])
def test_damaged_manifest_is_refused(tiny, name):
    path = tiny.root / name
    path.write_bytes(path.read_bytes()[:-20])
    with pytest.raises(UserError, match=rf"{name} is damaged .*run the download stage again"):
        len(Manifest.load(tiny.root).files or {})
    pq.write_table(pa.table({"x": [1]}), path)
    with pytest.raises(UserError, match=r"has no column|is damaged"):
        len(Manifest.load(tiny.root).files or {})


def test_one_damaged_byte_never_gives_another_manifest(tiny):
    def content():
        manifest = Manifest.load(tiny.root)
        return manifest, dict(manifest.files)

    known = content()
    for name in ("manifest.parquet", "files.parquet"):
        whole = (tiny.root / name).read_bytes()
        refused = 0
        for position in range(0, len(whole), len(whole) // 100):
            damaged = bytearray(whole)
            damaged[position] ^= 1 << position % 8
            (tiny.root / name).write_bytes(damaged)
            try:
                assert content() == known
            except UserError:
                refused += 1
        assert refused > 50
        (tiny.root / name).write_bytes(whole)


def test_tables_of_two_manifests_are_refused(tmp_path, tiny):
    """A process that was killed between the two has written the new files and left the old frames."""
    replace(tiny, files=None, videos=tiny.videos[:1]).save(tmp_path / "other")
    shutil.copy(tmp_path / "other/files.parquet", tiny.root)
    with pytest.raises(UserError, match="belongs to another manifest"):
        check_files(Manifest.load(tiny.root))


def test_file_of_the_same_size_with_another_content_is_refused(tiny):
    check_hashes(tiny)
    path = tiny.root / tiny.videos[0].frames[1].image
    path.write_bytes(path.read_bytes()[::-1])
    check_files(tiny)
    with pytest.raises(UserError, match=r"1 file of data set 'tiny' has changed .* first .*1\.png"):
        check_hashes(tiny)


def test_optical_flow_of_other_frames_is_refused(tiny):
    """Videos of two data sets may agree in name, size and length."""
    video, path = tiny.videos[0], tiny.root / "a.optical_flow"
    for content in (video.content, tiny.videos[1].content, None):
        with OpticalFlowWriter(path, video.size, video.name, len(video.frames), content=content):
            pass
        if content == tiny.videos[1].content:
            with pytest.raises(UserError, match=r"does not fit video a \(its content is"):
                check_fits(OpticalFlowArchive(path), video)
        else:
            check_fits(OpticalFlowArchive(path), video)


def test_ids_that_a_table_lists_twice_are_refused(tmp_path):
    path = tmp_path / "table.json"
    for table, message in {
        '{"0": "road", "1": "car", "0": "sky"}': "has the key '0' twice",
        '{"1": "road", "01": "car"}': "has the id 1 twice",
        '{"1": "road", "\u00b2": "car"}': "should look like",
    }.items():
        path.write_text(table, encoding="utf-8")
        with pytest.raises(UserError, match=message):
            read_table(str(path))


def test_complete_data_pass_the_checks(tiny):
    check_files(tiny)
    check_videos(tiny, ("train", "val"))
    check_optical_flow(tiny, ("train",), tiny.root / "optical_flow")
    counts = count_classes(tiny, ("train",), load_label_space("camvid11"))
    assert counts.sum() == 10 * 24 * 32


def test_truncated_images_are_refused(tiny):
    ref = tiny.videos[0].frames[1].image
    path = tiny.root / ref
    data = path.read_bytes()
    path.write_bytes(data[: len(data) // 2])
    with pytest.raises(UserError, match=r"1\.png.*bytes, but had"):
        check_files(tiny)
    with pytest.raises(UserError, match="truncated"):
        read_image(tiny.root, ref)
    ok, jpeg = cv2.imencode(".jpg", np.zeros((16, 16, 3), np.uint8))
    assert ok
    (tiny.root / "x.jpg").write_bytes(jpeg.tobytes()[:-30])
    with pytest.raises(UserError, match="truncated"):
        read_image(tiny.root, "x.jpg")
    (tiny.root / "x.png").write_bytes(b"hello")
    with pytest.raises(UserError, match="not an image"):
        read_image(tiny.root, "x.png")


def test_truncation_is_recognized_despite_trailers_and_thumbnails(tiny):
    def jpeg(size):
        return cv2.imencode(".jpg", np.full((size, size, 3), 90, np.uint8))[1].tobytes()

    image, thumbnail = jpeg(64), jpeg(8)
    (tiny.root / "phone.jpg").write_bytes(image + b"trailer of a phone")
    assert read_image(tiny.root, "phone.jpg").shape == (64, 64, 3)
    header = b"\xff\xe1" + (2 + len(thumbnail)).to_bytes(2, "big") + thumbnail
    (tiny.root / "cut.jpg").write_bytes(image[:2] + header + image[2:-40])
    with pytest.raises(UserError, match="truncated"):
        read_image(tiny.root, "cut.jpg")
    (tiny.root / "exif.jpg").write_bytes(image[:2] + header + image[2:])
    assert read_image(tiny.root, "exif.jpg").shape == (64, 64, 3)


def test_damaged_palette_image_is_refused(tiny):
    from PIL import Image

    path = tiny.root / "label.png"
    image = Image.fromarray(np.random.default_rng(0).integers(0, 9, (40, 40), np.uint8), "P")
    image.putpalette(list(range(256)) * 3)
    image.save(path)
    assert read_label(tiny.root, "label.png", "palette").shape == (40, 40)
    data = bytearray(path.read_bytes())
    middle = data.index(b"IDAT") + 30
    data[middle : middle + 40] = b"x" * 40
    path.write_bytes(bytes(data))
    with pytest.raises(UserError, match="not an image that can be decoded"):
        read_label(tiny.root, "label.png", "palette")


def test_missing_file_is_an_error(tiny):
    (tiny.root / tiny.videos[0].frames[0].image).unlink()
    with pytest.raises(UserError, match="missing"):
        check_files(tiny)


def test_frames_of_different_sizes_are_refused(tiny):
    cv2.imwrite(str(tiny.root / tiny.videos[0].frames[2].image), np.zeros((24, 30, 3), np.uint8))
    with pytest.raises(UserError, match="is 30x24, but frames of video train/a are 32x24"):
        check_videos(tiny, ("train",))


def test_id_that_is_not_in_the_table_is_an_error(tiny):
    label = np.full((24, 32), 77, np.uint8)
    ref = tiny.videos[0].frames[2].label
    cv2.imwrite(str(tiny.root / ref), label)
    with pytest.raises(UserError, match=r"2_label\.png has id 77"):
        count_classes(tiny, ("train",), load_label_space("camvid11"))


def test_color_image_is_refused_as_label(tiny):
    with pytest.raises(UserError, match="stores colors"):
        read_label(tiny.root, tiny.videos[0].frames[0].image)


@pytest.mark.parametrize("depth", [1, 2, 4, 8])
@pytest.mark.parametrize("form, color_type", [("ids", 0), ("palette", 0), ("palette", 3)])
def test_ids_of_fewer_than_8_bits_are_not_scaled(tmp_path, depth, form, color_type):
    """Decoders stretch gray images of 1, 2 and 4 bits per pixel to 0 … 255; a class id must stay what it is."""
    ids = np.arange(16, dtype=np.uint8).reshape(1, 16).repeat(8, 0) % 2 ** min(depth, 4)
    bits = np.unpackbits(ids[..., None], axis=2)[..., 8 - depth :].reshape(8, -1)
    rows = b"".join(b"\0" + row.tobytes() for row in np.packbits(bits, axis=1))
    chunks = [(b"IHDR", struct.pack(">IIBBBBB", 16, 8, depth, color_type, 0, 0, 0))]
    chunks += [(b"PLTE", bytes(range(3 * 2 ** min(depth, 4))))] if color_type == 3 else []
    chunks += [(b"IDAT", zlib.compress(rows)), (b"IEND", b"")]
    packed = (struct.pack(">I", len(d)) + k + d + struct.pack(">I", zlib.crc32(k + d)) for k, d in chunks)
    (tmp_path / "label.png").write_bytes(b"\x89PNG\r\n\x1a\n" + b"".join(packed))
    assert np.array_equal(read_label(tmp_path, "label.png", form), ids)


def test_unknown_splits_are_errors(tiny):
    with pytest.raises(UserError, match="it has: train, val"):
        tiny.split("tset")


def test_optical_flow_of_another_length_is_refused(tiny):
    short = replace(tiny.videos[0], frames=tiny.videos[0].frames[:3])
    with pytest.raises(UserError, match="does not fit"):
        check_optical_flow(replace(tiny, videos=(short,)), ("train",), tiny.root / "optical_flow")


def test_exclamation_mark_in_a_name_is_not_an_archive():
    assert split_ref("frames/go!/0.png") == ("frames/go!/0.png", None)
    assert split_ref("go!/a.zip!0.png") == ("go!/a.zip", "0.png")
