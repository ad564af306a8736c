"""What teaches which class."""

import pytest

from crossfade.core.errors import UserError
from crossfade.teachers.plan import Plan, plan_teaching

CLASSES, NONE, ALL = ("road", "cone", "background"), frozenset(), frozenset({0, 1, 2})


@pytest.mark.parametrize(
    ("labeled", "extra", "readable", "has_model", "expected"),
    [
        (NONE, NONE, ALL, False, Plan(NONE, ALL)),
        ({0}, NONE, ALL, False, Plan({0}, ALL)),
        ({0}, NONE, None, False, Plan({0})),
        ({0}, NONE, ALL, True, Plan({0}, {0})),
        ({2}, {0}, ALL, False, Plan({0, 2}, {1})),
        (NONE, {0}, ALL, True, Plan({0})),
        (NONE, NONE, {1}, True, Plan(ALL, {1}, asks_model=True)),
        (NONE, NONE, NONE, False, Plan({2})),
    ],
)
def test_the_plan(labeled, extra, readable, has_model, expected):
    assert plan_teaching(CLASSES, labeled, extra, readable, has_model) == expected


def test_without_labels_and_names_nothing_teaches():
    with pytest.raises(UserError, match="no labeled frames to learn the classes road, cone, background from"):
        plan_teaching(CLASSES, NONE, NONE, None, True)
