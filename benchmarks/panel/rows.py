"""The rows of the panel, as changes to the recipes that crossfade plans."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.students import ADAPTED, CONTROL, STCL, TEACHER

Values = Mapping[str, Any]
MIC = "mic"


@dataclass(frozen=True)
class Row:
    """A planned recipe, and what changes in its entry of params.yaml, in that of its teacher and of its network."""

    recipe: str
    changes: Values = field(default_factory=dict)
    teacher: Values = field(default_factory=dict)
    network: Values = field(default_factory=dict)

    def added(self, name: str, sections: Values) -> Values:
        """Return the sections of a params.yaml with entries of that name for all that the row changes."""
        recipe = merged(sections["recipes"][self.recipe], self.changes)
        entries: dict[str, Any] = {}
        if self.teacher:
            entries["teachers"] = {name: merged(sections["teachers"][TEACHER], self.teacher)}
            recipe = merged(recipe, {"method": {"teacher": {"name": name}}})
        if self.network:
            entries["networks"] = {name: merged(sections["networks"][recipe["network"]], self.network)}
            recipe = recipe | {"network": name, "control": None}
        return merged(sections, entries | {"recipes": {name: recipe}})


def _default(**method: Any) -> Row:
    return Row(ADAPTED, {"method": method})


RATES = {"slow": 3e-4, "fast": 3e-3}
"""The learning rates that each method is tried with, beside the network's own of 1e-3."""
FROZEN = {"steps": 240, "optimizer": {"encoder_multiplier": 0.02}}
"""The pretraining of the row `recolored`, whose student then takes as many steps."""
ROWS = {
    **{name: Row(name) for name in (CONTROL, ADAPTED, STCL, MIC)},
    **{
        f"{name}_{speed}": Row(name, {"training": {"optimizer": {"lr": rate}}})
        for name in (ADAPTED, STCL, MIC)
        for speed, rate in RATES.items()
    },
    "stcl_frames": Row(STCL, {"temporal": None, "method": {"labels": {"over_optical_flow": "now"}}}),
    "recolored": Row(
        ADAPTED,
        teacher={"vote": {"candidates": ["teacher", "refined_teacher", "recolored"]}},
        network={"pretraining": {"method": {"new_head": True}, "training": FROZEN}},
    ),
    "no_whole_frames": _default(whole_frames=0.0),
    "no_recoloring": _default(recolor=0.0),
    "no_pasting": _default(paste=0.0),
    "no_renewal": _default(anchor=1.0),
    "not_carried": Row(ADAPTED, teacher={"propagate": 0}),
}
