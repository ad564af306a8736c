"""Any module that maps images to logits is a model, of transformers, of smp or a bare one, and goes back as it came."""

import copy
import json
from itertools import repeat
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers.library_models import save_library_model
from helpers.toy_network import CLASSES, toy_clip
from safetensors.torch import load_file
from torch import nn

import crossfade
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.label_space import LabelSpace, load_label_space
from crossfade.media.video.writer import VideoWriter
from crossfade.methods import METHODS, build_method
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.frame.third_party import OwnModel, OwnModelConfig
from crossfade.models.starting_weights import with_classes
from crossfade.models.third_party import is_own, own_model, save_own_model, trained_own_model, write_start

pytestmark = pytest.mark.slow

NAMES = ("road", "car", "sky", "tree", "person")
IMAGE = np.random.default_rng(0).integers(0, 256, (100, 160, 3), np.uint8)
MEAN, STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)


@pytest.fixture(scope="module")
def folders(tmp_path_factory):
    """Small models as their libraries save them."""
    place = tmp_path_factory.mktemp("own")
    return lambda kind: save_library_model(place / kind, kind, NAMES)


def theirs(kind, folder):
    """The module as its own library loads it."""
    if kind == "segformer":
        return pytest.importorskip("transformers").AutoModelForSemanticSegmentation.from_pretrained(folder).eval()
    return pytest.importorskip("segmentation_models_pytorch").from_pretrained(folder).eval()


@pytest.mark.parametrize("kind", ["segformer", "unet"])
def test_a_model_of_a_library_is_used_and_saved_in_its_format(kind, folders, tmp_path):
    folder = folders(kind)
    assert is_own(folder)
    model, module = crossfade.load_model(folder), theirs(kind, folder)
    expected = module.state_dict()
    assert all(torch.equal(value, expected[key]) for key, value in model.network.frame.module.state_dict().items())
    image = torch.rand(1, 3, 64, 96)
    mean = (0.5, 0.5, 0.5) if kind == "segformer" else MEAN
    normalized = (image - torch.tensor(mean).view(3, 1, 1)) / torch.tensor(STD).view(3, 1, 1)
    with torch.no_grad():
        output = module(normalized)
        torch.testing.assert_close(model.network.frame(image).logits, getattr(output, "logits", output))
    assert crossfade.predict(model, IMAGE, device="cpu").labels.shape == (100, 160)
    groups = model.network.frame.parameter_groups()
    assert sum(map(len, groups.values())) == len([*module.parameters()])
    assert all(groups.values())
    if kind == "segformer":
        assert (model.classes, model.size) == (NAMES, (64, 96))
    network = copy.deepcopy(model.network)
    with torch.no_grad():
        for parameter in network.parameters():
            parameter.add_(0.01)
    save_own_model(tmp_path / "trained", trained_own_model(model, network))
    written = theirs(kind, tmp_path / "trained").state_dict()
    assert written.keys() == expected.keys()
    assert all(torch.equal(value, network.frame.module.state_dict()[key]) for key, value in written.items())
    assert {path.name for path in folder.iterdir()} == {path.name for path in (tmp_path / "trained").iterdir()}
    again = crossfade.load_model(tmp_path / "trained")
    assert (again.classes, again.size) == (model.classes, model.size)


@pytest.mark.parametrize("kind", ["segformer", "unet", "bare"])
def test_a_model_folder_of_crossfade_holds_all_that_a_training_needs(kind, folders, tmp_path):
    bare = Bare()
    bare.same = bare.layer  # two names for its weights
    model = own_model(bare, NAMES, SIZE, MEAN, STD) if kind == "bare" else crossfade.load_model(folders(kind))
    space = LabelSpace(model.label_space, model.classes, model.colors, tables={})
    save_model(tmp_path / "start", model.network, model.config, space, model.size)
    card = (tmp_path / "start" / "README.md").read_text()
    assert "5 classes of its own" in card.splitlines()[0]
    assert "config=…" in card
    again = load_model(tmp_path / "start")
    image = torch.rand(1, 3, 64, 96)
    with torch.no_grad():
        torch.testing.assert_close(again.network.frame(image).logits, model.network.frame(image).logits)


SIZE = (64, 96)


class Bare(nn.Module):
    """A network that returns what `form` makes of its logits."""

    def __init__(self, form=lambda logits: logits, classes=5):
        super().__init__()
        self.layer, self.form = nn.Conv2d(3, classes, 3, stride=2, padding=1), form

    def forward(self, image):
        return self.form(self.layer(image))


@pytest.mark.parametrize(
    "form",
    [
        lambda logits: logits,
        lambda logits: {"out": logits, "aux": logits * 2},
        lambda logits: {"logits": logits},
        lambda logits: SimpleNamespace(logits=logits),
        lambda logits: (logits, None),
    ],
)
def test_logits_come_in_many_forms(form):
    torch.manual_seed(0)
    module = Bare(form)
    model = crossfade.load_model(module, classes=NAMES, size=SIZE, mean=MEAN, std=STD)
    assert model.network.frame.module is module
    image = torch.rand(1, 3, *SIZE)
    normalized = (image - torch.tensor(MEAN).view(3, 1, 1)) / torch.tensor(STD).view(3, 1, 1)
    torch.testing.assert_close(model.network.frame(image).logits, module.layer(normalized))
    assert repr(model).splitlines()[1:] == ["5 classes (own): road, car, sky, tree, person", "frames of 96x64 pixels"]


class Picky(Bare):
    """Reads images of some sizes only."""

    def __init__(self, reads):
        super().__init__()
        self.reads = reads

    def forward(self, image):
        if not self.reads(*image.shape[-2:]):
            raise RuntimeError(f"Wrong input shape height={image.shape[-2]}, width={image.shape[-1]}\nand more")
        return super().forward(image)


@pytest.mark.parametrize(
    "reads", [lambda h, w: h % 32 == w % 32 == 0, lambda h, w: h % 64 == w % 64 == 0, lambda h, w: (h, w) == SIZE]
)
def test_images_are_resized_for_a_module_that_reads_some_sizes(reads):
    model = own_model(Picky(reads), NAMES, SIZE, MEAN, STD)
    for shape in ((100, 160, 3), (50, 333, 3)):
        found = crossfade.predict(model, np.zeros(shape, np.uint8), device="cpu", scales=(1.0, 0.5))
        assert found.labels.shape == shape[:2]


def broken():
    module = Bare()
    module.layer.weight.data[0] = float("nan")
    return module


def elsewhere():
    module = Bare()
    module.more = nn.Linear(2, 2, device="meta")
    return module


@pytest.mark.parametrize(
    ("module", "words"),
    [
        (lambda: Bare(classes=4), "the model has 4 classes, and 5 names are given: road"),
        (lambda: Bare(lambda logits: logits.mean((2, 3))), r"returns \(1, 5\) for one image: make it return"),
        (lambda: Bare(lambda logits: logits[:, :1]), "the model has 2 classes, and 5 names are given"),
        (lambda: Bare(classes=256), "of up to 255 classes"),
        (lambda: Bare(lambda logits: logits.argmax(1, keepdim=True)), "floating-point logits .* 255 classes"),
        (lambda: Bare(lambda logits: None), "returns NoneType: make it return logits"),
        (broken, r"returns NaN or infinity for a test image: its weights are broken \(layer.weight\)"),
        (elsewhere, "weights are on cpu and meta: move all of them to one device"),
        (
            lambda: Bare(lambda logits: logits + torch.zeros(1, device="meta")),
            "fails on an input image of 64x96 pixels",
        ),
        (lambda: Picky(lambda h, w: False), "fails on an input image .*: Wrong input shape height=64, width=96$"),
    ],
)
def test_a_module_that_cannot_be_used_is_refused_in_one_sentence(module, words):
    with pytest.raises(UserError, match=words) as error:
        crossfade.load_model(module(), classes=NAMES, size=SIZE, mean=MEAN, std=STD)
    assert "\n" not in str(error.value)


def test_arguments_are_taken_as_other_code_has_them():
    named = dict(reversed([*enumerate(NAMES)]))
    model = own_model(Bare(), named, list(SIZE), np.array(MEAN), np.array(STD))
    assert (model.classes, model.size) == (NAMES, SIZE)
    for wrong, words in (
        ({"classes": "roads"}, "classes are 'roads': give a list"),
        ({"size": 64}, "size is 64: give the height"),
        ({"mean": (123.7, 116.3, 103.5)}, "must be for pixel values from 0 to 1: divide both by 255"),
    ):
        with pytest.raises(UserError, match=words):
            own_model(Bare(), **{"classes": NAMES, "size": SIZE} | wrong)


def test_a_module_may_be_on_another_device():
    """A device without values stands in for a GPU."""
    frame = OwnModel(OwnModelConfig(library="module", config={"name": "bare"}), 5, Bare().to("meta"))
    assert frame(torch.zeros(1, 3, *SIZE, device="meta")).logits.shape[1] == 5


def test_what_is_assumed_is_said(caplog):
    model = crossfade.load_model(Bare())
    assert model.classes[:2] == ("class 0", "class 1")
    for words in ("resized to 1024x512", "normalized as for ImageNet", "does not name its 5 classes"):
        assert words in caplog.text


def test_classes_are_known_by_their_names():
    """In whatever order a model has them."""
    space = load_label_space("cityscapes19")
    titles = [name.title() for name in space.classes]
    assert own_model(Bare(classes=19), titles, SIZE, MEAN, STD).label_space == space.name
    names = sorted(space.classes)
    model = own_model(Bare(classes=19), names, SIZE, MEAN, STD)
    assert model.label_space == "own"
    assert model.colors[names.index("sky")].tolist() == space.colors[space.classes.index("sky")].tolist()
    image = torch.rand(1, 3, *SIZE)
    with torch.no_grad():
        own, converted = model.network.frame(image).logits, with_classes(model, space).frame(image).logits
    torch.testing.assert_close(converted[:, space.classes.index("sky")], own[:, names.index("sky")])
    own_model(Bare(classes=19), names, SIZE, MEAN, STD)  # has the same structure, and is gone at once
    assert with_classes(model, space).frame.num_classes == 19


@pytest.mark.parametrize(
    "name", [name for name, method in METHODS.items() if method.trains and name not in ("davss", "temporal_only")]
)
def test_every_method_that_needs_logits_alone_trains_such_a_model(name):
    """What reads features is refused before the training; without it, the same method works."""
    needs = {"stcl": ("feature_blend", {"level": "off"}), "mic": ("feature_distance", None)}
    network = own_model(Bare(), CLASSES, SIZE, MEAN, STD).network
    options = {"width": 8} if name in ("advent", "da_vsn") else {}
    if name in needs:
        option, off = needs[name]
        with pytest.raises(UserError, match=f"^{option}: this needs the encoder's feature maps"):
            build_method(name, network, CLASSES)
        options = {option: off}
    method = build_method(name, network, CLASSES, **options)
    clips = [needs and toy_clip(needs) for needs in (method.source_needs, method.target_needs)]
    method.prepare(*(clip and repeat(clip) for clip in clips))
    terms = method.step(0, 2, *clips).terms
    sum(terms.values()).backward()
    assert network.frame.module.layer.weight.grad.any()


@pytest.mark.parametrize(
    ("name", "options"),
    [("stcl", {"feature_blend": {"level": "off"}, "alignment": {"kind": "prototype"}}),
     ("etc", {"distillation": {"pair": 1.0}})],
)  # fmt: skip
def test_options_that_read_features_are_refused_before_the_training(name, options):
    """The embedding of such a model has no channels, and the prototypes of the classes were empty."""
    with pytest.raises(UserError, match="this needs the encoder's feature maps"):
        build_method(name, own_model(Bare(), CLASSES, SIZE, MEAN, STD).network, CLASSES, **options)


@pytest.mark.parametrize("kind", ["segformer", "unet"])
def test_commands_take_such_a_model(kind, folders, tmp_path, monkeypatch, capsys):
    folder = str(folders(kind))
    with VideoWriter(tmp_path / "drive.mp4", 12.0) as writer:
        for k in range(3):
            writer.add(np.full((64, 96, 3), 60 * k, np.uint8))
    overlay = ["--out", str(tmp_path / "overlay.mp4"), "--device", "cpu", "--quiet"]
    assert main(["predict", str(tmp_path / "drive.mp4"), "--model", folder, *overlay]) == 0
    assert main(["export", folder, "--out", str(tmp_path / "graph.pt2")]) == 0
    monkeypatch.chdir(tmp_path)
    assert main(["export", folder, "--format", "half", "--out", "half"]) == 0
    assert not Path("artifacts").exists()
    description = json.loads((tmp_path / "graph.json").read_text())
    assert len(description["classes"]) == 5


def test_without_its_library_a_model_says_what_to_install(tmp_path, monkeypatch, capsys):
    monkeypatch.setitem(__import__("sys").modules, "transformers", None)
    monkeypatch.setitem(__import__("sys").modules, "segmentation_models_pytorch", None)
    for config, extra in (({"model_type": "segformer"}, "transformers"), ({"_model_class": "Unet"}, "smp")):
        (tmp_path / "config.json").write_text(json.dumps(config))
        assert main(["export", str(tmp_path), "--out", str(tmp_path / "x.pt2")]) == 2
        message = capsys.readouterr().err.strip()
        assert message.endswith(f"which is not installed: pip install 'crossfade[{extra}]'")
    (tmp_path / "config.json").write_text("{}")
    with pytest.raises(UserError, match="has no model_type and no _model_class: write it with save_pretrained"):
        crossfade.load_model(tmp_path)


def test_names_that_are_no_repository_are_refused(monkeypatch):
    monkeypatch.setattr("huggingface_hub.hf_hub_download", lambda *_: 1 / 0)
    with pytest.raises(UserError, match=r"lab/street is not a folder, .* or a reachable model at huggingface\.co"):
        crossfade.load_model("lab/street")


def test_a_training_starts_from_the_module_that_is_given(tmp_path):
    """Others may have weights of the same shapes."""
    image = torch.rand(1, 3, *SIZE)
    first, other = (Bare(lambda logits, sign=sign: sign * logits) for sign in (1, -1))
    model, _ = (own_model(module, NAMES, SIZE, MEAN, STD) for module in (first, other))
    write_start(tmp_path / "start", model)
    torch.testing.assert_close(
        load_model(tmp_path / "start").network.frame(image).logits, model.network.frame(image).logits
    )


def test_what_is_given_replaces_what_a_folder_says(folders):
    folder, package = folders("segformer"), pytest.importorskip("transformers")
    processor = package.SegformerImageProcessor(size={"height": 32, "width": 64})
    assert crossfade.load_model(folder, processor=processor).size == (32, 64)
    assert crossfade.load_model("tiny-random", size=SIZE).size == SIZE
    with pytest.raises(
        UserError, match=r"'tiny-random' is not a model of transformers .* has its own mean: leave that"
    ):
        crossfade.load_model("tiny-random", mean=MEAN)


def test_the_state_dict_of_a_bare_module_is_written(tmp_path):
    module = Bare()
    module.same = module.layer
    save_own_model(tmp_path / "out", own_model(module, NAMES, SIZE, MEAN, STD))
    written = load_file(tmp_path / "out" / "model.safetensors")
    assert all(torch.equal(value, written[key]) for key, value in module.state_dict().items())
    assert written.keys() == module.state_dict().keys()


def test_modules_that_print_alike_keep_their_own_structure(tmp_path):
    class Scaled(nn.Conv2d):
        def __init__(self, factor):
            super().__init__(3, 2, 1)
            self.factor = factor

        def forward(self, image):
            return self.factor * super().forward(image)

    models = [own_model(Scaled(factor), ["road", "car"], (32, 64)) for factor in (1.0, -1.0)]
    write_start(tmp_path / "first", models[0])
    image = torch.rand(1, 3, 32, 64)
    built = load_model(tmp_path / "first").network.frame(image).logits
    assert torch.equal(built, models[0].network.frame(image).logits)
