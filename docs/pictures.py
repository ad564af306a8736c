"""Draw the stages of dvc.yaml into docs/images/pipeline.svg: ``python docs/pictures.py``."""

import html
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

PROJECT = Path(__file__).parents[1]
PURPOSE = {
    "versions": "notice files that changed",
    "download": "render or find the frames",
    "optical_flow": "estimate motion of pixels",
    "index": "describe the domain pair",
    "pretrain": "train on the labeled source",
    "teach": "fit a teacher, if any",
    "label": "write its pseudo-labels",
    "adapt": "learn from the target",
    "evaluate": "score on held-out scenes",
    "compare": "tables, figures, videos",
}
BOX, GAP, ROW = (224, 78), 36, 4


def pipeline_svg() -> str:
    """The stages of dvc.yaml in their order, as SVG text. Stages that repeat another for `continued` are left out.

    Raises:
        ValueError: dvc.yaml and `PURPOSE` disagree about the names of the stages.
    """
    stages = yaml.safe_load((PROJECT / "dvc.yaml").read_text())["stages"]
    names = [name for name in stages if not name.startswith(("continue", "evaluate_"))]
    if names != list(PURPOSE):
        raise ValueError(f"dvc.yaml has the stages {names}: describe each of them in docs/pictures.py")
    width, height = BOX
    places = [(10 + (k % ROW) * (width + GAP), 10 + (k // ROW) * (height + GAP)) for k in range(len(names))]
    parts = []
    for k, (x, y) in enumerate(places[1:], start=1):
        before_x, before_y = places[k - 1]
        if y == before_y:
            parts.append(f'<path d="M{before_x + width} {y + height / 2}H{x - 2}" marker-end="url(#arrow)"/>')
        else:
            middle = before_y + height + GAP / 2
            points = f"M{before_x + width / 2} {before_y + height}V{middle}H{x + width / 2}V{y - 2}"
            parts.append(f'<path d="{points}" marker-end="url(#arrow)"/>')
    for name, (x, y) in zip(names, places, strict=True):
        per = " · ".join(_instances(stages[name]))
        lines = ((name, 26, "name"), (PURPOSE[name], 46, "purpose"), (f"per {per}", 64, "per"))
        texts = "".join(
            f'<text x="{x + width / 2}" y="{y + down}" class="{style}">{html.escape(text)}</text>'
            for text, down, style in lines
        )
        parts.append(f'<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="8"/>{texts}')
    size = (20 + ROW * width + (ROW - 1) * GAP, places[-1][1] + height + 10)
    title = html.escape(" → ".join(names))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {size[0]} {size[1]}" role="img" aria-label="{title}">\n'
        f"<title>{title}</title>\n"
        "<style>text{font-family:Helvetica,Arial,sans-serif;text-anchor:middle}.name{font-size:16px;font-weight:bold;fill:#1f2937}"
        ".purpose{font-size:13px;fill:#374151}.per{font-size:12px;fill:#4b5563;font-style:italic}"
        "rect{fill:#eef2ff;stroke:#4f5fb5;stroke-width:1.5}path{fill:none;stroke:#4f5fb5;stroke-width:2}"
        ".paper{fill:#ffffff;stroke:none}.head{fill:#4f5fb5;stroke:none}</style>\n"
        '<defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="5" markerHeight="5" orient="auto">'
        '<path class="head" d="M0 0L8 4L0 8z"/></marker></defs>\n'
        f'<rect class="paper" width="{size[0]}" height="{size[1]}" rx="8"/>\n' + "\n".join(parts) + "\n</svg>\n"
    )


def _instances(stage: Mapping[str, Any]) -> list[str]:
    """What one instance of a stage is made for: the keys of its matrix, or the section it iterates over."""
    if "matrix" not in stage and "foreach" not in stage:
        return ["project"]
    if "matrix" in stage:
        return [re.sub("[_-]", " ", key) for key in stage["matrix"]]
    (section,) = re.findall(r"\$\{(\w+)\}", str(stage["foreach"]))
    return [section.removesuffix("s").replace("_", " ")]


if __name__ == "__main__":
    (PROJECT / "docs/images/pipeline.svg").write_text(pipeline_svg())
