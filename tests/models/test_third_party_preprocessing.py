"""A model from elsewhere is fed what its files describe, crossfade says so, and the result keeps the preprocessing."""

import argparse
import copy
import json
import pickle

import numpy as np
import pytest
import torch
from helpers.library_models import save_transforms, smooth_frame, smp_model, transformers_model

import crossfade as cf
from crossfade.cli.options import add_model_options, read_model_folders, read_models
from crossfade.core.errors import UserError
from crossfade.data.dataset import fitted_size
from crossfade.data.input_size import InputSize, Resizing
from crossfade.models.checkpoint_io import load_model
from crossfade.models.settings_summary import assumptions
from crossfade.models.third_party import SETTINGS, save_own_model

pytestmark = pytest.mark.slow

transformers = pytest.importorskip("transformers")
NAMES, SIZE = ("road", "car", "sky"), (64, 96)
SIDES = {"height": 64, "width": 96}
MEAN, STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
FRAME = smooth_frame(SIZE)


def fed(model, frame=FRAME):
    """Return the tensor that the module gets when crossfade segments a frame."""
    seen = []
    with model.network.frame.module.register_forward_pre_hook(lambda _, inputs: seen.append(inputs[0])):
        cf.predict(model, frame, device="cpu")
    return seen[0]


def pixels(mean, std, frame=FRAME):
    return torch.from_numpy((frame / 255 - mean) / std).permute(2, 0, 1)[None].float()


def assumed(model):
    return [line.partition(":")[0] for line in assumptions(model)]


@pytest.fixture
def segformer(tmp_path):
    module, _ = transformers_model("SegFormer", NAMES, SIZE)
    module.config.image_size = 224  # as in the configurations of the encoders that it is fine-tuned from
    module.save_pretrained(tmp_path / "run" / "checkpoint-500")
    return tmp_path / "run" / "checkpoint-500"


@pytest.fixture
def unet(tmp_path):
    smp_model(classes=3).save_pretrained(tmp_path / "unet")
    return tmp_path / "unet"


@pytest.mark.parametrize(
    ("kind", "options"),
    [
        ("Segformer", {"size": SIDES}),
        ("Segformer", {"size": SIDES, "image_mean": 0.5, "image_std": 0.25}),
        ("Segformer", {"size": SIDES, "do_normalize": False}),
        ("Segformer", {"size": SIDES, "rescale_factor": 1 / 127.5, "image_mean": 1.0, "image_std": 1.0}),
        ("Segformer", {"size": SIDES, "do_rescale": False, "image_mean": [124, 116, 104], "image_std": [58, 57, 57]}),
        ("Segformer", {"do_resize": False}),
        ("Segformer", {"size": {"max_height": 64, "max_width": 192}}),
        ("MobileViT", {"size": {"shortest_edge": 64}, "do_center_crop": False}),
        ("Mask2Former", {"size": {"shortest_edge": 64, "longest_edge": 150}}),
        ("DPT", {"size": {"height": 64, "width": 64}, "keep_aspect_ratio": True, "ensure_multiple_of": 32}),
    ],
)
def test_a_model_gets_the_pixels_of_its_processor(kind, options, segformer):
    processor = getattr(transformers, f"{kind}ImageProcessor")(resample=2, **options)
    processor.save_pretrained(segformer)
    model = cf.load_model(segformer)
    assert not assumed(model)
    for shape in (SIZE, (128, 384), (256, 128)):
        frame = smooth_frame(shape)
        ours, theirs = fed(model, frame), processor(images=frame, return_tensors="pt")["pixel_values"]
        assert ours.shape == theirs.shape
        assert (ours - theirs).abs().mean() < 0.02 * theirs.std()


def test_a_processor_that_does_not_rescale_and_has_a_small_mean_got_images_from_0_to_1(segformer):
    transformers.SegformerImageProcessor(size=SIDES, do_rescale=False).save_pretrained(segformer)
    model = cf.load_model(segformer)
    torch.testing.assert_close(fed(model), pixels(MEAN, STD))
    assert assumed(model) == ["colors"]


def test_a_checkpoint_without_a_processor_does_not_get_the_size_of_the_pretraining(segformer, caplog):
    model = cf.load_model(segformer)
    assert fed(model).shape[2:] == SIZE
    assert fitted_size((2160, 3840), model.size) == (544, 960)
    assert assumed(model) == ["size", "colors"]
    assert "correct it with size=" in caplog.text
    assert "correct it with mean= and std=" in caplog.text
    transformers.SegformerImageProcessor(size={"height": 32, "width": 64}).save_pretrained(segformer.parent)
    assert "height 32, width 64 (from ../preprocessor_config.json)" in cf.describe(cf.load_model(segformer))


def test_what_a_processor_does_beyond_that_is_named(segformer):
    transformers.MobileViTImageProcessor().save_pretrained(segformer)
    assert "without its center crop" in cf.describe(cf.load_model(segformer))
    transformers.SegformerImageProcessor(do_reduce_labels=True).save_pretrained(segformer)
    config = json.loads((segformer / "config.json").read_text())
    config["id2label"]["0"] = "background"
    (segformer / "config.json").write_text(json.dumps(config))
    assert "may be shifted by one" in assumptions(cf.load_model(segformer))[0]


@pytest.mark.parametrize("name", ["albumentations_config.json", "albumentations_config_eval.json"])
@pytest.mark.parametrize(
    ("steps", "mean", "std"),
    [
        ([("Normalize", {"mean": [0, 0, 0], "std": [1, 1, 1], "max_pixel_value": 255.0})], 0, 1),
        ([("Normalize", {"mean": [51, 102, 153], "std": [51] * 3, "max_pixel_value": 1.0})], (0.2, 0.4, 0.6), 0.2),
        ([("HorizontalFlip", {"p": 0.5}), ("Normalize", {}), ("ToTensorV2", {})], MEAN, STD),
        ([("ToFloat", {"max_value": 255}), ("Normalize", {"mean": 0.5, "std": 0.5, "max_pixel_value": 1})], 0.5, 0.5),
    ],
)
def test_a_model_gets_the_pixels_of_its_albumentations_pipeline(steps, mean, std, name, unet):
    save_transforms(unet, ("Resize", SIDES), *steps, name=name)
    model = cf.load_model(unet, classes=NAMES)
    torch.testing.assert_close(fed(model), pixels(mean, std))
    assert fed(model, smooth_frame((200, 100))).shape[2:] == SIZE
    assert not assumed(model)
    assert "without" not in cf.describe(model)


def test_steps_of_albumentations_that_crossfade_does_not_apply_are_named(unet):
    steps = ("LongestMaxSize", {"max_size": 128}), ("PadIfNeeded", {}), ("Normalize", {"normalization": "min_max"})
    save_transforms(unet, *steps)
    model = cf.load_model(unet, classes=NAMES)
    assert fitted_size((200, 400), model.size) == (64, 128)
    assert "without its PadIfNeeded" in cf.describe(model)
    assert "normalizes each image by its own statistics" in assumptions(model)[0]


@pytest.mark.parametrize(("encoder", "mean"), [("resnet18", MEAN), ("timm-tf_efficientnet_lite0", (0.5,) * 3)])
def test_the_colors_of_an_encoder_are_an_assumption_that_needs_no_connection(encoder, mean, monkeypatch):
    smp = pytest.importorskip("segmentation_models_pytorch")
    monkeypatch.setattr("socket.socket.connect", lambda *_: pytest.fail("a connection was opened"))
    module = smp.Unet(encoder, encoder_weights=None, encoder_depth=3, decoder_channels=(8,) * 3, classes=3)
    model = cf.load_model(module, classes=NAMES, size=SIZE)
    assert (model.network.frame.config.mean, assumed(model)) == (mean, ["colors"])


@pytest.mark.parametrize("kind", ["segformer", "segformer with a processor", "unet"])
def test_what_was_given_is_saved_for_crossfade_and_for_the_library(kind, request, tmp_path):
    folder = request.getfixturevalue(kind.split()[0])
    if "processor" in kind:
        transformers.SegformerImageProcessor().save_pretrained(folder)
    names = ("a", "b", "c")
    model = cf.load_model(folder, classes=names, size=SIZE, mean=(0, 0, 0), std=(1, 0.5, 1))
    save_own_model(tmp_path / "saved", model)
    for _ in ("by crossfade's settings", "by the library's files alone"):
        again = cf.load_model(tmp_path / "saved")
        assert (again.classes, again.size, assumed(again)) == (names, SIZE, [])
        torch.testing.assert_close(fed(again), pixels(0, (1, 0.5, 1)))
        (tmp_path / "saved" / SETTINGS).unlink(missing_ok=True)


def test_the_settings_file_can_be_written_by_hand(unet):
    (unet / SETTINGS).write_text(json.dumps({"size": SIZE, "mean": 0, "std": 1, "bgr": True, "classes": NAMES}))
    model = cf.load_model(unet)
    torch.testing.assert_close(fed(model), pixels(0, 1).flip(1))
    assert (model.classes, assumed(model)) == (NAMES, [])


@pytest.mark.parametrize(
    ("name", "content", "words"),
    [
        (SETTINGS, '{"men": 0}', "unknown key 'men'"),
        (SETTINGS, '{"std": 0}', "std is 0"),
        (SETTINGS, '{"size": [0, 5]}', "give the height and the width"),
        (SETTINGS, '{"mean": [0.1, 0.2]}', "one each for red, green and blue"),
        ("albumentations_config.json", "[]", "albumentations_config.json has a wrong entry"),
        ("preprocessor_config.json", "{", "preprocessor_config.json of .* cannot be loaded"),
    ],
)
def test_a_damaged_description_is_refused_and_not_passed_over(name, content, words, segformer):
    (segformer / name).write_text(content)
    with pytest.raises(UserError, match=words):
        cf.load_model(segformer)


def options_of(*words):
    parser = argparse.ArgumentParser()
    add_model_options(parser)
    return parser.parse_args(words)


def test_commands_say_what_they_understood_and_take_corrections(unet, segformer, capsys):
    read_models(options_of(), str(unet))
    lines = capsys.readouterr().out.splitlines()
    assert [line.split()[0] for line in lines] == ["model", "size:", "colors:", "output:", "classes:"]
    for line, option in ((1, "--size"), (2, "--mean and --std"), (4, "--classes")):
        assert "ASSUMED" in lines[line]
        assert lines[line].endswith(f"correct it with {option})")
    transformers.SegformerImageProcessor(size={"height": 32, "width": 32}).save_pretrained(segformer)
    options = options_of("--size", "64", "96", "--mean", "0", "--std", "1", "1", "1", "--classes", "a", "b", "c")
    first, stated, assuming, nothing = read_models(options, str(unet), str(segformer), str(unet), None)
    assert "ASSUMED" not in capsys.readouterr().out
    for model in (first, assuming):
        torch.testing.assert_close(fed(model), pixels(0, 1))
    assert (stated.size, stated.classes, nothing) == ((32, 32), NAMES, None)


def test_a_converted_folder_keeps_the_preprocessing(unet, tmp_path):
    save_transforms(unet, ("SmallestMaxSize", {"max_size": 64}))
    (folder,) = read_model_folders(options_of("--mean", "0.5", "--std", "0.1"), tmp_path, str(unet))
    model = load_model(folder)
    torch.testing.assert_close(fed(model), pixels(0.5, 0.1))
    assert fitted_size((100, 300), model.size) == (64, 192)
    assert assumed(model) == ["classes"]


def test_an_input_size_keeps_its_rule():
    size = fitted_size((90, 160), InputSize(Resizing(size=(64, 64))))
    for same in (size, copy.deepcopy(size), pickle.loads(pickle.dumps(size))):
        assert same == fitted_size((500, 100), same) == (64, 64)
        assert fitted_size(same, (384, 384)) == (288, 512)  # a teacher sees the frames in their own aspect ratio


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("last.ckpt", "is a file, not a model folder: .* save_pretrained.* crossfade.load_model.* import-weights"),
        ("unet/model.safetensors", "give the folder that holds it, unet$"),
        ("graph.pt2", "is an exported graph"),
        (".", "give one of the folders in it, such as unet$"),
    ],
)
def test_a_file_as_a_model_gets_advice_that_works(name, words, unet, monkeypatch):
    monkeypatch.chdir(unet.parent)
    for file in ("last.ckpt", "graph.pt2"):
        torch.save({"state_dict": {"weight": torch.from_numpy(np.ones(2))}}, file)
    with pytest.raises(UserError, match=words):
        cf.load_model(name)
