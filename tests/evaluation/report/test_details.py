"""The tables after the main one, model selection, and the figure of the domain gap."""

import csv
import json
import re
from pathlib import Path

import numpy as np
import pytest
from helpers.toy_report import CLASSES, COLORS, MIOU, metrics, write
from rich.console import Console

from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.report import print_table, read_results, write_report
from crossfade.evaluation.report.details import detail_tables, rankings
from crossfade.evaluation.report.figures import read_clouds

pytestmark = pytest.mark.slow

SPACE = LabelSpace("toy3", CLASSES, COLORS, {})


def header(table):
    return [column.heading for column in table.columns]


def complete(root: Path, **more) -> Path:
    """Results in which every run has every number; `more` overrides them by recipe."""
    found, evaluations = write(root)
    for k, path in enumerate(sorted(found.rglob("*.json"))):
        numbers = json.loads(path.read_text())
        numbers["temporal_consistency"] |= {"vspw": 0.7, "etc": 0.6}
        vec = {"vec8": 0.3, "vec16": None, "vec8_matrix": 0.25, "vec16_matrix": None}
        numbers["video_consistency"] = {"vc8": 0.9, "vc8_vspw": 0.85, "vc16": None, **vec}
        numbers["frames_per_second"] |= {"with_optical_flow": 8.0, "with_both": 6.5}
        numbers["label_free"] = {"entropy": 0.5 - numbers["miou"] / 2, "neighborhood_density": float((k * 5) % 7)}
        numbers["domain_gap"] = {"before": 1.9, "after": 1.9 - k / 100}
        path.write_text(json.dumps(numbers | more.get(path.parent.name, {})))
        rng = np.random.default_rng(k)
        arrays = {}
        for name in (f"{when}_{side}" for when in ("before", "after") for side in ("source", "target")):
            arrays[f"{name}_vectors"] = rng.random((40, 5)).astype(np.float16)
            arrays[f"{name}_classes"] = rng.integers(0, 3, 40)
        np.savez(evaluations / path.parent.name / path.stem / "features.npz", **arrays)
    return found


def made(root: Path) -> Path:
    results = read_results("toy", root / "metrics" / "toy")
    write_report(results, root / "evaluations" / "toy", root / "report", SPACE)
    return root / "report"


def test_accuracy_by_distance_from_key_frames_is_shown_where_there_are_any(tmp_path):
    complete(tmp_path, stcl={"miou_by_distance": {"0": 0.5, "1": 0.4, "2": None}})
    comparison = read_results("toy", tmp_path / "metrics" / "toy")
    (table,) = (table for table in detail_tables(comparison) if table.title.startswith("mIoU by frames"))
    assert header(table) == ["recipe", "0", "1", "2"]
    assert table.texts == [["stcl", "50.0 ± 0.0", "40.0 ± 0.0", "–"]]


def test_only_measured_numbers_become_columns(tmp_path):
    complete(tmp_path)
    temporal, video, gap, chosen, speed = detail_tables(read_results("toy", tmp_path / "metrics" / "toy"))
    assert header(temporal) == ["recipe", "TC", "agreement", "TC (VSPW)", "TC (ETC)"]
    assert temporal.texts[0] == ["source_only", *["80.0 ± 0.0"] * 2, "70.0 ± 0.0", "60.0 ± 0.0"]
    assert header(video) == ["recipe", "VC8", "VC8 (VSPW)", "VEC8 †", "VEC8 ‡"]
    assert video.texts[0] == ["source_only", "90.0 ± 0.0", "85.0 ± 0.0", "30.0 ± 0.0", "25.0 ± 0.0"]
    assert header(speed) == ["recipe", "live fps", "network fps", "with decoding", "with optical flow"]
    assert speed.texts[0] == ["source_only", "6.5 ± 0.0", "12.5 ± 0.0", "9.0 ± 0.0", "8.0 ± 0.0"]
    assert header(gap) == ["recipe", "before ↓", "after ↓"]
    assert gap.texts[1][:2] == ["adabn", "1.90 ± 0.00"]
    assert len(chosen.rows) == 4
    assert any("provisional" in line and "†" in line and "‡" in line for line in video.notes)


def test_results_of_earlier_versions_are_still_reported(tmp_path):
    found, _ = write(tmp_path)
    temporal, ranking, speed = detail_tables(read_results("toy", found))
    assert header(temporal) == ["recipe", "TC", "agreement"]
    assert [row[0] for row in ranking.texts] == ["temporal consistency, high"]
    assert ranking.texts[0][1] == "–"  # all runs are equally consistent
    assert header(speed) == ["recipe", "live fps", "network fps", "with decoding"]
    assert "domain-gap" not in (made(tmp_path) / "index.html").read_text()
    row = next(csv.DictReader((tmp_path / "report" / "comparison.csv").open()))
    assert (row["frames_per_second_with_decoding"], row["frames_per_second_with_optical_flow"], row["vec8_matrix"]) == (
        "9",
        "",
        "",
    )


def test_speed_with_optical_flow_that_cannot_be_estimated_is_a_dash(tmp_path):
    unknown = {"network": 20.0, "with_decoding": 9.0, "with_optical_flow": None, "with_both": None, "device": "toy"}
    found = complete(tmp_path, stcl={"frames_per_second": unknown})
    speed = detail_tables(read_results("toy", found))[-1]
    stcl = next(row for row in speed.texts if row[0] == "stcl")
    assert stcl == ["stcl", "–", "20.0 ± 0.0", "9.0 ± 0.0", "–"]
    assert any(note.startswith("–") for note in speed.notes)


def test_a_narrow_terminal_shows_the_main_columns(tmp_path):
    complete(tmp_path)
    console = Console(record=True, width=80)
    print_table(read_results("toy", tmp_path / "metrics" / "toy"), console)
    assert re.findall(r"mIoU %|gain|gap closed|TC %|live fps|VC8|ρ", console.export_text())[:5] == [
        "mIoU %", "gain", "gap closed", "TC %", "live fps",
    ]  # fmt: skip


def ranks(values: list[float]) -> np.ndarray:
    """Average ranks."""
    return np.array([np.mean([sum(v < x for v in values), sum(v <= x for v in values) - 1]) for x in values])


def test_rank_correlation_is_that_of_the_ranks_without_the_bound(tmp_path):
    found = complete(tmp_path)
    by_name = {r.score: r for r in rankings(read_results("toy", found))}
    runs = [
        json.loads((found / name / f"seed-{seed}.json").read_text())
        for name, seeds in MIOU.items()
        for seed in seeds
        if name != "oracle"
    ]
    mious = [run["miou"] for run in runs]
    density = by_name["neighborhood density, high"]
    values = [run["label_free"]["neighborhood_density"] for run in runs]
    assert density.runs == 6
    assert density.correlation == pytest.approx(np.corrcoef(ranks(values), ranks(mious))[0, 1])
    assert density.miou == mious[int(np.argmax(values))]
    assert density.lost == pytest.approx(max(mious) - density.miou)
    entropy = by_name["entropy, low"]
    assert (entropy.correlation, entropy.picked, entropy.lost) == (pytest.approx(1.0), "stcl seed 1", 0.0)


def test_few_runs_are_not_ranked(tmp_path):
    found, _ = write(tmp_path, {"source_only": {0: 0.3}, "a": {0: 0.4}, "b": {0: 0.5}, "oracle": {0: 0.6}})
    assert rankings(read_results("toy", found)) == []
    (found / "b" / "seed-1.json").write_text(json.dumps(metrics(0.45, 0.9)))
    assert [r.runs for r in rankings(read_results("toy", found))] == [4]


def test_panels_are_the_network_before_and_after_every_recipe(tmp_path):
    found = complete(tmp_path, **{name: {"network": "lite0"} for name in MIOU})
    comparison = read_results("toy", found)
    folders = {r.name: tmp_path / "evaluations" / "toy" / r.name / "seed-0" for r in comparison.recipes}
    clouds = read_clouds(comparison, folders)
    assert [c.title.split(":")[0] for c in clouds] == ["before adaptation", "adabn", "stcl", "oracle"]
    arrays = np.load(folders["stcl"] / "features.npz")
    assert np.array_equal(clouds[2].target, arrays["after_target_vectors"])
    assert np.array_equal(clouds[2].source_classes, arrays["after_source_classes"])


def test_every_network_has_a_panel_before_adaptation(tmp_path):
    found = complete(tmp_path, **{name: {"network": "wide" if name == "stcl" else "lite0"} for name in MIOU})
    comparison = read_results("toy", found)
    folders = {r.name: tmp_path / "evaluations" / "toy" / r.name / "seed-0" for r in comparison.recipes}
    clouds = read_clouds(comparison, folders)
    titles = [c.title.split(": gap")[0] for c in clouds]
    assert titles == ["before: lite0", "before: wide", "adabn", "stcl", "oracle"]
    assert np.array_equal(clouds[1].target, np.load(folders["stcl"] / "features.npz")["before_target_vectors"])


def test_a_network_without_a_recorded_name_is_identified_by_its_recipes(tmp_path):
    comparison = read_results("toy", complete(tmp_path))
    folders = {r.name: tmp_path / "evaluations" / "toy" / r.name / "seed-0" for r in comparison.recipes}
    same = folders["source_only"] / "features.npz"
    for name in ("adabn", "oracle"):
        arrays = dict(np.load(folders[name] / "features.npz"))
        arrays |= {key: value for key, value in np.load(same).items() if key.startswith("before")}
        np.savez(folders[name] / "features.npz", **arrays)
    titles = [c.title.split(": gap")[0] for c in read_clouds(comparison, folders)]
    assert titles[:2] == ["before: network of source_only, adabn, oracle", "before: network of stcl"]


def test_the_report_shows_all_tables(tmp_path):
    complete(tmp_path)
    folder = made(tmp_path)
    text, page = (folder / "comparison.md").read_text(), (folder / "index.html").read_text()
    consistency = ("Temporal consistency, %", "Video consistency over 8 and 16 frames, %")
    for title in (*consistency, "Domain gap", "Speed, frames/s", "Model selection without labels"):
        assert f"## {title}\n" in text
        assert f">{title}</h2>" in page
    assert "(figures/domain-gap.png)" in text
    assert (folder / "figures" / "domain-gap.png").is_file()
    assert 'alt="Figure: Domain gap.' in page
    row = next(r for r in csv.DictReader((folder / "comparison.csv").open()) if r["recipe"] == "stcl")
    assert (row["tc_vspw"], row["vc8"], row["vc16"], row["domain_gap_before"]) == ("0.7", "0.9", "", "1.9")
    assert (row["vec8"], row["vec8_matrix"], row["vec16_matrix"]) == ("0.3", "0.25", "")
    speeds = [
        row[f"frames_per_second{more}"] for more in ("_network", "_with_decoding", "_with_optical_flow", "_with_both")
    ]
    assert speeds == ["12.5", "9", "8", "6.5"]
