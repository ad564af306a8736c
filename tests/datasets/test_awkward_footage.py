"""Unusual and damaged footage is read correctly, or refused with a sentence.

Files that OpenCV cannot write (variable rates, interlaced fields, other containers) are made by ffmpeg, if installed.
"""

import re
import shutil
import subprocess
import tracemalloc
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
from datasets.test_footage import drive
from media.test_video import flag_rotation

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.index import SELECTION, prepare
from crossfade.datasets.footage.survey import find_stretches, shot_starts, survey_video
from crossfade.inference.notes import video_notes
from crossfade.media.video.reader import FileFrames, open_frames
from crossfade.media.video.writer import VideoWriter

pytestmark = pytest.mark.slow

needs_ffmpeg = pytest.mark.skipif(shutil.which("ffmpeg") is None, reason="ffmpeg is not installed")


def ffmpeg(*arguments) -> None:
    subprocess.run(["ffmpeg", "-y", "-v", "error", *map(str, arguments)], check=True, timeout=60)


def needs_encoder(name: str) -> None:
    """Skip the test if ffmpeg was built without an encoder."""
    listed = subprocess.run(["ffmpeg", "-v", "error", "-encoders"], capture_output=True, text=True, check=True).stdout
    if name not in {line.split()[1] for line in listed.splitlines() if len(line.split()) > 1}:
        pytest.skip(f"this ffmpeg has no encoder {name}")


@needs_ffmpeg
def test_pictures_after_minutes_of_sound_alone_are_read(tmp_path):
    """A camera that pauses its pictures: FFmpeg finds them behind thousands of packets of sound."""
    path = tmp_path / "pause.mkv"
    sources = ("-f", "lavfi", "-i", "testsrc2=s=96x64:r=24:d=4", "-f", "lavfi", "-i", "anullsrc=r=48000:cl=mono")
    pause = ("-t", 124, "-vf", r"setpts=PTS+gte(N\,48)*120/TB", "-fps_mode", "vfr", "-c:v", "mpeg4", "-c:a", "aac")
    ffmpeg(*sources, *pause, "-b:a", "8k", path)
    assert sum(1 for _ in open_frames(path)) == 96


@needs_ffmpeg
def test_a_preview_before_the_video_is_not_taken_for_it(tmp_path):
    path = tmp_path / "two.mp4"
    sources = ("-f", "lavfi", "-i", "testsrc2=s=32x32:r=1:d=1", "-f", "lavfi", "-i", "testsrc2=s=96x64:r=24:d=2")
    ffmpeg(*sources, "-map", "0:v", "-map", "1:v", "-c:v:0", "mjpeg", "-c:v:1", "mpeg4", path)
    video = open_frames(path)
    assert (video.size, video.rate, len(list(video))) == ((64, 96), 24, 48)


@needs_ffmpeg
@pytest.mark.parametrize("ending", ["mp4", "mkv"])
def test_variable_frame_rate_is_sampled_by_time(tmp_path, ending):
    """A phone that drops to a third of its rate in the dark: clips keep the file's own times."""
    source = drive(tmp_path / "steady.mp4", [(90, 1)], rate=30.0)
    path = tmp_path / f"phone.{ending}"
    dropped = "select='lt(n\\,30)+gt(n\\,59)+not(mod(n\\,3))'"
    ffmpeg("-i", source, "-vf", dropped, "-fps_mode", "vfr", "-c:v", "mpeg4", "-q:v", 2, path)
    seen = survey_video(open_frames(path), 12.0)
    steps = np.diff(seen.times)
    assert seen.times[-1] == pytest.approx(2.9, abs=0.11)
    assert np.all(steps > 0)
    slow = [step for time, step in zip(seen.times, steps, strict=False) if 1.05 < time < 1.8]
    assert np.allclose(slow, 0.1, atol=0.005)  # ten a second there, not twelve
    assert not shot_starts(seen, FootageConfig(videos="x")).any()
    manifest = prepare(FootageConfig(videos=str(path), clip_frames=6), tmp_path / "footage")
    for video in manifest.videos:
        first = int(video.name.split("-")[1])
        assert [f.time for f in video.frames] == pytest.approx(seen.times[first : first + 6].tolist(), abs=1e-5)


@needs_ffmpeg
@pytest.mark.parametrize(
    "name, codec", [("a.avi", "mpeg4"), ("a.gif", "gif"), ("a.flv", "flv"), ("a.wmv", "wmv2"), ("a.ts", "mpeg2video")]
)
def test_every_second_frame_is_every_second_frame(tmp_path, name, codec):
    """Containers round time stamps, or begin with the second one where frames are stored in another order."""
    source = drive(tmp_path / "steady.mp4", [(48, 2)], rate=24.0)
    order = ("-bf", 2) if codec in ("mpeg4", "mpeg2video") else ()
    ffmpeg("-i", source, "-c:v", codec, *order, tmp_path / name)
    video = open_frames(tmp_path / name)
    assert [k for k, _, _ in video.sampled(24.0)] == list(range(48))
    sampled = [(k, seconds) for k, seconds, _ in video.sampled(12.0)]
    assert [k for k, _ in sampled] == list(range(0, 48, 2))
    assert [seconds for _, seconds in sampled] == pytest.approx([k / 24 for k in range(0, 48, 2)], abs=0.011)


@needs_ffmpeg
@pytest.mark.parametrize("name, codec", [("tape.ts", "mpeg2video"), ("camera.mp4", "mpeg4"), ("camera.mkv", "libx264")])
def test_interlaced_footage_is_made_progressive(tmp_path, name, codec):
    source = drive(tmp_path / "steady.mp4", [(60, 2)], rate=50.0)
    path = tmp_path / name
    fields = ("-vf", "tinterlace=interleave_top", "-flags", "+ilme+ildct", "-r", 25)
    needs_encoder(codec)
    ffmpeg("-i", source, *fields, "-c:v", codec, "-q:v", 2, path)
    moments = [moment.astype(int) for moment in open_frames(source)]
    frames = [(seconds, frame) for _, seconds, frame in open_frames(path).sampled(25.0)]
    assert [seconds for seconds, _ in frames] == pytest.approx([k / 25 for k in range(30)], abs=1e-3)
    for k in (5, 20):
        gaps = [np.abs(frames[k][1] - moment).mean() for moment in moments]
        assert int(np.argmin(gaps)) == 2 * k  # the first of the two moments, not a mixture
        assert min(gaps) < 0.6 * np.abs((moments[2 * k] + moments[2 * k + 1]) / 2 - moments[2 * k]).mean()


@needs_ffmpeg
@pytest.mark.parametrize("codec, joined", [("libx264", 100), ("mpeg2video", 99)])
def test_interlacing_may_begin_late(tmp_path, codec, joined):
    """The first part of a joined file is progressive; players lose a frame of MPEG-2 between the two, too."""
    needs_encoder(codec)
    source = drive(tmp_path / "steady.mp4", [(50, 2)], rate=25.0)
    fields = ("-c:v", codec, "-flags", "+ilme+ildct", *(("-x264opts", "tff=1") if codec == "libx264" else ()))
    ffmpeg("-i", source, "-c:v", codec, tmp_path / "a.ts")
    ffmpeg("-i", source, *fields, tmp_path / "b.ts")
    (tmp_path / "joined.ts").write_bytes((tmp_path / "a.ts").read_bytes() + (tmp_path / "b.ts").read_bytes())
    frames = list(open_frames(tmp_path / "joined.ts"))
    assert len(frames) == joined
    assert all(not np.array_equal(*pair) for pair in pairwise(frames))


@needs_ffmpeg
@pytest.mark.parametrize("name", ["a.mpg", "a.mxf", "a.ts", "a.mkv"])
def test_missing_and_reordered_time_stamps(tmp_path, name):
    """H.264 has a time stamp for each frame in some containers only, and in MXF those of the order of the file."""
    needs_encoder("libx264")
    source = drive(tmp_path / "steady.mp4", [(96, 2)], rate=24.0)
    ffmpeg("-i", source, "-c:v", "libx264", "-bf", 3, "-g", 24, "-pix_fmt", "yuv420p", tmp_path / name)
    seconds = [seconds for _, seconds, _ in open_frames(tmp_path / name).sampled(24.0)]
    assert len(seconds) == 96
    assert np.abs(np.subtract(seconds, np.arange(96) / 24)).max() < 0.2


@needs_ffmpeg
@pytest.mark.parametrize("time_scale", [100, 600, 10000, 12800, 100000])
def test_time_stamps_of_any_unit(tmp_path, time_scale):
    source = drive(tmp_path / "steady.mp4", [(24, 2)], rate=12.0)
    ffmpeg("-i", source, "-c:v", "mpeg4", "-video_track_timescale", time_scale, tmp_path / "a.mp4")
    assert [k for k, _, _ in open_frames(tmp_path / "a.mp4").sampled(12.0)] == list(range(24))


@needs_ffmpeg
def test_what_an_overlay_does_not_show_as_the_video_is_noted(tmp_path):
    """Frames that come more slowly in the dark, and pixels that are wider than high."""
    source, path = drive(tmp_path / "steady.mp4", [(48, 2)]), tmp_path / "phone.mp4"
    ffmpeg(
        "-i", source, "-vf", "select='lt(n\\,24)+not(mod(n\\,4))',setsar=4/3", "-fps_mode", "vfr", "-c:v", "mpeg4", path
    )
    steady, phone = open_frames(source), open_frames(path)
    assert all(len([*video]) > 20 for video in (steady, phone))
    model = SimpleNamespace(network=SimpleNamespace(uses_optical_flow=False), size=steady.size, steady=False)
    request = SimpleNamespace(model=model, beside=None, out="a.mp4", rate=None)
    assert not [*video_notes(request, steady)]
    varies, wide = video_notes(request, phone)
    assert re.search(r"up to [01]\.\d s earlier or later", varies)
    assert "shown 1.33 times as wide" in wide


def test_still_scene_is_not_taken_for_interlaced(tmp_path):
    path = drive(tmp_path / "parked.mp4", [(20, 0)])
    black = tmp_path / "black.mp4"
    with VideoWriter(black, 12) as writer:
        for _ in range(12):
            writer.add(np.zeros((72, 96, 3), np.uint8))
    assert [len(list(open_frames(video))) for video in (path, black)] == [20, 12]


def test_rotation_flag_rotates_clips(tmp_path):
    path = flag_rotation(drive(tmp_path / "phone.mp4", [(24, 2)]))
    manifest = prepare(FootageConfig(videos=str(path), clip_frames=6), tmp_path / "footage")
    assert {video.size for video in manifest.videos} == {(96, 72)}


def test_4k_frames_are_shrunk_while_reading(tmp_path):
    big = cv2.resize(np.random.default_rng(0).integers(0, 255, (27, 64, 3), np.uint8), (5120, 2160))
    with VideoWriter(tmp_path / "big.mp4", 12) as writer:
        for k in range(8):
            writer.add(big[:, 64 * k : 64 * k + 3840])
    path = tmp_path / "big.mp4"
    assert open_frames(path).size == (2160, 3840)
    manifest = prepare(FootageConfig(videos=str(path), clip_frames=3), tmp_path / "footage")
    assert {video.size for video in manifest.videos} == {(480, 853)}
    kept = manifest.image(manifest.videos[0].frames[0].image)
    assert np.abs(kept.astype(int) - cv2.resize(big[:, :3840], (853, 480), interpolation=cv2.INTER_AREA)).mean() < 4


def test_memory_does_not_grow_with_the_length_of_footage(tmp_path):
    """Ten minutes against one minute: only three numbers are kept per frame."""
    peaks = {}
    for minutes in (1, 10):
        path = tmp_path / f"{minutes}.mp4"
        with VideoWriter(path, 12) as writer:
            noise = np.random.default_rng(0).integers(0, 255, (32, 96, 3), np.uint8)
            for k in range(minutes * 720):
                writer.add(noise[:, k % 48 : k % 48 + 48])
        source = open_frames(path)
        tracemalloc.start()
        seen = survey_video(source, 12.0)
        peaks[minutes] = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert len(seen.times) == minutes * 720
        assert len(find_stretches(0, seen, FootageConfig(videos="x"))) >= minutes * 50
    frames = (10 - 1) * 720
    assert (peaks[10] - peaks[1]) / frames < 200  # bytes; a thumbnail alone has 2,304


@needs_ffmpeg
@pytest.mark.parametrize("ending", ["mkv", "avi", "ts"])
def test_truncated_container_without_index_is_read_to_its_end(tmp_path, ending):
    """A recorder that lost power: mkv, avi and ts files are readable up to the end of the file."""
    path = tmp_path / f"cut.{ending}"
    ffmpeg("-i", drive(tmp_path / "whole.mp4", [(60, 2)]), "-c:v", "mpeg4", "-q:v", 2, path)
    path.write_bytes(path.read_bytes()[: path.stat().st_size * 6 // 10])
    frames = list(open_frames(path))
    assert 20 <= len(frames) <= 45
    assert len(prepare(FootageConfig(videos=str(path), clip_frames=6), tmp_path / "footage").videos) >= 2


def unwritten(path: Path, share: float) -> Path:
    """Replace the end of the pictures by zeros, as in a failed download of known size, or in bad sectors."""
    content = bytearray(path.read_bytes())
    start = content.index(b"mdat")
    end = content.index(b"moov") - 4
    middle = start + int((end - start) * share)
    content[middle:end] = bytes(end - middle)
    path.write_bytes(bytes(content))
    return path


def test_one_damaged_video_does_not_end_the_others(tmp_path):
    """What is usable of a damaged video is used, unless the user named that video."""
    drives = tmp_path / "drives"
    for name in "abc":
        drive(drives / f"{name}.mp4", [(60, 2)])
    unwritten(drives / "b.mp4", 0.6)
    (drives / "c.mp4").write_bytes((drives / "c.mp4").read_bytes()[:-300])
    (drives / "d.mp4").touch()
    for pattern in (drives, drives / "*.mp4"):
        manifest = prepare(FootageConfig(videos=str(pattern), clip_frames=6), tmp_path / "footage")
        assert {video.name[:3] for video in manifest.videos} == {"000", "001"}
        said = read_json(tmp_path / "footage" / SELECTION)["sentences"]
        assert re.match(r"read (8|9)\d frames of 2 videos", said[0])
        expected = (
            "left out a video: c.mp4 holds no",
            "left out a video: d.mp4 is empty",
            r"b.mp4 ends after 3\d of its 60",
        )
        for sentence, words in zip(said[1:], expected, strict=True):
            assert re.match(words, re.sub("/.*/", "", sentence))
    for name, message in (("b", "some frames of .*b.mp4 were never written"), ("d", "d.mp4 is empty")):
        with pytest.raises(UserError, match=message):
            prepare(FootageConfig(videos=(str(drives), str(drives / f"{name}.mp4"))), tmp_path / "named")
    assert not (tmp_path / "named" / "manifest.parquet").exists()
    for name in "ab":
        (drives / f"{name}.mp4").unlink()
    with pytest.raises(UserError, match=r"c\.mp4 holds no video"):
        prepare(FootageConfig(videos=str(drives)), tmp_path / "named")


@needs_ffmpeg
def test_video_cut_without_reencoding_is_complete(tmp_path):
    """Such a file stores the frames from the key frame before the cut on, and an edit list that hides them."""
    whole, path = tmp_path / "whole.mp4", tmp_path / "cut.mp4"
    ffmpeg("-i", drive(tmp_path / "drive.mp4", [(60, 2)]), "-c:v", "mpeg4", "-g", 60, "-q:v", 2, whole)
    rate = open_frames(whole).rate
    ffmpeg("-ss", 40 / rate, "-i", whole, "-c", "copy", path)
    cut = open_frames(path)
    assert cut.count > 2 * 20  # stored
    assert len(list(cut)) == pytest.approx(20, abs=2)


@needs_ffmpeg
@pytest.mark.parametrize("ending", ["mp4", "mkv", "mp3"])
def test_sound_without_pictures_is_refused(tmp_path, ending):
    path = tmp_path / f"sound.{ending}"
    codec = "libmp3lame" if ending == "mp3" else "aac"
    needs_encoder(codec)
    ffmpeg("-f", "lavfi", "-i", "sine=duration=1", "-c:a", codec, path)
    with pytest.raises(UserError, match="contains only audio"):
        open_frames(path)


@needs_ffmpeg
def test_mxf_is_read_frame_by_frame(tmp_path):
    """The container of CamVid's videos."""
    path = tmp_path / "0016E5.MXF"
    source = drive(tmp_path / "a.mp4", [(30, 3)], rate=25.0)
    ffmpeg("-i", source, "-c:v", "mpeg2video", "-q:v", 2, "-r", 25, path)
    video = open_frames(path)
    assert isinstance(video, FileFrames)
    expected = list(open_frames(source))
    taken = {k: frame for k, _, frame in video.picked([2, 17, 29])}
    assert sorted(taken) == [2, 17, 29]
    for k, frame in taken.items():
        gaps = [np.abs(frame.astype(int) - other).mean() for other in expected]
        assert int(np.argmin(gaps)) == k


def test_picked_frames_have_the_wanted_indices(tmp_path):
    video = open_frames(drive(tmp_path / "a.mp4", [(20, 3)]))
    every = list(video)
    picked = list(video.picked([7, 3, 19, 3, 40, -1]))
    assert [k for k, _, _ in picked] == [3, 7, 19]
    assert [seconds for _, seconds, _ in picked] == pytest.approx([3 / 12, 7 / 12, 19 / 12], abs=1e-3)
    assert all(np.array_equal(frame, every[k]) for k, _, frame in picked)
    assert list(video.picked([])) == []
