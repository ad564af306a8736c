"""Imports point downward: each package imports only packages that are listed before it."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]

_BOTTOM = {"errors", "legacy", "io", "device", "threads", "progress", "validation", "registry", "versions"}
_DATA = {*_BOTTOM, "optical_flow", "data", "visualization"}
_PARTS = {*_DATA, "labels", "datasets", "models", "frozen", "losses", "metrics"}
_METHODS = {*_PARTS, "inference", "teachers", "methods", "pretrained"}
_CONFIG_FILES = {
    "config.copies",
    "config.extensions",
    "config.load",
    "config.paths",
    "config.experiments",
    "config.presets",
    "config.published",
    "config.students",
}
_USES = {*_METHODS, "config.published", "training", "evaluation", "tracking", "report", "vote"}
_PIPELINE = {*_USES, *_CONFIG_FILES, "config.schema", "config.project", "pipeline"}

ALLOWED = {
    "errors": set(),
    "legacy": {"errors"},
    "versions": set(),
    "io": {"errors", "versions"},
    "device": {"errors"},
    "threads": set(),
    "progress": {"errors"},
    "validation": {"errors"},
    "registry": set(),
    "optical_flow": _BOTTOM,
    "renderer": {"errors"},
    "labels.pictures": {"errors"},
    "data": {*_BOTTOM, "optical_flow", "labels.pictures"},
    "visualization": {"errors", "data"},
    "labels": {*_DATA, "labels.pictures"},
    "datasets": {*_DATA, "labels.pictures", "labels", "renderer"},
    "losses": _DATA,
    "metrics": _DATA,
    "models": _DATA,
    "frozen": {*_DATA, "losses", "models"},
    "inference": _PARTS,
    "teachers": {*_PARTS, "inference"},
    "methods": {"inference", *_DATA, "losses", "models", "frozen", "teachers"},
    "pretrained": {*_DATA, "labels", "models"},
    "config.copies": set(),
    "config.students": set(),
    "config.load": {"errors", "legacy", "io"},
    "config.paths": {"errors", "legacy", "io", "config.copies", "config.load"},
    "config.experiments": {"errors", "io", "config.load"},
    "config.presets": {"errors", "config.load"},
    "config.published": {"errors", "validation", "config.load"},
    "config.extensions": {"errors"},
    "tracking": _BOTTOM,
    "training": {*_METHODS, "tracking"},
    "vote": {*_METHODS, "training"},
    "evaluation": _METHODS,
    "report": {*_METHODS, "config.published", "evaluation"},
    "config.method_keys": {"errors", "methods", "config.presets", "config.students"},
    "config.schema": {*_METHODS, *_CONFIG_FILES, "config.method_keys", "training", "evaluation", "vote"},
    "config.project": {"errors", "io", "config.experiments"},
    "config": set(),
    "pipeline": {*_USES, *_CONFIG_FILES, "config.schema"},
    "review": _USES,
    "adaptation": {*_PIPELINE, "config.experiments", "review"},
    "api": {*_PIPELINE, "adaptation"},
    "": {"api", "legacy"},
    "mlflow_loader": {"api"},
    "cli": {*_PIPELINE, "review", "adaptation", "api", ""},
    "legacy.kept": {*_PIPELINE, "renderer", "adaptation", "api"},
}
"""From the bottom to the top: each package or module of crossfade, and what it may import besides itself. Modules of
`config` count each for itself, because only two of them know other packages. `labels.pictures` lies below `data`,
whose readers of frames use it. "" is crossfade/__init__.py. Nothing imports `legacy.kept`: it is loaded when an earlier
program asks for it."""

OUTSIDE = {
    "prefect": ("flows", "tasks"),
    "dvc": ("tasks", "stages"),
    "mlflow": ("crossfade/training/tracking/", "tasks"),
    "torch": ("crossfade", "stages", "tests", "benchmarks", "tasks/warm_server.py"),
}
"""Which files may import a library; `flows` and `tasks` run where torch is not installed. The warm server is a program
of its own, without which stages start cold."""


def python_files(*folders):
    return [path for folder in folders for path in sorted((ROOT / folder).rglob("*.py"))]


def imports(path):
    """The dotted names of all modules that a file imports, wherever in it, also by `import_module("name")`."""
    package = path.relative_to(ROOT).parent.as_posix().replace("/", ".")
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level <= 1, f"{path} imports from a package above its own"
            module = f"{package}.{node.module}".strip(".") if node.level else node.module
            yield from (f"{module}.{alias.name}" for alias in node.names)
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", getattr(node.func, "id", "")) == "import_module":
            yield from (name.value for name in node.args[:1] if isinstance(name, ast.Constant))


def listed(module):
    """The entry of `ALLOWED` that a module of crossfade belongs to; None: it is not listed."""
    parts = module.split(".")[1:]
    if not parts or not any((ROOT / "crossfade").glob(f"{parts[0]}*")):
        return ""  # a name that crossfade/__init__.py defines
    if parts[0] in ("config", "labels", "legacy") and ".".join(parts[:2]) in ALLOWED:
        return ".".join(parts[:2])
    return parts[0] if parts[0] in ALLOWED else None


def module_of(path):
    return path.relative_to(ROOT).with_suffix("").as_posix().replace("/", ".").removesuffix(".__init__")


def test_each_entry_allows_only_earlier_ones():
    earlier = set()
    for name, allowed in ALLOWED.items():
        if name not in ("pipeline", "cli", "api"):
            assert allowed <= earlier, f"{name} may import {allowed - earlier}, which comes later"
        earlier.add(name)


@pytest.mark.parametrize("path", python_files("crossfade"), ids=module_of)
def test_packages_import_only_those_below(path):
    own = listed(module_of(path))
    assert own is not None, f"{path} belongs to no package of ALLOWED: add it where its imports allow"
    for module in imports(path):
        top = module.split(".")[0]
        assert top not in ("stages", "tasks", "flows", "tests", "benchmarks"), f"{path} imports {module}"
        if top == "crossfade" and listed(module) != own:
            assert listed(module) in ALLOWED[own], f"{path} imports {module}"


def test_an_import_by_name_counts():
    assert "crossfade.api" in imports(ROOT / "crossfade/__init__.py")


def test_every_entry_exists():
    present = {listed(module_of(path)) for path in python_files("crossfade")}
    assert ALLOWED.keys() <= present | {"api"}


@pytest.mark.parametrize("path", python_files("crossfade", "stages", "tasks", "flows"), ids=module_of)
def test_libraries_are_imported_only_where_they_belong(path):
    name = path.relative_to(ROOT).as_posix()
    for module in imports(path):
        library = module.split(".")[0]
        if library in OUTSIDE:
            assert name.startswith(OUTSIDE[library]), f"{name} imports {module}"


@pytest.mark.parametrize("path", python_files("stages", "tasks", "flows"), ids=module_of)
def test_stages_tasks_and_flows_are_separate(path):
    forbidden = {"stages": {"tasks", "flows"}, "tasks": {"stages", "flows"}, "flows": {"stages"}}
    forbidden["tasks"].add("crossfade")
    forbidden["flows"].add("crossfade")
    top = path.relative_to(ROOT).parts[0]
    assert not {module.split(".")[0] for module in imports(path)} & forbidden[top]


def test_no_method_imports_another():
    from crossfade.methods import METHODS

    files = {method.__module__ for method in METHODS.values()}
    assert {"crossfade.methods.stcl", "crossfade.methods.tps"} <= files
    for file in files:
        path = ROOT / f"{file.replace('.', '/')}.py"
        used = {name for module in imports(path) for name in (module, module.rpartition(".")[0])}
        assert not used & (files - {file})


def test_components_of_methods_import_no_method():
    for path in python_files("crossfade/methods/components"):
        for module in imports(path):
            inside = module.startswith("crossfade.methods.")
            assert not inside or module.split(".")[2] in ("components", "base"), f"{path} imports {module}"


def test_stages_are_short_and_do_not_compute():
    for path in python_files("stages"):
        if path.name != "__init__.py":
            assert len(path.read_text().splitlines()) < 60, path
            assert not {"torch", "numpy"} & {module.split(".")[0] for module in imports(path)}, path
