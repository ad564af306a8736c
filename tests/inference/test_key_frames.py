"""Key frames: the teacher's probabilities follow the motion, end at cuts, and never hold up live video."""

import shutil
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import islice
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, SPACE, reader

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.label_space import LabelSpace
from crossfade.inference.key_frames import MAX_WAITING, Forward, Frame, KeyFrameTeacher, both_ways
from crossfade.inference.motion import Motion
from crossfade.inference.stream import Segmenter, live_predictions, segment
from crossfade.media.video.live import LiveVideo
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model, load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.adaptation.adapt import WORK
from crossfade.pipeline.adaptation.layout import MODELS
from crossfade.pipeline.result_teacher import TEACHER_FOLDERS, key_frame_teacher

pytestmark = pytest.mark.slow

SIZE, SPEED = (96, 128), 4


def panning(count, seed=0):
    """Frames of a camera that pans over textured squares, and their classes, which the colors do not show."""
    rng = np.random.default_rng(seed)
    classes = np.kron(rng.integers(0, 3, (6, 16)), np.ones((16, 16), int))
    texture = cv2.resize(rng.uniform(60, 200, (24, 64)), classes.shape[::-1], interpolation=cv2.INTER_CUBIC)
    world = texture.clip(0, 255).astype(np.uint8)[..., None].repeat(3, 2)
    seen = [np.s_[:, SPEED * k : SPEED * k + SIZE[1]] for k in range(count)]
    return [world[part].copy() for part in seen], [classes[part] for part in seen]


def oracle(frames, truth, interval):
    """A teacher that knows the classes of these frames."""
    known = {frame.tobytes(): labels for frame, labels in zip(frames, truth, strict=True)}

    def logits(image):
        return 20.0 * torch.eye(4)[torch.from_numpy(known[image.tobytes()])].permute(2, 0, 1)[None]

    return KeyFrameTeacher(logits, interval)


def clueless():
    """A student that gives all classes the same probability."""
    network = reader()
    network.frame.colors.data[:] = 0.5
    return Model(network, SIZE, SPACE.name, SPACE.classes, COLORS, {})


def keys(found):
    return [k for k, each in enumerate(found) if each.is_key]


def cell(*probabilities):
    return torch.tensor(probabilities).view(1, -1, 1, 1)


def still_video(count, likeness=1.0):
    """Frames of one cell whose image is their number, and for which the student is sure of class 0 of three."""
    step = Motion(torch.zeros(1, 2, 1, 1), cell(likeness))
    for k in range(count):
        yield Frame(np.array(k), cell(1.0, 0, 0), step if k else None, step if k else None)


def sure_of(label):
    return 99 * torch.eye(3)[label].view(1, 3, 1, 1)


def first_then_second(interval):
    """A teacher that sees class 1 in the first frame and class 2 in all others."""
    return KeyFrameTeacher(lambda image: sure_of(2 if image else 1), interval)


def test_votes_shrink_with_distance_and_distortion():
    forward = list(map(Forward(first_then_second(5)), still_video(7, likeness=0.9)))
    both = list(both_ways(still_video(7, likeness=0.9), first_then_second(5)))
    assert keys(forward) == keys(both) == [0, 5]
    step = 0.97 * 0.9
    assert torch.allclose(forward[2].votes, cell(0.5, step**2, 0))
    assert torch.allclose(forward[5].votes, cell(0.5, 0, 1))
    assert torch.allclose(both[2].votes, cell(0.7, step**2, step**3))
    assert torch.allclose(both[6].votes, cell(0.7, 0, step))


def test_a_large_distortion_starts_a_key_frame():
    assert keys(both_ways(still_video(8, likeness=0.6), first_then_second(100))) == [0, 3, 6]  # 0.6³ < 0.25 < 0.6²


def test_classes_that_the_teacher_does_not_know_are_left_to_the_student():
    teacher = KeyFrameTeacher(lambda _: cell(0.6, 0.2, 0.2).log(), 1, unknown=(2,))
    found = teacher.probabilities(Frame(np.array(0), cell(0.0, 0.5, 0.5), None))
    assert torch.allclose(found, cell(0.3, 0.1 + 0.05, 0.5 + 0.05))


@pytest.mark.parametrize("interval", [5, 10_000])
def test_frames_that_wait_are_bounded_for_any_length_and_interval(interval):
    alive, numbers, most = weakref.WeakValueDictionary(), [], 0

    def watched():
        for frame in still_video(300):
            alive[int(frame.image)] = frame.image
            yield frame

    for frame in both_ways(watched(), first_then_second(interval)):
        numbers.append(int(frame.image))
        most = max(most, len(alive))
    assert numbers == list(range(300))
    assert most <= min(interval, MAX_WAITING) + 2


@pytest.mark.parametrize("steady", [False, True])
def test_the_teachers_classes_follow_the_motion_both_ways(steady):
    frames, truth = panning(11)
    found = list(segment(clueless().with_steady(steady), frames, "cpu", teacher=oracle(frames, truth, 5)))
    assert keys(found) == [0, 5, 10]
    assert min((each.labels == labels).mean() for each, labels in zip(found, truth, strict=True)) > 0.93
    assert (found[4].labels == truth[4])[:, -16:].mean() > 0.9  # only the next key frame shows this part


def test_a_cut_and_another_size_start_key_frames_and_nothing_crosses_them():
    parts = [panning(3, seed) for seed in range(3)]
    parts[2] = tuple([np.ascontiguousarray(each.swapaxes(0, 1)) for each in part] for part in parts[2])
    frames, truth = ([each for part in parts for each in part[k]] for k in range(2))
    found = list(segment(clueless(), frames, "cpu", confidence=True, teacher=oracle(frames, truth, 10)))
    alone = list(segment(clueless(), frames[:3], "cpu", confidence=True, teacher=oracle(frames, truth, 10)))
    assert keys(found) == [0, 3, 6]
    assert np.array_equal(found[2].confidence, alone[2].confidence)
    assert min((each.labels == labels).mean() for each, labels in zip(found, truth, strict=True)) > 0.85


def test_a_late_result_is_carried_to_the_present_and_no_frame_waits_for_it():
    release = threading.Event()
    teacher = KeyFrameTeacher(lambda image: release.wait(60) and sure_of(2 if image else 1), 2)
    with ThreadPoolExecutor(1) as background:
        results = map(Forward(teacher, background), still_video(6))
        early = list(islice(results, 5))
        release.set()
        background.submit(release.clear).result()
        late = next(results)
        release.set()
    assert keys([*early, late]) == [0, 5]
    assert all(torch.equal(frame.votes, cell(0.5, 0, 0)) for frame in early)
    assert torch.allclose(late.votes, cell(0.5, 0.97**5, 0))


def test_an_error_of_the_teacher_in_the_background_is_raised():
    with ThreadPoolExecutor(1) as background:
        results = map(Forward(KeyFrameTeacher(lambda _: 1 / 0, 5), background), still_video(3))
        with pytest.raises(ZeroDivisionError):  # noqa: PT012
            for _ in results:
                background.submit(int).result()


def test_live_video_goes_on_while_the_teacher_works(tmp_path, monkeypatch):
    frames, _ = panning(8)
    with VideoWriter(tmp_path / "pan.mp4", 30.0) as writer:
        for frame in frames:
            writer.add(frame)
    release, threads = threading.Event(), threading.active_count()
    teacher = KeyFrameTeacher(lambda _: release.wait(60) and torch.zeros(1, 4, 2, 2), 2)
    with (tmp_path / "pan.mp4").open() as file:
        monkeypatch.setattr("sys.stdin", file)
        with LiveVideo("-", drop_frames=False) as video:
            results = live_predictions([Segmenter(clueless(), "cpu", teacher=each) for each in (teacher, None)], video)
            first, second = zip(*islice(results, 8), strict=True)
            release.set()
            results.close()
    assert (keys(first), keys(second)) == ([0], [])
    assert threading.active_count() <= threads


def save(folder, frame, label, space=SPACE):
    """Write a model that sees one class everywhere."""
    config = VideoNetworkConfig.model_validate({"frame": frame | {"pretrained": False, "channels": 8}})
    network = build_video_network(config, len(space.classes)).eval()
    last = [layer for layer in network.modules() if getattr(layer, "out_channels", 0) == len(space.classes)][-1]
    last.bias.data[label] = 20
    save_model(folder, network, config, space, (48, 64))


VIT = {"kind": "frozen_vit", "encoder": "test_vit"}


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    """The models of a result: the student sees class 1, and the teacher class 2."""
    folder = tmp_path_factory.mktemp("result")
    for place, label in ((folder, 1), (folder / MODELS / "adapted", 1), (folder / MODELS / "teacher", 2)):
        save(place, VIT, label)
    return folder


def test_the_command_writes_labels_and_counts_the_key_frames(result, tmp_path, capsys):
    for k, frame in enumerate(panning(5)[0]):
        write_png(tmp_path / "frames" / f"{k}.png", frame)
    words = [tmp_path / "frames", "--model", result, "--beside", result, "--labels", tmp_path / "labels"]
    assert main(["predict", *map(str, words), "--out", str(tmp_path / "o.mp4"), "--key-frames", "3", "--steady"]) == 0
    precision = Precision.fastest(torch.device("cpu"))
    assert f"the teacher segmented 2 of the 5 frames, in {precision};" in capsys.readouterr().err
    labels = np.stack([cv2.imread(str(tmp_path / "labels" / f"{k}.png"), cv2.IMREAD_UNCHANGED) for k in range(5)])
    assert labels.shape == (5, *SIZE)
    assert (labels == 2).mean() > 0.9


def test_the_teacher_is_found_from_every_model_of_a_result_and_where_a_release_left_it(result, tmp_path):
    assert (Path(MODELS, "teacher"), Path(WORK, "teacher")) == TEACHER_FOLDERS
    released = shutil.copytree(result, tmp_path / "released")
    (released / WORK).mkdir()
    (released / MODELS / "teacher").rename(released / WORK / "teacher")
    image = panning(1)[0][0]
    for folder in (result, result / MODELS / "adapted", released):
        model = cf.load_model(folder, size=(32, 48)).with_steady(True)
        assert (cf.predict(model, image, device="cpu").labels == 1).all()
        found = cf.predict(model, image, device="cpu", key_frames=10)
        assert (found.labels == 2).all()
        assert np.allclose(found.confidence, 1 / 1.7, atol=1e-3)


def test_the_fastest_precision_agrees_with_the_teachers_own_network(result):
    image = cv2.resize(panning(1)[0][0], (64, 48))
    with torch.no_grad():
        frame = torch.from_numpy(image).permute(2, 0, 1)[None] / 255
        wanted = load_model(result / MODELS / "teacher").network.stream().step(frame, None)
        assert torch.allclose(key_frame_teacher(cf.load_model(result), 1, "cpu").logits(image), wanted, atol=0.02)


def test_outputs_with_the_same_name_are_one_class_to_the_teacher(result):
    model = replace(cf.load_model(result), classes=(SPACE.classes[0], *SPACE.classes))
    with torch.no_grad():
        logits = key_frame_teacher(model, 1, "cpu").logits(panning(1)[0][0])
    assert logits.shape[1] == 5
    assert (logits.argmax(1) == 3).all()


def test_mistakes_are_explained_before_the_first_frame(result, tmp_path):
    model = cf.load_model(result)
    save(tmp_path / MODELS / "teacher", VIT, 0, LabelSpace("own", ("a", "b"), COLORS[:2], {}))
    for given, interval, message in [
        (model, 0, "key_frames is 0"),
        (model, 2.5, "key_frames is 2.5"),
        (model, True, "key_frames is True"),
        (cf.load_model("tiny-random"), 5, "was not loaded from such a folder"),
        (cf.load_model("street-lite0"), 5, "has none in models/teacher"),
        (replace(model, folder=tmp_path), 5, "has other classes"),
    ]:
        with pytest.raises(UserError, match=message):
            cf.predict(given, [], key_frames=interval)
