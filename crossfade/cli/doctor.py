"""`crossfade doctor`: check an installation, or in a project the device, the data, the recipes and DVC."""

import argparse
import shutil
from importlib import import_module
from pathlib import Path

from crossfade.cli.options import a_path
from crossfade.core.errors import UserError, first_line
from crossfade.core.files import read_json, write_png
from crossfade.core.outputs import check_file

PACKAGES = {
    "": ("torch", "torchvision", "timm", "kornia", "cv2", "av", "sklearn", "transformers"),
    "pipeline": ("dvc", "prefect", "mlflow"),
    "onnx": ("onnxruntime",),
}
"""The packages that crossfade needs, and those of its usual extras."""
DECODED_FRAMES = 200
"""Number of frames of each domain that are decoded without --all."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade doctor`."""
    parser.add_argument("pair", nargs="?", metavar="PAIR", help="a pair of params.yaml; default: all of them")
    parser.add_argument("--all", action="store_true", help=f"decode every frame, not {DECODED_FRAMES} per domain")
    parser.add_argument(
        "--sheet",
        type=a_path,
        metavar="OUT.png",
        help="an image of sample frames with labels and optical flow; default: doctor-PAIR.png",
    )


def main(options: argparse.Namespace) -> int:
    """Print problems and their solutions, and write a preview image of the data; return 1 if there are errors."""
    from crossfade.pipeline.config.schema import FILE, read_params
    from crossfade.pipeline.doctor import examine
    from crossfade.pipeline.workspace import Workspace

    if not FILE.is_file() and options.pair is None:
        errors = _check_device() + _check_installation()
        print(f"the installation: {errors or 'no'} error{'s' * (errors != 1)}; in a project, its data are checked too")
        return 1 if errors else 0
    params = read_params()
    pairs = [options.pair] if options.pair else list(params.pairs)
    _check_sheet(options.sheet, len(pairs))
    errors = _check_device() + _check_dvc()
    for pair in pairs:
        report = examine(Workspace(), params, pair, None if options.all else DECODED_FRAMES)
        print("\n".join(report.lines()))
        if (sheet := report.sheet()) is not None:
            file = options.sheet or Path(f"doctor-{pair}.png")
            write_png(file, sheet)
            print(f"pictures  {file}   (frame, source labels, optical flow, warped neighbor, difference)")
        counts = {"error": report.errors, "warning": len(report.findings) - report.errors}
        print(f"{pair}: " + ", ".join(f"{n or 'no'} {kind}{'s' if n != 1 else ''}" for kind, n in counts.items()))
        errors += report.errors
    return 1 if errors else 0


def _check_sheet(sheet: Path | None, pairs: int) -> None:
    if sheet is None:
        return
    if sheet.suffix.lower() != ".png":
        raise UserError(f"the file for --sheet must end in .png, not '{sheet.suffix}' ({sheet})")
    if not sheet.resolve().parent.is_dir():
        raise UserError(f"there is no folder {sheet.resolve().parent} for --sheet: create it first")
    check_file(sheet)
    if pairs > 1:
        raise UserError(f"params.yaml has {pairs} pairs: name one of them, or leave out --sheet")


def _check_device() -> int:
    """Print the device that trainings on this machine would use; return 1 if torch cannot use it, and otherwise 0."""
    from crossfade.core.device import choose_device, device_name

    try:
        print(f"device: {device_name(choose_device())}")
    except UserError as error:
        print(f"error: {error}")
        return 1
    return 0


def _check_installation() -> int:
    """Print which packages, programs and weights there are; return the number of those that do not work."""
    from crossfade.models.hub import REVISIONS, cached_files

    errors = 0
    for extra, names in PACKAGES.items():
        found = []
        for name in names:
            try:
                found.append(import_module(name).__name__)
            except Exception as error:  # a broken package can raise anything
                is_absent = bool(extra) and isinstance(error, ModuleNotFoundError) and error.name == name
                errors += not is_absent
                how = f"pip install 'crossfade[{extra}]'" if is_absent else "install it again"
                print(f"{'note' if is_absent else 'error'}: {name} cannot be imported ({first_line(error)}): {how}")
        print(f"{extra or 'packages'}: {', '.join(found) or 'none'}")
    if shutil.which("git") is None:
        print("error: there is no git, which a project needs: install it")
        errors += 1
    cached = [name for name in REVISIONS if cached_files(name, ["model.safetensors"])]
    print(f"downloaded: {', '.join(cached) or 'no weights'}; a training downloads what it lacks")
    return errors


def _check_dvc() -> int:
    """Report DVC's files that a killed process left incomplete, which stops DVC from starting; return their number."""
    in_use, lock = Path(".dvc/tmp/rwlock"), Path("dvc.lock")
    incomplete = []
    try:
        if in_use.is_file():
            read_json(in_use)
    except UserError:
        incomplete.append(in_use)
    if lock.is_file() and not lock.read_bytes().endswith(b"\n"):
        incomplete.append(lock)
    for file in incomplete:
        print(f"error: {file} is incomplete, so `dvc repro` cannot start: delete it if no DVC is running")
    return len(incomplete)
