"""The answers file."""

import pytest

from crossfade.core.errors import UserError
from crossfade.teachers.answers.file import Answer, mark_taught, read_answers, write_answers

ROAD = Answer(video='/a "b"/straße.mp4', frame=3, seconds=0.12, x=0.25, y=1.0, label="road", review="ab12")
UNSURE = Answer(video="/frames", frame=0, x=0.0, y=0.5, label=None)


@pytest.mark.parametrize("answers", [[], [ROAD, UNSURE]])
def test_answers_are_read_as_they_were_written(tmp_path, answers):
    assert read_answers(tmp_path / "answers.json") == []
    write_answers(tmp_path / "answers.json", answers)
    assert read_answers(tmp_path / "answers.json") == answers


def test_a_point_on_the_border_lies_inside_the_frame():
    assert ROAD.pixel((30, 40)) == (29, 10)
    assert UNSURE.pixel((30, 40)) == (15, 0)


def test_only_the_named_answers_are_marked_as_taught(tmp_path):
    write_answers(tmp_path / "answers.json", [ROAD, UNSURE])
    mark_taught(tmp_path / "answers.json", {ROAD: "AAAAAA=="})
    assert read_answers(tmp_path / "answers.json") == [
        ROAD.model_copy(update={"taught": True, "picture": "AAAAAA=="}),
        UNSURE,
    ]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[]", "is not an answers file"),
        (
            '{"format": 2, "answers": [{"video": "a", "frame": 0, "x": 0, "y": 0, "label": null, "picture": "AAA="}]}',
            "damaged",
        ),
        ('{"format": 5, "answers": []}', "format"),
        ('{"format": 4, "answers": [{"video": "a", "x": 0, "y": 0, "label": null, "region": "AAA="}]}', "no PNG"),
        ('{"format": 1, "answers": [{"video": "a", "frame": 0, "x": 120, "y": 0, "label": "road"}]}', r"answers\.0\.x"),
    ],
)
def test_a_wrong_file_is_named_with_its_mistake(tmp_path, text, said):
    (tmp_path / "answers.json").write_text(text)
    with pytest.raises(UserError, match=rf"answers\.json.*{said}"):
        read_answers(tmp_path / "answers.json")
