"""The plot of mIoU against frames per second."""

from itertools import combinations

import pytest
from helpers.toy_report import make, metrics
from matplotlib.text import Text

from crossfade.evaluation.report import read_results
from crossfade.evaluation.report.comparison import Comparison, Recipe
from crossfade.evaluation.report.speed_figure import speed_caption, speed_figure


def run(miou, live, network=50.0, device="toy (2 threads)"):
    speed = {"network": network, "with_both": live, "device": device}
    return metrics(0.5) | {"miou": miou, "frames_per_second": speed}


def compared(**runs):
    return Comparison("toy", [Recipe(name, dict(enumerate(seeds))) for name, seeds in runs.items()], size=(384, 512))


def points(figure):
    return {label.get_text(): pytest.approx(label.xy) for label in figure.axes[0].texts}


def test_a_point_is_the_mean_over_seeds_and_the_caption_says_how_it_was_measured():
    figure = speed_figure(compared(small=[run(0.3, 20.0), run(0.4, 30.0)], large=[run(0.5, 4.0)]))
    assert points(figure) == {"small": (25.0, 35.0), "large": (4.0, 50.0)}
    assert "384×512 (height × width) at a time, on toy (2 threads)" in " ".join(figure.get_supxlabel().split())
    assert "not comparable" in speed_caption(compared(a=[run(0.3, 20.0)], b=[run(0.3, 900.0, device="NVIDIA H200")]))


def test_all_points_show_the_network_alone_if_one_has_no_live_speed():
    figure = speed_figure(compared(plain=[run(0.3, 20.0, 40.0)], fusion=[run(0.4, None, 30.0)]))
    assert points(figure) == {"plain": (40.0, 30.0), "fusion": (30.0, 40.0)}
    assert "network alone" in figure.axes[0].get_xlabel()


@pytest.mark.parametrize("only", [run(None, 20.0), run(0.3, None, None), run(0.3, 0.0, 0.0)])
def test_there_is_no_figure_without_labels_or_without_a_speed(only):
    assert speed_figure(compared(only=[only])) is None


def test_the_names_of_close_points_are_readable():
    runs = {f"recipe_{k}": [run(0.4 + 0.001 * (k % 5), 20.0 + k % 3)] for k in range(22)}
    runs |= {"$a_b_c$": [run(0.4, 3.0)], "_with_a_very_long_name_indeed_" * 2: [run(0.2, 25.0)]}
    figure = speed_figure(compared(**runs))
    figure.draw_without_rendering()
    (axes,) = figure.axes
    boxes = {label.get_text(): Text.get_window_extent(label) for label in axes.texts}
    assert boxes.keys() == runs.keys()
    assert not any(one.overlaps(other) for one, other in combinations(boxes.values(), 2))
    for box in boxes.values():
        assert axes.bbox.count_contains(box.corners()) == 4
        assert not box.count_contains(axes.transData.transform([label.xy for label in axes.texts]))


def test_the_page_gets_the_figure_unless_the_speeds_were_measured_apart(tmp_path):
    report = make(tmp_path)
    assert "mIoU against frames per second" in (report / "index.html").read_text()
    assert "(figures/speed.png)" in (report / "comparison.md").read_text()
    assert speed_figure(read_results("toy", tmp_path / "metrics/toy").with_speeds({})) is None
