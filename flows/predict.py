"""Segment many videos, each in a task of its own: ``python -m flows.predict day --model MODEL --masks masks``.

All arguments but the options below are those of `crossfade predict`, and so are the results. A video that fails stops
no other, and is named at the end. The same command goes on behind the finished videos, also if `crossfade predict` has
done them. All machines need the project's folder, the videos and the outputs at the same paths.
"""

import argparse
from typing import Any

from prefect import flow, get_run_logger
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from crossfade.cli.predict_plan import Plan, takes_any_gpu
from crossfade.cli.run import add_engine
from crossfade.core.errors import UserError
from crossfade.pipeline.engines.choice import choose
from crossfade.pipeline.engines.flow_run import INTERRUPTED, alone, as_command, complete
from tasks.stage import cause_of, run_stages


@flow(name="predict", validate_parameters=False)
def predict(
    arguments: tuple[str, ...], on: str = "threads", workers: int | None = None, gpu: bool = False
) -> State[Any]:
    """Run one Prefect task for each input that is not finished, then write the files about all of them.

    Args:
        arguments: the words after `crossfade predict`.
        on: where the tasks run: "threads", "slurm:partition=gpu" or "ray:ADDRESS".
        workers: tasks that run at once; None = one per GPU or core here, any number on a cluster.
        gpu: whether each task gets a GPU; on this machine, it does anyway unless another device is named.
    """
    try:
        engine = choose(on, workers)
        plan = Plan(arguments, gpu or (on == "threads" and takes_any_gpu(arguments)), get_run_logger().info)
        engine.check(stages := [*plan.stages.values()])
        if (states := run_stages(stages, engine)) is None:
            return Failed(name="Interrupted", message=INTERRUPTED)
        plan.finish()
    except UserError as error:
        return Failed(message=str(error))
    ended = {path: states[stage.name] for path, stage in plan.stages.items()}
    causes = [f"{path}: {cause_of(state)}" for path, state in ended.items() if not state.is_completed()]
    finished = f"{plan.count - len(causes)} of {plan.count} inputs are finished"
    return Failed(message="\n".join([*causes, finished])) if causes else Completed(message=finished)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add_engine(parser)
    parser.add_argument("--gpu", action="store_true", help="ask the cluster for a GPU for each video")
    options, words = parser.parse_known_args()
    with as_command(), alone():
        print(complete(lambda: predict(tuple(words), **vars(options), return_state=True)))
