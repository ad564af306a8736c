"""The dependencies in pyproject.toml, and their pinned versions in constraints.txt."""

import re
import subprocess
import sys
import tomllib
from importlib.metadata import PackageNotFoundError, metadata, packages_distributions
from pathlib import Path

import pytest
from helpers.imports import imports, python_files
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parent.parent


@pytest.mark.parametrize(
    ("folders", "left_out"),
    [
        (("crossfade", "stages", "tasks", "flows", "examples"), ("dev", "docs")),
        (("tests", "benchmarks", "docs"), ()),
    ],
    ids=["product", "development"],
)
def test_every_imported_library_is_declared(folders, left_out) -> None:
    """A library that only another one installs may disappear with that one's next release."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    extras = [
        line for name, lines in project["optional-dependencies"].items() if name not in left_out for line in lines
    ]
    declared = {canonicalize_name(Requirement(line).name) for line in [*project["dependencies"], *extras]}
    own = {path.stem for folder in (ROOT, ROOT / "tests", ROOT / "docs") for path in folder.iterdir()}
    if "tests" in folders:  # they import the examples
        own |= {path.stem for path in (ROOT / "examples").glob("*.py")}
    providers = packages_distributions()
    undeclared = {
        f"{module} in {path.relative_to(ROOT)}"
        for path in python_files(*folders)
        for module in {name.partition(".")[0] for name in imports(path)} - own - sys.stdlib_module_names
        if declared.isdisjoint(map(canonicalize_name, providers.get(module, [module])))
    }
    assert not undeclared


def test_pinned_packages_accept_the_oldest_python_that_crossfade_does() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    oldest = project["requires-python"].removeprefix(">=") + ".0"
    pins = [line.split("==") for line in (ROOT / "constraints.txt").read_text().splitlines() if "==" in line]
    refused, checked = [], 0
    for name, version in pins:
        try:
            found = metadata(name)
        except PackageNotFoundError:
            continue
        if found["Version"] == version.split(";")[0].strip():
            checked += 1
            needed = str(found.json.get("requires_python", ""))
            if not SpecifierSet(needed).contains(oldest):
                refused.append(f"{name}=={version} needs Python {needed}")
    assert not refused
    assert checked > len(pins) / 2


def test_no_timm_is_installed_whose_swin_reads_images_of_one_size_alone() -> None:
    """Up to 1.0.30 it ignores `dynamic_img_size`, which `crossfade.models.frame.encoders` passes."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    (timm,) = [known for known in map(Requirement, project["dependencies"]) if known.name == "timm"]
    assert not timm.specifier.contains("1.0.30")
    (pinned,) = [line for line in (ROOT / "constraints.txt").read_text().split() if line.startswith("timm==")]
    assert timm.specifier.contains(pinned.removeprefix("timm=="))


def test_nothing_is_pinned_that_differs_between_the_builds_of_torch() -> None:
    """Each build requires its own versions of these, so a pin leaves all other builds without a solution."""
    pins = (ROOT / "constraints.txt").read_text().split()
    assert not [pin for pin in pins if re.match(r"(cuda|nvidia)[-_]|(pytorch[-_])?triton|.*\+", pin, re.I)]


@pytest.mark.parametrize("build", ["", "cpu", "cu126", "cu128", "cu130"])
def test_only_the_build_for_cuda_12_8_does_without_the_pins_of_torch(build) -> None:
    """Its last version is 2.11, which requires setuptools<82."""
    dry = subprocess.check_output(["make", "-nB", "install", f"TORCH={build}"], cwd=ROOT, text=True)
    (script,) = re.findall(r"^sed -E '(.*)' constraints.txt", dry, re.M)
    kept = subprocess.check_output(["sed", "-E", script, "constraints.txt"], cwd=ROOT, text=True).split()
    dropped = {pin.partition("==")[0] for pin in {*(ROOT / "constraints.txt").read_text().split()} - {*kept}}
    assert dropped == ({"torch", "torchvision", "setuptools"} if build == "cu128" else set())
    assert script in (ROOT / "deploy/Dockerfile").read_text()
