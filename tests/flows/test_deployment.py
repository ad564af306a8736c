"""Files for deployment against the schemas of what reads them, as far as that needs no network and no cluster."""

import inspect
import json
import os
import re
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml
from prefect.settings import Settings
from prefect.utilities.templating import apply_values

from crossfade.pipeline.engines.graph import Resources
from flows.benchmark import benchmark
from flows.predict import predict

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
COMPOSE = ROOT / "deploy/compose.yaml"
KUBERNETES = "1.33"


def check(manifest):
    """Raise if Kubernetes would refuse a manifest, or ignore a part of it."""
    validator = pytest.importorskip("kubernetes_validate", reason="needs the extra crossfade[kubernetes], 108 MB")
    validator.validate(manifest, KUBERNETES, strict=True)


def test_the_deployment_passes_parameters_that_the_flow_has():
    deployments = yaml.safe_load((ROOT / "prefect.yaml").read_text())["deployments"]
    for deployment, flow in zip(deployments, (benchmark, predict), strict=True):
        assert deployment["parameters"].keys() <= inspect.signature(flow.fn).parameters.keys()
        assert deployment["entrypoint"] == f"flows/{flow.name}.py:{flow.name}"
        assert "concurrency_limit" not in deployment  # a restart of the server would cancel its runs


def test_the_servers_without_a_password_listen_on_loopback_by_default():
    services = yaml.safe_load(COMPOSE.read_text())["services"]
    ports = [port for name, service in services.items() if name != "store" for port in service.get("ports", ())]
    assert sorted(ports) == ["${LISTEN:-127.0.0.1}:4200:4200", "${LISTEN:-127.0.0.1}:5000:5000"]


def test_jobs_of_the_kubernetes_pool_are_valid():
    template = json.loads((ROOT / "deploy/kubernetes-pool.json").read_text())
    variables = template["variables"]["properties"]
    assert set(re.findall(r"{{ (\w+) }}", json.dumps(template["job_configuration"]))) == variables.keys()
    values = {name: variable["default"] for name, variable in variables.items() if "default" in variable}
    values |= {"name": "run", "command": ["prefect", "flow-run", "execute"], "env": [], "gpus": 2}  # as the worker does
    job = apply_values(template["job_configuration"]["job_manifest"], values)
    (container,) = job["spec"]["template"]["spec"]["containers"]
    assert container["resources"]["limits"]["nvidia.com/gpu"] == 2
    # Prefect's worker refuses a job without these two in the pod, where Kubernetes knows and needs none.
    assert [job["spec"]["template"]["spec"].pop(name) for name in ("parallelism", "completions")] == [1, 1]
    check(job)


@pytest.fixture
def service(monkeypatch):
    """Sets the environment of a service in deploy/compose.yaml, and returns its command."""

    def read(name, **variables):
        text = re.sub(r"\${(\w+)(?::.[^}]*)?}", lambda found: variables.get(found[1], "x"), COMPOSE.read_text())
        found = yaml.safe_load(text)["services"][name]
        for key, value in found["environment"].items():
            monkeypatch.setenv(key, str(value))
        return [word.replace("$$", "$") for word in found["command"]]

    return read


def test_mlflow_lists_runs_on_pages_that_were_opened_at_the_names_of_the_server(service, tmp_path, monkeypatch):
    flask = pytest.importorskip("flask")
    from mlflow.server.security import init_security_middleware

    program = tmp_path / "mlflow"
    program.write_text('#!/bin/sh\nprintf %s "$MLFLOW_SERVER_CORS_ALLOWED_ORIGINS"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    command = service("mlflow", MLFLOW_HOSTS="gpu7:5000,gpu7.lab:5000")
    origins = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    monkeypatch.setenv("MLFLOW_SERVER_CORS_ALLOWED_ORIGINS", origins)
    app = flask.Flask("mlflow")
    app.post("/api/2.0/mlflow/runs/search")(lambda: "runs")
    init_security_middleware(app)

    def status(host, origin):
        headers = {"Host": host, "Origin": origin}
        return app.test_client().post("/api/2.0/mlflow/runs/search", headers=headers).status_code

    for host in ("gpu7:5000", "gpu7.lab:5000", "localhost:5000"):
        assert [status(host, f"{scheme}://{host}") for scheme in ("http", "https")] == [200, 200]
    assert status("gpu7:5000", "http://other.example") == 403


def test_prefects_page_asks_the_server_that_it_was_loaded_from(service):
    service("prefect")
    assert Settings().server.ui.api_url == "/api"


def test_pods_of_the_ray_cluster_are_valid_and_large_enough_for_a_training():
    cluster = yaml.safe_load((ROOT / "deploy/raycluster.yaml").read_text())["spec"]
    assert f"ray=={cluster['rayVersion']}" in (ROOT / "constraints.txt").read_text().split()
    (workers,) = cluster["workerGroupSpecs"]
    (container,) = workers["template"]["spec"]["containers"]
    assert int(container["resources"]["limits"]["cpu"]) >= Resources().cpus
    for group in (cluster["headGroupSpec"], workers):
        check({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "ray"}, "spec": group["template"]["spec"]})


def test_the_compose_worker_has_a_gpu_the_default_cuda_build_of_torch_and_shared_memory():
    services = yaml.safe_load(re.sub(r"\${TORCH:-(\w+)}", r"\1", COMPOSE.read_text()))["services"]
    major, minor = re.search(r"built for CUDA (\d+)\.(\d+)", (ROOT / "docs/gpu.md").read_text()).groups()
    worker = services["worker"]
    assert worker["build"]["args"] == {"TORCH": f"cu{major}{minor}"}
    assert worker["image"] != services["mlflow"]["image"]  # or the two builds would overwrite each other
    assert worker["gpus"] == "all"
    assert int(worker["shm_size"].removesuffix("gb")) >= 4


def test_the_manual_names_a_deployment_with_its_flow():
    """Prefect ignores `--pool` if a name matches several deployments."""
    deployments = yaml.safe_load((ROOT / "prefect.yaml").read_text())["deployments"]
    known = [f"{each['entrypoint'].rpartition(':')[2]}/{each['name']}" for each in deployments]
    manual = "".join(page.read_text() for page in (ROOT / "deploy/README.md", *ROOT.glob("docs/**/*.md")))
    named = re.findall(r"prefect (?:deploy .*--name|deployment run) ([\w/]+)", manual)
    assert {known.count(name) for name in named} == {1}


def test_mlflow_sends_its_clients_to_an_address_of_the_store_that_they_reach(service):
    service("mlflow", SERVER="gpu7")
    store = yaml.safe_load(COMPOSE.read_text().replace("${SERVER:-store}", "gpu7"))["services"]["store"]
    link = urlsplit(os.environ["MLFLOW_S3_ENDPOINT_URL"])
    assert store["networks"]["default"]["aliases"] == [link.hostname] == ["gpu7"]
    assert store["ports"] == [f"{link.port}:{link.port}"]
    assert "gpu7:5000" in os.environ["MLFLOW_SERVER_ALLOWED_HOSTS"].split(",")
