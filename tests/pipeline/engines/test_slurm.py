"""Answers of Slurm that a test on a real one cannot bring about; tests/cluster has the others."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from subprocess import CompletedProcess

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.pipeline.engines import slurm
from crossfade.pipeline.engines.graph import Resources, Stage

STAGE = Stage("adapt", (), (), (), Resources(resumes=True), local=False, alone=False)


@pytest.fixture
def answers(tmp_path, monkeypatch):
    """What sbatch answers ("" or an error) and squeue (state and reason of the newest job), in order; and all jobs.

    As for an ordinary user whose jobs are in a hidden partition, squeue lists them only with --all. "test" is what
    `sbatch --test-only` answers, and "canceled" the jobs that were.
    """
    monkeypatch.chdir(tmp_path)
    given = {"sbatch": [], "squeue": [], "test": "", "canceled": []}
    jobs = []

    def call(command, *options, script=None):
        if "--test-only" in options:
            return CompletedProcess(command, int(bool(given["test"])), "", given["test"])
        if command == "scancel":
            given["canceled"] += options
        if command == "sbatch" and script:
            jobs.append(str(len(jobs) + 1))
            error = given["sbatch"].pop(0)
            return CompletedProcess(command, int(bool(error)), "" if error else jobs[-1], error)
        if command == "squeue" and jobs and "--all" in options:
            state, reason = given["squeue"].pop(0)
            return CompletedProcess(command, 0, f"{jobs[-1]}\t{state}\t{reason}\t{tmp_path}\tadapt\n", "")
        return CompletedProcess(command, 0, "", "")

    monkeypatch.setattr(slurm, "_call", call)
    monkeypatch.setattr(slurm, "POLL_SECONDS", 0.0)
    monkeypatch.setattr("crossfade.pipeline.engines.graph.release", lambda _: None)
    monkeypatch.setattr("crossfade.pipeline.engines.graph.is_done", lambda _: True)
    given["jobs"] = jobs
    return given


def test_a_job_whose_number_was_lost_on_the_way_is_not_submitted_again(answers):
    answers["sbatch"] = ["sbatch: error: Batch job submission failed: Zero Bytes were transmitted or received"]
    answers["squeue"] = [("RUNNING", "None"), ("COMPLETED", "None")]
    assert [*slurm.Slurm().run(STAGE)] == []
    assert answers["jobs"] == ["1"]


@pytest.mark.parametrize("name", ["pretrain", "teach", "candidates", "adapt", "continue"])
def test_every_stage_that_trains_goes_on_after_its_time_limit(name, answers):
    meta = yaml.safe_load((Path(__file__).parents[3] / "dvc.yaml").read_text())["stages"][name]["meta"]
    answers["sbatch"] = ["", ""]
    answers["squeue"] = [("TIMEOUT", "TimeLimit"), ("TIMEOUT", "TimeLimit"), ("COMPLETED", "None")]
    list(slurm.Slurm().run(replace(STAGE, resources=Resources(resumes=meta.get("resumes", False)))))
    assert answers["jobs"] == ["1", "2"]


def test_a_held_job_says_so_once(answers):
    held = ("PENDING", "launch failed requeued held")
    answers["sbatch"], answers["squeue"] = [""], [held, held, ("RUNNING", "None"), ("COMPLETED", "None")]
    (line,) = slurm.Slurm().run(STAGE)
    assert line.startswith("job 1 is held (launch failed requeued held)")


def test_a_preempted_training_goes_on_in_another_job(answers):
    answers["sbatch"] = ["", ""]
    answers["squeue"] = [("PREEMPTED", "None"), ("PREEMPTED", "None"), ("COMPLETED", "None")]
    assert [*slurm.Slurm().run(STAGE)] == []
    assert answers["jobs"] == ["1", "2"]


NODES = "allocation failure: Requested node configuration is not available"
JOBS = "sbatch: error: AssocMaxSubmitJobLimit\nsbatch: error: Batch job submission failed: Job violates limits"


@pytest.mark.parametrize(
    ("test", "real", "refused"),
    [
        ("", [], False),
        (NODES, [""], False),
        (NODES, [f"sbatch: error: Batch job submission failed: {NODES[20:]}"], True),
        (JOBS, [JOBS], False),
        ("sbatch: error: QOSMaxCpuPerJobLimit", ["sbatch: error: QOSMaxCpuPerJobLimit"], True),
    ],
    ids=["at once", "nodes are drained", "no such nodes", "too many jobs", "too large a job"],
)
def test_a_flow_is_refused_only_for_what_can_never_be(answers, test, real, refused):
    """`sbatch --test-only` considers neither nodes that are down nor jobs that will end; sbatch itself does."""
    answers["test"], answers["sbatch"] = test, [*real]
    with pytest.raises(UserError, match="Slurm refuses adapt: ") if refused else nullcontext():
        slurm.Slurm().check([STAGE])
    assert answers["canceled"] == (["1"] if real == [""] else [])


def test_a_stage_beyond_the_limit_of_jobs_waits_until_others_have_ended(answers):
    answers["sbatch"], answers["squeue"] = [JOBS, JOBS, JOBS, ""], [("COMPLETED", "None")] * 9
    (line,) = slurm.Slurm().run(STAGE)
    assert line == "Slurm does not accept adapt yet (AssocMaxSubmitJobLimit): it is submitted again later"
    assert answers["jobs"] == ["1", "2", "3", "4"]


@pytest.mark.parametrize("reason", ["PartitionNodeLimit", "ReqNodeNotAvail, UnavailableNodes:n[1-2]"])
def test_a_job_waits_for_nodes_that_are_down(answers, reason):
    answers["sbatch"], answers["squeue"] = (
        [""],
        [*[("PENDING", reason)] * 2, ("RUNNING", "None"), ("COMPLETED", "None")],
    )
    (line,) = slurm.Slurm().run(STAGE)
    assert line == f"job 1 waits for nodes that are down, drained or reserved ({reason}): see sinfo"
    assert answers["canceled"] == []


def test_a_job_that_fits_on_no_node_says_so(answers):
    answers["sbatch"], answers["squeue"] = [""], [*[("PENDING", "PartitionConfig")] * 2, ("COMPLETED", "None")]
    (line,) = slurm.Slurm().run(STAGE)
    assert line.startswith("job 1 asks for more than its partition offers (PartitionConfig)")
    assert answers["canceled"] == []


@pytest.mark.parametrize(
    ("nodes", "options", "cores", "gib"),
    [
        ("128 gpu:a100:4(S:0-1)\n8 (null)\n", "", 16, 14),
        ("128 gpu:4\n32 gpu:2080:2(S:0),gpu:t4:2(S:1),shard:8\n", "", 8, 10),
        ("4 gpu:1\n", "", 4, 8),
        ("8 gpu:4\n", "", 4, 8),
        ("", "", 4, 8),
        ("128 gpu:4\n", ",mem=8G", 4, 8),
    ],
)
def test_a_gpu_gets_its_share_of_the_cores_with_memory_for_their_loaders(monkeypatch, nodes, options, cores, gib):
    calls = {}

    def call(command, *given, script=None):
        calls[command] = given
        return CompletedProcess(command, 0, nodes if command == "sinfo" and "--partition=gpu" in given else "", "")

    monkeypatch.setattr(slurm, "_call", call)
    stage = Stage("adapt", (), (), (), Resources(gpu=1, max_cpus=16, memory=8), local=False, alone=False)
    slurm.Slurm(f"partition=gpu{options}").check([stage])
    assert {f"--cpus-per-task={cores}", f"--mem={1024 * gib}M"} <= {*calls["sbatch"]}
