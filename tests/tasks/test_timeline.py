"""How far a run is, and the time that is left by an earlier run."""

from pathlib import Path

import pytest

from tasks import timeline as module
from tasks.graph import GraphError, read_graph
from tasks.timeline import TIMELINE, Timeline

ROOT = Path(__file__).parents[2]
EARLIER = "stage,start,end\na,0,30\nb,30,90\nc,30,150\n"


@pytest.fixture
def clock(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("earlier.csv").write_text(EARLIER)
    now = [0.0]
    monkeypatch.setattr(module, "time", type("Clock", (), {"monotonic": lambda: now[0]}))
    return now


def test_a_run_is_the_earlier_one_of_the_next(clock):
    first = Timeline(["a, b", "c"])
    clock[0] = 2.0
    first.begin("a, b")
    clock[0] = 10.0
    first.begin("a, b")
    assert first.end("a, b") == "1 of 2 stages are done"
    clock[0] = 70.0
    assert first.end("c") == "2 of 2 stages are done"
    first.save()
    assert TIMELINE.read_text() == 'stage,start,end\n"a, b",2.0,10.0\nc,70.0,70.0\n'
    second = Timeline(["a, b", "c"], str(TIMELINE))
    clock[0] += 10
    assert second.end("a, b") == "1 of 2 stages are done, about 0:01:00 left"


@pytest.mark.parametrize(("seconds", "left"), [(30, "0:02:00"), (90, "0:04:00")])
def test_a_slower_machine_has_more_time_left(clock, seconds, left):
    timeline = Timeline("abc", "earlier.csv")
    clock[0] = seconds
    assert timeline.end("a").endswith(f"about {left} left")


def test_stages_that_were_up_to_date_say_nothing_of_the_pace(clock):
    timeline = Timeline("abc", "earlier.csv")
    timeline.skip()
    clock[0] = 60
    assert timeline.end("b") == "2 of 3 stages are done, about 0:01:00 left"


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        (None, "cannot be read"),
        ("name\na\n", "is not a timeline"),
        ("stage,start,end\na\n", "is not a timeline"),
        (EARLIER.replace("150", "inf"), "does not say when c ended"),
        (EARLIER.replace("b,", "d,"), "does not say when b ended"),
    ],
)
def test_a_wrong_file_is_one_sentence(clock, text, sentence):
    if text is not None:
        Path("other.csv").write_text(text)
    with pytest.raises(GraphError, match=f"--expect other.csv {sentence}.*or leave the option out"):
        Timeline("abc", "other.csv")


def test_the_timeline_of_the_demo_has_its_stages(tmp_path, monkeypatch):
    from demo.run import render_belt, set_up

    render = render_belt.render_clips
    monkeypatch.setattr(render_belt, "render_clips", lambda *given, clips, **named: render(*given, clips=2, **named))
    assert set_up(tmp_path, True)
    monkeypatch.chdir(tmp_path)
    names = [stage.name for stage in read_graph(("compare@belt",))]
    assert "continue@belt-recipe0-0" in names
    assert "left" in Timeline(names, str(ROOT / "demo/timeline.csv")).end(names[0])
