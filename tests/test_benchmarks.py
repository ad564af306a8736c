"""The measurement of time and memory, and the tables of some benchmarks."""

import numpy as np
import pytest
from helpers.measured import allocating, failing

from benchmarks.measure import cost
from benchmarks.rows.boundary_iou import boundary_counts

pytestmark = [pytest.mark.slow, pytest.mark.long]


def test_peak_memory_is_that_of_the_calls_alone():
    measured = cost(allocating, 64)
    assert 60 < measured.peak < 75
    assert 0 < measured.seconds < 5


def test_a_failure_in_the_process_ends_the_benchmark():
    with pytest.raises(SystemExit, match=r"failing\(\) failed, see above"):
        cost(failing)


def test_boundary_iou_counts_the_pixels_beside_a_border():
    truth, predicted = (np.tile(np.arange(160) >= edge, (120, 1)).astype(np.uint8) for edge in (80, 81))
    assert boundary_counts(predicted, truth, 2).tolist() == [[120, 120], [360, 360]]  # bands of two pixels
