"""Prefect flows: the whole graph of dvc.yaml, adaptation to footage, and prediction of many videos."""

import tasks  # noqa: F401 (configures Prefect, which must happen before a flow imports it)
