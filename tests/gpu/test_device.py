"""Which device is chosen, and what the user is told when a GPU cannot be used."""

import pytest
import torch
from helpers.toy_training import ToyPair, toy_method

from crossfade.core import device
from crossfade.core.device import choose_device
from crossfade.core.errors import UserError, message_for
from crossfade.models.config import EncoderArguments
from crossfade.models.frame.encoders import Encoder
from crossfade.models.frozen.precision import Precision
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.trainer import Trainer

OLD_DRIVER = "The NVIDIA driver on your system is too old (found version 12040)"


@pytest.fixture(autouse=True)
def old_driver(monkeypatch, tmp_path):
    """Let torch behave as it does with a driver that is too old, outside of any job."""

    def init():
        raise RuntimeError(f"{OLD_DRIVER}. Please update your GPU driver")

    monkeypatch.setattr(torch.cuda, "is_available", lambda: False)
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: False)
    monkeypatch.setattr(torch.cuda, "init", init)
    monkeypatch.setattr(device, "NVIDIA_DRIVER", tmp_path / "driver")
    for name in ("CROSSFADE_DEVICE", "CUDA_VISIBLE_DEVICES", *device.JOB_VARIABLES):
        monkeypatch.delenv(name, raising=False)
    device._warn_once.cache_clear()


@pytest.mark.parametrize("job", ["DVC_STAGE", "SLURM_JOB_ID"])
@pytest.mark.parametrize("gpus", ["0", "2,3", "GPU-8f6e"])
def test_a_job_that_cannot_use_its_gpu_fails_with_torchs_reason(monkeypatch, job, gpus):
    monkeypatch.setenv(job, "1")
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", gpus)
    with pytest.raises(UserError, match="was given a GPU") as error:
        Trainer(TrainingConfig(steps=1)).fit(toy_method(), ToyPair())
    assert OLD_DRIVER in str(error.value)
    assert choose_device("cpu").type == "cpu"


@pytest.mark.parametrize("gpus", ["", "-1", "NoDevFiles"])
def test_a_stage_whose_gpus_are_hidden_uses_the_cpu_silently(monkeypatch, caplog, gpus):
    device.NVIDIA_DRIVER.touch()
    monkeypatch.setenv("DVC_STAGE", "adapt")
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", gpus)
    assert choose_device().type == "cpu"
    assert not caplog.text


def test_a_command_warns_once_if_the_machine_has_a_gpu_that_torch_cannot_use(caplog):
    assert choose_device().type == "cpu"
    assert not caplog.text
    device.NVIDIA_DRIVER.touch()
    assert [choose_device().type for _ in range(2)] == ["cpu", "cpu"]
    assert caplog.text.count(OLD_DRIVER) == 1


@pytest.mark.parametrize("name", ["cuda:99", "gpu", "xla"])
def test_a_named_device_is_refused_with_torchs_reason(name):
    with pytest.raises(UserError) as error:
        choose_device(name)
    assert str(error.value.__cause__).strip()[:25] in str(error.value)
    assert "\n" not in str(error.value)


def test_the_variable_overrules_a_gpu_and_a_name_overrules_the_variable(monkeypatch):
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: True)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    assert choose_device().type == "cpu"
    monkeypatch.setenv("CROSSFADE_DEVICE", "cuda:99")
    assert choose_device("cpu").type == "cpu"


def test_apples_gpu_is_chosen_where_there_is_one(monkeypatch):
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: True)
    ones = torch.ones
    monkeypatch.setattr(torch, "ones", lambda size, device: ones(size))
    assert choose_device().type == "mps"


@pytest.mark.parametrize("native", [True, False])
def test_emulated_bf16_is_warned_of(monkeypatch, caplog, native):
    monkeypatch.setattr(Precision, "fastest", lambda device: Precision(bf16=native))
    Trainer(TrainingConfig(steps=0, precision="bf16"), Runtime(device="cpu")).fit(toy_method(), ToyPair())
    assert ("only emulates bf16" in caplog.text) != native


@pytest.mark.parametrize(
    "text",
    [
        "Expected all tensors to be on the same device, but found at least two devices, cuda:0 and cpu!",
        "Input type (torch.FloatTensor) and weight type (torch.HalfTensor) should be the same",
        "MPS backend out of memory",
    ],
)
def test_an_encoder_does_not_blame_the_image_size_for_errors_of_the_device(text):
    def fail(*_):
        raise RuntimeError(text)

    encoder = Encoder(EncoderArguments(encoder="test_resnet", pretrained=False), 32)
    encoder.body.register_forward_pre_hook(fail)
    with pytest.raises(RuntimeError) as error:
        encoder(torch.zeros(1, 3, 48, 64))
    assert str(error.value) == text


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        (RuntimeError("put_ does not have a deterministic implementation, but you set …"), "`deterministic: false`"),
        (
            NotImplementedError("The operator 'x' is not currently implemented for the MPS device."),
            "--device cpu",
        ),
        (RuntimeError("Adaptive pool MPS: input sizes must be divisible by output sizes."), "--device cpu"),
    ],
)
def test_what_a_device_cannot_do_becomes_advice(error, advice):
    assert advice in message_for(error)


@pytest.mark.parametrize(("stated", "expected"), [(None, [8]), ("192", [])])
def test_torch_gets_the_threads_of_the_cpu_quota_unless_the_user_states_them(monkeypatch, stated, expected):
    chosen = []
    monkeypatch.setenv("OMP_NUM_THREADS", stated) if stated else monkeypatch.delenv("OMP_NUM_THREADS", raising=False)
    monkeypatch.setattr(torch, "get_num_threads", lambda: 192)
    monkeypatch.setattr(torch, "set_num_threads", chosen.append)
    monkeypatch.setattr(device, "available_cores", lambda: 8)
    device._heed_cpu_quota.cache_clear()
    choose_device("cpu")
    assert chosen == expected


@pytest.mark.parametrize(("threads", "ending"), [(1, "(1 thread)"), (2, "(2 threads)")])
def test_the_name_of_a_cpu_counts_its_threads(monkeypatch, threads, ending):
    monkeypatch.setattr(torch, "get_num_threads", lambda: threads)
    assert device.device_name("cpu").endswith(ending)


@pytest.mark.parametrize(("name", "is_stage", "times"), [("cuda", 0, 0), ("mps", 0, 1), ("mps", 1, 0), ("cpu", 0, 0)])
def test_a_command_says_once_that_apples_gpu_is_untested(name, is_stage, times, monkeypatch, caplog):
    monkeypatch.setattr(torch, "ones", lambda *_, **__: torch.zeros(1))
    if is_stage:
        monkeypatch.setenv("DVC_STAGE", "adapt")
    assert choose_device(name) == choose_device(name)
    assert caplog.text.count("has not been tested on") == times
