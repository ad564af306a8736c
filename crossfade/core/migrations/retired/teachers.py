"""The retired options of teachers and of their vote."""

RETIRED: dict[str, object] = {}
