"""paths.yaml completes the data sets of params.yaml, and its mistakes are one sentence each."""

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.pipeline.config.paths import add_missing, read_paths, with_path, write_paths

FIELDS = ["kind", "root", "archives", "fetch", "layout"]


def test_a_missing_or_empty_file_has_no_entries(tmp_path):
    path = tmp_path / "paths.yaml"
    assert read_paths(path) == {}
    path.write_text("# nothing yet\n")
    assert read_paths(path) == {}
    path.write_text("camvid:\n")
    assert read_paths(path) == {"camvid": {}}


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("- a", "paths.yaml should hold entries"),
        ("camvid: /data", "paths.yaml: camvid should be a mapping"),
        ("camvid: {rot: /data}", "paths.yaml: unknown key 'camvid.rot'; did you mean 'root'"),
        ("camvid: {root: a}\ncamvid: {root: b}", 'duplicate key "camvid"'),
        ("footage: {videos: 5}", "paths.yaml: footage.videos should be a path, or a list of paths, not 5"),
        ("camvid: [", "paths.yaml is not valid YAML"),
    ],
)
def test_a_mistake_is_one_sentence(text, sentence, tmp_path):
    (tmp_path / "paths.yaml").write_text(text)
    with pytest.raises(UserError, match=sentence.replace("(", r"\(")) as error:
        read_paths(tmp_path / "paths.yaml")
    assert "\n" not in str(error.value)


def test_missing_entries_are_added_and_others_kept(tmp_path):
    path = tmp_path / "paths.yaml"
    write_paths({"camvid": {"root": "/data/ü ber/CamVid", "archives": ["a, b.zip"]}}, path)
    add_missing(["street_plain", "camvid"], path)
    assert read_paths(path) == {
        "camvid": {"root": "/data/ü ber/CamVid", "archives": ["a, b.zip"]},
        "street_plain": {},
    }


def test_a_file_with_the_same_entries_keeps_its_comments(tmp_path):
    path = tmp_path / "paths.yaml"
    path.write_text("camvid: {root: x}   # on the fast disk\n")
    add_missing(["camvid"], path)
    assert "fast disk" in path.read_text()


def test_a_data_set_is_completed_by_its_entry_or_its_default_folder():
    section = {"kind": "camvid", "layout": "full"}
    assert with_path("mine", section, FIELDS, {}) == section | {"root": "data/mine"}
    paths = {"mine": {"root": "/x", "archives": ["a.zip"]}}
    assert with_path("mine", section, FIELDS, paths) == section | paths["mine"]
    assert with_path("mine", {"kind": "footage"}, ["kind", "videos"], {}) == {"kind": "footage", "videos": "data/mine"}
    assert with_path("mine", {"kind": "street"}, ["kind", "look"], {"mine": {}}) == {"kind": "street"}


def test_a_folder_of_videos_within_the_root_belongs_to_the_layout():
    section = {"kind": "bdd", "videos": "clips"}
    assert with_path("mine", section, ["kind", "root", "videos"], {"mine": {"root": "/x"}}) == section | {"root": "/x"}
    with pytest.raises(UserError, match="of kind 'bdd' has no videos; it has root"):
        with_path("mine", {"kind": "bdd"}, ["kind", "root", "videos"], {"mine": {"videos": "/x"}})


def test_a_path_in_params_yaml_is_refused():
    with pytest.raises(UserError, match=r"data_sets\.mine\.root belongs in paths\.yaml: run `crossfade update`"):
        with_path("mine", {"kind": "camvid", "root": "/old"}, FIELDS, {"mine": {"root": "/new"}})


def test_an_entry_has_the_keys_of_its_kind():
    with pytest.raises(
        UserError, match=r"paths\.yaml: mine\.videos: a data set of kind 'camvid' has no videos; it has root"
    ):
        with_path("mine", {"kind": "camvid"}, FIELDS, {"mine": {"videos": "x"}})
    with pytest.raises(UserError, match="no root; it is generated"):
        with_path("mine", {"kind": "street"}, ["kind"], {"mine": {"root": "x"}})


def test_yaml_that_is_written_is_plain(tmp_path):
    write_paths({"a": {"videos": ["/{e}/3.mp4", "/it's/4.mp4"]}}, tmp_path / "paths.yaml")
    text = (tmp_path / "paths.yaml").read_text()
    assert text.startswith("# ")
    assert yaml.safe_load(text) == {"a": {"videos": ["/{e}/3.mp4", "/it's/4.mp4"]}}
