"""Decide what teaches each class. All sets hold the ids of classes."""

from collections.abc import Sequence
from dataclasses import dataclass

from crossfade.core.errors import UserError
from crossfade.data.rest import rest_class


@dataclass(frozen=True)
class Plan:
    """What a foundation teacher learns from. A class in neither set stays unknown to it.

    Attributes:
        taught: the classes that a first head or the source model predicts.
        named: the classes whose names are read. A name may still get no weight; see `NameWeights`.
        asks_model: whether the source model's predictions take the place of labels.
    """

    taught: frozenset[int]
    named: frozenset[int] = frozenset()
    asks_model: bool = False


def plan_teaching(
    classes: Sequence[str],
    labeled: frozenset[int],
    in_extra_source: frozenset[int],
    readable: frozenset[int] | None,
    has_model: bool,
) -> Plan:
    """Make the plan.

    Args:
        classes: the names of all classes.
        labeled: those that the user's labels show.
        in_extra_source: those of an extra source that joins.
        readable: those whose names say something; None if no names are read.
        has_model: whether there is a source model.

    Raises:
        UserError: nothing can teach any class.
    """
    shown = labeled | in_extra_source
    if readable is None:
        if not shown:
            raise UserError(
                f"the teacher has no labeled frames to learn the classes {', '.join(classes[:5])} from: give it a "
                "labeled source or some labeled frames of the target, or let it read the class names (`names`)"
            )
        return Plan(shown)
    if not shown and has_model:
        return Plan(frozenset(range(len(classes))), readable, asks_model=True)
    if not shown and not readable:  # all is the rest, until answers say otherwise
        return Plan(frozenset({rest_class(classes) or 0}))
    # The variety of an extra source teaches better than names do, and so does a source model where labels are lacking.
    beside_labels = frozenset() if in_extra_source else readable & shown
    alone = frozenset() if has_model else readable - shown
    return Plan(shown, beside_labels | alone)
