"""crossfade reads the values that DVC reads, and writes them so that every parser does."""

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import dump, parse


def test_values_are_those_of_yaml_1_2():
    assert parse("[off, no, true, 0300, 1_000, 0x1F, 1e-3]") == ["off", "no", True, 300, 1000, 31, 0.001]


def test_an_address_within_brackets_needs_no_quotes():
    assert parse("[{url: https://example.org/a.zip}]") == [{"url": "https://example.org/a.zip"}]


def test_dates_are_names():
    """Recordings are often named after their day, and 2023-02-30 is no date."""
    assert parse("[2023-07-01, 2023-02-30]") == ["2023-07-01", "2023-02-30"]


@pytest.mark.parametrize("flow", [False, True])
@pytest.mark.parametrize("read", [parse, yaml.safe_load])
def test_what_is_written_reads_back_the_same(read, flow):
    names = ["08", "007", "1e3", "1.5e3", "-.5", "0o17", "1_0", "off", "no", "12:30", "2023-07-01", "s3://a/b", "="]
    values = {"names": names, "08": [1e-5, 1e22, 0.5, -3, True, None]}
    text = dump(values, default_flow_style=flow)
    assert read(text) == values
    assert "!" not in text


def test_a_result_may_be_changed():
    parse("a: [1]")["a"].append(2)
    assert parse("a: [1]") == {"a": [1]}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("a: 1\na: 2", 'duplicate key "a" .* line 2, column 1:?'),
        ("a: [0\n", "line 1"),
        ("a: \0", "unacceptable character"),
        ("a: 0x_", "invalid literal"),
        ("a: " + "[" * 600 + "]" * 600, "recursion"),
    ],
)
def test_a_mistake_is_one_sentence(text, reason):
    with pytest.raises(UserError, match=rf"^params\.yaml is not valid YAML: .*{reason}.*$"):
        parse(text)
