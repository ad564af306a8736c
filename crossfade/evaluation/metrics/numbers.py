"""The list of all scalar results of a run: those of `METRICS`, the domain gap and the speed."""

from crossfade.evaluation.metrics import METRICS
from crossfade.evaluation.metrics.base import Number, TableName
from crossfade.evaluation.metrics.domain_gap import GAP_NUMBERS


def _speed_column(name: str, title: str, *tables: TableName, brief: bool = False) -> Number:
    return Number(
        f"frames_per_second_{name}",
        f"frames_per_second.{name}",
        title,
        unit="frames/s",
        tables=(*tables, "speed"),
        marked=False,
        brief=brief,
    )


SPEED_NUMBERS = (
    _speed_column("with_both", "live fps", "results", brief=True),
    _speed_column("network", "network fps", "results"),
    _speed_column("with_decoding", "with decoding"),
    _speed_column("with_optical_flow", "with optical flow"),
)
"""The columns for frame rates. The first, live speed, includes decoding and optical flow."""

NUMBERS: dict[str, Number] = {}
"""Every scalar result by name, in the order of the tables' columns."""


def collect() -> None:
    """Rebuild the table of scalar results, `NUMBERS`, from `METRICS`, to which extensions may have added metrics."""
    NUMBERS.clear()
    for group in (*(metric.numbers() for metric in METRICS.values()), GAP_NUMBERS, SPEED_NUMBERS):
        NUMBERS.update((number.name, number) for number in group)


collect()
