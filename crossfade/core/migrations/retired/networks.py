"""The retired options of networks, methods and trainings."""

RETIRED: dict[str, object] = {}
