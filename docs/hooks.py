"""Hooks of mkdocs: pages that are made from a file of the project or from the parser, so that nothing is said twice."""

import gc
import os
import re
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).parents[1]
COMMAND_LINE = "<!-- command line -->"
FILE = re.compile(r"<!-- ([\w/]+\.md) -->")
PAGES = {
    "CONTRIBUTING.md": "contributing.md",
    "CHANGELOG.md": "changelog.md",
    "benchmarks/README.md": "benchmarks.md",
    "deploy/README.md": "servers.md",
    "tests/README.md": "tests.md",
}
"""Files outside of docs/, and the pages that show them."""
OUTSIDE = re.compile(r"\[([^\]]+)\]\((?:LICENSE|CITATION\.cff)\)")

gc.set_threshold(50_000)  # the search for cyclic garbage would slow the build down


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Rank pages in the search, and replace the marks of a file and of the command line by their content."""
    reference = page.file.src_uri.startswith("reference/")
    page.meta["search"] = {"boost": 0.3 if reference else 2}  # explanations before signatures
    markdown = FILE.sub(lambda mark: _as_page((PROJECT / mark[1]).read_text("utf-8")), markdown)
    for file, name in PAGES.items():
        markdown = markdown.replace(f"../{file}", name).replace(f"]({file}", f"]({name}")
    return markdown.replace(COMMAND_LINE, _command_line()) if COMMAND_LINE in markdown else markdown


def _as_page(text: str) -> str:
    """A file of the project as a page of docs/: its links lead to pages, and files that are no pages are only named."""
    text = OUTSIDE.sub(r"\1", text)
    return text.replace("](docs/", "](").replace("](../docs/", "](")


def on_post_page(output: str, **_: Any) -> str:
    """Give the theme's search dialog the name that screen readers need."""
    return output.replace(
        'data-md-component="search" role="dialog"', 'data-md-component="search" role="dialog" aria-label="Search"'
    )


def _command_line() -> str:
    """The help of each verb, as `crossfade VERB --help` prints it on a terminal of 100 columns."""
    from crossfade.cli.main import VERBS, verb_parser

    os.environ["COLUMNS"] = "100"
    return "\n\n".join(f"## {name}\n\n```text\n{verb_parser(name).format_help()}```" for name in VERBS)
