"""Text files are read as people, Windows and spreadsheets save them, or refused with their name."""

import pytest

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import read_json
from crossfade.core.text import read_text
from crossfade.core.yaml_files import read_text as read_project_text
from crossfade.media.folders import listed_paths, read_lines

TEXT = "a: stra\u00dfe\nb: 2\n"


@pytest.mark.parametrize(
    "content",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.replace("\n", "\r\n").encode(),
        TEXT.replace("\n", "\r").encode(),
    ],
)
def test_marks_and_line_endings_change_nothing(tmp_path, content):
    (tmp_path / "a.txt").write_bytes(content)
    assert read_text(tmp_path / "a.txt") == TEXT


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("read", [read_text, read_project_text])
def test_wide_encodings_are_named(tmp_path, encoding, read):
    (tmp_path / "a.txt").write_text(TEXT, encoding=encoding)
    with pytest.raises(UserError, match=r"a\.txt is saved as UTF-16, .*: save it as UTF-8"):
        read(tmp_path / "a.txt")


def test_other_encodings_are_named(tmp_path):
    (tmp_path / "a.txt").write_bytes(b"one\n" + TEXT.encode("latin-1"))
    with pytest.raises(UserError, match=r"a\.txt is not UTF-8 text \(.* in line 2\): save it as UTF-8"):
        read_text(tmp_path / "a.txt")
    with pytest.raises(UserError, match=r"cannot be read .*: give a readable text file"):
        read_text(tmp_path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_json_may_have_a_mark_and_a_stray_comma_is_located(tmp_path, encoding):
    (tmp_path / "a.json").write_text('{"a": [1, 2]\r\n}', encoding=encoding)
    assert read_json(tmp_path / "a.json") == {"a": [1, 2]}
    (tmp_path / "a.json").write_text('{"a": 1,\r\n"b": [1, 2,]}', encoding=encoding)
    with pytest.raises(UserError, match=r"a\.json is not valid JSON \(.*line 2 column"):
        read_json(tmp_path / "a.json")


@pytest.mark.parametrize(
    "text",
    [
        "x/a 1.png y/a.png\nx/b.png y/b.png\n",
        "Image,Label\r\nx/a 1.png,y/a.png\r\nx/b.png,y/b.png\r\n",
        'sep=;\n"x/a 1.png";"y/a.png";;\n"x/b.png";"y/b.png";good\n;;;\n',
        "# frames\nx\\a 1.png\ty\\a.png\t\n\nx\\b.png\ty\\b.png\n",
    ],
)
def test_lists_may_come_from_a_spreadsheet(tmp_path, text):
    (tmp_path / "train.txt").write_text(text, encoding="utf-8-sig")
    lines = read_lines(tmp_path / "train.txt", "")
    assert [listed_paths(line) for _, line in lines] == [["x/a 1.png", "y/a.png"], ["x/b.png", "y/b.png"]]


def test_names_in_capitals_have_a_suggestion():
    assert "did you mean 'street'?" in str(unknown_name("kind", "STREET", ["camvid", "street"]))
