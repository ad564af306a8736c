"""For each family of models, crossfade's labels are those of the library's own preprocessing and forward pass.

That holds before `adapt`, and for its result when both load it again. The library decides on the input size, but both
resize with crossfade's filter, because random networks amplify every rounding. How little the filters differ is tested
in tests/models/test_third_party_preprocessing.py.
"""

import json

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from helpers.library_models import save_transforms, smooth_frame, smp_model, spread_classes, transformers_model
from helpers.small_adaptation import make_small, write_pan
from torch import nn

import crossfade as cf
from crossfade.data.dataset import resize_frame

pytestmark = [pytest.mark.slow, pytest.mark.long]

NAMES = ("road", "car", "sky", "building")
SIZE = (64, 96)
MEAN, STD = (0.2, 0.5, 0.7), (0.4, 0.2, 0.3)
TRANSFORMERS = ("SegFormer", "BEiT", "DPT", "UperNet", "MobileViT", "MobileNetV2", "Mask2Former", "MaskFormer")
SMP = ("Unet", "FPN", "DeepLabV3Plus")
FRAMES = [smooth_frame(SIZE, seed) for seed in range(8)]


@pytest.fixture
def place(tmp_path, monkeypatch):
    write_pan(tmp_path / "drive.mp4", 24)
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    return tmp_path


def normalized(frames, mean=MEAN, std=STD):
    return torch.from_numpy((np.stack(frames) / 255 - mean) / std).permute(0, 3, 1, 2).float().contiguous()


def labels_by_transformers(folder):
    package = pytest.importorskip("transformers")
    kind = getattr(package, json.loads((folder / "config.json").read_text())["architectures"][0])
    module, processor = kind.from_pretrained(folder).eval(), package.AutoImageProcessor.from_pretrained(folder)

    def labels(frame):
        size = tuple(processor(images=frame, return_tensors="pt")["pixel_values"].shape[2:])
        output = module(**processor(images=resize_frame(frame, size), return_tensors="pt"))
        return processor.post_process_semantic_segmentation(output, target_sizes=[frame.shape[:2]])[0].numpy()

    return labels


def labels_by_module(module, size=SIZE, mean=MEAN, std=STD):
    def labels(frame):
        output = module.eval()(normalized([resize_frame(frame, size)], mean, std))
        logits = output["out"] if isinstance(output, dict) else output
        return F.interpolate(logits, frame.shape[:2], mode="bilinear")[0].argmax(0).numpy()

    return labels


def labels_by_smp(folder):
    """Apply the Resize and the Normalize of the folder's pipeline as albumentations defines them."""
    resize, normalize = json.loads((folder / "albumentations_config_eval.json").read_text())["transform"]["transforms"]
    mean, std = (np.array(normalize[key]) * normalize["max_pixel_value"] / 255 for key in ("mean", "std"))
    module = pytest.importorskip("segmentation_models_pytorch").from_pretrained(folder)
    return labels_by_module(module, (resize["height"], resize["width"]), mean, std)


@torch.no_grad()
def assert_same_labels(model, theirs):
    for shape in (SIZE, (96, 192), (192, 128)):
        frames = [smooth_frame(shape, seed) for seed in range(3)]
        expected = np.stack([theirs(frame) for frame in frames])
        assert float(np.bincount(expected.ravel()).max() / expected.size) < 0.95, "a constant answer would pass"
        ours = np.stack([cf.predict(model, frame, device="cpu").labels for frame in frames])
        assert float((ours == expected).mean()) > 0.99, shape


def adapted(model, **options):
    """Adapt a model for two steps, and keep the result."""
    result = cf.adapt(model, "drive.mp4", out="adapted", steps=2, force=True, source="none", device="cpu", **options)
    before, after = (getattr(each, "network", each).state_dict() for each in (model, result.model))
    assert any(not torch.equal(value, after[name]) for name, value in before.items())
    return result.model


@pytest.mark.parametrize("family", TRANSFORMERS)
def test_a_model_of_transformers(family, place):
    module, processor = transformers_model(family, NAMES, SIZE)
    spread_classes(module, processor(images=FRAMES, return_tensors="pt")["pixel_values"]).save_pretrained("mine")
    processor.save_pretrained("mine")
    model = cf.load_model("mine")
    assert "ASSUMED" not in cf.describe(model)
    assert all(model.network.frame.parameter_groups().values())  # it has an encoder and a head
    assert_same_labels(model, labels_by_transformers(place / "mine"))
    adapted(model)
    assert_same_labels(cf.load_model("adapted"), labels_by_transformers(place / "adapted"))


@pytest.mark.parametrize("family", SMP)
def test_a_model_of_smp(family, place):
    spread_classes(smp_model(family, classes=4), normalized(FRAMES)).save_pretrained("mine")
    colors = {"mean": MEAN, "std": STD, "max_pixel_value": 255.0}
    save_transforms(place / "mine", ("Resize", {"height": 64, "width": 96}), ("Normalize", colors))
    model = cf.load_model("mine", classes=NAMES)
    assert_same_labels(model, labels_by_smp(place / "mine"))
    adapted(model)
    assert_same_labels(cf.load_model("adapted"), labels_by_smp(place / "adapted"))


def test_a_model_of_torchvision(place):
    from torchvision.models.segmentation import lraspp_mobilenet_v3_large

    torch.manual_seed(0)
    module = spread_classes(lraspp_mobilenet_v3_large(weights_backbone=None, num_classes=4), normalized(FRAMES))
    given = {"classes": NAMES, "size": SIZE, "mean": MEAN, "std": STD}
    assert_same_labels(cf.load_model(module, **given), labels_by_module(module))
    result = adapted(module, **given)
    assert_same_labels(cf.load_model(result, **given), labels_by_module(result))


def test_a_module_with_a_replaced_last_layer_comes_back_as_a_folder_that_loads(place):
    """Its configuration still has the classes of before, and nothing but the arguments says how it is fed."""
    module, _ = transformers_model("SegFormer", [f"old {k}" for k in range(7)], SIZE)
    module.decode_head.classifier = nn.Conv2d(16, 4, 1)
    adapted(spread_classes(module, normalized(FRAMES)), classes=NAMES, size=SIZE, mean=MEAN, std=STD)
    again = cf.load_model("adapted")
    assert (again.classes, again.size, again.network.frame.config.mean) == (NAMES, SIZE, MEAN)
    assert_same_labels(again, labels_by_transformers(place / "adapted"))


def test_a_model_with_two_outputs_of_one_name_is_adapted_and_keeps_its_ids(place):
    names = ("road", "tree", "sky", "tree")
    module, processor = transformers_model("SegFormer", names, SIZE)
    spread_classes(module, processor(images=FRAMES, return_tensors="pt")["pixel_values"]).save_pretrained("mine")
    processor.save_pretrained("mine")
    assert adapted(cf.load_model("mine")).classes == cf.load_model("adapted").classes == names
    assert_same_labels(cf.load_model("adapted"), labels_by_transformers(place / "adapted"))
