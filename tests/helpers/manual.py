"""The pages of the manual, the commands in them, and a small pair on which they run."""

import re
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).parents[2]
BESIDE = ("README.md", "CONTRIBUTING.md", "CHANGELOG.md", "benchmarks/README.md", "deploy/README.md", "tests/README.md")
PAGES = [*(PROJECT / name for name in BESIDE), *sorted((PROJECT / "docs").rglob("*.md"))]

SIZE = [64, 96]
METHOD = {"name": "self_training", "batch_norm": {"batches": 1}}
PARAMS: dict[str, Any] = {
    "seeds": [0],
    "pairs": {"street": {"source": "plain", "target": "camera", "label_space": "camvid11", "size": SIZE}},
    "data_sets": {
        "plain": {
            "kind": "street",
            "look": "plain",
            "size": SIZE,
            "seed": 1,
            "splits": {"train": {"videos": 1, "frames": 3}},
        },
        "camera": {
            "kind": "street",
            "look": "camera",
            "size": SIZE,
            "seed": 2,
            "splits": {"train": {"videos": 1, "frames": 3}, "val": {"videos": 1, "frames": 3}},
        },
    },
    "optical_flow": {"plain": {"estimator": "exact"}, "camera": {"estimator": "dis"}},
    "networks": {
        "tiny": {
            "kind": "deeplab",
            "encoder": "test_efficientnet",
            "pretrained": False,
            "output_stride": 16,
            "channels": 16,
        }
    },
    "pretraining": {"method": {"name": "supervised", "domain": "source"}, "training": {"steps": 1, "batch": 2}},
    "adaptation": {"steps": 1, "batch": 1},
    "recipes": {
        "source_only": {
            "network": "tiny",
            "method": {"name": "supervised", "domain": "source"},
            "training": {"steps": 0},
        },
        "self_training": {"network": "tiny", "method": METHOD},
    },
    "continued": {},
}


def commands(text: str) -> list[str]:
    """The commands of a page's `sh` blocks, one each: continued lines joined, comments and variables left out."""
    blocks = re.findall(r"^```(?:ba)?sh\n(.*?)^```", text, flags=re.DOTALL | re.MULTILINE)
    lines = "\n".join(blocks).replace("\\\n", " ").split("\n")
    parts = [part.strip() for line in lines for part in re.split(r"\s#\s.*$|&&", line)]
    return [re.sub(r"^(?:[A-Z_]+=\S+\s+)+", "", part) for part in parts if part and not part.startswith("#")]
