"""DVC and crossfade see the same sections of params.yaml."""

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import write_sections

EARLIER = """\
# my experiment
pairs: {motion: {source: a}}   # a pair called motion
motion:                # how it is found
  a: {estimator: dis}
recipes:
  motion: {network: b}
"""


def test_the_section_that_dvc_looks_for_gets_its_present_name(tmp_path):
    path = tmp_path / "params.yaml"
    path.write_text(EARLIER)
    write_sections(path)
    written = path.read_text()
    assert written.startswith(EARLIER.replace("\nmotion:", "\noptical_flow:"))
    assert yaml.safe_load(written)["seeds"] == [0]
    write_sections(path)
    assert path.read_text() == written


def test_a_section_that_cannot_be_renamed_is_named(tmp_path):
    path = tmp_path / "params.yaml"
    path.write_text("{pairs: {}, motion: {}}")
    with pytest.raises(UserError, match="rename the section motion to optical_flow"):
        write_sections(path)
    assert path.read_text() == "{pairs: {}, motion: {}}"
