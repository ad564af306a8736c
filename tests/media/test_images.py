"""Frames and label images are read as they are, or refused with a sentence."""

import struct
import zlib

import cv2
import numpy as np
import pytest
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.media import images
from crossfade.media.images import read_image, read_label
from crossfade.media.orientation import upright

GRAYS = np.repeat(np.arange(256, dtype=np.uint8)[:, None], 3, 1)


def picture(size=(48, 64)) -> np.ndarray:
    small = np.random.default_rng(0).integers(0, 255, (6, 8, 3), np.uint8)
    return cv2.resize(small, size[::-1], interpolation=cv2.INTER_CUBIC)


def ids(size=(48, 64)) -> np.ndarray:
    small = np.random.default_rng(1).integers(0, 11, (6, 8), np.uint8)
    return cv2.resize(small, size[::-1], interpolation=cv2.INTER_NEAREST)


def encoded(ending: str, image: np.ndarray) -> bytes:
    return cv2.imencode(ending, image)[1].tobytes()


def indexed(path, indices: np.ndarray, palette: np.ndarray) -> None:
    image = Image.fromarray(indices, "P")
    image.putpalette(palette.ravel().tolist())
    image.save(path)


def chunk(kind: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


@pytest.mark.parametrize("damage", ["pixels", "end", "truncated"])
def test_damaged_jpeg_is_refused(tmp_path, damage):
    """Decoders fill what they cannot read with gray, without a word."""
    whole = encoded(".jpg", picture())
    middle = len(whole) * 3 // 4
    damaged = {
        "pixels": whole[:middle] + b"\xff\x01" * 20 + whole[middle + 40 :],
        "end": whole[:middle] + b"\xff\xd9",
        "truncated": whole[:middle],
    }
    (tmp_path / "0.jpg").write_bytes(damaged[damage])
    with pytest.raises(UserError, match=r"0\.jpg is (damaged|truncated)"):
        read_image(tmp_path, "0.jpg")


@pytest.mark.parametrize("options", [{}, {"progressive": True}, {"subsampling": 0}, {"exif": b"Exif\0\0nonsense"}])
def test_jpeg_has_the_pixels_that_opencv_decodes(tmp_path, options):
    for mode in ("RGB", "L", "CMYK"):
        Image.fromarray(picture()).convert(mode).save(tmp_path / "0.jpg", **options)
        expected = cv2.cvtColor(cv2.imread(str(tmp_path / "0.jpg")), cv2.COLOR_BGR2RGB)
        assert np.array_equal(read_image(tmp_path, "0.jpg"), expected)


def test_jpeg_is_turned_as_the_camera_was_held(tmp_path):
    exif = Image.Exif()
    exif[0x0112] = 6
    Image.fromarray(picture()).save(tmp_path / "0.jpg", exif=exif)
    assert read_image(tmp_path, "0.jpg").shape == (64, 48, 3)


def test_jpeg_named_png_is_a_frame_but_no_label(tmp_path):
    (tmp_path / "0.png").write_bytes(encoded(".jpg", ids()))
    assert read_image(tmp_path, "0.png").shape == (48, 64, 3)
    with pytest.raises(UserError, match=r"0\.png is not a PNG but a JPEG"):
        read_label(tmp_path, "0.png")


@pytest.mark.parametrize("form", ["ids", "palette", "red"])
def test_one_damaged_bit_never_gives_other_ids(tmp_path, form):
    label = ids()
    if form == "palette":
        indexed(tmp_path / "0.png", label, GRAYS)
    else:
        stored = label if form == "ids" else np.dstack([label] * 3).astype(np.uint16)
        (tmp_path / "0.png").write_bytes(encoded(".png", stored))
    whole = (tmp_path / "0.png").read_bytes()
    assert np.array_equal(read_label(tmp_path, "0.png", form), label)
    refused = 0
    for position in range(0, len(whole), 23):
        damaged = bytearray(whole)
        damaged[position] ^= 1 << position % 8
        (tmp_path / "0.png").write_bytes(damaged)
        try:
            assert np.array_equal(read_label(tmp_path, "0.png", form), label)
        except UserError:
            refused += 1
    assert refused > 0.8 * len(whole) / 23


def test_ids_of_16_bits(tmp_path):
    cv2.imwrite(str(tmp_path / "0.png"), ids().astype(np.uint16))
    assert np.array_equal(read_label(tmp_path, "0.png"), ids())
    cv2.imwrite(str(tmp_path / "0.png"), np.full((4, 4), 700, np.uint16))
    with pytest.raises(UserError, match="has id 700, but ids are at most 255"):
        read_label(tmp_path, "0.png")


def test_palettes_of_programs_that_make_files_smaller(tmp_path):
    """They store a gray image as a palette of grays in any order: the gray is the id, not the index."""
    order = np.random.default_rng(0).permutation(256).astype(np.uint8)
    indexed(tmp_path / "0.png", np.argsort(order).astype(np.uint8)[ids()], GRAYS[order])
    assert np.array_equal(read_label(tmp_path, "0.png", "ids"), ids())
    with pytest.raises(UserError, match="either its indices or its gray values"):
        read_label(tmp_path, "0.png", "palette")
    for palette in (GRAYS * 0, GRAYS[:, [0, 0, 0]] // 2, np.roll(GRAYS, 1, 1) ^ [[0, 1, 2]]):
        indexed(tmp_path / "0.png", ids(), palette.astype(np.uint8))
        assert np.array_equal(read_label(tmp_path, "0.png", "palette"), ids())
        with pytest.raises(UserError, match="has a palette whose colors are not the ids"):
            read_label(tmp_path, "0.png", "ids")


def test_a_palette_may_be_filled_with_repeated_grays(tmp_path):
    """As FFmpeg does it."""
    seen = np.array([0, 7, 11, 26], np.uint8)
    palette = np.repeat(np.append(seen, [255] * 252)[:, None], 3, 1).astype(np.uint8)
    indices = ids() % 4
    indexed(tmp_path / "0.png", indices, palette)
    assert np.array_equal(read_label(tmp_path, "0.png", "ids"), seen[indices])
    with pytest.raises(UserError, match="either its indices or its gray values"):
        read_label(tmp_path, "0.png", "palette")


def test_palettes_that_a_program_sorted_anew_are_refused(tmp_path):
    """Road, building and sky by how often they occur: the colors are right in both images, the indices are not."""
    colors = np.array([[128, 64, 128], [70, 70, 70], [70, 130, 180]], np.uint8)
    palette, label = images.Palette(), ids() % 3
    for name, order in (("a", [0, 1, 2]), ("b", [0, 1, 2]), ("c", [2, 1, 0])):
        indexed(tmp_path / f"{name}.png", np.argsort(order).astype(np.uint8)[label], colors[order])
    cv2.imwrite(str(tmp_path / "gray.png"), label)
    for name in ("a", "b", "gray"):
        palette.check(tmp_path, f"{name}.png", read_label(tmp_path, f"{name}.png", "palette"))
    with pytest.raises(UserError, match=r"index 0 is \(128, 64, 128\) in .*a\.png and \(70, 130, 180\) in .*c\.png"):
        palette.check(tmp_path, "c.png", read_label(tmp_path, "c.png", "palette"))
    palette.check(tmp_path, "c.png", np.ones((4, 4), np.uint8))  # only the colors that are used have to agree


def test_few_bright_frames_set_the_range_of_a_folder(tmp_path, caplog):
    """A camera of 12 bits that leaves a tunnel; in a folder too long to be read first, the loss is reported."""
    for k in range(60):
        cv2.imwrite(str(tmp_path / f"{k:03}.png"), np.full((4, 4), 4095 if k == 31 else 900, np.uint16))
    assert read_image(tmp_path, "030.png").max() == 900 >> 4
    assert not caplog.records
    for k in range(60, 200):
        cv2.imwrite(str(tmp_path / f"{k:03}.png"), np.full((4, 4), 900, np.uint16))
    images._range_of_folder.cache_clear()
    assert read_image(tmp_path, "030.png").max() == 900 >> 2
    assert read_image(tmp_path, "031.png").max() == 255
    assert "brighter or darker than most, and are clipped: 0 becomes black and 1023 white" in caplog.text


@pytest.mark.parametrize("bits", [8, 10, 12, 14, 16])
@pytest.mark.parametrize("ending", ["png", "tiff"])
def test_frames_of_16_bits_are_shown_at_the_range_they_use(tmp_path, bits, ending):
    """Cameras store 12 bits in 16, and a dark frame is as dark as it is beside the others."""
    frames = np.random.default_rng(0).integers(0, 2**bits, (3, 24, 32, 3)).astype(np.uint16)
    frames[0] //= 40
    for k, frame in enumerate(frames):
        cv2.imwrite(str(tmp_path / f"{k}.{ending}"), frame)
    for k, frame in enumerate(frames):
        expected = (frame >> (bits - 8)).astype(np.uint8)[..., ::-1]
        assert np.array_equal(read_image(tmp_path, f"{k}.{ending}"), expected)


@pytest.mark.parametrize(
    "ending, kind, low, step",
    [
        ("png", np.uint16, 29000, 6),
        ("png", np.uint16, 20000, 80),
        ("tiff", np.uint16, 7000, 2),
        ("tiff", np.int16, -2000, 10),
        ("tiff", np.float32, 18.5, 0.05),
    ],
)
def test_the_narrow_band_of_a_thermal_camera_is_stretched(tmp_path, ending, kind, low, step):
    """All frames get the same conversion, and dead pixels do not count."""
    gray = np.tile(np.arange(256), (2, 48, 1))
    gray[0] //= 2
    frames = (low + step * gray).astype(kind)
    frames[1, 0, :2] = 0, 32000
    for k, frame in enumerate(frames):
        cv2.imwrite(str(tmp_path / f"{k}.{ending}"), frame)
    for k in range(2):
        assert np.array_equal(read_image(tmp_path, f"{k}.{ending}")[1:], np.dstack([gray[k, 1:]] * 3))
    (tmp_path / "copy").write_bytes(images.read_original(tmp_path, f"0.{ending}", is_label=False))
    assert read_image(tmp_path, "copy").max() == 127


@pytest.mark.parametrize("orientation", range(1, 9))
@pytest.mark.parametrize("ending", ["png", "tiff", "webp", "jpg"])
def test_every_format_is_turned_by_its_orientation(tmp_path, ending, orientation):
    stored = np.zeros((16, 32, 3), np.uint8)
    stored[:8, :8] = 255
    exif, path = Image.Exif(), tmp_path / f"0.{ending}"
    exif[274] = orientation
    Image.fromarray(stored).save(path, exif=exif)
    shown = read_image(tmp_path, path.name)
    assert (images.image_orientation(path), images.image_size(path)) == (orientation, shown.shape[:2])
    assert np.array_equal(shown > 127, upright(stored, orientation) > 127)


def test_frames_without_a_number_are_refused(tmp_path):
    cv2.imwrite(str(tmp_path / "0.tiff"), np.full((8, 8), np.nan, np.float32))
    with pytest.raises(UserError, match="not an image that can be decoded"):
        read_image(tmp_path, "0.tiff")


@pytest.mark.parametrize("side", [20_000, 60_000])
def test_image_that_declares_a_huge_size_is_refused(tmp_path, side):
    header = struct.pack(">IIBBBBB", side, side, 8, 0, 0, 0, 0)
    content = [(b"IHDR", header), (b"IDAT", zlib.compress(bytes(1000))), (b"IEND", b"")]
    (tmp_path / "0.png").write_bytes(b"\x89PNG\r\n\x1a\n" + b"".join(chunk(*part) for part in content))
    for read in (read_image, read_label):
        with pytest.raises(UserError, match="is too large to be a frame"):
            read(tmp_path, "0.png")


def test_link_to_itself_is_refused(tmp_path):
    (tmp_path / "0.png").symlink_to("0.png")
    with pytest.raises(UserError, match="cannot be read"):
        read_image(tmp_path, "0.png")
