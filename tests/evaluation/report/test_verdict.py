"""The verdict says whether adapting has helped, and names the model to ship."""

import json

import numpy as np
import pytest
from helpers.toy_report import CLASSES, COLORS, metrics

from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.difference import miou_percent, paired_difference
from crossfade.evaluation.frames import write_counts
from crossfade.evaluation.report import read_results
from crossfade.evaluation.report.comparison import Comparison
from crossfade.evaluation.report.verdict import judge


def frames(right, seed=0, clip=1, count=12):
    """Counts of frames in which a model finds about these shares of two classes, and takes the rest for the other."""
    found = np.random.default_rng(seed).normal(1000 * np.array(right), 30, (count, 2)).astype(int)
    return [
        (f"val/{k // clip:02d}", np.array([own, [1000, 1000], own + 1000 - own[::-1]])) for k, own in enumerate(found)
    ]


def verdict(folder, default="adapted", **recipes):
    for number, (name, right) in enumerate(recipes.items()):
        by_frame = frames(right, number)
        total = sum(counts for _, counts in by_frame)
        iou = dict(zip(CLASSES, [*(total[0] / (total[1] + total[2] - total[0])).tolist(), None], strict=True))
        write_counts(folder / "evaluations" / name / "seed-0", by_frame)
        (folder / "metrics" / name).mkdir(parents=True)
        scores = metrics(float(miou_percent(total)) / 100) | {"iou": iou}
        (folder / "metrics" / name / "seed-0.json").write_text(json.dumps(scores))
    found = read_results("own", folder / "metrics")
    comparison = Comparison("own", found.recipes, controls=dict.fromkeys(recipes, "control"))
    return judge(comparison, folder / "evaluations", LabelSpace("toy", CLASSES, COLORS, {}), default)


@pytest.mark.parametrize(
    ("right", "answer", "best"),
    [
        (0.9, "Adapting helped", "adapted"),
        (0.7, "No clear difference", "adapted"),
        (0.5, "Adapting did harm", "control"),
    ],
)
def test_the_default_is_shipped_unless_the_control_is_clearly_better(tmp_path, right, answer, best):
    found = verdict(tmp_path, control=(0.7, 0.7), adapted=(right, right))
    assert (found.sentences[0].partition(":")[0], found.best) == (answer, best)
    assert f"{found.difference.gain:+.1f} (90 % interval" in found.sentences[0]
    assert ("The same frames have chosen and scored it" in " ".join(found.sentences)) == (best == "control")


def test_another_method_is_shipped_if_it_is_clearly_better_but_never_the_oracle(tmp_path):
    found = verdict(tmp_path, control=(0.6, 0.6), adapted=(0.7, 0.7), stcl=(0.8, 0.8), oracle=(0.9, 0.9))
    assert found.best == "stcl"
    assert found.sentences[0].startswith("Adapting helped: `stcl` has")


def test_without_a_default_the_leader_is_shipped_and_said_to_be_chosen(tmp_path):
    found = verdict(tmp_path, None, control=(0.7, 0.7), mic=(0.75, 0.75))
    assert (found.best, found.sentences[-1][:15]) == ("mic", "The same frames")


def test_the_classes_that_won_and_lost_are_named(tmp_path):
    found = verdict(tmp_path, control=(0.5, 0.9), adapted=(0.9, 0.5))
    assert found.sentences[1].replace(" +", " -").split()[:4] == ["Classes", "that", "won:", "Road"]
    assert "Classes that lost: Car -" in found.sentences[1]


def test_whole_clips_are_left_out():
    once = [frames(right, k, count=6) for k, right in enumerate([(0.8, 0.8), (0.7, 0.7)])]
    repeated = [[each for each in model for _ in range(5)] for model in once]
    single, clips = (paired_difference(*([model] for model in both)) for both in (once, repeated))
    assert (clips.units, clips.unit, clips.margin) == (6, "clips", pytest.approx(single.margin))


def test_seeds_that_disagree_widen_the_interval():
    control = [frames((0.7, 0.7), 9)] * 3
    alike, apart = ([frames((each, each), 1) for each in rights] for rights in ([0.75] * 3, (0.6, 0.75, 0.9)))
    assert (paired_difference(alike, control).words, paired_difference(apart, control).words) == (
        "better",
        "no clear difference",
    )
