"""Text files are read as people, Windows and spreadsheets save them, or refused with their name."""

import codecs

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
        TEXT.encode("utf-16"),
        TEXT.replace("\n", "\r\n").encode("utf-16-le"),
        TEXT.encode("utf-16-be"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        TEXT.encode("utf-32"),
    ],
)
def test_every_encoding_of_unicode_gives_the_same_text(tmp_path, content):
    (tmp_path / "a.txt").write_bytes(content)
    assert read_text(tmp_path / "a.txt") == TEXT


def test_other_encodings_are_named(tmp_path):
    (tmp_path / "a.txt").write_bytes(b"one\n" + TEXT.encode("latin-1"))
    with pytest.raises(UserError, match=r"a\.txt is not UTF-8 text \(.* in line 2\): save it as UTF-8"):
        read_text(tmp_path / "a.txt")
    with pytest.raises(UserError, match=r"cannot be read .*: give a readable text file"):
        read_text(tmp_path)


def test_what_dvc_reads_too_has_to_be_utf_8(tmp_path):
    (tmp_path / "params.yaml").write_text(TEXT, encoding="utf-8-sig")
    assert read_project_text(tmp_path / "params.yaml") == TEXT
    (tmp_path / "params.yaml").write_text(TEXT, encoding="utf-16")
    with pytest.raises(UserError, match=r"params\.yaml is saved as UTF-16, which DVC cannot read: save it as UTF-8"):
        read_project_text(tmp_path / "params.yaml")


def test_json_may_have_a_comma_behind_the_last_entry(tmp_path):
    (tmp_path / "a.json").write_text('\ufeff{"a": [1, 2,], "b": ",}",\r\n}', encoding="utf-8")
    assert read_json(tmp_path / "a.json") == {"a": [1, 2], "b": ",}"}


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
    (tmp_path / "train.txt").write_text(text, encoding="utf-16")
    lines = read_lines(tmp_path / "train.txt", "")
    assert [listed_paths(line) for _, line in lines] == [["x/a 1.png", "y/a.png"], ["x/b.png", "y/b.png"]]


def test_names_in_capitals_have_a_suggestion():
    assert "did you mean 'street'?" in str(unknown_name("kind", "STREET", ["camvid", "street"]))
