"""No name, argument or member that a release has offered goes; surface.py has recorded them."""

import inspect

import pytest
from promise import surface

from crossfade.legacy.attaching import forms

RELEASES = {
    "9053c60": 3078,
    "77225a2": 2958,
    "54e9d8d": 1120,
    "9465e1ed": 1150,
    "4d625e3e": 1065,
    "c513a21c": 1127,
    "2bac460b": 1170,
}
"""The number of names that each release has offered."""


def parameters(text):
    return inspect.signature(eval(f"lambda {text[1:-1]}: None")).parameters


def accepts(present, earlier):
    """Whether every call that fitted the earlier arguments fits the present ones, and means the same."""
    now, before = parameters(present), parameters(earlier)
    for place, (name, known) in enumerate(before.items()):
        if known.kind in (known.VAR_POSITIONAL, known.VAR_KEYWORD):
            kept = any(each.kind is known.kind for each in now.values())
        elif name in ("self", "cls"):
            kept = place < len(now)
        else:
            same = now.get(name)
            kept = same is not None and known.default in (known.empty, same.default)
            if known.kind is not known.KEYWORD_ONLY:
                kept = kept and same.kind is not same.KEYWORD_ONLY and [*now].index(name) == place
        if not kept:
            return False
    new = [each for name, each in now.items() if name not in before and name not in ("self", "cls")]
    return all(each.default is not each.empty or each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD) for each in new)


def problem(name, earlier):
    """What a program trips over that uses a name with its earlier arguments; None: nothing."""
    try:
        function = surface.called(surface.find(name))
    except (ImportError, AttributeError) as error:
        return f"{name} is gone: {error}"
    if earlier is None:
        return None
    present = [] if function is None else [surface.arguments(form) for form in forms(function)]
    return None if any(accepts(each, earlier) for each in present) else f"{name} took {earlier}, and takes {present}"


@pytest.mark.parametrize("commit", RELEASES)
def test_all_that_a_release_has_offered_is_there(commit):
    record = surface.read(commit)
    assert len(record) == RELEASES[commit]
    broken = [found for name, earlier in record.items() if (found := problem(name, earlier))]
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize(
    ("present", "fits"),
    [
        ("(a, b=2, *, c=None)", True),
        ("(a=1, b=2, d=0, c=None)", True),
        ("(a, *, c=None)", False),
        ("(a, b=2)", False),
        ("(a, b, *, c=None)", False),
        ("(a, b=3, *, c=None)", False),
        ("(a, d=0, b=2, *, c=None)", False),
        ("(a, b=2, *, c=None, d)", False),
        ("(*arguments, **named)", False),
    ],
)
def test_an_argument_that_goes_moves_or_is_required_is_noticed(present, fits):
    assert accepts(present, "(a, b=2, *, c=None)") == fits


@pytest.mark.parametrize(
    "name", ["crossfade.nothing", "crossfade.api:nothing", "crossfade.training.config:Runtime.nothing"]
)
def test_a_name_that_goes_is_noticed(name):
    assert problem(name, None).startswith(f"{name} is gone")
