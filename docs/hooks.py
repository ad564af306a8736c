"""Hooks of mkdocs: pages that are made from a file of the project, so that nothing is said twice."""

import gc
import re
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).parents[1]
FILE = re.compile(r"<!-- ([\w/]+\.md) -->")
PAGES = {
    "CONTRIBUTING.md": "contributing.md",
    "CHANGELOG.md": "changelog.md",
    "benchmarks/README.md": "benchmarks.md",
    "deploy/README.md": "servers.md",
    "tests/README.md": "tests.md",
}
"""Files outside of docs/, and the pages that show them."""
OUTSIDE = re.compile(r"\[([^\]]+)\]\((?:LICENSE|CITATION\.cff|tests/promise/README\.md)\)")

gc.set_threshold(50_000)  # the search for cyclic garbage would slow the build down


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Rank pages in the search, and replace the mark of a file by its content."""
    reference = page.file.src_uri.startswith("reference/")
    page.meta["search"] = {"boost": 0.3 if reference else 2}  # explanations before signatures
    markdown = FILE.sub(lambda mark: _as_page((PROJECT / mark[1]).read_text("utf-8")), markdown)
    for file, name in PAGES.items():
        markdown = markdown.replace(f"../{file}", name).replace(f"]({file}", f"]({name}")
    return markdown


def _as_page(text: str) -> str:
    """A file of the project as a page of docs/: its links lead to pages, and files that are no pages are only named."""
    text = OUTSIDE.sub(r"\1", text)
    return text.replace("](docs/", "](").replace("](../docs/", "](")


def on_post_page(output: str, **_: Any) -> str:
    """Give the theme's search dialog the name that screen readers need."""
    return output.replace(
        'data-md-component="search" role="dialog"', 'data-md-component="search" role="dialog" aria-label="Search"'
    )
