"""The public API: what it exports, that it loads on first use, and that its examples run."""

import doctest
import runpy
import subprocess
import sys
import typing
from pathlib import Path

import numpy as np
import pytest
import torch
import yaml
from PIL import Image
from test_smallest import SMALLEST

import crossfade
from crossfade import api, extend
from crossfade.core.errors import UserError
from crossfade.inference.enlarging import confidence_at, labels_at
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter

pytestmark = pytest.mark.slow

WITHOUT_PIPELINE = """
import sys

class Block:
    def find_spec(self, name, path=None, target=None):
        if name.split(".")[0] in ("dvc", "prefect", "mlflow"):
            raise ImportError(f"{name} is blocked")

sys.meta_path.insert(0, Block())
import numpy as np
import crossfade as cf
from crossfade import extend

model = cf.load_model("tiny-random")
frames = [np.full((48, 64, 3), 40 * k, np.uint8) for k in range(3)]
results = list(cf.predict(model, frames, device="cpu"))
assert [result.labels.shape for result in results] == [(48, 64)] * 3
cf.build_method("supervised", model.network, model.classes)
assert cf.Trainer(cf.TrainingConfig(steps=1)).config.steps == 1
assert {"street"} <= set(extend.DATASETS) and {"stcl"} <= set(extend.METHODS) and {"miou"} <= set(extend.METRICS)
assert {"deeplab"} <= set(extend.FRAME_MODELS) and {"fusion"} <= set(extend.TEMPORAL_MODULES)
assert all(getattr(cf, name) for name in cf.__all__)
"""
PUBLIC = {name: getattr(crossfade, name) for name in crossfade.__all__}
EXAMPLES = {name: found for name, found in PUBLIC.items() if ">>>" in found.__doc__} | {
    "DomainPair.open": crossfade.DomainPair.open,
    "PredictedFrame.detections": crossfade.PredictedFrame.detections,
}
del EXAMPLES["adapt"]  # it needs a video and a teacher: tests/pipeline/adaptation/test_third_party_models.py


def test_import_loads_nothing_heavy():
    program = "import sys, crossfade; assert not {'torch', 'numpy', 'pydantic', 'crossfade.api'} & set(sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_processes_that_render_do_without_torch():
    program = "import sys, crossfade.datasets.street.dataset; assert 'torch' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_every_exported_name_exists_and_functions_are_documented():
    assert PUBLIC.keys() <= {*dir(crossfade)}
    assert all(getattr(extend, name) for name in extend.__all__)
    assert not PUBLIC.keys() & {*extend.__all__}
    for name in ("load_model", "predict", "evaluate", "adapt", "build_method"):
        text = getattr(crossfade, name).__doc__
        assert all(part in text for part in ("Args:", "Raises:", "Examples:")), name
    with pytest.raises(AttributeError, match="no attribute 'trainer'"):
        _ = crossfade.trainer


def test_library_works_in_an_empty_folder_without_the_pipeline_packages(tmp_path):
    subprocess.run([sys.executable, "-c", WITHOUT_PIPELINE], check=True, cwd=tmp_path)


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """A folder with a params.yaml whose pair is rendered small, and nothing else."""
    folder = tmp_path_factory.mktemp("project")
    (folder / "params.yaml").write_text(yaml.safe_dump(SMALLEST, sort_keys=False))
    crossfade.DomainPair.open(crossfade.Workspace(folder), "street")
    return folder


@pytest.mark.parametrize("name", EXAMPLES)
def test_examples(name, project, monkeypatch):
    monkeypatch.chdir(project)
    (example,) = doctest.DocTestFinder(recurse=False).find(
        EXAMPLES[name], name, globs={**PUBLIC, "np": np, "nn": torch.nn, "Path": Path}
    )
    assert example.examples
    assert doctest.DocTestRunner().run(example).failed == 0


def test_a_model_with_other_classes_is_refused(project):
    model, pair = api.load_model("street-lite0"), crossfade.DomainPair.open(crossfade.Workspace(project), "street")
    with pytest.raises(UserError, match="classes of 'cityscapes19', and the labels those of 'camvid11'"):
        api.evaluate(model, pair.evaluation, device="cpu")
    with pytest.raises(UserError, match="predicts 19 classes, and the labels have 11"):
        api.evaluate(model.network, pair.evaluation, device="cpu")
    with pytest.raises(UserError, match="predicts 19 classes, and the pair has 11"):
        crossfade.build_method("self_training", model.network, pair.classes)


def test_the_example_that_predicts_a_video(project, tmp_path, capsys):
    video = tmp_path / "drive.mp4"
    with VideoWriter(video, 12.0) as writer:
        for k in range(3):
            writer.add(np.full((48, 64, 3), 60 * k, np.uint8))
    example = runpy.run_path(str(Path(__file__).resolve().parents[1] / "examples/predict.py"))
    example["main"]("tiny-random", str(video), str(tmp_path / "out.mp4"))
    assert capsys.readouterr().out.startswith("3 frames, mean confidence 0.")
    assert len(list(open_frames(tmp_path / "out.mp4"))) == 3


def test_one_image_and_images_of_pil_are_segmented():
    model = crossfade.load_model("tiny-random")
    pixels = np.random.default_rng(0).integers(0, 256, (48, 64, 3), np.uint8)
    expected = next(crossfade.predict(model, [pixels], device="cpu")).labels
    photo = Image.fromarray(pixels)
    for found in (crossfade.predict(model, pixels, device="cpu"), crossfade.predict(model, photo, device="cpu")):
        assert np.array_equal(found.labels, expected)
        assert [one.labels.shape for one in found] == [(48, 64)]
    assert len([*crossfade.predict(model, (image for image in [photo, photo.convert("RGBA")]), device="cpu")]) == 2
    assert len(repr(model).splitlines()) == 3


@pytest.mark.parametrize(
    ("frames", "words"),
    [
        ([np.zeros((48, 64, 3))], r"frame 0 is float64 of shape \(48, 64, 3\)"),
        ([np.zeros((48, 64), np.uint8)], r"frame 0 is uint8 of shape \(48, 64\)"),
        (np.zeros((48, 64, 3)), r"frame 0 is float64 of shape \(48, 64, 3\)"),
        ([torch.zeros(3, 48, 64)], r"frame 0 is torch.float32 of shape \(3, 48, 64\)"),
        ([[0, 0, 0]], "frame 0 is list"),
    ],
)
def test_frames_of_another_form_are_refused(frames, words):
    """Floats were taken for bytes, and gave wrong labels."""
    with pytest.raises(UserError, match=words):
        list(api.predict(api.load_model("tiny-random"), frames, device="cpu"))


def test_frames_may_be_written_to_one_place():
    """As programs that decode video do; frames are read ahead."""

    def frames():
        place = np.empty((48, 64, 3), np.uint8)
        for k in range(6):
            place[:] = 40 * k
            yield place

    found = api.predict(api.load_model("tiny-random"), frames(), device="cpu")
    assert [int(result.frame[0, 0, 0]) for result in found] == [0, 40, 80, 120, 160, 200]


def test_the_rendered_pair_is_made_once(project):
    files = sorted((project / "artifacts/data").rglob("*.*"))
    times = {path: path.stat().st_mtime_ns for path in files}
    pair = crossfade.DomainPair.open(crossfade.Workspace(project), "street")
    assert {path: path.stat().st_mtime_ns for path in files} == times
    assert len(pair.source.videos) == 2


def test_confidence_is_the_probability_of_the_label():
    torch.manual_seed(0)
    logits, size = torch.randn(2, 5, 6, 8) * 3, (12, 16)
    probabilities = torch.nn.functional.interpolate(logits, size, mode="bilinear").softmax(1)
    expected = probabilities.gather(1, labels_at(logits, size, align_corners=False)[:, None])[:, 0]
    torch.testing.assert_close(confidence_at(logits, size, align_corners=False), expected)


@pytest.mark.parametrize(("chosen", "found"), [({}, "passive"), ({"OMP_WAIT_POLICY": "active"}, "active")])
def test_waiting_threads_leave_their_cores_to_others_unless_the_user_wants_it_otherwise(chosen, found):
    code = "import crossfade, os; print(os.environ['OMP_WAIT_POLICY'])"
    done = subprocess.run([sys.executable, "-c", code], env=chosen, capture_output=True, text=True, check=True)
    assert done.stdout == f"{found}\n"


def test_an_editor_sees_every_option_of_adapt():
    hints = typing.get_type_hints(crossfade.adapt)
    options = {name: kind for name, kind in hints.items() if name not in ("model", "videos", "out", "return")}
    shown = [typing.get_args(each.__annotations__["options"])[0] for each in typing.get_overloads(crossfade.adapt)]
    assert [*map(typing.get_type_hints, shown)] == [options] * 2
