"""Real data that may lie beside the project; tests of them are skipped where they do not."""

from pathlib import Path

DATA = Path(__file__).resolve().parents[3] / "shared/data"
