"""Build the report's detail tables: temporal consistency, domain gap, model selection and speed."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report.comparison import ORACLE, Comparison, Value
from crossfade.evaluation.report.tables import Cell, Column, Row, Table, number_table

GAP_FIGURE = "domain-gap.png"
MIN_CORRELATION_RUNS = 4
"""Minimum number of runs for a rank correlation."""
Metrics = Mapping[str, Any]
SCORES = {
    "entropy": "entropy, low",
    "neighborhood_density": "neighborhood density, high",
    "temporal_consistency": "temporal consistency, high",
    "domain_gap_after": "domain gap, low",
}
"""The label-free metrics that can be used for model selection, each with its title in the report."""


def detail_tables(comparison: Comparison) -> list[Table]:
    """Build the report's tables on consistency, key frames, domain gap, model selection and speed.

    Tables without data for this domain pair are skipped.
    """
    makers = (
        _temporal_consistency_table,
        _video_consistency_table,
        _key_frame_table,
        _domain_gap_table,
        _model_selection_table,
        _speed_table,
    )
    return [table for make in makers if (table := make(comparison)) is not None]


def _temporal_consistency_table(comparison: Comparison) -> Table | None:
    notes = [
        "None of these measures whether the prediction is correct: predicting one class everywhere scores 100. Read "
        "them beside the mIoU."
    ]
    if comparison.optical_flow:
        notes.append(
            f"Optical flow: {comparison.optical_flow}. TC: mIoU between the warped previous prediction and the "
            "current one, without occluded pixels. Agreement: the fraction of these pixels that keep their class. TC "
            "(VSPW) and TC (ETC): the published variants, which include occluded pixels and warp differently. The "
            "publications use other optical flow, so do not compare them with published numbers."
        )
    return number_table("Temporal consistency, %", comparison, "temporal", notes)


def _video_consistency_table(comparison: Comparison) -> Table | None:
    notes = [
        "VC8, VC16: of the pixels whose true class stays the same over 8 or 16 frames, the fraction whose prediction "
        "stays the same, right or wrong: one class everywhere scores 100. (VSPW): as the published script computes it, "
        "without the last window of each video and with ignored pixels as a class.",
        "VEC requires the prediction to be both constant and correct. † is the mean over windows of the mIoU between "
        "the constant regions of the ground truth and those of the prediction. ‡ is one mIoU over all pixels with "
        "constant ground truth, in which a changing prediction counts as wrong. Both are provisional: the published "
        "definition could not be checked, so do not compare either with published numbers.",
    ]
    return number_table("Video consistency over 8 and 16 frames, %", comparison, "video", notes)


def _key_frame_table(comparison: Comparison) -> Table | None:
    curves = {r.name: [run.get("miou_by_distance", {}) for run in r.runs.values()] for r in comparison.recipes}
    distances = sorted({distance for runs in curves.values() for run in runs for distance in run})  # below 10
    if not distances:
        return None
    rows = []
    for name, runs in curves.items():
        if any(runs):
            values = [Value.of([run.get(distance) for run in runs]).format(100) for distance in distances]
            rows.append(Row([Cell(name), *map(Cell, values)]))
    columns = [Column("recipe", words=True), *map(Column, distances)]
    notes = ["Every labeled frame is evaluated at each distance from the last key frame; 0 is the key frame itself."]
    title = "mIoU by frames since the key frame, %"
    return Table(title, "mIoU by the number of frames since the key frame", columns, rows, notes)


def _domain_gap_table(comparison: Comparison) -> Table | None:
    notes = [
        "Proxy A-distance between source and target: 0 if a linear classifier cannot separate the domains by the mean "
        "feature of a class in a frame, 2 if it always can. Classes come from the labels in the source and from the "
        "predictions in the target.",
        "A small gap does not imply accuracy, because uninformative features are also indistinguishable. In the t-SNE "
        "figure, nearby points have similar features, but distances between clusters mean little.",
    ]
    return number_table("Domain gap", comparison, "gap", notes, figure=GAP_FIGURE)


def _speed_table(comparison: Comparison) -> Table | None:
    notes = [
        f"Frames per second on {comparison.devices}, one frame at a time; the parts are timed separately and added up. "
        "`crossfade predict` prepares frames while the network runs and may be faster. Other work on the machine slows "
        "all of it down.",
        "Live fps: decoding, optical flow and network. Network fps: with the optical flow given. With decoding: the "
        "frame is read and resized first. With optical flow: for a network that uses optical flow, it is estimated "
        "first, in both directions with the consistency check; other networks, and those that estimate their own as "
        "DAVSS does, are as fast as the network alone.",
    ]
    if any(not recipe.value("frames_per_second_with_both").seeds for recipe in comparison.recipes):
        notes.append(
            "–: the network uses exact or published optical flow, which cannot be estimated for a new video, or it was "
            "evaluated by a version that did not time this; evaluate it again."
        )
    return number_table("Speed, frames/s", comparison, "speed", notes)


def _model_selection_table(comparison: Comparison) -> Table | None:
    found = rankings(comparison)
    if not found:
        return None
    columns = [
        Column("criterion", words=True),
        Column("ρ with mIoU"),
        Column("runs"),
        Column("selected run", words=True),
        Column("its mIoU %"),
        Column("regret ↓"),
    ]
    rows = []
    for r in found:
        rho = "–" if math.isnan(r.correlation) else f"{r.correlation:+.2f}"
        texts = (r.score, rho, str(r.runs), r.picked, f"{r.miou * 100:.1f}", f"{r.lost * 100:.1f}")
        rows.append(Row([*map(Cell, texts)]))
    notes = [
        "Without target labels, one of these metrics has to select the model. ρ: Spearman's rank correlation with "
        "mIoU; +1 = the same order, 0 = unrelated, −1 = reversed. Regret: mIoU points below the best run. "
        f"`{ORACLE}` is left out because it is trained on labels.",
        "With few runs, ρ is mostly noise.",
    ]
    caption = "Label-free metrics and the runs they would select"
    return Table("Model selection without labels", caption, columns, rows, notes)


@dataclass(frozen=True)
class Ranking:
    """How well one label-free score orders runs.

    Attributes:
        correlation: Spearman's ρ between mIoU and the score, negated if smaller is better, in [-1, 1]; nan if all runs
            have the same score or the same mIoU.
        runs: number of runs.
        picked: name of the run that the score would select.
        miou: its mIoU, in [0, 1].
        lost: the regret, which is the mIoU of the best run minus that of the selected one.
    """

    score: str
    correlation: float
    runs: int
    picked: str
    miou: float
    lost: float


def rankings(comparison: Comparison) -> list[Ranking]:
    """Evaluate how well each label-free metric would have selected among the runs, excluding the oracle's."""
    return rank(
        [
            (f"{recipe.name} seed {seed}", metrics)
            for recipe in comparison.recipes
            if recipe.name != ORACLE
            for seed, metrics in recipe.runs.items()
        ]
    )


def rank(runs: Sequence[tuple[str, Metrics]]) -> list[Ranking]:
    """Compare each label-free metric's ranking of the runs with their ranking by mIoU.

    `runs` are (name, metrics) pairs, of several recipes or of one training's checkpoints. Runs without an mIoU are
    ignored, and so is a metric that fewer than `MIN_CORRELATION_RUNS` runs have. Ties select the first run.
    """
    from scipy.stats import spearmanr

    scored = [(name, metrics) for name, metrics in runs if metrics["miou"] is not None]
    found = []
    for key, title in SCORES.items():
        number = NUMBERS[key]
        sign = 1 if number.direction == "max" else -1
        values = [(sign * value, m["miou"], name) for name, m in scored if (value := number.read(m)) is not None]
        if len(values) < MIN_CORRELATION_RUNS:
            continue
        scores, mious = [v[0] for v in values], [v[1] for v in values]
        varied = len(set(scores)) > 1 and len(set(mious)) > 1
        rho = float(spearmanr(scores, mious).statistic) if varied else math.nan
        _, miou, name = max(values, key=lambda v: v[0])
        found.append(Ranking(title, rho, len(values), name, miou, max(mious) - miou))
    return found
