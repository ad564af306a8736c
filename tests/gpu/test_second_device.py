"""Training, evaluation, prediction and adaptation on a stand-in for a GPU; see helpers/on_second_device.py.

`pytest tests/gpu/test_second_device.py -k uploads -s` prints how often a step waits for the device and uploads to it.
"""

import json
import os
import subprocess
import sys
from collections import Counter, defaultdict
from contextlib import nullcontext
from pathlib import Path

import numpy as np
import pytest
import torchgen
import yaml
from helpers import on_second_device

pytestmark = [pytest.mark.slow, pytest.mark.long]

TESTS = Path(__file__).parents[1]
CASES = on_second_device.recipes()
TOGETHER = ("probes", "bf16", "resumed", "deterministic", "inference", "adapt", "from_classes", "with_detail")
"""The parts that share one process, which saves importing torch for each."""


def uncounted():
    return nullcontext(defaultdict(Counter))


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("second-device")


@pytest.fixture(scope="module")
def pair(folder):
    return on_second_device.toy_pair(folder)


@pytest.fixture(scope="module")
def result(folder):
    """Return a function that gives the result of a part on the stand-in."""

    def read(part):
        file = folder / f"{part}.json"
        if not file.exists():
            command = [sys.executable, on_second_device.__file__, folder, *(TOGETHER if part in TOGETHER else [part])]
            variables = os.environ | {"PYTHONPATH": os.pathsep.join([str(TESTS.parent), str(TESTS)])}
            done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stderr
        found = json.loads(file.read_text(encoding="utf-8"))
        assert "traceback" not in found, found["traceback"]
        return found["result"]

    return read


@pytest.mark.parametrize("name", on_second_device.PROBES)
def test_the_stand_in_refuses_counts_and_casts(result, name):
    """A device that noticed nothing would pass most other tests."""
    found, (_, expected) = result("probes")[name], on_second_device.PROBES[name]
    assert expected in found["error"] if "error" in found else expected == found["outcome"], found


def test_a_step_uploads_nothing_once_its_frames_are_held_and_only_the_bank_of_rare_classes_waits(result):
    trained = {name: found for name, found in result("methods").items() if found["losses"]}
    print(f"\n{'method':40} waits  uploads")
    for name, found in trained.items():
        waits, uploads = (sum(found[kind].values()) for kind in ("wait", "upload"))
        print(f"{name:40} {waits:5g}  {uploads:7g}")
        if name == "temporal_only":  # it looks every frame up in a cache on the host
            assert (waits, uploads) == (2 * 3, 3), (found["wait"], found["upload"])
            continue
        assert waits <= (CASES[name][1].name in ("stcl", "quadmix")), (name, found["wait"])
        # These two do not draw each frame once in an epoch, so one comes late: four tensors in two steps.
        assert uploads == 2 * (name in ("mic", "mean_teacher, renewing")), (name, found["upload"])
    assert trained.keys() == CASES.keys() - {"adabn"}


@pytest.mark.parametrize("name", CASES)
def test_a_method_has_the_losses_of_the_cpu_and_needs_no_float64(result, pair, name):
    """The stand-in draws the CPU's random numbers, so this compares the code for GPUs with that for CPUs."""
    found, expected = result("methods")[name], on_second_device.train(pair, CASES[name], "cpu", uncounted)
    assert found["losses"] == pytest.approx(expected["losses"], rel=2e-3)
    assert not found["float64"]
    assert not found["nondeterministic"] or name in ("etc", "davss", "stcl, other options")  # `temporal_weight`


def test_bf16_gives_nearly_the_losses_of_fp32_on_both_devices(result, pair):
    expected = on_second_device.train(pair, CASES["stcl"], "cpu", uncounted)["losses"]
    for losses in (result("bf16"), on_second_device.bf16(pair.workspace.root, "cpu", uncounted)):
        assert losses != expected
        assert losses == pytest.approx(expected, rel=0.02)


@pytest.mark.parametrize("name", ["supervised", "self_training", "stcl", "da_vsn"])
def test_a_t4_trains_in_fp16_unless_the_method_computes_gradients_itself(result, pair, name):
    expected = on_second_device.train(pair, CASES[name], "cpu", uncounted, optimizer=on_second_device.SGD)["losses"]
    assert result("fp16")[name] == {"losses": pytest.approx(expected, rel=0.01), "fp16": name != "da_vsn"}


def test_steps_that_overflow_in_fp16_halve_the_scale_also_after_resuming(result):
    (_, whole), (first, resumed) = result("fp16")["resumed"]
    assert (first, resumed) == (2, whole)
    assert result("fp16")["scales"] == [2.0**57, 2.0**57]


def test_the_default_recipe_runs_in_fp16(result):
    assert result("with_detail_in_fp16")["kind"] == "detailed_vit"


@pytest.mark.parametrize(("name", "kind"), [("bf16", "bfloat16"), ("fp16", "float16")])
def test_a_transformer_predicts_in_16_bits_unless_the_runtime_is_named(result, name, kind):
    found, exact = (result("predicted_in_16_bits")[each] for each in (name, "torch"))
    assert (found["types"], exact["types"], exact["notes"]) == ([kind], ["float32"], [])
    assert found["notes"] == [f"the network ran in {name}; --runtime torch computes in float32"]
    np.testing.assert_allclose(found["confidence"], exact["confidence"], rtol=0.02)


def test_a_resumed_training_is_exact(result):
    (_, whole), (first, resumed) = result("resumed")
    assert (first, resumed) == (2, whole)


@pytest.mark.parametrize(
    ("name", "operation"),
    [("etc", "grid_sample"), ("davss", "grid_sample"), ("psp", "adaptive average pooling"), ("vit", "bicubic")],
)
def test_what_cannot_be_deterministic_is_refused_before_the_first_step(result, name, operation):
    found = result("deterministic")[name]
    assert operation in found["error"]
    assert "set `deterministic: false`" in found["error"]
    assert not found["trained"]


def test_a_model_is_learned_from_class_names(result):
    learned_from = {"water": "its name", "fish": "its name"}
    assert result("from_classes") == {"classes": ["water", "fish"], "learned_from": learned_from, "float64": 0}


def test_the_student_with_a_detail_branch_is_learned_from_a_source(result):
    assert (result("with_detail")["kind"], result("with_detail")["float64"]) == ("detailed_vit", 0)


def test_pseudo_labels_are_refined_on_the_device_and_several_at_once(result):
    assert result("with_detail")["edges"] == [["standin", "frame"]]


def test_a_memory_runs_on_the_device_only_if_its_interval_is_given(result):
    by_default, asked = result("with_detail")["carried"]
    assert by_default == 0 < asked


def test_stcl_trains_deterministically(result):
    assert result("deterministic")["stcl"] == {"error": None, "trained": True, "met": 0}


def test_evaluation_prediction_and_raft_give_the_results_of_the_cpu(result, folder):
    found, expected = result("inference"), on_second_device.inference(folder, "cpu", uncounted)
    assert found["miou"] == pytest.approx(expected["miou"], abs=1e-3)
    assert np.mean(np.equal(found["labels"], expected["labels"])) > 0.999
    assert found["flow"] == pytest.approx(expected["flow"], rel=1e-3)
    assert not found["float64"]


def test_adapt_trains_on_the_device_while_a_thread_reads(result):
    found = result("adapt")
    assert found["changed"]
    assert any(name.startswith("reader") for name in found["threads"])
    assert not found["float64"]


def test_torch_declares_a_kernel_for_apples_gpu_for_every_operation_that_ran(result, folder):
    """This reads torch's table of kernels; it cannot tell whether a kernel accepts every argument."""
    for part in ("methods", "adapt"):
        result(part)
    table = Path(torchgen.__file__).parent / "packaged/ATen/native/native_functions.yaml"
    declared = {entry["func"].partition("(")[0]: entry for entry in yaml.load(table.read_bytes(), yaml.CSafeLoader)}

    def runs_on_mps(name):
        backends, delegate = " ".join(declared[name].get("dispatch", ())), declared[name].get("structured_delegate")
        return "MPS" in backends or "Composite" in backends or (runs_on_mps(delegate) if delegate else not backends)

    ran = {name for file in folder.glob("*.operations") for name in file.read_text(encoding="utf-8").split()}
    assert len(ran) > 100
    assert not [name for name in ran if name in declared and not runs_on_mps(name)]


def test_a_model_on_the_device_is_exported_and_stays_there(result):
    assert result("exported")["difference"] < 1e-3
    assert not result("exported")["has_moved"]
