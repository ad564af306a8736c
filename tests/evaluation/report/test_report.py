"""The report of a pair: mean and spread, tables, comparison.md, comparison.csv and the page."""

import csv
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from helpers.toy_report import CLASSES, COLORS, PUBLISHED, make, metrics, write
from rich.console import Console

from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report import print_table, read_results, write_report
from crossfade.evaluation.report.comparison import Comparison, Recipe, Value
from crossfade.evaluation.report.figures import confusion_figure, figure_image
from crossfade.evaluation.report.markdown import markdown
from crossfade.evaluation.report.tables import results_table
from crossfade.media.images import read_image

pytestmark = pytest.mark.slow


def test_mean_spread_and_gap_over_seeds(tmp_path):
    found, _ = write(tmp_path, pictures=False)
    comparison = read_results("toy", found)
    assert [r.name for r in comparison.recipes] == ["source_only", "adabn", "stcl", "oracle"]
    stcl = comparison.recipe("stcl")
    assert stcl.miou.mean == pytest.approx(0.46)
    assert stcl.miou.spread == pytest.approx(statistics.stdev([0.45, 0.47]))
    shares = [(0.45 - 0.30) / (0.55 - 0.30), (0.47 - 0.34) / (0.56 - 0.34)]
    assert comparison.gap_closed(stcl).mean == pytest.approx(statistics.fmean(shares))
    assert comparison.gain(stcl).mean == pytest.approx(0.14)
    assert comparison.gap_closed(comparison.recipe("oracle")).seeds == 0


@pytest.mark.parametrize("oracle", [{0: 0.332, 1: 0.331}, {0: 0.40, 1: 0.32}], ids=["barely above", "once below"])
def test_no_share_of_the_gap_is_given_unless_the_oracle_is_clearly_ahead(tmp_path, oracle):
    runs = {"source_only": {0: 0.33, 1: 0.33}, "stcl": {0: 0.36, 1: 0.37}, "oracle": oracle}
    comparison = read_results("toy", write(tmp_path, runs, pictures=False)[0])
    table = results_table(comparison)
    assert "gap closed" not in [column.heading for column in table.columns]
    assert any("not at least 1 mIoU point above" in note for note in table.notes)


def test_a_missing_seed_is_named(tmp_path):
    found, _ = write(tmp_path, {"source_only": {1: 0.3}, "stcl": {0: 0.4, 1: 0.5}}, pictures=False)
    (note,) = read_results("toy", found).notes
    assert "source_only (seed 0)" in note


def test_a_narrow_terminal_cuts_off_no_number(tmp_path):
    runs = {"source_only": {0: 0.3, 1: 0.31}, "only_source_to_target": {0: 0.4, 1: 0.52}}
    found, _ = write(tmp_path, runs, pictures=False)
    console = Console(width=30, record=True)
    print_table(read_results("toy", found), console)
    assert "…" not in console.export_text()


def test_gains_are_over_common_seeds_only(tmp_path):
    found, _ = write(tmp_path, {"source_only": {0: 0.3}, "stcl": {0: 0.4, 1: 0.9}}, pictures=False)
    comparison = read_results("toy", found)
    assert comparison.gain(comparison.recipe("stcl")) == Value(pytest.approx(0.1), None, 1)


@pytest.mark.parametrize(
    "numbers, words",
    [([0.461], "46.1"), ([0.4, 0.5], "45.0 ± 7.1"), ([None, float("nan")], "–"), ([None, 0.5], "50.0")],
)
def test_values_are_formatted_with_their_spread(numbers, words):
    assert Value.of(numbers).format(100) == words


def test_best_are_all_whose_spread_reaches_the_best(tmp_path):
    runs = {
        "source_only": {0: 0.2, 1: 0.2},
        "a": {0: 0.40, 1: 0.44},
        "b": {0: 0.41, 1: 0.41},
        "oracle": {0: 0.9, 1: 0.9},
    }
    found, _ = write(tmp_path, runs, pictures=False)
    comparison = read_results("toy", found)
    assert comparison.best(NUMBERS["miou"]) == {"a", "b"}
    one_seed = {name: {0: seeds[0]} for name, seeds in runs.items()}
    found, _ = write(tmp_path / "one", one_seed, pictures=False)
    assert read_results("toy", found).best(NUMBERS["miou"]) == {"b"}


def test_left_out_recipes_are_named_with_their_reason(tmp_path):
    found, _ = write(tmp_path, {"source_only": {0: 0.3}, "stcl": {0: 0.4}}, pictures=False)
    (found / "oracle").mkdir()
    (found / "oracle" / "seed-0.json").write_text(json.dumps({"left_out": "the target has no labels"}))
    comparison = read_results("toy", found)
    assert [r.name for r in comparison.recipes] == ["source_only", "stcl"]
    assert "left out: `oracle`: the target has no labels" in markdown(comparison)
    assert "gap closed" not in markdown(comparison)
    console = Console(record=True, width=120)
    print_table(comparison, console)
    printed = console.export_text()
    assert "left out: oracle: the target has no labels" in printed
    assert "every recipe was trained with seed 0\n" in printed
    assert {row[-2] for row in results_table(comparison).texts} == {"seed 0"}  # "0" reads as none


def test_the_table_fits_into_a_narrow_terminal(tmp_path):
    runs = {"source_only": {0: 0.30, 1: 0.34}, "self_training": {0: 0.45, 1: 0.47}, "oracle": {0: 0.55, 1: 0.56}}
    found, _ = write(tmp_path, runs, pictures=False)
    console = Console(record=True, width=80)
    print_table(read_results("toy", found), console)
    printed = console.export_text()
    assert "…" not in printed
    assert "46.0 ± 1.4" in printed
    assert "60 ± 1 %" in printed
    assert "pixels" not in printed


def test_the_report_has_all_its_files(tmp_path):
    folder = make(tmp_path, notes=["the evaluation clip was seen unlabeled"], title="toy_a → toy_b")
    names = {str(p.relative_to(folder)) for p in folder.rglob("*") if p.is_file()}
    assert {"comparison.md", "comparison.csv", "index.html", "figures/miou.png", "figures/classes.png"} <= names
    assert {"figures/consistency.png", "figures/confusion-stcl.png", "strips/00.png", "videos/stcl.mp4"} <= names
    assert re.search(r"\n stcl +46.0 ± 1.4 ", (folder / "comparison.txt").read_text("utf-8"))
    text = (folder / "comparison.md").read_text()
    assert "the evaluation clip was seen unlabeled" in text
    assert "| stcl | **46.0 ± 1.4** | +14.0 ± 1.4 | 60 ± 1 % |" in text
    for link in re.findall(r"!\[.*?\]\((.*?)\)", text):
        assert (folder / link).is_file()


def test_a_missing_baseline_is_noted(tmp_path):
    texts = {}
    for first in ("source_only", "baseline"):
        found, _ = write(tmp_path / first, {first: {0: 0.3}, "stcl": {0: 0.4}}, pictures=False)
        texts[first] = markdown(read_results("toy", found))
    assert "No gain without a `control` of the same network: baseline, stcl." in texts["baseline"]
    assert "No gain" not in texts["source_only"]


def test_different_versions_of_the_code_are_noted(tmp_path):
    found, _ = write(tmp_path, pictures=False)
    assert read_results("toy", found).notes == []
    for recipe, code in (("stcl", "new"), ("adabn", "old"), ("oracle", "new")):
        for seed in (0, 1):
            path = found / recipe / f"seed-{seed}.json"
            path.write_text(json.dumps(json.loads(path.read_text()) | {"code": {"trained": code, "scored": "same"}}))
    (note,) = read_results("toy", found).notes
    assert "trained by different versions of the code: stcl, oracle (new); adabn (old)" in note


def test_the_leader_has_the_highest_mean_even_if_others_are_as_good_within_their_spread():
    scores = {"control": (0.4, 0.6), "stcl": (0.5, 0.6), "oracle": (0.9, 0.9), "unscored": (None, None)}
    rows = [Recipe(name, {seed: {"miou": miou} for seed, miou in enumerate(both)}) for name, both in scores.items()]
    assert Comparison("toy", rows).best(NUMBERS["miou"]) == {"control", "stcl"}
    assert Comparison("toy", rows).leader.name == "stcl"
    assert Comparison("toy", rows[2:]).leader is None


def test_steady_recipes_are_noted(tmp_path):
    found, _ = write(tmp_path, pictures=False)
    for path in (found / "stcl").glob("seed-*.json"):
        path.write_text(json.dumps(json.loads(path.read_text()) | {"steady": True}))
    assert read_results("toy", found).notes == ["Evaluated with temporal smoothing along optical flow: stcl."]


def test_the_csv_has_every_number(report):
    rows = list(csv.DictReader((report / "comparison.csv").open()))
    assert len(rows) == 8
    row = next(r for r in rows if r["recipe"] == "stcl" and r["seed"] == "1")
    assert float(row["miou"]) == 0.47
    assert float(row["iou_Road"]) == pytest.approx(0.67)
    assert row["iou_Sign"] == ""
    assert float(row["gap_closed"]) == pytest.approx(0.13 / 0.22, rel=1e-5)


def test_the_confusion_figure_renders_to_an_image():
    image = figure_image(confusion_figure(np.array([[9, 1], [0, 0]]), ["Road", "Car"], "stcl"))
    assert image.dtype == np.uint8
    assert image.shape[2] == 3
    assert image.std() > 5


def test_a_failed_report_keeps_the_earlier_one(tmp_path, report):
    folder = shutil.copytree(report.parents[1], tmp_path, dirs_exist_ok=True) / "reports" / "toy"
    before = (folder / "index.html").read_bytes()
    (tmp_path / "evaluations" / "toy" / "stcl" / "seed-0" / "confusion.csv").unlink()
    space = LabelSpace("toy3", CLASSES, COLORS, {})
    comparison = read_results("toy", tmp_path / "metrics" / "toy")
    with pytest.raises(UserError, match=r"confusion\.csv is missing"):
        write_report(comparison, tmp_path / "evaluations" / "toy", folder, space)
    assert (folder / "index.html").read_bytes() == before
    assert not list(folder.parent.glob(".*"))


def edit(found, **values):
    """Change a metrics file by hand."""
    file = found / "stcl/seed-0.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | values))


@pytest.mark.parametrize(
    "damage, words",
    [
        (lambda f: (f / "stcl" / "seed-0.json").write_text("{"), "not valid JSON"),
        (lambda f: (f / "stcl" / "seed-0.json").write_text('{"miou": 1}'), "lacks 'iou'"),
        (lambda f: (f / "late").mkdir(), "has no seed"),
        (lambda f: (f / "stcl" / "seed-0.json").write_text("[1]"), "lacks 'miou'"),
        (lambda f: edit(f, iou=[0.5]), "has no valid 'iou'"),
        (lambda f: edit(f, miou="46 %"), "has no valid 'miou'"),
        (lambda f: edit(f, iou={"sky": "high"}), "has no valid 'iou.sky'"),
        (lambda f: edit(f, frames_per_second={}), "has no valid 'frames_per_second.device'"),
    ],
)
def test_damaged_results_are_reported(tmp_path, damage, words):
    found, _ = write(tmp_path, {"source_only": {0: 0.3}, "stcl": {0: 0.4}}, pictures=False)
    damage(found)
    with pytest.raises(UserError, match=words):
        read_results("toy", found)


def test_a_missing_folder_is_reported(tmp_path):
    with pytest.raises(UserError, match="is missing"):
        read_results("toy", tmp_path / "nowhere")


def test_published_numbers_are_shown_beside_the_measured_ones(tmp_path, report):
    folder = make(tmp_path, published=PUBLISHED)
    text = (folder / "comparison.md").read_text()
    assert "| recipe | mIoU % | published | gain |" in text
    assert "| stcl | **46.0 ± 1.4** | 61.5 | +14.0 ± 1.4 |" in text
    assert "| adabn | 40.5 ± 0.7 | – |" in text
    assert "| stcl | 61.5 | 46.0 ± 1.4 | -15.5 |  |" in text
    assert "| class | source_only | adabn | stcl | stcl, published | oracle |" in text
    assert "| Car | 12.0 ± 2.8 | 20.5 ± 0.7 | 26.0 ± 1.4 | 32.2 | 35.5 ± 0.7 |" in text
    assert "| DA-VSN | 49.5 | – | – | \\<two\\> frames |" in text
    assert "Published: a paper. Their checkpoint: best of all." in text
    page = (folder / "index.html").read_text()
    assert "Published and measured" in page
    assert re.search(r">DA-VSN</th>\s*<td>49.5</td>\s*<td>–</td>\s*<td>–</td>", page)
    assert "&lt;two&gt; frames" in page
    rows = list(csv.DictReader((folder / "comparison.csv").open()))
    assert {row["recipe"]: row["published_miou"] for row in rows} == {
        "source_only": "", "adabn": "", "stcl": "0.615", "oracle": ""
    }  # fmt: skip
    console = Console(record=True, width=120)
    print_table(read_results("toy", tmp_path / "metrics" / "toy", published=PUBLISHED), console)
    assert "published, not run here: DA-VSN 49.5" in console.export_text()
    assert "published and measured" not in (report / "comparison.md").read_text().lower()


def test_without_labels_the_report_shows_label_free_scores(tmp_path):
    _, evaluations = write(tmp_path, {"source_only": {0: 0.3}, "stcl": {0: 0.4}})
    for k, path in enumerate(sorted((tmp_path / "metrics").rglob("*.json"))):
        numbers = metrics(0.0, 0.7) | {"miou": None, "pixel_accuracy": None, "frames": 0}
        numbers |= {"iou": dict.fromkeys(CLASSES), "label_free": {"entropy": 0.25 + k, "neighborhood_density": 3.5}}
        path.write_text(json.dumps(numbers))
    folder = tmp_path / "reports" / "toy"
    space = LabelSpace("toy", CLASSES, COLORS, {})
    comparison = read_results("toy", tmp_path / "metrics" / "toy")
    write_report(comparison, evaluations, folder, space)
    assert not comparison.scored
    text = (folder / "comparison.md").read_text()
    assert "Without labels nothing here measures" in text
    assert "mIoU %" not in text
    assert "IoU by class" not in text
    assert "| source_only | 70.0 | 25.0 | 3.5 |" in text
    assert not list(folder.glob("figures/*"))
    page = (folder / "index.html").read_text()
    assert "no labeled frames" in page
    assert "IoU by class" not in page
    rows = list(csv.DictReader((folder / "comparison.csv").open()))
    assert [row["entropy"] for row in rows] == ["0.25", "1.25"]
    assert [row["miou"] for row in rows] == ["", ""]
    console = Console(record=True, width=100)
    print_table(comparison, console)
    assert "entropy %" in console.export_text()


def test_speeds_of_different_devices_are_noted_as_not_comparable():
    other = {**metrics(0.5), "frames_per_second": {"network": 300.0, "device": "NVIDIA H200"}}
    alike = Comparison("toy", [Recipe("a", {0: metrics(0.4), 1: metrics(0.5)})])
    assert alike.devices == "toy (1 thread)"
    apart = Comparison("toy", [Recipe("a", {0: metrics(0.4)}), Recipe("b", {0: other})])
    assert apart.devices == "NVIDIA H200 and toy (1 thread), so rows are not comparable"


def test_temporal_consistency_by_different_optical_flow_is_noted_as_not_comparable(tmp_path):
    other = metrics(0.5)
    other["temporal_consistency"] |= {"optical_flow": "dis"}
    apart = Comparison("toy", [Recipe("a", {0: metrics(0.4)}), Recipe("b", {0: other})])
    assert apart.optical_flow == "`dis` and `exact`, so rows are not comparable"
    assert "(`dis` and `exact`, so rows are not comparable)" in markdown(apart)
    console = Console(record=True, width=120)
    print_table(Comparison("toy", [Recipe("a", {0: metrics(0.4)})]), console)
    assert "TC is measured with optical flow: exact" in console.export_text()


def test_the_live_speed_comes_before_the_network_s(tmp_path):
    table = results_table(Comparison("toy", [Recipe("a", {0: metrics(0.4)})]))
    headings = [column.heading for column in table.columns]
    live, network = headings.index("live fps"), headings.index("network fps")
    assert live + 1 == network
    assert (table.texts[0][live], table.texts[0][network]) == ("7.5", "12.5")


def test_best_respects_the_direction_of_a_number():
    def run(entropy: float) -> dict:
        return metrics(0.4) | {"label_free": {"entropy": entropy, "neighborhood_density": 3.0}}

    comparison = Comparison("toy", [Recipe("a", {0: run(0.2), 1: run(0.22)}), Recipe("b", {0: run(0.5), 1: run(0.5)})])
    assert comparison.best(NUMBERS["entropy"]) == {"a"}


def test_a_report_is_utf_8_whatever_the_locale(tmp_path):
    """As is what a command prints: the title has an arrow, and the locale knows ASCII alone."""
    program = (
        "import sys; from pathlib import Path; from helpers.toy_report import make; from crossfade.cli import command\n"
        "from crossfade.cli.labels import main; from argparse import Namespace\n"
        "make(Path(sys.argv[1]), title='plain \\u2192 camera')\n"
        "sys.exit(command.run(lambda: main(Namespace(name='camvid11')), 'crossfade'))"
    )
    ascii_only = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    environment = {**os.environ, **ascii_only, "PYTHONPATH": os.pathsep.join(["tests", *sys.path])}
    command = [sys.executable, "-c", program, str(tmp_path)]
    done = subprocess.run(command, env=environment, capture_output=True, check=False, cwd=Path(__file__).parents[3])
    assert done.returncode == 0, done.stderr.decode()
    (report,) = tmp_path.rglob("comparison.md")
    assert report.read_text("utf-8").startswith("# plain → camera")


@pytest.mark.parametrize("stored", ["colors", "overlay_colors"])
def test_stored_masks_are_shown_in_the_colors_of_the_legend(tmp_path, stored):
    reds = np.array([[200, 20, 60], [205, 20, 60], [210, 20, 60]], np.uint8)
    space = LabelSpace("toy3", CLASSES, reds, {}, uncolored=frozenset({0, 1, 2}))
    found, evaluations = write(tmp_path, {"stcl": {0: 0.4}})
    for name in ("truth", "stcl"):
        write_png(evaluations / f"stcl/seed-0/panels/00-{name}.png", np.tile(getattr(space, stored)[1], (24, 32, 1)))
    write_report(read_results("toy", found), evaluations, tmp_path / "report", space)
    strip = read_image(tmp_path / "report/strips", "00.png")
    assert (strip == space.overlay_colors[1]).all(-1).sum() == 2 * 24 * 32
    assert not (strip == reds[1]).all(-1).any()
