# Deployments of the flows, for runs that are started from anywhere and taken by a worker beside the project.
# In the project's folder, once:    prefect work-pool create gpu --type process; prefect deploy --all
# Where stages are to be started:   prefect worker start --pool gpu --limit 1
# From anywhere:                    prefect deployment run benchmark/crossfade --param on=slurm:partition=gpu
name: crossfade
pull:
  - prefect.deployments.steps.set_working_directory:
      directory: "{{ $PWD }}"
deployments:
  - &graph
    name: crossfade
    entrypoint: flows/benchmark.py:benchmark
    description: The whole graph of dvc.yaml, independent stages in parallel.
    parameters: {targets: [], "on": threads}
    # No concurrency_limit: its lease is lost when the server restarts, which cancels the run. Runs lock the project.
    work_pool: {name: gpu}
  # One more for each type of GPU that your cluster has, for example:
  # - {<<: *graph, name: a100, parameters: {targets: [], "on": "slurm:partition=a100"}}
  - name: crossfade
    entrypoint: flows/predict.py:predict
    description: Segment many videos, one task for each; `arguments` are the words after `crossfade predict`.
    parameters: {arguments: [], "on": threads}
    work_pool: {name: gpu}
