"""The report that compares the recipes of a domain pair: tables, figures and an HTML page."""

from crossfade.evaluation.report.comparison import Comparison, read_results
from crossfade.evaluation.report.terminal import print_table
from crossfade.evaluation.report.write import write_report

__all__ = ["Comparison", "print_table", "read_results", "write_report"]
