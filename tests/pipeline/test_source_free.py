"""A pair without a source: everything works from a model and the target alone."""

import pytest
import yaml
from pipeline.test_few_labels import NETWORK, PARAMS

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.models.checkpoint_io import load_model, read_description
from crossfade.pipeline.compare import compare_pair
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.dry_run import dry_run
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

ADABN = {"name": "adabn", "batch_norm": {"statistics": "blend", "batches": 1}}
SELF_TRAINING = {"name": "self_training", "batch_norm": {"batches": 1}}
OFFLINE = SELF_TRAINING | {"teacher": {"kind": "frozen", "offline": {"scales": [1.0]}}}
ALONE = {
    "seeds": [0],
    "pairs": {"alone": {"source": "none", "target": "camera", "label_space": "camvid11", "size": [32, 64]}},
    "data_sets": {"camera": PARAMS["data_sets"]["camera"]},
    "optical_flow": {"camera": {"estimator": "dis", "preset": "fast"}},
    "networks": {"shipped": {"start": "street-lite0"}},
    "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 0}},
    "adaptation": {"steps": 2, "batch": 2},
    "recipes": {
        "source_only": {"network": "shipped", "method": {"name": "supervised"}, "training": {"steps": 0}},
        "adabn": {"network": "shipped", "method": ADABN},
        "offline": {"network": "shipped", "method": OFFLINE},
        "few": {"network": "shipped", "method": SELF_TRAINING, "train_labels": 2},
    },
}


def checked(**sections):
    return check_params(yaml.safe_dump(ALONE | sections))


def test_a_model_is_adapted_scored_and_compared_without_a_source(tmp_path):
    place, params = Workspace(tmp_path), checked()
    for name in params.recipes:
        folder = train_recipe(place, params, "alone", name, 0, Runtime(device="cpu"))
        assert "source" not in read_description(folder)["trained_on"]
        assert "mIoU" in score(place, params, "alone", name, 0, "cpu")
    assert [path.name for path in (tmp_path / "artifacts/data").glob("[!.]*")] == ["camera"]
    start, adapted = (load_model(place.model("alone", name, 0)) for name in ("source_only", "few"))
    assert read_json(place.model("alone", "few", 0) / "run.json")["data"].keys() == {"target"}
    changed = [not a.equal(b) for a, b in zip(start.network.parameters(), adapted.network.parameters(), strict=True)]
    assert all(changed)
    assert (compare_pair(place, params, "alone") / "index.html").is_file()
    assert DomainPair.open(place, "alone", params).source is None


def test_a_recipe_that_needs_a_source_is_named_before_it_is_trained():
    recipes = {"with_source": {"network": "shipped", "method": {"name": "self_training"}}}
    (sentence,) = dry_run(checked(recipes=recipes), "alone", {})
    assert sentence.startswith("recipes.with_source.method: the method 'self_training' needs a labeled source domain")


def test_what_only_a_source_could_train_is_refused():
    with pytest.raises(UserError, match=r"networks\.tiny: .* no source to train a network on: add `start`"):
        checked(networks={"tiny": NETWORK}, recipes={})
    with pytest.raises(UserError, match=r"pretraining\.training\.steps: .* set it to 0"):
        checked(pretraining={"method": {"name": "supervised"}, "training": {"steps": 1}})
