"""The Python files of the repository, and what they import."""

import ast
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def python_files(*folders: str) -> list[Path]:
    return [path for folder in folders for path in sorted((ROOT / folder).rglob("*.py"))]


def module_of(path: Path) -> str:
    return path.relative_to(ROOT).with_suffix("").as_posix().replace("/", ".").removesuffix(".__init__")


def imports(path: Path) -> Iterator[str]:
    """The dotted names of all that a file imports, wherever in it, also by `import_module("name")`."""
    return imports_in(path.read_text(), path.relative_to(ROOT).parent.as_posix().replace("/", "."))


def imports_in(source: str, package: str = "") -> Iterator[str]:
    """The same for a program's text; `package` is where its relative imports start."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level <= 1, f"a module of {package} imports from a package above its own"
            module = f"{package}.{node.module or ''}".strip(".") if node.level else node.module
            yield from (f"{module}.{alias.name}" for alias in node.names)
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", getattr(node.func, "id", "")) == "import_module":
            yield from (name.value for name in node.args[:1] if isinstance(name, ast.Constant))
