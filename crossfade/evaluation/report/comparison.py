"""Read the results of a domain pair's recipes, and aggregate them over seeds."""

import math
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.evaluation.metrics.base import Number
from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.published import Published

BASELINE, ORACLE = "source_only", "oracle"
"""The names of the usual control and of the upper bound, which is trained on the target's labels."""
MIN_GAP = 0.01
"""The smallest mIoU gap between control and oracle of which a share is reported; dividing by less amplifies noise."""

REQUIRED = ("miou", "iou", "pixel_accuracy", "temporal_consistency", "frames_per_second", "checkpoint")
"""The keys that every metrics file must have; files of earlier versions may lack any other."""


@dataclass(frozen=True)
class Value:
    """A metric's mean and sample standard deviation (`spread`) over `seeds` runs; the mean is nan without any."""

    mean: float
    spread: float | None
    seeds: int

    @classmethod
    def of(cls, numbers: Sequence[float | None]) -> "Value":
        """Compute the mean and standard deviation of numbers, skipping None and nan."""
        known = [float(n) for n in numbers if n is not None and math.isfinite(n)]
        if not known:
            return cls(math.nan, None, 0)
        return cls(statistics.fmean(known), statistics.stdev(known) if len(known) > 1 else None, len(known))

    def format(self, scale: float = 1.0, digits: int = 1, sign: bool = False, spread: bool = True) -> str:
        """Format as "46.2 ± 0.5", as "46.2" with one seed or `spread=False`, or as "–" if there is no value."""
        if not self.seeds:
            return "–"
        mean = f"{self.mean * scale:{'+' if sign else ''}.{digits}f}"
        return mean if self.spread is None or not spread else f"{mean} ± {self.spread * scale:.{digits}f}"


@dataclass(frozen=True)
class Recipe:
    """One row of the comparison: a recipe's metrics by seed, or the reason why it was left out."""

    name: str
    runs: Mapping[int, Mapping[str, Any]]
    left_out: str | None = None

    def value(self, number: str) -> Value:
        """Aggregate one metric over the seeds; `number` is a key of `crossfade.evaluation.metrics.numbers.NUMBERS`."""
        return Value.of([NUMBERS[number].read(metrics) for metrics in self.runs.values()])

    @property
    def miou(self) -> Value:
        """Return the mIoU over the seeds, in [0, 1]."""
        return self.value("miou")

    def iou(self, name: str) -> Value:
        """Return one class's IoU over the seeds, in [0, 1]."""
        return Value.of([metrics["iou"].get(name) for metrics in self.runs.values()])

    @property
    def first(self) -> Mapping[str, Any]:
        """Return the metrics of the lowest seed, for properties that do not depend on the seed."""
        return self.runs[min(self.runs)]

    @property
    def findings(self) -> list[str]:
        """Return the sentences on the classes of the lowest seed that need a look; there are none with labels."""
        return [*self.first.get("changes", {}).get("findings", ())]


@dataclass(frozen=True)
class Comparison:
    """The results of all recipes of a domain pair.

    Attributes:
        pair: name of the pair.
        recipes: those with results, baseline first and upper bound last.
        left_out: those without results, with the reason.
        notes: caveats for the reader, for example that the evaluation is transductive.
        title: the pair in words, for example "street_plain → street_camera".
        published: published results for this setting, if there are any.
        size: the networks' input size (H, W), if it is known.
        controls: {recipe: the recipe over which its gain is taken}; `source_only` for those that are not listed.
        networks: {recipe: its network}, for metrics files that do not name it.
        own_sizes: {recipe: its input size}, for those that do not use `size`.
        verdict: the sentences that stand on top of the report.
    """

    pair: str
    recipes: Sequence[Recipe]
    left_out: Sequence[Recipe] = ()
    notes: Sequence[str] = ()
    title: str = ""
    published: Published | None = None
    size: tuple[int, int] | None = None
    controls: Mapping[str, str] = field(default_factory=dict)
    networks: Mapping[str, str] = field(default_factory=dict)
    own_sizes: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    verdict: Sequence[str] = ()

    def recipe(self, name: str) -> Recipe | None:
        """Return the recipe with this name, or None if it has no results."""
        return next((recipe for recipe in self.recipes if recipe.name == name), None)

    def with_speeds(self, speeds: Mapping[str, Mapping[str, Any]]) -> "Comparison":
        """Replace the speeds of the evaluations, which ran at different times, by those of some recipes, or by none."""
        unknown = {"device": next((each["device"] for each in speeds.values()), "")}
        recipes = [
            replace(
                each,
                runs={k: {**own, "frames_per_second": speeds.get(each.name, unknown)} for k, own in each.runs.items()},
            )
            for each in self.recipes
        ]
        return replace(self, recipes=recipes)

    @property
    def baselines(self) -> set[str]:
        """Return the names of the recipes that learn from the source alone, each of which is its own control."""
        return {BASELINE, *(name for name, control in self.controls.items() if name == control)}

    @property
    def classes(self) -> list[str]:
        """Return the class names in the label space's order; the list is empty without results."""
        return list(self.recipes[0].first["iou"]) if self.recipes else []

    @property
    def scored(self) -> bool:
        """Return whether any run was evaluated against labels."""
        return any(recipe.miou.seeds for recipe in self.recipes)

    @property
    def warnings(self) -> list[str]:
        """Return the findings of each recipe, and what to do about them."""
        found = [f"{recipe.name}: {' '.join(recipe.findings)}" for recipe in self.recipes if recipe.findings]
        advice = (
            "If that is wrong for your target, a few labeled frames help most: give them to `crossfade init --labels`, "
            "or set `train_labels`."
        )
        return [*found, advice] if found else []

    @property
    def devices(self) -> str:
        """Name the devices on which speed was measured, with a warning if there are several."""
        names = {metrics["frames_per_second"]["device"] for metrics in self._metrics()}
        # Stored metrics may spell one thread either way, and both mean the same device.
        return _join_names({name.replace("(1 threads)", "(1 thread)") for name in names})

    @property
    def optical_flow(self) -> str | None:
        """Name the optical flow with which TC was measured, with a warning if there are several kinds."""
        known = {metrics["temporal_consistency"].get("optical_flow") for metrics in self._metrics()} - {None}
        return _join_names({f"`{name}`" for name in known}) if known else None

    def _metrics(self) -> list[Mapping[str, Any]]:
        return [metrics for recipe in self.recipes for metrics in recipe.runs.values()]

    def published_miou(self, recipe: Recipe) -> Value:
        """Return the recipe's published mIoU, in [0, 1]."""
        result = None if self.published is None else self.published.results.get(recipe.name)
        return Value.of([None if result is None else result.miou / 100])

    def published_iou(self, recipe: Recipe) -> dict[str, Value]:
        """Return the recipe's published IoU by class, in [0, 1]; the result is empty if none was published."""
        known = {} if self.published is None else self.published.class_iou(recipe.name)
        return {name: Value.of([iou / 100]) for name, iou in known.items()}

    def control(self, recipe: Recipe) -> Recipe | None:
        """Return the recipe over which this one's gain is taken, if that has results of the same network."""
        return self._peer(recipe, self.controls.get(recipe.name, BASELINE))

    def oracle(self, recipe: Recipe) -> Recipe | None:
        """Return the upper bound of another recipe, if it has results of the same network."""
        return self._peer(recipe, ORACLE)

    def _peer(self, recipe: Recipe, name: str) -> Recipe | None:
        other = self.recipe(name)
        if other is None or name == recipe.name or not recipe.runs:
            return None
        own, its = (each.first.get("network", self.networks.get(each.name)) for each in (recipe, other))
        return other if own == its else None

    @property
    def used_controls(self) -> list[Recipe]:
        """Return the recipes over which a gain is taken."""
        return [*{base.name: base for base in map(self.control, self.recipes) if base}.values()]

    def gain(self, recipe: Recipe) -> Value:
        """Return the mIoU gain over the recipe's control, paired by seed, in [-1, 1]; it is unknown without one."""
        base = self.control(recipe)
        return Value.of([] if base is None else _differences(recipe, base, NUMBERS["miou"]))

    def gap_closed(self, recipe: Recipe) -> Value:
        """Return the share of the domain gap that a recipe closes: (recipe - control) / (oracle - control).

        It is computed for each seed. It is unknown unless all three have one network, and without `has_gap_above`.
        """
        base, bound = self.control(recipe), self.oracle(recipe)
        if base is None or bound is None or not self.has_gap_above(base):
            return Value.of([])
        fractions = []
        for seed in sorted(set(recipe.runs) & set(base.runs) & set(bound.runs)):
            gap = _difference(bound.runs[seed]["miou"], base.runs[seed]["miou"])
            gained = _difference(recipe.runs[seed]["miou"], base.runs[seed]["miou"])
            if gap is not None and gained is not None:
                fractions.append(gained / gap)
        return Value.of(fractions)

    def has_gap_above(self, base: Recipe) -> bool:
        """Return whether a recipe's oracle beats it by at least `MIN_GAP` in every seed that both have."""
        bound = self.oracle(base)
        if bound is None:
            return False
        gaps = [gap for gap in _differences(bound, base, NUMBERS["miou"]) if gap is not None]
        return bool(gaps) and min(gaps) >= MIN_GAP

    @property
    def leader(self) -> Recipe | None:
        """Return the recipe with the highest mean mIoU, excluding the oracle; None without labels."""
        scored = [recipe for recipe in self.recipes if recipe.miou.seeds and recipe.name != ORACLE]
        return max(scored, key=lambda recipe: recipe.miou.mean, default=None)

    def best(self, number: Number) -> set[str]:
        """Return the names of the best recipes in a metric, excluding the oracle.

        Every recipe whose mean ± standard deviation overlaps that of the best is included. With one seed the standard
        deviation is unknown, so only the best is returned.
        """
        sign = 1 if number.direction == "max" else -1
        values = {r.name: r.value(number.name) for r in self.recipes if r.name != ORACLE}
        known = {name: value for name, value in values.items() if value.seeds}
        if not known:
            return set()
        top = max(known.values(), key=lambda value: sign * value.mean)
        floor = sign * top.mean - (top.spread or 0.0)
        return {
            name
            for name, value in known.items()
            if value.mean == top.mean or sign * value.mean + (value.spread or 0.0) >= floor
        }


def read_results(
    pair: str,
    metrics: Path,
    recipes: Sequence[str] | None = None,
    notes: Sequence[str] = (),
    title: str = "",
    seeds: Sequence[int] | None = None,
    published: Published | None = None,
) -> Comparison:
    """Read metrics/<pair>/<recipe>/seed-<n>.json.

    Args:
        pair: name of the pair.
        metrics: the folder metrics/<pair>.
        recipes: the recipes to read; None: every recipe found. The baseline comes first and the upper bound last.
        notes: sentences for the reader.
        title: the pair in words.
        seeds: the seeds to read; None: every seed found.
        published: results to show beside the measured ones.

    Raises:
        UserError: the folder is missing or empty, a file is damaged or lacks a number, or a named recipe has no result.
    """
    if not metrics.is_dir():
        raise UserError(f"{metrics} is missing: evaluate a recipe of the pair '{pair}' first (dvc repro)")
    names = recipes if recipes is not None else sorted(f.name for f in metrics.iterdir() if f.is_dir())
    ordered = sorted(names, key=lambda name: (name != BASELINE, name == ORACLE))
    rows = [_read_recipe(metrics / name, seeds) for name in ordered]
    if not rows:
        raise UserError(f"{metrics} has no metrics: evaluate a recipe of the pair '{pair}' first (dvc repro)")
    caveats = [*_missing_seeds_note(rows), *_code_versions_note(rows), *_smoothing_note(rows)]
    return Comparison(
        pair=pair,
        recipes=[row for row in rows if row.runs],
        left_out=[row for row in rows if not row.runs],
        notes=[*notes, *caveats, *_training_warnings(rows), *_tradeoff_notes(rows)],
        title=title or pair,
        published=published,
    )


def _read_recipe(folder: Path, seeds: Sequence[int] | None) -> Recipe:
    runs: dict[int, Mapping[str, Any]] = {}
    reason: str | None = None
    for file in sorted(folder.glob("seed-*.json")):
        number = file.stem.removeprefix("seed-")
        if not number.isdecimal():
            raise UserError(f"{file} is not named seed-<number>.json: move it out of this folder")
        if seeds is not None and int(number) not in seeds:
            continue
        content = read_json(file)
        if isinstance(content, dict) and (said := content.get("left_out", content.get("not_comparable"))) is not None:
            reason = str(said)
            continue
        _check_metrics(file, content)
        runs[int(number)] = content
    if not runs and reason is None:
        raise UserError(f"{folder} has no seed-<n>.json: evaluate the recipe '{folder.name}' first (dvc repro)")
    return Recipe(folder.name, runs, None if runs else reason)


def _check_metrics(file: Path, content: Any) -> None:
    """Raise a UserError if a metrics file was damaged or edited, so that the report cannot read it."""
    lacking = [key for key in REQUIRED if not isinstance(content, dict) or key not in content]
    if lacking:
        raise UserError(f"{file} lacks '{lacking[0]}': delete it and evaluate the recipe again")
    mappings = {key: content[key] for key in ("iou", "temporal_consistency", "frames_per_second")}
    mappings |= {key: content.get(key) or {} for key in ("checkpoint", "code", "miou_by_distance")}
    wrong = [key for key, value in mappings.items() if not isinstance(value, dict)]
    if not wrong:
        numbers = {number.path: number.read(content) for number in NUMBERS.values()}
        for key in ("iou", "miou_by_distance"):
            numbers |= {f"{key}.{name}": value for name, value in mappings[key].items()}
        wrong = [path for path, value in numbers.items() if not isinstance(value, int | float | None)]
    if wrong or "device" not in content["frames_per_second"]:
        place = wrong[0] if wrong else "frames_per_second.device"
        raise UserError(f"{file} has no valid '{place}': delete it and evaluate the recipe again")


def _missing_seeds_note(recipes: Sequence[Recipe]) -> list[str]:
    """Return a note if some recipes have fewer seeds than others, which makes their means incomparable."""
    every = sorted({seed for recipe in recipes for seed in recipe.runs})
    missing = {recipe.name: set(every) - set(recipe.runs) for recipe in recipes if recipe.runs}
    lacking = [f"{name} (seed {', '.join(map(str, sorted(seeds)))})" for name, seeds in missing.items() if seeds]
    if not lacking:
        return []
    named = "; ".join(lacking)
    return [f"The means are over different seeds, because results are missing: {named}. Run the pair again."]


def _code_versions_note(recipes: Sequence[Recipe]) -> list[str]:
    """Return a note if runs were made by different versions of the code, which DVC does not detect."""
    notes = []
    for when in ("trained", "scored"):
        found: dict[str, list[str]] = {}
        for recipe in recipes:
            for code in {(metrics.get("code") or {}).get(when) for metrics in recipe.runs.values()}:
                if code is not None:  # results of earlier versions do not record it
                    found.setdefault(code, []).append(recipe.name)
        if len(found) > 1:
            groups = "; ".join(f"{', '.join(names)} ({code})" for code, names in sorted(found.items()))
            notes.append(
                f"Recipes were {when} by different versions of the code: {groups}. To use one version for all, run "
                "dvc repro -f."
            )
    return notes


def _smoothing_note(recipes: Sequence[Recipe]) -> list[str]:
    """Return a note that names the recipes evaluated with temporal smoothing, which raises their TC."""
    names = [
        recipe.name
        for recipe in recipes
        if any(metrics.get("steady") and not metrics.get("nothing_to_smooth") for metrics in recipe.runs.values())
    ]
    return [f"Evaluated with temporal smoothing along optical flow: {', '.join(names)}."] if names else []


def _training_warnings(recipes: Sequence[Recipe]) -> list[str]:
    """Collect the warnings about the pseudo-labels of all recipes and seeds, each once."""
    runs = (metrics for recipe in recipes for metrics in recipe.runs.values())
    return [*dict.fromkeys(warning for metrics in runs for warning in metrics.get("warnings", ()))]


def _tradeoff_notes(recipes: Sequence[Recipe]) -> list[str]:
    """Return a note for each distilled model, with its speed and the classes that it loses, for the lowest seed."""
    distilled = [recipe for recipe in recipes if recipe.runs and "tradeoff" in recipe.first]
    return [f"{recipe.name}, seed {min(recipe.runs)}: {' '.join(recipe.first['tradeoff'])}" for recipe in distilled]


def _join_names(names: set[str]) -> str:
    """Join the names of measurement conditions, with a warning if there is more than one."""
    return " and ".join(sorted(names)) + (", so rows are not comparable" if len(names) > 1 else "")


def _differences(a: Recipe, b: Recipe, number: Number) -> list[float | None]:
    """Return recipe `a`'s value of the metric `number` minus recipe `b`'s, for each seed that both have."""
    seeds = sorted(set(a.runs) & set(b.runs))
    return [_difference(number.read(a.runs[seed]), number.read(b.runs[seed])) for seed in seeds]


def _difference(a: float | None, b: float | None) -> float | None:
    return None if a is None or b is None else a - b
