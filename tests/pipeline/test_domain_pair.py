"""Opening a domain pair: what is read, how often, and what is rendered when it is missing."""

from dataclasses import replace
from unittest.mock import DEFAULT, Mock

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json
from crossfade.data.manifest import Manifest
from crossfade.pipeline import domain_pair, prepare
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace

pytestmark = pytest.mark.slow

STREET = {"kind": "street", "size": [48, 64]}
VIDEO = {"videos": 1, "frames": 2}
PARAMS = {
    "seeds": [0],
    "pairs": {
        "street": {
            "source": "plain",
            "target": "camera",
            "label_space": "camvid11",
            "size": [24, 32],
            "adapt_on": ["train", "val"],
        },
        "mine": {"source": "plain", "target": "own", "label_space": "camvid11", "size": [24, 32]},
    },
    "data_sets": {
        "plain": {**STREET, "look": "plain", "splits": {"train": VIDEO}},
        "camera": {**STREET, "look": "camera", "splits": {"train": VIDEO, "val": VIDEO}},
        "own": {"kind": "camvid"},
    },
    "optical_flow": {name: {"estimator": "dis", "preset": "fast"} for name in ("plain", "camera", "own")},
    "networks": {},
    "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 1}},
    "adaptation": {"steps": 1},
    "recipes": {},
}


@pytest.fixture(scope="module")
def workspace(tmp_path_factory):
    workspace = Workspace(tmp_path_factory.mktemp("project"))
    (workspace.root / "params.yaml").write_text(yaml.safe_dump(PARAMS))
    DomainPair.open(workspace, "street")
    return workspace


def test_missing_rendered_pair_is_rendered_and_indexed(workspace):
    assert read_json(workspace.side("street", TARGET))["splits"] == {"train": 2, "val": 2}
    assert workspace.data("camera").is_dir()


def test_an_interrupted_preparation_is_repeated(tmp_path, monkeypatch):
    """It may have replaced some files of the former one, under the same names."""
    workspace, params = Workspace(tmp_path), check_params(yaml.safe_dump(PARAMS))
    prepare.prepare_pair(workspace, params, "street")
    plain = params.data_sets["plain"].model_copy(update={"seed": 5})
    changed = params.model_copy(update={"data_sets": params.data_sets | {"plain": plain}})
    rendering = Mock(wraps=prepare.prepare_data_set, side_effect=[KeyboardInterrupt, DEFAULT])
    monkeypatch.setattr(prepare, "prepare_data_set", rendering)
    with pytest.raises(KeyboardInterrupt):
        prepare.prepare_pair(workspace, changed, "street")
    prepare.prepare_pair(workspace, params, "street")
    assert [call.args[0] for call in rendering.call_args_list] == [plain, params.data_sets["plain"]]


def test_domains_have_the_configured_splits(workspace):
    pair = DomainPair.open(workspace, "street")
    assert pair.source.splits == ("train",)
    assert pair.target.splits == ("train", "val")
    assert pair.labeled_target.splits == ("train",)
    assert pair.evaluation.splits == ("val",)
    assert pair.indexed(TARGET).splits == ("train", "val")
    assert pair.source.size == (24, 32)
    assert pair.source.manifest.data_set == "plain"
    assert len(pair.classes) == len(pair.class_pixels) == 11
    assert sum(pair.class_pixels) > 0


def test_each_index_and_manifest_is_read_once(workspace, monkeypatch):
    indices, manifests = [], []
    load, pair = Manifest.load, DomainPair.open(workspace, "street")
    monkeypatch.setattr(domain_pair, "read_json", lambda path: indices.append(path.name) or read_json(path))
    monkeypatch.setattr(Manifest, "load", lambda folder: manifests.append(folder.name) or load(folder))
    _ = pair.source, pair.class_pixels, pair.facts(SOURCE)
    assert (indices, manifests) == (["source.json"], ["plain"])  # pretraining does not read the target
    _ = pair.target, pair.evaluation, pair.labeled_target, pair.facts(SOURCE, TARGET)
    assert (indices, manifests) == (["source.json", "target.json"], ["plain", "camera"])


def test_facts_are_those_of_the_index(workspace):
    facts = DomainPair.open(workspace, "street").facts(TARGET)
    index = read_json(workspace.side("street", TARGET))
    assert facts == {TARGET: {k: index[k] for k in ("data_set", "data_hash", "optical_flow_hash", "estimator")}}


def test_stages_do_not_render(tmp_path):
    workspace = Workspace(tmp_path)
    with pytest.raises(UserError, match=r"source\.json is missing: run dvc repro index@street"):
        DomainPair.open(workspace, "street", check_params(yaml.safe_dump(PARAMS)))
    assert not any(tmp_path.iterdir())


def test_pair_of_the_user_s_files_is_not_rendered(workspace):
    with pytest.raises(UserError, match=r"source\.json is missing: run dvc repro index@mine"):
        DomainPair.open(workspace, "mine")


def test_unknown_pair(workspace):
    with pytest.raises(UserError, match=r"unknown pair .*'stret'; did you mean 'street'"):
        DomainPair.open(workspace, "stret")


def test_folder_without_params_has_the_default_experiment_s_pair(tmp_path, monkeypatch):
    rendered = []

    def render(place, _, *others):
        rendered.append(others)
        write_json(place.side("street", SOURCE), {})

    monkeypatch.setattr(domain_pair, "prepare_pair", render)
    assert DomainPair.open(Workspace(tmp_path), "street", workers=3).config.label_space == "camvid11"
    assert rendered == [("street", 3)]
    with pytest.raises(UserError, match=r"params\.yaml is missing"):
        DomainPair.open(Workspace(tmp_path), "camvid")


def test_class_counts_of_another_label_space_are_refused(workspace):
    params = read_params(workspace.root / "params.yaml")
    config = params.pairs["street"].model_copy(update={"label_space": "cityscapes19"})
    pair = replace(DomainPair.open(workspace, "street"), config=config)
    with pytest.raises(UserError, match=r"another label space than 'cityscapes19': run dvc repro index@street again"):
        _ = pair.class_pixels


def test_shards_must_be_of_the_present_files(workspace, monkeypatch, tmp_path):
    monkeypatch.setenv("CROSSFADE_SHARDS", str(tmp_path))
    pair = DomainPair.open(workspace, "street")
    with pytest.raises(UserError, match="no shards of the current files of 'plain' at 24x32"):
        _ = pair.source
    assert pair.indexed(SOURCE).shards is None


def test_index_that_is_not_json_is_reported(workspace, tmp_path):
    write_json(tmp_path / "artifacts" / "pairs" / "street" / "source.json", {})
    (tmp_path / "artifacts" / "pairs" / "street" / "source.json").write_text("{")
    pair = replace(DomainPair.open(workspace, "street"), workspace=Workspace(tmp_path))
    with pytest.raises(UserError, match="is not valid JSON"):
        _ = pair.source
