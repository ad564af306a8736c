"""Publish a flow's artifacts in Prefect's UI: the state of every stage, the results, and links to MLflow."""

import csv
from collections.abc import Mapping
from pathlib import Path

from prefect import get_run_logger, task
from prefect.artifacts import create_link_artifact, create_markdown_artifact, create_table_artifact
from prefect.cache_policies import NO_CACHE

from crossfade.pipeline.engines.mlflow_link import has_server, link_to_runs


@task(cache_policy=NO_CACHE)
def publish(states: Mapping[str, str]) -> None:
    """Publish how each stage ended, the comparison of every domain pair, and a link to its runs in MLflow."""
    rows = [{"stage": name, "state": state} for name, state in states.items()]
    create_table_artifact(key="stages", table=rows, description="How every stage of dvc.yaml ended")
    for table in sorted(Path("artifacts/reports").glob("*/comparison.csv")):
        pair = table.parent.name
        key = pair.replace("_", "-").lower()
        with table.open(newline="", encoding="utf-8") as file:
            create_table_artifact(key=f"comparison-{key}", table=[*csv.DictReader(file)])
        create_markdown_artifact(key=f"report-{key}", markdown=table.with_suffix(".md").read_text(encoding="utf-8"))
        if link := link_to_runs(pair):
            create_link_artifact(key=f"mlflow-{key}", link=link, link_text="MLflow: runs by mIoU")
            hint = "" if has_server() else " (type mlflow ui first)"
            get_run_logger().info("runs of %s by mIoU: %s%s", pair, link, hint)
