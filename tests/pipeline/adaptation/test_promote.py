"""The alias `champion` moves only to a better model."""

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from helpers.toy_towns import TOWNS

from crossfade.cli.main import main
from crossfade.core.files import write_json
from crossfade.pipeline.adaptation import promote as promotion
from crossfade.pipeline.adaptation.verdict import Verdict
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow


def by_numbers(before, after):
    return Verdict.without_labels(after.network - before.network, ("a reason",))


@pytest.fixture
def registry(monkeypatch, tmp_path):
    """Aliases in memory, and networks that are numbers: the higher, the better."""
    known = {"candidate": "1"}
    networks = {"start": 0, "models:/street@candidate": 1}
    pair = SimpleNamespace(source="source", target="target", label_space=None, evaluation=SimpleNamespace(videos=()))
    pair.config = SimpleNamespace(evaluate_on="val")
    monkeypatch.setattr(promotion, "register_candidate", lambda *_: None)
    monkeypatch.setattr(promotion, "indexed_pair", lambda *_: pair)
    monkeypatch.setattr(promotion, "aliases", lambda _: known)
    monkeypatch.setattr(promotion, "set_alias", lambda _, alias, version: known.update({alias: version}))
    monkeypatch.setattr(promotion, "download_model", lambda address: address)
    monkeypatch.setattr(promotion, "read_run", lambda _: {"network": "lite0", "seed": 0})
    monkeypatch.setattr(Workspace, "pretrained", lambda *_: "start")
    monkeypatch.setattr(promotion, "is_untrained", lambda folder: networks[folder] is None)
    monkeypatch.setattr(
        promotion, "load_model", lambda folder, *_: SimpleNamespace(network=networks[folder], classes=())
    )
    monkeypatch.setattr(promotion, "judge_on_pair", lambda *given: by_numbers(*given[-2:]))
    return known, networks


def test_the_champion_is_replaced_by_a_better_model_only(registry):
    known, networks = registry
    assert "version 1 is the champion now: probably better" in promotion.promote(Workspace(), None, "street")
    assert "version 1 is the champion already" in promotion.promote(Workspace(), None, "street")
    known["candidate"], networks["models:/street/1"] = "2", 1
    networks["models:/street@candidate"] = 0
    assert "version 2 is not promoted: probably worse" in promotion.promote(Workspace(), None, "street")
    assert known["champion"] == "1"
    networks["models:/street@candidate"] = 2
    assert "version 2 is the champion now" in promotion.promote(Workspace(), None, "street")
    assert known["champion"] == "2"


def test_a_first_version_claims_no_gain_over_an_untrained_network(registry):
    known, networks = registry
    networks["start"] = None
    assert promotion.promote(Workspace(), None, "street").endswith("there is no earlier model to compare with.")
    assert known["champion"] == "1"


def test_a_promotion_without_labels_says_how_to_check_it(registry):
    said = promotion.promote(Workspace(), None, "street")
    assert said.endswith("not checked: that needs labels for two frames of 'val'.")


def test_a_pair_is_judged_by_its_first_fitted_teacher_and_by_no_other(tmp_path, monkeypatch):
    place, params = Workspace(tmp_path), SimpleNamespace(teachers=["unused", "fitted", "later"], networks=["lite0"])
    pair = SimpleNamespace(
        workspace=place, name="street", label_space=None, held_out=None, source=None, target=None, class_pixels=()
    )
    monkeypatch.setattr(promotion, "judge", lambda *given: Verdict.without_labels(1.0, (given[2],)))
    monkeypatch.setattr(promotion, "load_fitted", lambda folder, _: folder.name)
    verdict = promotion.judge_on_pair(pair, params, 0, None, None)
    assert not verdict.deploy
    assert verdict.reasons == ("the project has fitted no teacher to compare the two models with",)
    for name in ("fitted", "later"):
        write_json(place.teacher("street", name, 0) / "teacher.json", {})
    assert promotion.judge_on_pair(pair, params, 0, None, None).reasons == ("fitted.teacher", "the teacher is fitted")


def test_any_pair_is_registered_and_its_labels_decide(tmp_path, monkeypatch, empty_database, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.copy(empty_database, tmp_path / 'mlflow.db')}")
    oracle = {"network": "small", "method": {"name": "supervised", "domain": "target"}}
    training = {"steps": 40, "optimizer": {"lr": 0.01, "warmup": 1}}
    sections = {
        "networks": {"small": TOWNS["networks"]["small"]},
        "recipes": {"oracle": oracle | {"training": training}},
    }
    Path("params.yaml").write_text(yaml.safe_dump(TOWNS | sections))
    assert main(["train", "--pair", "town", "--recipe", "oracle", "--device", "cpu", "--workers", "1"]) == 0
    capsys.readouterr()
    assert main(["promote", "town", "--model", "town/oracle/seed-0"]) == 0
    said = capsys.readouterr().out
    assert "registered town/oracle/seed-0 as town version 1" in said
    assert "version 1 is the champion now: better (3 labeled frames). The gain is +" in said
    assert main(["promote", "town"]) == 0
    assert capsys.readouterr().out == "town version 1 is the champion already\n"
    assert main(["promote", "town", "--model", "street-lite0"]) == 2
    assert "has other classes than the pair town" in capsys.readouterr().err
