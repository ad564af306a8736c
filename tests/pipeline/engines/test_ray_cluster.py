"""What the Ray engine says of a request; tests/cluster runs it on a real cluster."""

import pytest

from crossfade.pipeline.engines.graph import Resources
from crossfade.pipeline.engines.ray_cluster import waiting_notice

NEEDS = Resources(gpu=1, memory=8)
ENOUGH = {"CPU": 4.0, "GPU": 1.0, "memory": 8.0 * 2**30}
TOO_SMALL = [ENOUGH | {"CPU": 2.0}, ENOUGH | {"memory": 7.0 * 2**30}, {"CPU": 64.0, "memory": 2.0**40}]


@pytest.mark.parametrize("nodes", [[], TOO_SMALL])
def test_a_stage_says_that_it_waits_unless_one_node_has_all_that_it_needs(nodes):
    assert "none has {gpu: 1, cpus: 4, memory: 8}" in waiting_notice(NEEDS, nodes)
    assert waiting_notice(NEEDS, [*nodes, ENOUGH]) is None


def test_a_stage_without_a_gpu_needs_only_cores():
    assert waiting_notice(Resources(), [{"CPU": 4.0}]) is None
    assert "none has {gpu: 0, cpus: 4}" in waiting_notice(Resources(), [{"CPU": 2.0}])
