"""The first video of the demo."""

import pytest

from crossfade.media.video.reader import open_frames
from stages import preview

pytestmark = pytest.mark.slow


def test_the_preview_is_written_once(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(preview, "FRAMES", 2)
    preview.main()
    assert len(list(open_frames(tmp_path / "artifacts/preview.mp4"))) == 2
    assert capsys.readouterr().out.startswith("preview: artifacts/preview.mp4")
    preview.main()
    assert capsys.readouterr().out == ""
