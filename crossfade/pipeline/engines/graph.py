"""Read DVC's pipeline: its stages, their dependencies and resources, and whether they are up to date."""

import json
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self

import networkx as nx
import psutil
from dvc.dvcfile import LOCK_FILE, Lockfile
from dvc.exceptions import DvcException, OutputNotFoundError
from dvc.lock import LockError, make_lock
from dvc.repo import Repo
from dvc.rwlock import RWLOCK_FILE, RWLOCK_LOCK
from dvc.stage import PipelineStage
from dvc.stage.exceptions import StageNotFound
from dvc.utils.serialize import load_yaml

from crossfade.core.errors import UserError
from crossfade.pipeline.engines.repro import COMMAND, modify_lock, replace_text

DVC = (str(Path(sys.executable).with_name("dvc")), "--wait-for-lock")

REPRO_MODULE = "crossfade.pipeline.engines.repro"
REPRO = (sys.executable, "-m", REPRO_MODULE)
"""The command that runs `dvc repro` for one stage, whose name must be appended."""

LOADER_GIB = 0.5
"""The memory of what a further core reads or renders."""

_DVC_API_LOCK = threading.Lock()
"""Serializes calls of DVC's Python API, which is not thread-safe."""


@dataclass(frozen=True)
class Resources:
    """The resources that a stage requests on a cluster; its `meta` in dvc.yaml overrides these defaults.

    Attributes:
        gpu: number of GPUs.
        cpus: number of cores.
        memory: GiB; None = as much as the cluster gives by default.
        hours: the time limit; None = the cluster's default.
        resumes: whether a stopped stage resumes from a checkpoint, so that it may take longer than `hours` in total.
        max_cpus: a stage with a GPU gets up to so many cores, if the nodes have them for each GPU.
    """

    gpu: int = 0
    cpus: int = 4
    memory: float | None = None
    hours: float | None = None
    resumes: bool = False
    max_cpus: int = 0

    def on(self, nodes: Iterable[tuple[float, float]]) -> Self:
        """Raise the request to a GPU's share of the cores, given the cores and GPUs of each node.

        The smallest share counts, so that the stage still fits every node and leaves no other GPU without cores.
        """
        if not self.gpu or self.max_cpus <= self.cpus:
            return self
        share = min((self.gpu * cores / gpus for cores, gpus in nodes if gpus >= self.gpu), default=0)
        more = max(0, int(min(share, self.max_cpus)) - self.cpus)
        return replace(self, cpus=self.cpus + more, memory=self.memory and self.memory + more * LOADER_GIB)

    @classmethod
    def of(cls, stage: str, meta: Mapping[str, Any], sections: Iterable[Any] = ()) -> Self:
        """Read the resources from a stage's `meta`, ignoring other keys.

        With `gpu_if: {KEY: VALUE}`, the stage requests `gpu` (default: 1) GPUs only if one of the `sections` of
        params.yaml that it depends on has these values.

        Raises:
            UserError: a value is not a number.
        """
        if (condition := meta.get("gpu_if")) is not None:
            if not isinstance(condition, Mapping):
                raise UserError(f"dvc.yaml: `gpu_if` in the meta of {stage} must look like {{estimator: raft}}")
            met = any(isinstance(section, Mapping) and condition.items() <= section.items() for section in sections)
            meta = {**meta, "gpu": meta.get("gpu", 1) if met else 0}
        given = {name: meta[name] for name in cls.__dataclass_fields__ if name in meta}
        for name, value in given.items():
            if not isinstance(value, int | float) or value < 0 or (name in ("gpu", "cpus") and value != int(value)):
                raise UserError(
                    f"dvc.yaml: `{name}: {value}` in the meta of {stage} is not a valid amount: give a number of at "
                    "least 0, and a whole one for gpu and cpus"
                )
        return cls(**given)


@dataclass(frozen=True)
class Stage:
    """One stage of dvc.yaml, or other work for an engine.

    Attributes:
        name: its address, for example `adapt@street-stcl-0`.
        after: addresses of the stages whose outputs it declares to read.
        reads: the stages in `after`, plus the inputs of those among them that have `meta: {refers: true}`.
        small: its outputs with `cache: false`, which git tracks instead of DVC.
        resources: what it requests on a cluster.
        local: whether it reads files outside the project, which other machines may not have.
        alone: whether every other stage is upstream or downstream of it, so that none can run in parallel.
        command, result: for work that DVC does not know, its Python command, and the file that this writes last.
    """

    name: str
    after: tuple[str, ...]
    reads: tuple[str, ...]
    small: tuple[str, ...]
    resources: Resources
    local: bool
    alone: bool
    command: tuple[str, ...] = ()
    result: str = ""

    def is_done(self) -> bool:
        """Return whether it need not run."""
        return Path(self.result).exists() if self.command else is_done(self.name)

    def job(self) -> list[str]:
        """Return the command that runs it on a node of a cluster."""
        return [sys.executable, "-m", "crossfade.pipeline.engines.job", self.name, *self.command]

    def release(self) -> None:
        """Release the locks of DVC that it has left if it was killed."""
        if not self.command:
            release(self.name)


def update_versions() -> None:
    """Run the stage `versions`, which finds changed data, in a process of its own because it may load torch.

    Raises:
        UserError: params.yaml or paths.yaml is not valid.
    """
    if not Path("params.yaml").is_file():
        return
    command = [sys.executable, "-m", "stages.versions"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        lines = done.stderr.strip().splitlines() or [f"stages.versions ended with status {done.returncode}"]
        raise UserError(lines[-1].removeprefix("error: "))


def read_graph(targets: tuple[str, ...] = ()) -> list[Stage]:
    """Return the stages needed for `targets` (default: all stages) in topological order.

    Raises:
        UserError: a target does not exist, or dvc.yaml is not valid.
    """
    try:
        with Repo() as repo:
            _repair(repo)
            graph = repo.index.graph  # edges point from a stage to what it needs
            wanted = {stage for target in targets for stage in _resolve_target(repo, target)} or set(graph)
            wanted |= {need for stage in wanted for need in nx.descendants(graph, stage)}
            stages = graph.subgraph(stage for stage in wanted if isinstance(stage, PipelineStage))
            return [
                Stage(
                    name=stage.addressing,
                    after=tuple(s.addressing for s in graph.successors(stage) if isinstance(s, PipelineStage)),
                    reads=tuple(dict.fromkeys(_read_by(graph, stage))),
                    small=tuple(out.def_path for out in stage.outs if not out.use_cache),
                    resources=Resources.of(stage.addressing, stage.meta or {}, _sections(stage)),
                    local=bool((stage.meta or {}).get("local")),
                    alone=len(nx.ancestors(stages, stage) | nx.descendants(stages, stage)) == len(stages) - 1,
                )
                for stage in nx.dfs_postorder_nodes(graph)
                if stage in stages
            ]
    except DvcException as error:
        reason = " ".join(str(error).split())
        hint = ": type git init, then start again" if "not a git repository" in reason else ""
        raise UserError(f"{reason}{hint}") from error


def is_done(*names: str) -> bool:
    """Return whether these stages are up to date: dvc.lock matches their current inputs and outputs."""
    with _DVC_API_LOCK, Repo(_wait_for_lock=True) as repo, repo.lock:
        # For every name that it is given, DVC reads dvc.yaml and dvc.lock again.
        several = (stage for stage in repo.index.stages if stage.addressing in names)
        stages = [*(several if len(names) > 1 else repo.stage.collect(*names))]
        for stage in stages:
            stage.always_changed = False  # `update_versions` has done its work
        try:
            return not any(stage.changed() for stage in stages)
        except LockError:  # another process writes what they read or write
            return False


def read_lock(names: Collection[str]) -> dict[str, Any]:
    """Return the dvc.lock entries of those named stages that have one."""
    with _DVC_API_LOCK, Repo(_wait_for_lock=True) as repo, repo.lock:
        lock = Path(repo.root_dir, LOCK_FILE)
        known = load_yaml(lock).get("stages", {}) if lock.is_file() else {}
        return {name: known[name] for name in names if name in known}


def write_lock(recorded: Mapping[str, Any]) -> None:
    """Add the entries of stages that ran on another machine to dvc.lock."""
    with (
        _DVC_API_LOCK,
        Repo(_wait_for_lock=True) as repo,
        repo.lock,
        modify_lock(Path(repo.root_dir, LOCK_FILE)) as lock,
    ):
        lock["stages"].update(recorded)


def release(name: str) -> None:
    """Release the file locks that a killed stage still holds in DVC's rwlock file.

    That file identifies processes by id, which is meaningless on another machine: DVC would wait for an unrelated
    process with the same id. Only locks that were taken through `REPRO` are released.
    """
    ended = " ".join([*COMMAND, name])

    def others(users: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return [user for user in users if not user["cmd"].endswith(ended)]

    with _DVC_API_LOCK, Repo() as repo:
        in_use, guard = (Path(repo.tmp_dir, name) for name in (RWLOCK_FILE, RWLOCK_LOCK))
        hardlink = repo.config["core"].get("hardlink_lock", False)
        with make_lock(str(guard), tmp_dir=repo.tmp_dir, hardlink_lock=hardlink):
            try:
                known = json.loads(in_use.read_bytes())
            except FileNotFoundError:
                return
            except ValueError:  # the stage was killed while it wrote the list
                known = {}
            write = {path: user for path, user in known.get("write", {}).items() if others([user])}
            read = {path: left for path, users in known.get("read", {}).items() if (left := others(users))}
            replace_text(in_use, json.dumps({"write": write, "read": read}))


def _sections(stage: Any) -> Iterator[Any]:
    """Yield the current values of the parameters that a stage depends on."""
    for file in stage.params:
        yield from file.read_params().values()


def _read_by(graph: nx.DiGraph, stage: Any) -> Iterator[str]:
    """Yield the stages whose outputs a stage reads, and recursively the inputs of those with `meta: {refers: true}`."""
    for need in graph.successors(stage):
        if isinstance(need, PipelineStage):
            yield need.addressing
            if (need.meta or {}).get("refers"):
                yield from _read_by(graph, need)


def _repair(repo: Repo) -> None:
    """Repair dvc.lock and DVC's rwlock file if a kill left them truncated and no DVC process is running."""
    in_use, lock = Path(repo.tmp_dir or "", RWLOCK_FILE), Path(repo.root_dir, LOCK_FILE)
    unreadable = _is_unreadable(in_use, lambda: json.loads(in_use.read_bytes()))
    refused = _is_unreadable(lock, Lockfile(repo, str(lock)).load)  # after a merge with conflicts, too
    incomplete = refused and not lock.read_bytes().endswith(b"\n")
    if (unreadable or incomplete) and not _is_dvc_running(repo):
        if unreadable:
            in_use.unlink()
        if incomplete:
            _keep_whole_entries(lock, Lockfile(repo, str(lock)).load)


def _is_unreadable(file: Path, read: Callable[[], object]) -> bool:
    try:
        if file.is_file():
            read()
    except (ValueError, DvcException):
        return True
    return False


def _keep_whole_entries(lock: Path, read: Callable[[], object]) -> None:
    """Drop the incomplete entry at the end of a truncated dvc.lock.

    DVC restores the lost stages from its run cache. Only stages with uncached outputs, such as evaluations, run again.
    """
    entries = re.split(r"\n(?=(?:  )?\S)", lock.read_text(encoding="utf-8", errors="ignore"))
    while len(entries := entries[:-1]) > 2:  # the schema, and the name of a section
        replace_text(lock, "\n".join([*entries, ""]))
        if not _is_unreadable(lock, read):
            return
    lock.unlink()


def _is_dvc_running(repo: Repo) -> bool:
    for process in psutil.process_iter(["cwd", "cmdline"]):
        words = process.info["cmdline"] or ()
        if process.info["cwd"] == repo.root_dir and any(Path(word).name in ("dvc", REPRO_MODULE) for word in words):
            return True
    return False


def _resolve_target(repo: Repo, target: str) -> list[Any]:
    """Return the stages that a target means: a stage name, the name of a group, or the path of an output."""
    try:
        return list(repo.stage.collect(target))
    except StageNotFound:
        try:
            return [out.stage for out in repo.find_outs_by_path(target)]
        except OutputNotFoundError:
            raise UserError(f"'{target}' is neither a stage nor an output in dvc.yaml: see dvc stage list") from None
