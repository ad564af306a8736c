"""Steady video: less flicker, no trail behind what moves, nothing blended across a cut, and only where asked for."""

import json

import cv2
import numpy as np
import pytest
import torch
from helpers.library_models import save_library_model
from helpers.toy_video import COLORS, SPACE, reader

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.label_space import load_label_space
from crossfade.inference.steady import SteadyStream
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model, read_description, save_model
from crossfade.models.shipped import shipped_models
from crossfade.models.third_party import SETTINGS, save_own_model
from crossfade.pipeline.named_models import model_folder

pytestmark = pytest.mark.slow

SIZE, SPEED = (96, 128), 4


def panning(count, seed=0, noise=12.0):
    """Frames of a camera that pans over textured squares by `SPEED` pixels a frame, and their classes.

    The colors of the classes are so pale that noise changes what `reader` sees.
    """
    rng = np.random.default_rng(seed)
    classes = np.kron(rng.integers(0, 3, (6, 16)), np.ones((16, 16), int))
    texture = cv2.resize(rng.uniform(-35, 35, (24, 64)), classes.shape[::-1], interpolation=cv2.INTER_CUBIC)
    world = 110 + 0.1 * COLORS[classes] + texture[..., None]
    seen = [np.s_[:, SPEED * k : SPEED * k + SIZE[1]] for k in range(count)]
    frames = [(world[part] + rng.normal(0, noise, (*SIZE, 3))).clip(0, 255).astype(np.uint8) for part in seen]
    return frames, np.stack([classes[part] for part in seen])


def toy(fusion=False):
    network = reader(fusion=fusion)
    network.frame.colors.data[3] = 9  # the class that never occurs
    return Model(network, SIZE, SPACE.name, SPACE.classes, COLORS, {})


def labels(model, frames, **options):
    return np.stack([found.labels for found in cf.predict(model, frames, device="cpu", **options)])


def flicker(found):
    """Share of the pixels whose class changes along the true motion."""
    return (found[1:, :, :-SPEED] != found[:-1, :, SPEED:]).mean()


@pytest.mark.parametrize(
    ("fusion", "options"), [(False, {}), (True, {}), (False, {"flip": True, "scales": (1.0, 0.9)})]
)
def test_flicker_is_halved_and_accuracy_rises(fusion, options):
    frames, truth = panning(10)
    plain, steady = (labels(toy(fusion), frames, steady=on, **options) for on in (False, True))
    assert flicker(plain) > 0.05
    assert flicker(steady) < flicker(plain) / 2
    assert (steady == truth).mean() > (plain == truth).mean()


def test_borders_follow_the_motion():
    frames, truth = panning(8, noise=0)
    assert (truth[-1] == truth[-2]).mean() < 0.9  # what a trail of one frame would leave
    assert (labels(toy(), frames, steady=True)[-1] == truth[-1]).mean() > 0.99


def test_a_cut_begins_a_new_video():
    first, second = panning(3)[0], panning(3, seed=1)[0]
    assert np.array_equal(labels(toy(), first + second, steady=True)[3:], labels(toy(), second, steady=True))


@pytest.mark.parametrize("brightness", [1.0, 0.1])
def test_unrelated_photos_stay_as_they_are_also_in_the_dark(brightness):
    photos = [(panning(1, seed)[0][0] * brightness).astype(np.uint8) for seed in range(5)]
    assert np.array_equal(labels(toy(), photos, steady=True), labels(toy(), photos))


def test_after_a_series_of_cuts_as_many_neighbors_are_awaited():
    frames = [panning(1, seed)[0][0] for seed in (1, 2, 3)] + panning(4)[0]
    same = (labels(toy(), frames, steady=True) == labels(toy(), frames)).all((1, 2))
    assert same.tolist() == [True] * 6 + [False]


def test_what_appears_in_a_dark_part_of_the_frame_shows_at_once():
    before = panning(1, noise=0)[0][0]
    before[32:64, 48:80] = (12, 2, 2)
    after, model = before.copy(), toy()
    after[32:64, 48:80] = (2, 2, 12)
    model.network.frame.colors.data[:3] = torch.from_numpy(COLORS[:3] / 255 / 16)
    first, second = labels(model, [before, after], steady=True)[:, 40:56, 56:72]
    assert (first == 0).all()
    assert (second == 2).all()


def test_an_image_and_a_first_frame_stay_as_they_are():
    frames, _ = panning(2)
    plain = cf.predict(toy(), frames[0])
    for found in (cf.predict(toy(), frames[0], steady=True), next(cf.predict(toy(), frames, steady=True))):
        assert np.array_equal(found.labels, plain.labels)
        assert np.array_equal(found.confidence, plain.confidence)


@torch.no_grad()
def test_another_size_begins_a_new_video():
    network = reader().eval()
    stream = SteadyStream(network.stream())
    for size in ((8, 12), (16, 24), (96, 128)):
        frame = torch.rand(1, 3, *size)
        assert torch.equal(stream.step(frame, None), network.frame(frame).logits)


def test_frames_without_any_edge_give_probabilities():
    black = [np.zeros((*SIZE, 3), np.uint8)] * 2
    first, second = cf.predict(toy(), black, steady=True)
    assert np.allclose(second.confidence, first.confidence)


def test_the_models_that_come_with_crossfade_are_not_steady():
    assert not any("steady" in read_description(folder) for folder in shipped_models().values())


@pytest.fixture
def folder(tmp_path):
    """A model folder that says nothing of steady video, with random weights that see several classes."""
    model = cf.load_model("tiny-random")
    torch.manual_seed(0)
    torch.nn.init.normal_(model.network.frame.classifier.weight, std=20)
    save_model(tmp_path / "model", model.network, model.config, load_label_space(model.label_space), SIZE)
    return tmp_path / "model"


def annotate_model(folder, **notes):
    model = cf.load_model(folder)
    save_model(folder, model.network, model.config, load_label_space(model.label_space), model.size, **notes)


def test_a_model_folder_records_it_and_the_switch_overrides_it(folder):
    frames, before = panning(3)[0], cf.load_model(folder)
    plain, steady = labels(before, frames, steady=False), labels(before, frames, steady=True)
    assert not np.array_equal(plain, steady)
    assert np.array_equal(labels(before, frames), plain)
    annotate_model(folder, steady=True)
    after = cf.load_model(folder)
    assert np.array_equal(labels(after, frames), steady)
    assert np.array_equal(labels(after, frames, steady=False), plain)
    assert "with temporal smoothing" in repr(after)
    assert "--no-steady" in (folder / "README.md").read_text()
    annotate_model(folder, steady="no")
    with pytest.raises(UserError, match="steady"):
        cf.load_model(folder)


@pytest.mark.parametrize("kind", ["segformer", "unet"])
def test_a_folder_of_another_library_records_it(kind, tmp_path):
    model = cf.load_model(save_library_model(tmp_path / "theirs", kind, ("road", "car", "sky")), size=SIZE)
    save_own_model(tmp_path / "plain", model)
    assert not cf.load_model(tmp_path / "plain").steady
    save_own_model(tmp_path / "steady", model.with_steady(True))
    loaded = cf.load_model(tmp_path / "steady", size=SIZE)  # which its library reads
    assert (model.steady, loaded.steady) == (False, True)
    assert read_description(model_folder(tmp_path / "steady", copies=tmp_path / "copies"))["steady"]
    frames, _ = panning(2)
    (_, plain), (_, steady) = (cf.predict(loaded, frames, steady=on) for on in (False, None))
    assert not np.array_equal(plain.confidence, steady.confidence)
    (tmp_path / "steady" / SETTINGS).write_text('{"steady": "no"}')
    with pytest.raises(UserError, match=r"crossfade_inference\.json is damaged"):
        cf.load_model(tmp_path / "steady")


def predicted(video, model, out, *words):
    """The labels that `crossfade predict` writes."""
    words = ("predict", video, "--model", model, "--out", out.with_suffix(".mp4"), "--labels", out, *words)
    assert main([*map(str, words), "--device", "cpu", "--quiet"]) == 0
    return np.stack([cv2.imread(str(file), cv2.IMREAD_UNCHANGED) for file in sorted(out.glob("*.png"))])


@pytest.fixture
def video(tmp_path):
    for k, frame in enumerate(panning(3)[0]):
        write_png(tmp_path / f"frames/{k}.png", frame)
    return tmp_path / "frames"


def test_the_command_has_the_switch_and_says_when_it_is_on(folder, video, tmp_path, capsys):
    plain = predicted(video, folder, tmp_path / "a")
    assert "uses temporal smoothing" not in capsys.readouterr().err
    steady = predicted(video, folder, tmp_path / "b", "--steady")
    assert not np.array_equal(plain, steady)
    annotate_model(folder, steady=True)
    capsys.readouterr()
    assert np.array_equal(predicted(video, folder, tmp_path / "c", "--no-steady"), plain)
    assert "uses temporal smoothing" not in capsys.readouterr().err
    assert np.array_equal(predicted(video, folder, tmp_path / "d"), steady)
    assert "note: the model uses temporal smoothing" in capsys.readouterr().err


def test_onnx_runtime_is_as_steady_as_torch(folder, video, tmp_path):
    pytest.importorskip("onnxruntime")
    plain = predicted(video, folder, tmp_path / "plain")
    ours, theirs = (predicted(video, folder, tmp_path / r, "--steady", "--runtime", r) for r in ("torch", "onnx"))
    assert (theirs != ours).mean() < (plain != ours).mean() / 10


def test_a_video_of_one_frame_a_second_is_not_blended(folder, tmp_path, capsys):
    with VideoWriter(tmp_path / "slow.mp4", 1.0) as writer:
        for frame in panning(3)[0]:
            writer.add(frame)
    found = [predicted(tmp_path / "slow.mp4", folder, tmp_path / w[2:], w) for w in ("--no-steady", "--steady")]
    assert np.array_equal(*found)
    assert "too far apart in time" in capsys.readouterr().err


def test_a_steady_model_is_exported_and_the_command_says_what_the_graph_lacks(folder, tmp_path, capsys):
    annotate_model(folder, steady=True)
    assert main(["export", str(folder), "--out", str(tmp_path / "graph.pt2")]) == 0
    assert "smoothing, which is not in the graph" in capsys.readouterr().out
    assert main(["export", str(folder), "--format", "half", "--out", str(tmp_path / "half")]) == 0
    assert cf.load_model(tmp_path / "half").steady


def scored(folder, frames, out, *words):
    """The numbers of `crossfade evaluate` on frames of which the last one has a label."""
    write_png(out / "labels/2.png", np.zeros(SIZE, np.uint8))
    given = ("--frames", frames, "--labels", out / "labels", "--table", "camvid11", "--json", out / "all.json")
    assert main([*map(str, ("evaluate", folder, *given, *words)), "--device", "cpu"]) == 0
    return json.loads((out / "all.json").read_text())


def test_labeled_frames_are_scored_with_and_without_it(folder, tmp_path, capsys):
    video, rng, view = tmp_path / "standing", np.random.default_rng(0), panning(1, noise=0)[0][0]
    for k in range(3):
        frame = (view + rng.normal(0, 8, view.shape)).astype(np.uint8)
        frame[:16, 3 * k : 3 * k + 16] = 255  # without any motion, these would be photos
        write_png(video / f"{k}.png", frame)
    usual, plain = scored(folder, video, tmp_path), scored(folder, video, tmp_path, "--no-steady")
    assert "is evaluated with temporal smoothing" not in capsys.readouterr().out
    assert usual["temporal_consistency"]["value"] is None
    assert usual["miou"] == plain["miou"]
    annotate_model(folder, steady=True)
    steady = scored(folder, video, tmp_path)
    assert "is evaluated with temporal smoothing" in capsys.readouterr().out
    assert ("steady" in plain, steady["steady"]) == (False, True)
    assert steady["temporal_consistency"]["agreement"] > plain["temporal_consistency"]["agreement"]


def test_labeled_photos_get_the_same_score(folder, tmp_path):
    for k in range(3):
        write_png(tmp_path / f"photos/{k}.png", panning(1, seed=k)[0][0])
    plain, steady = (scored(folder, tmp_path / "photos", tmp_path, *words) for words in ([], ["--steady"]))
    assert steady["iou"] == plain["iou"]
