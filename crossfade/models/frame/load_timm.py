"""Import timm on first use, because it takes seconds and many commands build no network."""

import logging
from typing import Any


def load_timm() -> Any:
    """Import the package timm and return it."""
    import timm

    logging.getLogger("timm.models._builder").addFilter(_is_news)
    return timm


def _is_news(record: logging.LogRecord) -> bool:
    """An encoder has no use for the classifier among its published weights, which timm reports as unexpected."""
    return not record.getMessage().startswith("Unexpected keys")
