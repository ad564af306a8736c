"""Small results of four recipes, and the report made from them."""

import json
from pathlib import Path

import numpy as np

from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.published import Published, PublishedResult
from crossfade.evaluation.report import read_results, write_report
from crossfade.evaluation.result import Evaluation, Strip

CLASSES = ("Road", "Car", "Sign")
COLORS = np.array([[128, 64, 128], [64, 0, 128], [192, 128, 128]], np.uint8)
MIOU = {
    "source_only": {0: 0.30, 1: 0.34},
    "adabn": {0: 0.40, 1: 0.41},
    "stcl": {0: 0.45, 1: 0.47},
    "oracle": {0: 0.55, 1: 0.56},
}
PUBLISHED = Published(
    source="a paper",
    rule="best of all",
    classes=("Road", "Car"),
    results={
        "stcl": PublishedResult(miou=61.5, iou=(90.8, 32.2)),
        "DA-VSN": PublishedResult(miou=49.5, note="<two> frames"),
    },
)


def metrics(miou: float, consistency: float | None = 0.8) -> dict:
    return {
        "miou": miou,
        "iou": {"Road": miou + 0.2, "Car": miou - 0.2, "Sign": None},
        "pixel_accuracy": 0.9,
        "temporal_consistency": {
            "value": consistency,
            "agreement": consistency,
            "optical_flow": None if consistency is None else "exact",
            "pixels": 100,
        },
        "frames_per_second": {"network": 12.5, "with_decoding": 9.0, "with_both": 7.5, "device": "toy (1 threads)"},
        "frames": 8,
        "checkpoint": {"which": "last", "rule": "no selection"},
    }


def write(root: Path, results: dict = MIOU, pictures: bool = True) -> tuple[Path, Path]:
    rng = np.random.default_rng(0)
    for recipe, runs in results.items():
        for seed, miou in runs.items():
            path = root / "metrics" / "toy" / recipe / f"seed-{seed}.json"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(json.dumps(metrics(miou)))
            panels = {name: rng.integers(0, 255, (24, 32, 3), dtype=np.uint8) for name in ("frame", "truth", recipe)}
            Evaluation(
                metrics=metrics(miou),
                confusion=np.array([[70, 5, 0], [10, 15, 0], [0, 0, 0]]),
                classes=CLASSES,
                strips=[Strip("val/a/1", panels)] if pictures else [],
                clip=[np.zeros((24, 64, 3), np.uint8)] * 3 if pictures else [],
                rate=8.0,
            ).save(root / "evaluations" / "toy" / recipe / f"seed-{seed}")
    return root / "metrics" / "toy", root / "evaluations" / "toy"


def make(root: Path, **options) -> Path:
    found, evaluations = write(root)
    space = LabelSpace("toy3", CLASSES, COLORS, {})
    write_report(read_results("toy", found, **options), evaluations, root / "reports" / "toy", space)
    return root / "reports" / "toy"
