"""The model of a run: it brings its code, leaves out published weights, and takes pictures as they are sent."""

import base64
import shutil
import subprocess
import sys

import cv2
import mlflow
import numpy as np
import pytest
import requests
from helpers.weights import missing
from mlflow.utils.rest_utils import verify_rest_response

import crossfade as cf
from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.inference.serving import ServedModel
from crossfade.models.checkpoint_io import published_tensors, read_description, save_model
from crossfade.models.weight_files import module_hash
from crossfade.training.tracking import registry
from crossfade.training.tracking.model import WEIGHTS_TAG, upload_model

pytestmark = pytest.mark.slow

PICTURE = np.kron(np.eye(2, 3, dtype=np.uint8), np.full((16, 16), 255, np.uint8))
JPEG = cv2.imencode(".jpg", PICTURE)[1].tobytes()
TEXT = base64.b64encode(JPEG).decode()
BRIGHT = ServedModel(lambda frames: ((frame[..., 0] > 127).astype(np.uint8) for frame in frames))


@pytest.fixture
def logged(tmp_path, empty_database, monkeypatch):
    """A function that logs a model that comes with crossfade, and returns the address and the folder of the copy."""
    uri = f"sqlite:///{shutil.copy(empty_database, tmp_path / 'mlflow.db')}"
    monkeypatch.setenv("MLFLOW_TRACKING_URI", uri)
    client = mlflow.MlflowClient(uri)
    run = client.create_run(client.create_experiment("own", str(tmp_path / "store"))).info.run_id

    def log(name):
        model, folder = cf.load_model(name), tmp_path / "seed-0"
        save_model(folder, model.network, model.config, load_label_space(model.label_space), (48, 64))
        weights = read_description(folder)["weights"]["sha256"]
        model_id = upload_model(client, run, folder, weights, published_tensors(folder))
        return f"runs:/{run}/model", tmp_path / "store/models" / str(model_id) / "artifacts"

    mlflow.set_tracking_uri(uri)
    yield log
    mlflow.set_tracking_uri(None)


def test_a_model_runs_the_code_that_it_brings_and_requires_no_package_of_its_name(logged, tmp_path):
    address, folder = logged("street-lite0")
    required = (folder / "requirements.txt").read_text()
    assert ("crossfade" in required, "torch==" in required) == (False, True)
    program = (
        f"import mlflow, numpy, sys; model = mlflow.pyfunc.load_model({address!r});"
        "print(model.predict(numpy.zeros((2, 24, 32, 3), 'uint8')).shape, sys.modules['crossfade.api'].__file__)"
    )
    said = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=True)
    assert said.stdout.startswith("(2, 24, 32) ")
    assert cf.__path__[0] not in said.stdout


def test_a_run_lists_each_of_its_models_once_and_its_address_means_the_newest(logged):
    for name in ("tiny-random", "street-lite0", "street-lite0"):
        address, _ = logged(name)
    run = mlflow.get_run(address.split("/")[1])
    models = mlflow.MlflowClient().search_logged_models([run.info.experiment_id])
    assert [(each.name, each.status, each.source_run_id) for each in models] == [
        ("model", "READY", run.info.run_id)
    ] * 2
    assert {each.model_id for each in run.outputs.model_outputs} == {each.model_id for each in models}
    assert module_hash(cf.load_model(address).network) == module_hash(cf.load_model("street-lite0").network)


def test_a_version_for_a_unity_catalog_has_the_signature_of_pictures(logged, tmp_path, monkeypatch):
    address, folder = logged("tiny-random")[0], tmp_path / "seed-0"
    tags = {WEIGHTS_TAG: read_description(folder)["weights"]["sha256"]}
    monkeypatch.setattr(registry, "_needs_signature", lambda: True)
    registry.register_model("own", address.split("/")[1], folder, (), "model-1", tags)
    signed = mlflow.pyfunc.load_model("models:/own@candidate")
    assert None not in (signed.metadata.signature.inputs, signed.metadata.signature.outputs)
    assert signed.predict([TEXT, TEXT]) == mlflow.pyfunc.load_model(address).predict([TEXT, TEXT])


@pytest.mark.skipif("facebook/dinov2-small" in missing(), reason="needs the weights of make weights")
def test_a_frozen_encoder_is_not_stored_again(logged, tmp_path):
    address, folder = logged("street-dinov2")
    assert (
        sum(file.stat().st_size for file in folder.rglob("*"))
        < 5e6
        < (tmp_path / "seed-0/model.safetensors").stat().st_size
    )
    assert module_hash(cf.load_model(address).network) == module_hash(cf.load_model("street-dinov2").network)


@pytest.mark.parametrize(
    "given",
    [
        JPEG,
        TEXT,
        [JPEG],
        np.array([TEXT]),
        np.array([[TEXT]], object),
        {"image": [f"data:image/jpeg;base64,{TEXT}"]},
    ],
    ids=["bytes", "text", "list", "array", "table", "data address"],
)
def test_a_jpeg_gives_a_mask(given):
    (mask,) = BRIGHT.predict(given)
    assert np.array_equal(cv2.imdecode(np.frombuffer(base64.b64decode(mask), np.uint8), -1), PICTURE // 255)


@pytest.mark.parametrize(
    ("given", "sentence"),
    [
        ("a", "not in Base64"),
        (b"text", "a picture"),
        (np.zeros((4, 4, 3)), "shape"),
        (np.full((1, 4, 4, 3), 0.5), "0 to 255"),
    ],
)
def test_other_inputs_are_refused(given, sentence):
    with pytest.raises(UserError, match=sentence):
        BRIGHT.predict(given)


def test_a_server_without_logged_models_keeps_them_among_the_artifacts(logged, tmp_path, monkeypatch):
    def not_found(*_, **__):
        response = requests.Response()
        response.status_code = 404
        verify_rest_response(response, "/api/2.0/mlflow/logged-models/search")

    monkeypatch.setattr(mlflow.MlflowClient, "search_logged_models", not_found)
    address, folder = logged("tiny-random")[0], tmp_path / "seed-0"
    tags = {WEIGHTS_TAG: read_description(folder)["weights"]["sha256"]}
    registry.register_model("own", address.split("/")[1], folder, (), "model-1", tags)
    for each in (address, "models:/own@candidate"):
        assert module_hash(cf.load_model(each).network) == module_hash(cf.load_model(folder).network)
