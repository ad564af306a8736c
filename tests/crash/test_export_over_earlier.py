"""`crossfade export` over an earlier export: killed before any change of the disk, refused one, and twice at once.

A failure leaves the old result or the new one.
"""

import os
import re
import shutil
import signal
import time
from collections import Counter
from pathlib import Path

import pytest
import torch
from crash.operations import CONFIG, SPACE
from crash.tracing import ERRORS, NAME, SYNC, restore, run

from crossfade.cli import export as export_command
from crossfade.cli.main import main
from crossfade.core import files
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256
from crossfade.core.results import recover
from crossfade.inference import export
from crossfade.inference.exported import load_exported
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.pipeline.named_models import load_named_model

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("needs_strace")]

SIZES = {1: (32, 48), 2: (48, 64), 3: (64, 80)}
"""The input size by which each version of a result is known."""
OUTPUTS = {"onnx": "a.onnx", "two graphs": "a.pt2", "half": "a"}


def read_graphs(folder: Path) -> int:
    """Check the graphs against their description, as crossfade does for ONNX and any program can for the others."""
    recover(folder)
    description = read_json(folder / "a.json")
    if description["format"] == "onnx":
        load_exported(folder / "a.onnx")
    elif any(sha256(folder / graph["file"]) != graph["sha256"] for graph in description["graphs"].values()):
        raise UserError("a checksum differs")
    version = [*SIZES.values()].index(tuple(description["size"])) + 1
    assert all((folder / graph["file"]).read_bytes()[-1] == version for graph in description["graphs"].values())
    return version


def read_folder(folder: Path) -> int:
    return [*SIZES.values()].index(load_named_model(folder / "a").size) + 1


def unconverted(network, size, form, paths, labels=False):
    """Takes the place of the conversion, which needs seconds; a graph's file is filled with its version."""
    plan = export.plan_of(network)
    for path in paths.values():
        path.write_bytes(bytes([[*SIZES.values()].index(size) + 1]) * 10_000)
    return export.Graphs(network, plan, {name: export.Graph(network, plan, (), True) for name in paths}, {}, ()), 0, 0.0


@pytest.fixture(scope="module", params=OUTPUTS)
def operation(request, tmp_path_factory):
    """The functions that export and read, a folder with the old result, and the calls that replace it."""
    kind, place, models = request.param, tmp_path_factory.mktemp("export"), {}
    config = VideoNetworkConfig(frame=CONFIG.frame, temporal={"kind": "fusion" if kind == "two graphs" else "none"})
    for version, size in SIZES.items():
        torch.manual_seed(version)
        save_model(place / f"{version}", build_video_network(config, len(SPACE.classes)), config, SPACE, size)
        models[str(place / f"{version}")] = load_model(place / f"{version}")

    def work(folder: Path, version: int) -> int:
        form = ["--format", "half"] if kind == "half" else []
        return main(["export", str(place / f"{version}"), *form, "--out", str(folder / OUTPUTS[kind])])

    old, folder = place / "old", place / "folder"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(export, "_write_graphs", unconverted)
        patch.setattr(export_command, "read_models", lambda _, name: [models[name]])
        patch.setattr(export_command, "read_model_folders", lambda *given: [Path(given[-1])])
        assert work(old, 1) == 0
        if kind == "half":
            (old / "a/notes.txt").write_text("mine")
        shutil.copytree(old, folder)
        whole = run(work, folder, 2)
        assert whole.status == 0, whole.printed
        yield work, read_folder if kind == "half" else read_graphs, old, folder, whole.calls


def names(folder: Path) -> set[Path]:
    return {path.relative_to(folder) for path in folder.rglob("*")}


def test_export_is_killed_before_any_change(operation, points, record_property):
    work, read, old, folder, calls = operation
    results = Counter()
    for call in points([call for call in calls if call.name not in SYNC]):  # a kill there equals one at the next call
        restore(old, folder)
        assert run(work, folder, 2, f"{call.name}:signal=KILL:when={call.number}").status == -signal.SIGKILL, call
        version = read(folder)
        assert version in (1, 2), call
        results[str(version)] += 1
        files._sweep.cache_clear()
        assert (work(folder, 2), read(folder), names(folder)) == (0, 2, names(old)), call
    record_property("found", dict(results))


def test_export_on_a_full_disk(operation, points, record_property):
    work, read, old, folder, calls = operation
    results = Counter()
    for call in points([call for call in calls if call.name in ERRORS["ENOSPC"]]):
        restore(old, folder)
        failed = run(work, folder, 2, f"{call.name}:error=ENOSPC:when={call.number}")
        assert failed.status in (0, 2), (call, failed.printed)
        assert failed.status == 0 or re.search(r"no space left .* writing \S*/folder", failed.printed), failed.printed
        assert read(folder) == (1 if failed.status else 2), call
        assert not [*folder.rglob(".*.part*"), *folder.rglob(".replacing-*")], call
        results["1" if failed.status else "2"] += 1
    record_property("found", dict(results))


def test_export_twice_at_once(operation, points):
    """One export pauses before a call that gives a name, and the other one starts at that moment."""
    work, read, old, folder, calls = operation
    trace = folder.with_suffix(".trace")
    for call in points([call for call in calls if call.name in NAME]):
        restore(old, folder)
        trace.unlink(missing_ok=True)
        if not (other := os.fork()):
            status = 1
            try:
                while not trace.exists() or trace.read_text(errors="replace").count(f" {call.name}(") < call.number:
                    time.sleep(0.005)
                status = work(folder, 3)
            finally:
                os._exit(status)
        try:
            paused = run(work, folder, 2, f"{call.name}:delay_enter=300ms:when={call.number}")
            status = os.waitstatus_to_exitcode(os.waitpid(other, 0)[1])
        except BaseException:
            os.kill(other, signal.SIGKILL)
            raise
        assert (paused.status, status) == (0, 0), (call, paused.printed)
        assert read(folder) in (2, 3), call
        assert names(folder) == names(old), call
