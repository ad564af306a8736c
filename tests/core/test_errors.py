"""Errors of other libraries become a sentence where the user can fix them, and keep their traceback otherwise."""

import errno
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import cv2
import numpy as np
import pyarrow as pa
import pytest
import torch
from torch.utils.data import DataLoader, Dataset

from crossfade.cli.main import main
from crossfade.cli.stages import run
from crossfade.core.errors import UserError, error_context, message_for

HUGE = 10**15


class KilledWorker(Dataset):
    """A data set whose reading process is killed."""

    def __len__(self):
        return 1

    def __getitem__(self, index):
        os.kill(os.getpid(), signal.SIGKILL)


def out_of_gpu_memory():
    text = "CUDA out of memory. Tried to allocate 2.50 GiB. GPU 0 has a total capacity of 139.81 GiB of which 1.10 GiB"
    raise torch.OutOfMemoryError(text)


def unsupported_gpu():
    raise RuntimeError("CUDA error: no kernel image is available for execution on the device")


def resolve_a_loop():
    """As pathlib does before Python 3.13."""
    try:
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), "loop")
    except OSError:
        raise RuntimeError("Symlink loop from 'loop'")  # noqa: B904


FIXABLE = {
    "gpu memory": (out_of_gpu_memory, r"memory ran out \(2\.50 GiB were requested\): lower the training's `batch`"),
    "torch": (lambda: torch.empty(HUGE), r"memory ran out \(4000000000000000 bytes were requested\)"),
    "numpy": (lambda: np.zeros(HUGE), r"memory ran out \(7\.11 PiB were requested\)"),
    "opencv": (lambda: cv2.resize(np.zeros((9, 9), np.uint8), (2**24, 2**24)), "memory ran out"),
    "data loader": (lambda: next(iter(DataLoader(KilledWorker(), num_workers=1))), "lower CROSSFADE_WORKERS"),
    "process pool": (lambda: ProcessPoolExecutor(1).submit(os._exit, 1).result(), "lower CROSSFADE_WORKERS"),
    "batch norm": (lambda: torch.nn.BatchNorm2d(4)(torch.zeros(1, 4, 1, 1)), "raise the training's `batch`"),
    "gpu": (unsupported_gpu, "the installed torch does not support this GPU"),
    "torchvision": (lambda: torch.library.register_fake("torchvision::no")(len), "run `pip uninstall -y torchvision`"),
    "name": (lambda: pa.array(["stra\udcdfe.png"]), r"the name 'stra\\udcdfe\.png' is not UTF-8: rename it"),
    "disk": (lambda: os.write(os.open("/dev/full", os.O_WRONLY), b"a"), "No space left on device; free some space"),
    "loop": (resolve_a_loop, "loop: Too many levels of symbolic links; check that it exists"),
    "no file": (Path("nowhere/at/all").read_bytes, r"nowhere/at/all: No such file or directory; check that it exists"),
}


@pytest.mark.parametrize(("fail", "sentence"), FIXABLE.values(), ids=FIXABLE)
def test_stages_and_commands_print_a_sentence_and_exit_with_2(fail, sentence, monkeypatch, capsys):
    with pytest.raises(SystemExit) as left:
        run(fail)
    assert left.value.code == 2
    monkeypatch.setattr("crossfade.cli.labels.main", lambda options: fail())
    assert main(["labels", "camvid11"]) == 2
    of_stage, of_command = capsys.readouterr().err.splitlines()
    assert of_stage.startswith("error: ")
    assert re.search(sentence, of_stage)
    assert of_command == of_stage.replace("error: ", "crossfade: ", 1)


def test_other_errors_keep_their_traceback():
    for error in (RuntimeError("shapes do not match"), ValueError("no"), ZeroDivisionError(), OSError(24, "many", "a")):
        assert message_for(error) is None

        def fail(error=error):
            raise error

        with pytest.raises(type(error)):
            run(fail)


def test_errors_are_recognized_without_importing_torch():
    code = "import sys, crossfade.core.errors; sys.exit('torch' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_error_context_is_put_before_user_errors_alone():
    original = UserError("there is no folder x: make it")
    with pytest.raises(UserError) as caught, error_context("data set 'camvid'"):
        raise original
    assert str(caught.value) == "data set 'camvid': there is no folder x: make it"
    assert caught.value.__cause__ is original
    with pytest.raises(ValueError, match=r"^other$"), error_context("data set 'camvid'"):
        raise ValueError("other")
