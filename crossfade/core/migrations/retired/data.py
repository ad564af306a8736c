"""The retired options of data sets, optical flow and pairs."""

RETIRED: dict[str, object] = {}
