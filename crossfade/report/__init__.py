"""The report that compares the recipes of a domain pair: tables, figures and an HTML page."""

from crossfade.report.comparison import Comparison, read_results
from crossfade.report.terminal import print_table
from crossfade.report.write import write_report

__all__ = ["Comparison", "print_table", "read_results", "write_report"]
