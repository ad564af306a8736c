"""Whatever form the input and the output of a module have, crossfade gets its labels and its confidence right."""

import copy

import numpy as np
import pytest
import torch
from helpers.library_models import smooth_frame, smp_model, spread_classes, transformers_model
from PIL import Image
from safetensors.torch import load_file
from torch import nn

import crossfade as cf
from crossfade.core.errors import UserError
from crossfade.models.checkpoint_io import load_model
from crossfade.models.settings_summary import assumptions
from crossfade.models.third_party import save_own_model, write_start

pytestmark = pytest.mark.slow

NAMES, SIZE = ("car", "road", "sky"), (64, 96)
PLAIN = {"size": SIZE, "mean": (0, 0, 0), "std": (1, 1, 1)}
FRAME = smooth_frame(SIZE)
IMAGE = torch.from_numpy(FRAME).permute(2, 0, 1)[None].contiguous() / 255


def assert_predicts(model, logits):
    """The labels and the confidence are those of these logits."""
    result = cf.predict(model, FRAME, device="cpu")
    confidence, labels = nn.functional.interpolate(logits.detach(), SIZE, mode="bilinear")[0].softmax(0).max(0)
    assert (result.labels == labels.numpy()).mean() > 0.999
    np.testing.assert_allclose(result.confidence, confidence, atol=1e-3)


def assert_is_rebuilt(model, folder):
    """A training that starts from the model gets the same network."""
    write_start(folder, model)
    torch.testing.assert_close(load_model(folder).network.frame(IMAGE).logits, model.network.frame(IMAGE).logits)


class Heads(nn.Module):
    """Returns what `form` makes of its result, an auxiliary head and edges, and `training_form` in training mode."""

    def __init__(self, form, training_form=None):
        super().__init__()
        self.auxiliary, self.edges = nn.Conv2d(3, 3, 8, 8), nn.Conv2d(3, 1, 1)
        self.form, self.training_form = form, training_form or form

    def forward(self, image):
        form = self.training_form if self.training else self.form
        return form(10 * (image - 0.4), self.auxiliary(image), self.edges(image))


@pytest.mark.parametrize(
    ("form", "is_assumed"),
    [
        (lambda result, auxiliary, edges: [auxiliary, result, edges], True),
        (lambda result, auxiliary, edges: (edges, result), False),
        (lambda result, auxiliary, edges: (edges.mean(), {"masks": result}), False),
        (lambda result, auxiliary, edges: {"aux": -result, "out": result}, False),
        (lambda result, auxiliary, edges: result.softmax(1), False),
        (lambda result, auxiliary, edges: result.log_softmax(1), False),
        (lambda result, auxiliary, edges: result.sigmoid(), True),
    ],
)
def test_the_result_is_found_among_the_outputs_and_converted_to_logits(form, is_assumed):
    model = cf.load_model(Heads(form), classes=NAMES, **PLAIN)
    assert_predicts(model, 10 * (IMAGE - 0.4))
    assert bool(assumptions(model)) == is_assumed


def test_the_user_can_choose_the_output_and_its_activation():
    module = Heads(lambda result, auxiliary, edges: (-result, result.sigmoid()))
    assert "correct it with output=" in assumptions(cf.load_model(module, classes=NAMES, **PLAIN))[0]
    model = cf.load_model(module, classes=NAMES, output=1, activation="none", **PLAIN)
    assert_predicts(model, (10 * (IMAGE - 0.4)).sigmoid())
    assert not assumptions(model)
    with pytest.raises(UserError, match=r"has no output\[2\]: choose one of output\[0\] \(3, "):
        cf.load_model(module, output=2)


def test_a_training_reads_the_result_also_if_other_heads_come_first_then():
    module = Heads(lambda result, *_: result, lambda result, auxiliary, _: (-result, auxiliary, result))
    frame = cf.load_model(module, classes=NAMES, **PLAIN).network.frame
    assert not module.training
    torch.testing.assert_close(frame.train()(IMAGE).logits, 10 * (IMAGE - 0.4))


class Centered(nn.Module):
    """Calls `.view` on its features and on its weights, which needs the default memory layout."""

    def __init__(self):
        super().__init__()
        self.features, self.head = nn.Conv2d(3, 8, 3, padding=1), nn.Conv2d(8, 3, 1)

    def forward(self, image):
        x = self.features(image) - self.features.weight.view(-1).mean()
        return self.head(x - x.view(len(x), -1).mean(1).view(-1, 1, 1, 1))


def test_a_module_that_calls_view_works_and_stays_as_it_was(tmp_path):
    module = Centered()
    expected = module(IMAGE)
    model = cf.load_model(module, classes=NAMES, **PLAIN)
    assert_predicts(model, expected)
    assert torch.equal(module(IMAGE), expected)
    assert_is_rebuilt(model, tmp_path)


@pytest.mark.parametrize("kind", [torch.float16, torch.bfloat16, torch.float64])
def test_weights_of_any_precision_compute_in_float32(kind, tmp_path):
    segformer, unet = transformers_model("SegFormer", NAMES, SIZE)[0].eval(), smp_model(classes=3).eval()
    for name, module in (("segformer", segformer.to(kind)), ("unet", unet.to(kind))):
        module.save_pretrained(tmp_path / name)
        output = copy.deepcopy(module).float()(IMAGE)
        for source in (tmp_path / name, module):
            model = cf.load_model(source, classes=NAMES, **PLAIN)
            assert_predicts(model, getattr(output, "logits", output))
        assert next(module.parameters()).dtype == kind
        assert_is_rebuilt(model, tmp_path / f"{name}-start")


@pytest.mark.parametrize(
    ("classes", "activation"), [(1, None), (1, "sigmoid"), (3, "sigmoid"), (3, "softmax2d"), (3, "argmax2d")]
)
def test_binary_models_and_activations_of_smp(classes, activation, tmp_path):
    smp = pytest.importorskip("segmentation_models_pytorch")
    module = spread_classes(smp_model(classes=classes, activation=activation), IMAGE)
    module.save_pretrained(tmp_path / "mine")
    without = smp_model(classes=classes).eval()
    without.load_state_dict(module.state_dict())
    logits = without(IMAGE) if classes > 1 else torch.cat([torch.zeros(1, 1, *SIZE), without(IMAGE)], 1)
    model = cf.load_model(tmp_path / "mine", classes=NAMES[:classes], **PLAIN)
    assert model.classes == (NAMES if classes > 1 else ("background", "car"))
    assert not assumptions(model)
    assert_predicts(model, logits)
    assert_is_rebuilt(model, tmp_path / "start")
    save_own_model(tmp_path / "saved", model)
    assert_predicts(cf.load_model(tmp_path / "saved"), logits)
    torch.testing.assert_close(smp.from_pretrained(tmp_path / "saved").eval()(IMAGE), module(IMAGE))


def test_a_binary_model_of_transformers_keeps_its_one_output(tmp_path):
    module = transformers_model("SegFormer", ["lane"], SIZE)[0].eval()
    save_own_model(tmp_path / "saved", cf.load_model(module, **PLAIN))
    model, logits = cf.load_model(tmp_path / "saved"), module(IMAGE).logits
    assert model.classes == ("background", "lane")
    assert_predicts(model, torch.cat([0 * logits, logits], 1))


def test_a_model_with_one_input_channel_gets_gray(tmp_path):
    gray = torch.from_numpy(np.array(Image.fromarray(FRAME).convert("F")))[None, None] / 255
    unet, bare = smp_model(classes=3, in_channels=1).eval(), nn.Conv2d(1, 3, 1)
    unet.save_pretrained(tmp_path)
    for source, module in ((tmp_path, unet), (bare, bare)):
        model = cf.load_model(source, classes=NAMES, size=SIZE, mean=[0.5], std=[0.25])
        assert_predicts(model, module((gray - 0.5) / 0.25))
        assert "gray from 0 to 1" in cf.describe(model)
    with pytest.raises(UserError, match="takes images with 4 channels"):
        cf.load_model(smp_model(classes=3, in_channels=4))


@pytest.mark.parametrize("library", ["transformers", "smp"])
def test_a_replaced_last_layer_is_noticed(library, tmp_path):
    if library == "smp":
        module = smp_model(classes=7)
        module.segmentation_head[0] = nn.Conv2d(8, 3, 3, padding=1)
    else:
        module = transformers_model("SegFormer", [f"old {k}" for k in range(7)], SIZE)[0]
        module.decode_head.classifier = nn.Conv2d(16, 3, 1)
    output = module.eval()(IMAGE)
    module.save_pretrained(tmp_path / "stale")
    model = cf.load_model(module, **PLAIN)
    assert (model.classes, model.network.frame.config.library) == (("class 0", "class 1", "class 2"), library)
    assert_is_rebuilt(model, tmp_path / "start")
    save_own_model(tmp_path / "saved", model)
    for folder in ("stale", "saved"):
        assert_predicts(cf.load_model(tmp_path / folder, **PLAIN), getattr(output, "logits", output))


def test_a_module_that_its_library_cannot_rebuild_is_saved_as_its_state_dict(tmp_path):
    module = smp_model(classes=3)
    module.segmentation_head = nn.Sequential(nn.Conv2d(8, 8, 1), nn.ReLU(), nn.Conv2d(8, 3, 1))
    model = cf.load_model(module, classes=NAMES, **PLAIN)
    assert_is_rebuilt(model, tmp_path / "start")
    save_own_model(tmp_path / "saved", model)
    assert [file.name for file in (tmp_path / "saved").iterdir()] == ["model.safetensors"]
    module.load_state_dict(load_file(tmp_path / "saved" / "model.safetensors"))


def test_subclasses_keep_their_own_forward(tmp_path):
    smp, package = pytest.importorskip("segmentation_models_pytorch"), pytest.importorskip("transformers")

    class Mine(smp.Unet):
        def __init__(self):
            super().__init__("tu-test_resnet", encoder_weights=None, classes=3, decoder_channels=(8,) * 5)

        def forward(self, image):
            return -super().forward(image)

    class Negated(package.SegformerForSemanticSegmentation):
        def forward(self, image):
            return -super().forward(image).logits

    for module in (Mine(), Negated(transformers_model("SegFormer", NAMES, SIZE)[0].config)):
        folder = tmp_path / type(module).__name__
        model = cf.load_model(module, classes=NAMES, **PLAIN)
        assert_predicts(model, module(IMAGE))
        assert all(model.network.frame.parameter_groups().values())
        assert_is_rebuilt(model, folder / "start")
        save_own_model(folder / "saved", model)
        with pytest.raises(UserError, match=r"your own code.* crossfade\.load_model"):
            cf.load_model(folder / "saved")
    torch.testing.assert_close(Negated.from_pretrained(folder / "saved")(IMAGE), module(IMAGE))


@pytest.mark.parametrize(
    ("family", "encoder"), [("UperNet", "backbone."), ("Mask2Former", ".pixel_level_module.encoder.")]
)
def test_the_head_is_not_taken_for_the_encoder(family, encoder):
    module, processor = transformers_model(family, NAMES, SIZE)
    groups = cf.load_model(module, processor=processor).network.frame.parameter_groups()
    assert {*map(id, groups["encoder"])} == {id(value) for key, value in module.named_parameters() if encoder in key}
