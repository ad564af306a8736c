"""The names that `crossfade init` and `crossfade adapt` offer, and those that they give in a new project."""

TUNED, FROZEN, LITE = STUDENTS = "dinov2-tuned", "dinov2-small", "lite0"
"""The values of `--student`. The first is the default with a source, and the second without one."""
BUDGETS = ("laptop", "gpu")
"""The values of `--budget`."""
CONTROL, ADAPTED, DISTILLED, MEMORY = "control", "adapted", "distilled", "memory"
"""The recipes of a new project. The last two are added by `--distill` and `--memory`."""
PAIR, TEACHER = "own", "dinov2"
"""Its pair and its teacher."""
SOURCE, FOOTAGE, TARGET = "source", "footage", "target"
"""Its data sets: the target is called after its kind if that is `footage`."""
START = "source_model"
"""The folder in a project with a copy of the model that is adapted."""
