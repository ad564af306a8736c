"""Where the stages of a flow run: in processes of this machine, in jobs of Slurm, or on a Ray cluster."""

from crossfade.core.errors import UserError
from crossfade.pipeline.engines.base import Engine
from crossfade.pipeline.engines.ray_cluster import Ray
from crossfade.pipeline.engines.slurm import Slurm
from crossfade.pipeline.engines.threads import Threads, visible_gpus


def choose(
    on: str,
    workers: int | None = None,
    gpus: int | None = None,
    threads: int | None = None,
    shared_disk: bool = True,
) -> Engine:
    """Create the engine that `on` names.

    Args:
        on: "threads", "slurm", "slurm:partition=gpu,time=4:00:00" (any options of sbatch), "ray" (the cluster that this
            machine belongs to) or "ray:ADDRESS".
        workers: stages that run at once; None = one per core on this machine, any number on a cluster.
        gpus: GPUs of this machine to assign; None = all, 0 = stages see none.
        threads: CPU threads for each stage on this machine; None = its share of the cores, see `Threads`.
        shared_disk: whether all machines work in the same folder; otherwise results travel through DVC's remote.

    Raises:
        UserError: there is no such engine here, or an option does not belong to it.
    """
    name, _, options = on.partition(":")
    if name not in ("threads", "slurm", "ray"):
        raise UserError(f"--on {on} is unknown: choose threads, slurm, slurm:partition=NAME, ray or ray:ADDRESS")
    if name != "threads" and (gpus is not None or threads is not None):
        raise UserError(
            "--gpus and --threads apply to this machine only: on a cluster, set a stage's resources in its `meta` in "
            "dvc.yaml"
        )
    if name != "ray" and not shared_disk:
        raise UserError(
            "--no-shared-disk belongs to --on ray: Slurm jobs and local stages always share the project's folder"
        )
    if name == "slurm":
        return Slurm(options, workers)
    if name == "ray":
        return Ray(options, workers, shared_disk)
    if options:
        raise UserError(f"--on {on}: threads takes no options here: use --workers, --gpus and --threads")
    found = visible_gpus(gpus)
    if gpus is not None and len(found) < gpus:
        raise UserError(f"--gpus {gpus}, but {len(found)} are found (CUDA_VISIBLE_DEVICES, nvidia-smi)")
    return Threads(workers, found if found or gpus == 0 else None, threads)
