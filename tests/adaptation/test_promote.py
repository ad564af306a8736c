"""The alias `champion` moves only to a better model."""

from types import SimpleNamespace

import pytest

from crossfade.pipeline import promote as promotion
from crossfade.pipeline.workspace import Workspace


@pytest.fixture
def registry(monkeypatch, tmp_path):
    """Aliases in memory, and networks that are numbers: the higher, the better."""
    known = {"candidate": "1"}
    networks = {"start": 0, "models:/street@candidate": 1}
    pair = SimpleNamespace(source="source", target="target", label_space=None)
    monkeypatch.setattr(promotion, "indexed_pair", lambda *_: pair)
    monkeypatch.setattr(promotion, "aliases", lambda _: known)
    monkeypatch.setattr(promotion, "set_alias", lambda _, alias, version: known.update({alias: version}))
    monkeypatch.setattr(promotion, "download_model", lambda address: address)
    monkeypatch.setattr(promotion, "read_run", lambda _: {"network": "lite0", "seed": 0})
    monkeypatch.setattr(Workspace, "pretrained", lambda *_: "start")
    monkeypatch.setattr(promotion, "load_model", lambda folder, _: SimpleNamespace(network=networks[folder]))
    monkeypatch.setattr(promotion, "comparison_frames", lambda _, start: None)
    monkeypatch.setattr(promotion, "view", lambda network, _: network)
    monkeypatch.setattr(promotion, "evidence", lambda old, new: {"reference": new - old})
    monkeypatch.setattr(promotion, "fingerprint", lambda model: str(model.network))
    monkeypatch.setattr(promotion, "find_review", lambda *_: None)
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


def test_a_promotion_without_a_review_says_how_to_check_it(registry):
    said = promotion.promote(Workspace(), None, "street")
    assert said.endswith("not checked. To check it: crossfade review models:/street@candidate VIDEO --beside start")


def test_the_answers_of_a_review_overrule_the_label_free_score(registry, monkeypatch):
    known, _ = registry
    reviews = {("1", "0"): {"gain": -5.0, "margin": 3.0, "answers": 40.0}}
    monkeypatch.setattr(promotion, "find_review", lambda *models: reviews[models])
    said = promotion.promote(Workspace(), None, "street")
    assert "is not promoted: worse (40 answers of crossfade review). The gain is -5.0 ± 3.0 points" in said
    assert "champion" not in known
