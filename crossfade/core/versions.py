"""Version numbers of the code that produces results, and the test of whether a stored result is up to date.

Increase a number in the same commit as a change that gives different results for the same inputs. DVC and `crossfade
train` then rebuild whatever was made with the old number. Other edits leave the numbers alone, and so does
retiring an option, because what was made with it stays valid.
tests/core/test_versions.py fails if results have changed and their number has not.
"""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from crossfade.core.migrations.retired import is_retired

RENDERER = 6
"""The version of the frames, labels and exact optical flow of rendered data sets."""

OPTICAL_FLOW = 1
"""The version of the optical flow that is estimated from frames."""

INDEX = 1
"""The version of what the index of a domain pair records about its data sets."""

TRAINING = 1
"""The version of all trained models; it covers the networks, the methods, clip sampling and the trainer."""

TEACHING = 1
"""The version of fitted teachers and of their pseudo-labels."""

NAMING = 11
"""The version of how names and regions shape a teacher; only teachers that use them depend on it."""

VOTING = 15
"""The version of the candidates and of their vote; only the stages `candidates` and `label` depend on it."""

CORRECTION = 4
"""The version of how answers correct a teacher; in a project, only answers about regions depend on it."""

EXTRA_SOURCE = 2
"""The version of the rule by which a teacher uses an extra source; only teachers that allow one depend on it."""

RENUMBERING = 2
"""The version of how pseudo-labels are read; only classes whose ids are not their positions depend on it."""

PRESETS = 6
"""The version of the teachers and recipes in config/presets.yaml; only projects that name a preset depend on it."""

_RELEASED = {
    "street 6": "be9d27589eaa776ab6f19ac27986b880952f2ed9055e73c94e56783925d9b409",
    "training 1": "04292d9d0720",
    "naming 11": "voting 11",
}
"""What releases wrote into dvc.lock and run.json for these versions, so their results stay valid."""


RELEASED_LABEL_SPACES = {
    "b23f51416df52d0887a80cfe2f7086b1b81f9558f3c4517a47d259f3cd32011e": (  # camvid11
        "9bf263a6 64cfe80b 930c897e ef0f16e9 74751fc4 4796f44d 87e8a7be 4792ab50"
    ),
    "b3b0ee90d32dc61052f8f010d08be426eb80e08830879fd0f614abca6117d4e1": (  # camvid12
        "3761277c 6915dfaf 5a4ac32a 5a0f3212 58a793d0 fec0e678 79a7d261 71946aa9"
    ),
    "c329fa409770a4a9ad31aa45c9a733650f30dbe8c32b24e275df2e1f68a8078d": "325cf557 5252d41e",  # camvid32
    "e9736a8664660aed6f61a9087e6e81c56676aae1676c3086496408ccdaad0652": (  # cityscapes19
        "d2ddaf56 9bac127e 69e58c6f 87836230 15ccaa74 792ee75e"
    ),
    "e2f8d4f42c2dd5a80033cce54d8f810a8c5ef09a36ea895327a7ce91e48936c9": (  # synthia12
        "d000a56c 4ca615ef 520c14f8 7b316537 c74ec7b4"
    ),
    "c8a23b9816f3d4cac619f8d8fe4f087347b0c99f2de8b90d2589a1fb9ea77edb": (  # synthia16
        "3749e602 428d368c 623a0588 b9d8f3b2 a105999c"
    ),
    "60d2d62f9ade96a5ae5a5432ead9a63278325c9cd3cfd06e605db976db3dd0c3": (  # viper15
        "c4eede04 d09395ec ea6c4af1 57e350ea 9bcf43fc"
    ),
    "c6b56e7bb49b032257e8da7643b460c2d84c8f5008050efe93af4e25c4b76c34": "5c082a78 23a97e72 b0353801",  # vspw124
}
"""The label space hashes of release 0.1.0, each with short hashes of its classes alone and with each mapping."""


def name_of(what: str, number: int) -> str:
    """Return the string under which a code version is recorded, such as "index 1" for `what` "index" and `number` 1.

    For a version that a release has recorded under another string, that one is returned.
    """
    name = f"{what} {number}"
    return _RELEASED.get(name, name)


TRAINED_BY = name_of("training", TRAINING)
"""The training version, as it is recorded in models and checkpoints."""


class Options(dict[str, Any]):
    """A configuration as a dict of plain values; `unset` names the options that have their default values.

    `is_closed` says that its class takes no other keys than its fields.
    """

    unset: frozenset[str] = frozenset()
    is_closed = False


def options_of(config: BaseModel) -> Options:
    """Dump a configuration like `config.model_dump(mode="json")`, also marking its defaults for `up_to_date`."""
    return _options(config, config.model_dump(mode="json"))


def up_to_date(recorded: Any, inputs: Any, place: str = "") -> bool:
    """Return whether the `recorded` inputs of a stored result equal the current `inputs`.

    An option that is missing from the record was added later, and is ignored as long as it has its default value.
    Configurations must therefore be given as `Options`. An option that only the record has must be a retired one.
    `place` is the dotted path of `recorded` in its file.
    """
    if isinstance(inputs, Mapping):
        unset = inputs.unset if isinstance(inputs, Options) else frozenset()
        if not isinstance(recorded, Mapping):
            return False
        is_closed = isinstance(inputs, Options) and inputs.is_closed
        if not is_closed and not all(is_retired(recorded, key, place) for key in recorded.keys() - inputs.keys()):
            return False
        return all(up_to_date(recorded[k], inputs[k], f"{place}.{k}") if k in recorded else k in unset for k in inputs)
    if isinstance(inputs, list | tuple):
        same = isinstance(recorded, list | tuple) and len(recorded) == len(inputs)
        return same and all(map(up_to_date, recorded, inputs))
    return bool(recorded == inputs)


def _options(value: Any, plain: Any) -> Any:
    """Convert the dump `plain` of a configuration `value` recursively to `Options`, marking the default values."""
    if isinstance(value, BaseModel):
        options = Options({name: _options(getattr(value, name), each) for name, each in plain.items()})
        fields = type(value).model_fields
        defaults = {name: field.get_default(call_default_factory=True) for name, field in fields.items()}
        options.unset = frozenset(name for name in defaults if getattr(value, name) == defaults[name])
        options.is_closed = value.model_config.get("extra") != "allow"
        return options
    if isinstance(value, Mapping):
        return {name: _options(value[name], each) if name in value else each for name, each in plain.items()}
    if isinstance(value, list | tuple):
        return [_options(*both) for both in zip(value, plain, strict=True)]
    return plain
