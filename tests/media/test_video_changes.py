"""Files that their beginning does not describe, and those about which FFmpeg guesses."""

import tarfile
import zipfile

import numpy as np
import pytest
from helpers.recordings import cut_before_key_frame, encoded, gray, joined, numbers, thermal

from crossfade.core.errors import UserError
from crossfade.media.video import decoding
from crossfade.media.video.reader import open_frames


@pytest.fixture
def opened(tmp_path):
    def open_bytes(name, data, **options):
        (tmp_path / name).write_bytes(data)
        return open_frames(tmp_path / name, **options)

    return open_bytes


@pytest.mark.parametrize("options", [None, {"flags": "+ildct+ilme"}], ids=["progressive", "interlaced"])
def test_frames_keep_their_own_sizes_or_get_the_usual_one(options, opened, caplog):
    data = joined((3, (24, 32)), (20, (96, 128)), (2, (48, 64)), options=options)
    frames = [*opened("a.ts", data, own_sizes=True)]
    assert [frame.shape[:2] for frame in frames] == [(24, 32)] * 3 + [(96, 128)] * 20 + [(48, 64)] * 2
    assert numbers(frames) == [*range(25)]
    assert caplog.text.count("changes between 128x96 and 32x24: each is segmented at its own size") == 1
    video = opened("a.ts", data)
    assert {frame.shape[:2] for frame in video} == {video.size} == {(96, 128)}
    assert video.notes[0].endswith("all are fitted into 128x96")


def test_the_usual_size_of_a_long_file_is_found_by_jumping(opened, monkeypatch):
    monkeypatch.setattr(decoding, "KEY_FRAME_REACH", 3000)
    assert opened("a.ts", joined((10, (96, 128)), (200, (48, 64)), options={"g": "3"})).size == (48, 64)


def test_a_turned_frame_keeps_its_shape_between_black_bars(opened):
    *_, last = opened("a.ts", joined((24, (48, 64)), (2, (64, 48))))
    assert np.flatnonzero(last[24, :, 0]).tolist() == [*range(14, 50)]


@pytest.mark.parametrize("shutter", [0, 29400])
def test_a_closed_shutter_does_not_count_for_the_range(shutter, opened):
    video = opened("a.nut", encoded(thermal(12, shutter), "nut", "ffv1", {"g": "1"}, stored="gray16le"))
    assert video.notes[0].endswith("29000 becomes black and 29756 white")


def test_values_between_the_samples_that_are_clipped_get_a_note(opened, caplog):
    frames = thermal(60)
    frames[3] = frames[3] + 500
    assert len([*opened("a.mkv", encoded(frames, "matroska", "ffv1", {"g": "1"}, stored="gray16le"))]) == 60
    assert caplog.text.count("are brighter or darker than most, and are clipped") == 1


@pytest.mark.parametrize("form", ["avi", "mp4", "matroska"])
def test_tags_need_not_be_utf_8(form, opened):
    data = encoded(map(gray, range(5)), form, "mpeg4", title="Strasse").replace(b"Strasse", b"Stra\xdfe ")
    assert numbers(opened("a.video", data)) == [*range(5)]


@pytest.mark.parametrize(("tag", "name"), [("YCgCo", "YCgCo"), ("bt2020c", "BT.2020 with constant luminance")])
def test_a_color_matrix_that_cannot_be_converted_is_named(tag, name, opened):
    with pytest.raises(UserError, match=rf"a\.mp4 cannot be converted to RGB \(color matrix {name}, "):
        opened("a.mp4", encoded([gray(1)], "mp4", options={"x264-params": f"colormatrix={tag}"}))


@pytest.mark.parametrize("codec", ["libx264", "mpeg4", "mpeg2video"])
def test_a_recording_is_read_from_its_first_key_frame(codec, opened):
    video = opened("a.ts", cut_before_key_frame(codec))
    assert numbers(video) == [*range(30, 45)]
    (note,) = video.notes
    assert note.endswith("a.ts cannot be decoded: left out the 25 frames before its first key frame")
    assert video.count == pytest.approx(15, abs=1)


def test_a_bare_stream_has_the_rate_of_its_codec_or_says_that_it_has_none(opened):
    video = opened("a.h264", encoded(map(gray, range(16)), "h264"))
    assert (video.rate, next(video.picked({15}))[1], video.notes) == (15, pytest.approx(1), [])
    video = opened("a.mjpg", encoded(map(gray, range(3)), "mjpeg", "mjpeg", stored="yuvj420p"))
    assert video.notes[0].endswith("states no frame rate: 25 frames per second are assumed")


def test_archives_and_text_are_not_taken_for_videos(opened, tmp_path):
    (jpegs := tmp_path / "a.jpg").write_bytes(encoded(map(gray, range(9)), "mjpeg", "mjpeg", stored="yuvj420p"))
    with tarfile.open(tmp_path / "a.tar", "w") as tar, zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        tar.add(jpegs)
        archive.write(jpegs)
    for name in ("a.tar", "a.zip"):
        with pytest.raises(UserError, match="is an archive: unpack it"):
            open_frames(tmp_path / name)
    with pytest.raises(UserError, match=r"videos\.txt is not a video"):
        opened("videos.txt", b"drive.mp4\n" * 999)
