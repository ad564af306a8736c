"""Prefect tasks: run a stage, publish the results, register a model. Their engines are crossfade.pipeline.engines."""

from crossfade.pipeline.engines.flow_run import configure

configure()
