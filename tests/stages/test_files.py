"""A project's stages/ holds no code of its own."""

import ast
import re
from pathlib import Path

from crossfade.cli import stages

ROOT = Path(__file__).parents[2]


def test_each_file_is_in_the_graph_and_calls_the_function_of_its_name():
    files = {file.stem: file for file in (ROOT / "stages").glob("[a-z]*.py")}
    assert files.keys() == {*re.findall(r"python -m stages\.(\w+)", (ROOT / "dvc.yaml").read_text("utf-8"))}
    for name, file in files.items():
        calls = [ast.unparse(node) for node in ast.walk(ast.parse(file.read_bytes())) if isinstance(node, ast.Call)]
        assert calls == [f"{name}()"]
        assert callable(getattr(stages, name))
