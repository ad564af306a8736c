"""The verdict on a domain pair: whether adapting has helped, and which model to ship."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.difference import NO_DIFFERENCE, Difference, paired_difference
from crossfade.evaluation.frames import Disputed, most_different, read_counts
from crossfade.evaluation.report.comparison import ORACLE, Comparison, Recipe
from crossfade.labels.matches import counted

MIN_CLASS_CHANGE, NAMED_CLASSES = 1.0, 4
"""A class has won or lost if its IoU has changed by so many points; so many of either kind are named."""
TO_LABEL = "to_label"
"""The folder of the report with the frames on which two models differ most."""


@dataclass(frozen=True)
class Verdict:
    """What the evaluations of a pair say.

    Attributes:
        best: the recipe to ship; None if there is none but the oracle.
        sentences: the answer first, then its details; `code` stands between backticks.
        difference: the gain over the control, if labels tell it.
        disputed: without labels, the frames on which the two differ most.
    """

    best: str | None
    sentences: Sequence[str]
    difference: Difference | None = None
    disputed: Sequence[Disputed] = field(default=(), repr=False)


def judge(
    comparison: Comparison, evaluations: Path, space: LabelSpace, default: str | None, never: Sequence[str] = ()
) -> Verdict:
    """Keep the `default` recipe unless labels show that another is clearly better; without one, take the leader.

    `evaluations` contains <recipe>/seed-<n>/. The oracle is `never` shipped, like the recipes that are named there.
    """
    usual = comparison.recipe(default or "") or comparison.leader
    if usual is None:
        return Verdict(None, [])
    name = f"`{comparison.pair}/best`"
    if not comparison.scored:
        return _without_labels(comparison, usual, evaluations, space, name)

    def compared(first: Recipe, second: Recipe) -> Difference | None:
        seeds = sorted(first.runs.keys() & second.runs.keys())
        both = [[read_counts(evaluations / each.name / f"seed-{seed}") for seed in seeds] for each in (first, second)]
        lengths = {sum(counts[1].any() for _, counts in frames) for model in both for frames in model}
        return paired_difference(*both) if len(lengths) == 1 and min(lengths) > 1 else None

    rivals = (each for each in comparison.recipes if each.name not in (ORACLE, usual.name, *never) and each.miou.seeds)
    better = [each for each in rivals if (found := compared(each, usual)) and found.words == "better"]
    best = max(better, key=lambda each: each.miou.mean, default=usual)
    adapted = [each for each in (best, usual, *_by_miou(comparison)) if comparison.control(each)]
    sentences, gain = [], None
    if adapted and (control := comparison.control(adapted[0])):
        gain = compared(adapted[0], control)
        sentences = [gain_sentence(gain, _scores(adapted[0], control), len(control.runs))]
        sentences += class_sentences({c: adapted[0].iou(c).mean - control.iou(c).mean for c in comparison.classes})
    why = f", because it is clearly better than `{usual.name}`" if better else ""
    sentences.append(f"Ship {name}, which is `{best.name}` with an mIoU of {best.miou.format(100)}{why}.")
    if better or (usual.name != default and len(comparison.recipes) > 1):
        sentences.append("The same frames have chosen and scored it, so it may do a little worse on others.")
    return Verdict(best.name, [*sentences, *_small_models(comparison, best)], gain)


def gain_sentence(gain: Difference | None, scores: Mapping[str, float], seeds: int = 1) -> str:
    """Answer whether adapting has helped; `scores` are the mIoUs in percent of the adapted model and of its control."""
    (adapted, after), (control, before) = scores.items()
    both = f"`{adapted}` has an mIoU of {after:.1f}, and `{control}` {before:.1f}"
    if gain is None:
        return f"No clear difference: {both}, but an interval needs a new evaluation of two labeled frames or more."
    answer = {"better": "Adapting helped", "worse": "Adapting did harm", NO_DIFFERENCE: "No clear difference"}
    interval = f"{gain.gain - gain.margin:+.1f} to {gain.gain + gain.margin:+.1f}"
    basis = f"{gain.units} {gain.unit} and {counted(seeds, 'seed')}"
    return f"{answer[gain.words]}: {both}. The gain is {gain.gain:+.1f} (90 % interval {interval}, from {basis})."


def class_sentences(changes: Mapping[str, float]) -> list[str]:
    """Name the classes that have won and lost most, given the changes of their IoUs as fractions."""
    said = []
    for title, sign in (("won", 1), ("lost", -1)):
        moved = sorted(
            (c for c in changes if 100 * sign * changes[c] >= MIN_CLASS_CHANGE), key=lambda c: -abs(changes[c])
        )
        named = ", ".join(f"{c} {100 * changes[c]:+.1f}" for c in moved[:NAMED_CLASSES]) or "none"
        more = f", and {len(moved) - NAMED_CLASSES} more" * (len(moved) > NAMED_CLASSES)
        said.append(f"Classes that {title}: {named}{more}.")
    return [" ".join(said)]


def _scores(*recipes: Recipe) -> dict[str, float]:
    return {recipe.name: 100 * recipe.miou.mean for recipe in recipes}


def _by_miou(comparison: Comparison) -> list[Recipe]:
    scored = (each for each in comparison.recipes if each.name != ORACLE and each.miou.seeds)
    return sorted(scored, key=lambda each: -each.miou.mean)


def _small_models(comparison: Comparison, best: Recipe) -> list[str]:
    """Say what each distilled model costs; its evaluation has timed it beside the model that taught it."""
    return [
        f"The small model `{each.name}` has {each.miou.format(100)}, a change of "
        f"{100 * (each.miou.mean - best.miou.mean):+.1f}. {each.first['tradeoff'][0]}"
        for each in _by_miou(comparison)
        if "tradeoff" in each.first and each is not best
    ]


def _without_labels(comparison: Comparison, usual: Recipe, evaluations: Path, space: LabelSpace, name: str) -> Verdict:
    sentences, disputed = ["Without labels, crossfade cannot know whether adapting has helped."], []
    if control := comparison.control(usual):
        folders = {each.name: evaluations / each.name / f"seed-{min(each.runs)}" for each in (control, usual)}
        disputed = most_different(folders, space)
    if disputed:
        sentences.append(
            f"The report shows where `{usual.name}` and its control differ most: "
            f"{', '.join(each.title for each in disputed)}. To find out which is right, copy the report's folder "
            f"`{TO_LABEL}`, label these frames in it, and give it as the test set."
        )
    else:
        sentences.append("To measure it, label a few frames, and give them as the test set.")
    return Verdict(usual.name, [*sentences, f"Until then, {name} is the default, `{usual.name}`."], None, disputed)
