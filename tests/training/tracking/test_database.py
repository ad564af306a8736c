"""MLflow's database is there with all its tables or not at all, and no other file is taken for a half-made one."""

import os
import sqlite3
import time
from contextlib import closing
from pathlib import Path

import pytest

from crossfade.training.tracking.database import create_database

pytestmark = pytest.mark.slow

mlflow = pytest.importorskip("mlflow")


def make(path, *statements):
    with closing(sqlite3.connect(path)) as database:
        database.executescript(";".join(statements))


def tables(path):
    with closing(sqlite3.connect(path)) as database:
        return {name for (name,) in database.execute("SELECT name FROM sqlite_master")}


@pytest.fixture(autouse=True)
def creations(tmp_path, monkeypatch):
    """Whether the database had its name, at each time that MLflow makes one."""
    seen = []

    class Client:
        def __init__(self, uri):
            self.path = Path(uri.removeprefix("sqlite:///"))

        def search_experiments(self):
            seen.append(Path("mlflow.db").exists())
            make(self.path, "CREATE TABLE new (name)", "CREATE TABLE experiments (name)")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(mlflow, "MlflowClient", Client)
    return seen


def test_a_database_is_there_with_all_its_tables_or_not_at_all(creations):
    for _ in range(2):
        create_database("sqlite:///mlflow.db")
    assert creations == [False]
    assert [path.name for path in Path().iterdir()] == ["mlflow.db"]
    assert "new" in tables("mlflow.db")


@pytest.mark.parametrize(
    ("content", "age", "replaced"),
    [
        (["CREATE TABLE experiments (name)"], 3600, True),
        ([], 3600, True),
        (["CREATE TABLE experiments (name)"], 0, False),
        (["CREATE TABLE experiments (name)", "INSERT INTO experiments VALUES ('Default')"], 3600, False),
        (["CREATE TABLE letters (text)"], 3600, False),
    ],
    ids=["half made", "empty", "in the making", "whole", "of another program"],
)
def test_a_half_made_database_is_replaced(content, age, replaced):
    make("mlflow.db", *content)
    Path("mlflow.db").touch()
    os.utime("mlflow.db", (time.time() - age,) * 2)
    create_database("sqlite:///mlflow.db")
    assert ("new" in tables("mlflow.db")) == replaced
