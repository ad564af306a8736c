"""The whole way of each published system: its checkpoint is imported, adapted to unlabeled video, and segments a video.

Weights are random, in the published layout. MiT-B0 stands for the larger MiTs, which have the same names, and short
encoders for the deep ones, which the tests in pretrained/ and test_davss_module import whole.
"""

from pathlib import Path

import cv2
import numpy as np
import pytest
import timm
import torch
import yaml
from helpers.golden_rule import key_list, random_weights
from helpers.published_forward import daformer_keys, deeplab_keys
from helpers.shallow import shorten_encoders, shorten_resnet, shortened
from safetensors.torch import load_file

from crossfade.cli.main import main
from crossfade.core.files import read_json, sha256, write_png
from crossfade.data.label_space import load_label_space
from crossfade.models.pretrained import IMPORTERS

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
SIZE = (64, 128)
SPLITS = {"train": {"videos": 1, "frames": 10}}  # DTERN reads nine frames back
LOOKS = {"plain": 1, "camera": 2}
SHORT = {"steps": 1, "batch": 1, "optimizer": {"name": "sgd", "lr": 1e-4}}


def dtern():
    """For Cityscapes, because VSPW's classes have no counterpart in the rendered video."""
    return {key: [19 if n == 124 else n for n in shape] for key, shape in key_list("dtern_b0").items()}


def stcl_vit():
    """A checkpoint has the names of DTERN's MiT under another prefix."""
    mit = {key: shape for key, shape in key_list("dtern_b0").items() if key.startswith("backbone.")}
    return {key.replace("backbone.", "model."): shape for key, shape in mit.items()} | daformer_keys(12)


PUBLISHED = {"batch_norm": {"statistics": "moving"}}  # others are estimated in many passes after the last step
STCL = {"name": "stcl", **PUBLISHED, "mixing": {"check_origin": False, "tail_mask": "sum"}}
SYSTEMS = {  # shapes of the checkpoint, label space, method
    "advent": (
        lambda: deeplab_keys("layer6", 19, fusion=False),
        "cityscapes19",
        {"name": "advent", "width": 8, **PUBLISHED},
    ),
    "da_vsn": (lambda: deeplab_keys("layer6", 15, fusion=True), "viper15", {"name": "da_vsn", "width": 8, **PUBLISHED}),
    "davss": (
        lambda: shortened("davss"),
        "cityscapes19",
        {"name": "davss", "optical_flow_share": 0.0, "distortion_share": 0.0, "distance": 2},
    ),
    "dtern": (dtern, "cityscapes19", {"name": "self_training", **PUBLISHED}),
    "etc": (lambda: key_list("etc_psp18"), "cityscapes19", {"name": "etc"}),
    "segformer": (
        lambda: key_list("segformer_b0"),
        "cityscapes19",
        {"name": "self_training", **PUBLISHED},
    ),
    "stcl": (lambda: deeplab_keys("layer7", 12, fusion=True), "synthia12", STCL),
    "stcl_vit": (stcl_vit, "synthia12", STCL),
    "tmanet": (
        lambda: shortened("tmanet_cityscapes"),
        "cityscapes19",
        {"name": "self_training", **PUBLISHED},
    ),
    "tps": (lambda: deeplab_keys("layer6", 12, fusion=True), "synthia12", {"name": "tps", **PUBLISHED}),
}


@pytest.fixture(scope="module")
def project(tmp_path_factory) -> Path:
    """A folder in which all systems share the rendered video."""
    return tmp_path_factory.mktemp("project")


def size_for(method: dict) -> list[int]:
    """DAVSS's light network needs the rendered size; half of it is quicker."""
    return [*SIZE] if method["name"] == "davss" else [length // 2 for length in SIZE]


def params(system: str, label_space: str, method: dict) -> dict:
    """One recipe on a network that starts from the imported model."""
    data_sets = {
        look: {"kind": "street", "look": look, "size": [*SIZE], "seed": seed, "splits": SPLITS, "spans": [1, 2]}
        for look, seed in LOOKS.items()
    }
    pair = {"source": "plain", "target": "camera", "label_space": label_space, "evaluate_on": "train"}
    pair |= {"size": size_for(method)}
    return {
        "seeds": [0],
        "pairs": {label_space: pair},
        "data_sets": data_sets,
        "optical_flow": {look: {"estimator": "exact", "spans": [1, 2]} for look in LOOKS},
        "networks": {system: {"start": f"imported/{system}"}},
        "pretraining": {"method": {"name": "supervised", "domain": "source"}, "training": SHORT | {"steps": 0}},
        "adaptation": SHORT | {"batch": 2 if method["name"] in ("etc", "stcl") else 1},
        "recipes": {f"{system}_adapted": {"network": system, "method": method}},
    }


def test_weights_of_an_encoder_are_recorded(project, monkeypatch):
    """In run.json with their hash, and in the card of the adapted model too."""
    monkeypatch.chdir(project)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    torch.save(timm.create_model("test_resnet").state_dict(), "resnet.pth")
    given = params("small", "cityscapes19", {"name": "self_training", **PUBLISHED})
    network = {"kind": "segformer", "encoder": "test_resnet", "channels": 16, "encoder_weights": "resnet.pth"}
    Path("params.yaml").write_text(yaml.safe_dump(given | {"networks": {"small": network}}))
    assert main(["train", "--pair", "cityscapes19", "--recipe", "small_adapted", "--workers", "0"]) == 0
    run = read_json(Path("artifacts/pretrained/cityscapes19/seed-0/small/run.json"))
    assert run["pretrained"]["weights"]["sha256"] == sha256(Path("resnet.pth"))
    card = Path("artifacts/models/cityscapes19/small_adapted/seed-0/README.md").read_text()
    assert "| Initial weights | encoder: resnet.pth; head: random |" in card


def test_every_importer_goes_the_whole_way():
    assert SYSTEMS.keys() == IMPORTERS.keys()


@pytest.mark.parametrize("system", SYSTEMS)
def test_published_weights_are_imported_adapted_and_used(system, project, tmp_path, monkeypatch):
    monkeypatch.chdir(project)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    shorten_resnet(monkeypatch, 1)
    shorten_encoders(monkeypatch)
    shapes, label_space, method = SYSTEMS[system]
    torch.save({"state_dict": random_weights(shapes())}, tmp_path / "published.pth")
    imported, size = Path("imported") / system, map(str, size_for(method))
    assert main(["import-weights", system, f"{tmp_path}/published.pth", "--out", str(imported), "--size", *size]) == 0
    Path("params.yaml").write_text(yaml.safe_dump(params(system, label_space, method)))
    assert main(["train", "--pair", label_space, "--recipe", f"{system}_adapted", "--workers", "0"]) == 0

    folder = Path("artifacts/models") / label_space / f"{system}_adapted" / "seed-0"
    before, after = (load_file(path / "model.safetensors") for path in (imported, folder))
    assert before.keys() == after.keys()
    assert any(not torch.equal(before[name], after[name]) for name in before)
    assert f"imported/{system}" in (folder / "README.md").read_text()
    frames, labels = tmp_path / "frames", tmp_path / "labels"
    for k in range(2):
        write_png(frames / f"{k}.png", np.random.default_rng(k).integers(0, 255, (*SIZE, 3), dtype=np.uint8))
    outputs = ["--out", f"{tmp_path}/overlay.mp4", "--labels", str(labels)]
    assert main(["predict", str(frames), "--model", str(folder), *outputs]) == 0
    shown = [cv2.imread(str(path), cv2.IMREAD_UNCHANGED) for path in labels.iterdir()]
    assert len(shown) == 2
    assert np.max(shown) < len(load_label_space(label_space).classes)
