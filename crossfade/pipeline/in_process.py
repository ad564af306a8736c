"""Run all stages of dvc.yaml one after another in this process, which needs neither DVC nor Prefect."""

from collections.abc import Callable
from pathlib import Path

from crossfade.pipeline.compare import compare_pair, record_report
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import run_stage, stages_of
from crossfade.pipeline.unrecorded_results import entered_into_graph
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime


def run_stages(
    workspace: Workspace,
    params: Params,
    pair: str,
    runtime: Runtime,
    workers: int = 1,
    finished: Callable[[str, Path], None] = lambda stage, folder: None,
) -> None:
    """Bring a pair's data, models, scores and report up to date, and record them for DVC if that is installed.

    `workers` render and read data. `finished` gets the kind and the output of the stage `index` and of each training,
    teacher and vote, also if it had nothing to do.
    """
    data_sets = params.pairs[pair].data_sets
    stages = dict.fromkeys(stage for name in params.recipe_names for stage in stages_of(params, name))
    with entered_into_graph(workspace, params) as outputs:
        prepare_pair(workspace, params, pair, workers, runtime.device)
        outputs += [folder(name) for name in data_sets for folder in (workspace.data, workspace.optical_flow)]
        outputs.append(workspace.pair(pair))
        finished("index", outputs[-1])
        for seed in params.seeds:
            for stage in stages:
                outputs.append(run_stage(workspace, params, pair, stage, seed, runtime, workers))
                finished(stage[0], outputs[-1])
            for recipe in params.recipe_names:
                print(score(workspace, params, pair, recipe, seed, runtime.device, keep=True), flush=True)
                outputs.append(workspace.evaluation(pair, recipe, seed))
        outputs.append(compare_pair(workspace, params, pair))
        record_report(workspace, params, pair)
