"""Every method trains every kind of network without further settings, or is refused before the first stage."""

import copy
import runpy
from pathlib import Path

import pytest
import torch
import yaml
from helpers.toy_towns import NETWORK, TOWNS

from crossfade.core.errors import UserError
from crossfade.methods import METHODS
from crossfade.models.batch_norm import statistics_of
from crossfade.models.frame import FRAME_MODELS, deeplab_v2, deeplab_xception
from crossfade.models.frame.deeplab_v3plus import DeepLab
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.config_check import check
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.dry_run import dry_run
from crossfade.pipeline.fit import method_and_domains
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import pretrain, train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

RUNTIME = Runtime(device="cpu", track=False)
VIT, CNN = ({"encoder": name, "pretrained": False, "channels": 8} for name in ("test_vit", "test_efficientnet"))
SHORT = {"steps": 2, "batch": 2, "crop": [32, 48]}
NETWORKS = {
    "detailed_vit": VIT | {"preset": "dinov2_tuned", "shrink": 1.5, "pretraining": {"training": SHORT}},
    "small_unet": {"channels": 4},
    "deeplab": NETWORK,
    "frozen_vit": VIT,
    "own": {
        "library": "smp",
        "config": {"_model_class": "FPN", "encoder_name": "mobilenet_v2", "classes": 11},
        "multiple": 32,
    },
    "segformer": {"channels": 8, "pretrained": False},
    "daformer": {"encoder": "mit_b0", "channels": 8, "pretrained": False},
    "psp": {"encoder": "resnet10t", "pretrained": False, "channels": 8},
    "fcn": {"encoder": "resnet10t", "pretrained": False, "channels": 8},
    "hrda": {"inner": NETWORK, "width": 8},
    "correction": {"width": 0.25},
    "deeplab_v2": {"head": "layer6", "dilations": [1]},
    "deeplab_xception": {"pretrained": False},
}
USUAL = ("detailed_vit", "small_unet", "deeplab")
ADDED = {"davss": "davss", "memory": "memory", "temporal_only": "fusion"}
"""The methods that train a temporal module."""
FEWER = {"batch_norm": {"batches": 1}, "steps": 2, "frames": 2, "source_frames": 2, "width": 8}
"""Each method takes those of these keys that it has. They only save time."""


def refusals(kind):
    """The methods that cannot train a kind of network."""
    refused = set() if kind in ("frozen_vit", "detailed_vit") else {"frozen_head", "temporal_only", "memory"}
    return refused | ({"stcl", "mic"} if kind == "own" else set())


def recipe(name, **more):
    fewer = {key: value for key, value in FEWER.items() if key in METHODS[name].config_class.model_fields}
    fewer |= {"clips": 2} if name == "memory" else {}
    return {"network": "it", "method": {"name": name, **fewer}, "temporal": ADDED.get(name), **more}


def text(network, **recipes):
    """A params.yaml whose shared trainings were written for a convolutional network."""
    shared = {"batch": 2, "optimizer": {"lr": 6e-4, "frozen_stride": 4}}
    trainings = {"pretraining": {"training": shared | {"steps": 1}}, "adaptation": shared | {"steps": 2}}
    return yaml.safe_dump(TOWNS | trainings | {"networks": {"it": network}, "recipes": recipes})


@pytest.fixture(scope="module", autouse=True)
def small_unet():
    runpy.run_path(str(Path(__file__).parents[2] / "examples/new_frame_model.py"))
    yield
    del FRAME_MODELS["small_unet"]


@pytest.fixture(autouse=True)
def small(monkeypatch):
    """The two networks of a fixed size lose most of their blocks, and `mic` downloads no encoder."""
    stage, body = deeplab_v2._build_stage, deeplab_xception.create_body

    def shortened(*given, **named):
        built = body(*given, **named)
        del built.blocks[3:19]
        return built

    monkeypatch.setattr(deeplab_v2, "_build_stage", lambda inputs, width, _, *more: stage(inputs, width, 1, *more))
    monkeypatch.setattr(deeplab_xception, "create_body", shortened)
    monkeypatch.setattr(DeepLab, "published_encoder", lambda self: copy.deepcopy(self.encoder))


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    workspace = Workspace(tmp_path_factory.mktemp("towns"))
    prepare_pair(workspace, check_params(text(NETWORK)), "town")
    return workspace


def test_no_kind_is_left_out():
    assert NETWORKS.keys() == FRAME_MODELS.keys()


@pytest.mark.parametrize("kind", [pytest.param(k, marks=() if k in USUAL else pytest.mark.long) for k in NETWORKS])
def test_every_method_takes_two_steps_or_is_refused(kind, place):
    params = check_params(text({"kind": kind} | NETWORKS[kind], **{name: recipe(name) for name in METHODS}))
    paths = [sentence.partition(":")[0].split(".") for sentence in dry_run(params, "town", {})]
    assert {(section, name) for section, name, _ in paths} == {("recipes", name) for name in refusals(kind)}
    pretrain(place, params, "town", "it", 0, RUNTIME)
    for name in sorted(METHODS.keys() - refusals(kind)):
        run = Run.adaptation(indexed_pair(place, params, "town"), params, name, 0)
        trainer = Trainer(run.training, RUNTIME)
        method, domains = method_and_domains(run, trainer)
        before = [each.clone() for each in method.network.parameters()]
        frozen = statistics_of(method.network.frame.coarse) if kind == "detailed_vit" else None
        trainer.fit(method, domains)
        if frozen and name != "frozen_head":  # that method fits the head anew
            torch.testing.assert_close(statistics_of(method.deployed().frame.coarse), frozen, msg=name)
        after = [*method.network.parameters()]
        assert all(each.isfinite().all() for each in after), name
        assert all(map(torch.equal, before, after)) == (name == "adabn"), name


MISTAKES = {
    r"recipes\.bad\.method: the method 'frozen_head' trains networks": recipe("frozen_head"),
    r"recipes\.bad\.training: templates: batch needs a batch of at least 2": recipe("stcl", training={"batch": 1}),
    r"recipes\.bad\.training\.optimizer\.frozen_stride: .* no stage": recipe(
        "stcl", training={"optimizer": {"frozen_stride": 3}}
    ),
    r"recipes\.bad: .* add 2 to optical_flow\.camera\.spans": recipe("stcl", temporal="fusion"),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_the_first_stage_and_train_refuse_a_recipe_before_any_work(message, tmp_path):
    raw = yaml.safe_load(text(NETWORK, bad=MISTAKES[message]))
    raw["optical_flow"]["camera"]["spans"] = [1]
    (tmp_path / "params.yaml").write_text(written := yaml.safe_dump(raw))
    with pytest.raises(UserError, match=message):
        check(Workspace(tmp_path))
    with pytest.raises(UserError, match=message):
        train_recipe(Workspace(tmp_path), check_params(written), "town", "bad", 0, RUNTIME)
    assert not (tmp_path / "artifacts").exists()
