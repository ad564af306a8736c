"""Colors of video: HDR and deep gray frames reach the network as 8-bit SDR, and written video says its colors."""

import av
import numpy as np
import pytest
from av.video.frame import VideoFrame
from av.video.reformatter import ColorPrimaries, Colorspace, ColorTrc

from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import BROWSER_CODEC, FAST_CODEC, VideoWriter


def write_lossless(path, frames, pixel_format, transfer=None):
    with av.open(path, "w") as container:
        stream = container.add_stream("ffv1", 10)
        stream.width, stream.height, stream.pix_fmt = frames[0].width, frames[0].height, pixel_format
        if transfer is not None:
            stream.codec_context.color_trc, stream.codec_context.color_primaries = transfer, ColorPrimaries.BT2020
        for frame in (*frames, None):
            container.mux(stream.encode(frame))
    return path


# Signals of black, 18 % gray, white (ITU-R BT.2408, table 1), a highlight, the peak, and BT.709's red (ITU-R BT.2111).
@pytest.mark.parametrize(
    ("transfer", "name", "grays", "red"),
    [
        (ColorTrc.ARIB_STD_B67, "HLG", (0, 0.38, 0.75, 0.85, 1), (0.656, 0.255, 0.132)),
        (ColorTrc.SMPTE2084, "PQ", (0, 0.38, 0.58, 0.66, 0.75), (0.533, 0.326, 0.220)),
    ],
)
def test_hdr_is_tone_mapped_with_a_note(transfer, name, grays, red, tmp_path, caplog):
    signal = np.array([[*((gray,) * 3 for gray in grays), red]]).repeat(8, 0).repeat(8, 1)
    frame = VideoFrame.from_ndarray((signal * 65535).astype(np.uint16), format="rgb48le")
    video = open_frames(write_lossless(tmp_path / "hdr.mkv", [frame], "gbrp10le", transfer))
    assert f"is HDR video ({name}): its frames are tone-mapped" in caplog.text
    black, gray, white, highlight, peak, color = next(iter(video))[4, 4::8].astype(int)
    assert black.max() == 0
    assert gray == pytest.approx([255 * (26 / 203) ** (1 / 2.4)] * 3, abs=3)
    assert 225 < white[0] < highlight[0] < peak[0] <= 255
    assert color[0] > 190
    assert color[1:].max() < 40


@pytest.mark.parametrize(("low", "high", "stretched"), [(29000, 30500, True), (0, 65535, False)])
def test_a_narrow_band_of_gray_is_stretched_alike_in_all_frames(low, high, stretched, tmp_path):
    ramp = np.linspace(0, 0.5, 64)[None].repeat(16, 0)
    values = [low + (high - low) * (ramp + (0.5 if t >= 15 else 0)) for t in range(30)]
    frames = [VideoFrame.from_ndarray(image.astype(np.uint16), format="gray16le") for image in values]
    video = open_frames(write_lossless(tmp_path / "thermal.mkv", frames, "gray16le"))
    first, *_, last = video
    assert [first.min(), first.max(), last.min(), last.max()] == pytest.approx([0, 128, 128, 255], abs=2)
    assert ("29000 becomes black and 30500 white" in "".join(video.notes)) == stretched


@pytest.mark.parametrize("codec", [FAST_CODEC, BROWSER_CODEC])
@pytest.mark.parametrize(("size", "assumed"), [((48, 64), Colorspace.ITU601), ((720, 1280), Colorspace.ITU709)])
def test_class_colors_are_right_in_players_that_read_or_ignore_the_tag(size, assumed, codec, tmp_path):
    color = (244, 35, 232)
    with VideoWriter(tmp_path / "out.mp4", 10, codec) as writer:
        writer.add(np.full((*size, 3), color, np.uint8))
    with av.open(tmp_path / "out.mp4") as container:
        frame = next(container.decode(video=0))
    assert frame.colorspace in ((1,) if assumed == Colorspace.ITU709 else (5, 6))
    for matrix in (None, assumed):
        assert frame.to_ndarray(format="rgb24", src_colorspace=matrix)[9, 9].tolist() == pytest.approx(color, abs=4)
