"""Make the pictures of the manual in docs/images.

python docs/pictures.py                   the diagrams of the pipeline and of STCL's mixing
python docs/pictures.py demo FOLDER       both domains, the animation and the recipe's steps, of the demo
python docs/pictures.py names FOLDER      frames of drives/, for the adaptation to class names in docs/own-footage.md
python docs/pictures.py teach FOLDER      the page of `crossfade review`, for the adaptation to drive.mp4
python docs/pictures.py mlflow URL        MLflow's comparison for the demo, while `mlflow ui` serves it
python docs/pictures.py prefect URL       Prefect's page of the latest flow run, for docs/clusters.md

drives/ holds Udacity's solidWhiteRight.mp4 and test_video.mp4 (MIT license), and drive.mp4 is the first of them.
The README's pictures are those of `python -m benchmarks.showcase` and `python -m benchmarks.gains`.
"""

import html
import io
import json
import os
import re
import shutil
import sys
import threading
import urllib.parse
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import yaml
from PIL import Image, ImageDraw, ImageFont

if TYPE_CHECKING:
    from playwright.sync_api import Page

PROJECT = Path(__file__).absolute().parents[1]
IMAGES = PROJECT / "docs/images"
INK, ACCENT = "#1f2937", "#4f5fb5"

STAGES = {
    "versions": (0, 0, "detect changed input files"),
    "download": (1, 0, "find, extract or render frames"),
    "optical_flow": (2, 0, "estimate optical flow"),
    "index": (3, 0, "validate the domain pair"),
    "pretrain": (0, 2, "train the source model"),
    "teach": (0, 1, "train and adapt the teacher"),
    "candidates": (1, 1, "prepare the models that vote"),
    "label": (2, 1, "write pseudo-labels"),
    "adapt": (1, 2, "adapt the model to the target"),
    "evaluate": (2, 2, "score it on held-out frames"),
    "compare": (3, 2, "write the table and the report"),
}
"""The column, the row and the purpose of each stage in the diagram."""
TOOLS = {
    "DVC": "reruns outdated stages",
    "Prefect": "runs them in parallel",
    "MLflow": "compares the runs",
}
ROAD_COLORS = {
    "sky": (90, 170, 255),
    "asphalt": (140, 70, 170),
    "car": (255, 40, 40),
    "tree": (30, 190, 70),
    "dry grass": (255, 225, 60),
    "guardrail": (0, 230, 230),
}
BOX, GAP, MARGIN = (224, 78), 36, 30


def pipeline_svg() -> str:
    """Draw the stages of dvc.yaml as SVG text, without those that repeat a stage for `continued` recipes.

    Raises:
        ValueError: dvc.yaml and `STAGES` name different stages.
    """
    stages = yaml.safe_load((PROJECT / "dvc.yaml").read_text())["stages"]
    names = [name for name in stages if not name.startswith(("continue", "evaluate_"))]
    if names != list(STAGES):
        raise ValueError(f"dvc.yaml has the stages {names}: describe each of them in docs/pictures.py")
    width, height = BOX
    corners = {name: (MARGIN + c * (width + GAP), 10 + r * (height + GAP)) for name, (c, r, _) in STAGES.items()}
    parts = [f'<path d="{path}" marker-end="url(#arrow)"/>' for path in _arrows(corners)]
    for name, (x, y) in corners.items():
        per = " · ".join(_instances(stages[name]))
        lines = ((name, 26, "name"), (STAGES[name][2], 46, "purpose"), (f"per {per}", 64, "per"))
        texts = "".join(
            f'<text x="{x + width / 2}" y="{y + down}" class="{style}">{html.escape(text)}</text>'
            for text, down, style in lines
        )
        optional = ' class="optional"' if name in ("teach", "candidates", "label") else ""
        parts.append(f'<rect{optional} x="{x}" y="{y}" width="{width}" height="{height}" rx="8"/>{texts}')
    for k, (tool, job) in enumerate(TOOLS.items()):
        x, y = corners["compare"][0], corners["label"][1] + 22 + 22 * k
        parts.append(f'<text x="{x}" y="{y}" class="tool"><tspan font-weight="bold">{tool}</tspan> {job}</text>')
    size = (corners["compare"][0] + width + 10, corners["compare"][1] + height + 10)
    title = f"The stages {', '.join(names)}"
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {size[0]} {size[1]}" role="img" aria-label="{title}">\n'
        f"<title>{title}</title>\n"
        f"<style>text{{font-family:Helvetica,Arial,sans-serif;text-anchor:middle;fill:{INK}}}"
        ".name{font-size:16px;font-weight:bold}.purpose{font-size:14px}.per{font-size:12px;font-style:italic}"
        ".tool{font-size:14px;text-anchor:start}.optional{stroke-dasharray:6 4}"
        f"rect{{fill:#eef2ff;stroke:{ACCENT};stroke-width:1.5}}path{{fill:none;stroke:{ACCENT};stroke-width:2}}"
        f".paper{{fill:#ffffff;stroke:none}}.head{{fill:{ACCENT};stroke:none}}</style>\n"
        '<defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="5" markerHeight="5" orient="auto">'
        '<path class="head" d="M0 0L8 4L0 8z"/></marker></defs>\n'
        f'<rect class="paper" width="{size[0]}" height="{size[1]}" rx="8"/>\n' + "\n".join(parts) + "\n</svg>\n"
    )


def _arrows(corners: Mapping[str, tuple[int, int]]) -> Iterator[str]:
    """Yield the SVG path of each dependency, given the top left corner of each stage's box."""
    width, height = BOX
    for x, y in corners.values():
        if (x + width + GAP, y) in corners.values():
            yield f"M{x + width} {y + height / 2}h{GAP - 2}"
    x, y = corners["index"]
    for name in ("teach", "pretrain"):
        yield f"M{x + width / 2} {y + height}v{GAP / 2}H8V{corners[name][1] + height / 2}H{MARGIN - 2}"
    (left, top), (x, y) = corners["pretrain"], corners["candidates"]
    yield f"M{left + width / 2} {top}v{-GAP / 3}H{x + width / 4}V{y + height + 2}"
    yield f"M{corners['label'][0] + width / 2} {y + height}v{GAP / 3}H{x + width / 2}v{2 * GAP / 3 - 2}"


def _instances(stage: Mapping[str, Any]) -> list[str]:
    """Return what a stage is repeated for: the keys of its matrix, or the section that it iterates over."""
    if "matrix" not in stage and "foreach" not in stage:
        return ["project"]
    if "matrix" in stage:
        return [re.sub("[_-]", " ", key) for key in stage["matrix"]]
    (section,) = re.findall(r"\$\{(\w+)\}", str(stage["foreach"]))
    return [section.removesuffix("s").replace("_", " ")]


def save_grid(rows: Sequence[Mapping[str, np.ndarray]], name: str, between: str = "") -> None:
    """Save a `grid` as a JPEG."""
    grid(rows, between).save(IMAGES / name, quality=85, optimize=True)


def grid(rows: Sequence[Mapping[str, np.ndarray]], between: str = "") -> Image.Image:
    """Lay out rows of captioned images (H, W, 3); `between` has a sign for each gap between two columns."""
    height, width = next(iter(rows[0].values())).shape[:2]
    gap, caption = 30 if between else 8, 34
    sheet = Image.new("RGB", (len(rows[0]) * (width + gap) - gap, len(rows) * (height + caption)), "white")
    draw = ImageDraw.Draw(sheet)
    for r, row in enumerate(rows):
        for c, (text, image) in enumerate(row.items()):
            x, y = c * (width + gap), r * (height + caption) + caption
            sheet.paste(Image.fromarray(image), (x, y))
            draw.text((x + 2, y - 8), text, INK, ImageFont.load_default(20), "ls")
            sign = between[c : c + 1]
            draw.text((x + width + gap / 2, y + height / 2), sign, INK, ImageFont.load_default(32), "mm")
    return sheet


def draw_mixing() -> None:
    """Draw how STCL builds its two mixed domains, on one rendered frame of each of four clips."""
    from crossfade.data.label_space import load_label_space
    from crossfade.data.visualization import colorize
    from crossfade.datasets.renderer.render import render_video

    space = load_label_space("cityscapes19")
    clips = (("plain", 1), ("plain", 2), ("camera", 0), ("camera", 1))
    source, other_source, target, other_target = (
        next(render_video((2, number), look, 1, (240, 320), spans=())) for look, number in clips
    )
    patches = [
        (frame, np.isin(frame.labels, [space.classes.index(name) for name in names]))
        for frame, names in ((other_source, ("car", "vegetation")), (other_target, ("truck", "traffic sign")))
    ]
    cut_out = {
        f"patch of another {domain} clip": np.where(mask[..., None], frame.image, np.uint8(235))
        for domain, (frame, mask) in zip(("source", "target"), patches, strict=True)
    }
    rows = []
    for domain, base in (("source", source), ("target", target)):
        image, labels = base.image.copy(), base.labels.copy()
        for frame, mask in patches:
            image[mask], labels[mask] = frame.image[mask], frame.labels[mask]
        mixed = {f"mixed {domain}": image, "its labels": colorize(labels, space.colors)}
        rows.append({f"{domain} clip": base.image, **cut_out, **mixed})
    save_grid(rows, "stcl-mixing.jpg", between="++=")


def draw_diagrams() -> None:
    """Draw the pictures that need no trained model."""
    (IMAGES / "pipeline.svg").write_text(pipeline_svg())
    draw_mixing()


def draw_demo(folder: str) -> None:
    """Draw both domains of the demo's project, animate its video, and draw the steps of its recipe."""
    import crossfade as cf
    from crossfade.data.visualization import colorize
    from crossfade.media.video.reader import open_frames

    os.chdir(folder)  # paths.yaml is relative to the project
    pair = cf.DomainPair.open(cf.Workspace(Path()), "belt")
    assert pair.source is not None
    colors, video = pair.label_space.colors, pair.source.videos[0]
    domains = {
        "simulator (rendered)": pair.source.image(video, 0),
        "its labels": colorize(pair.source.label_of(video, 0), colors),
        "footage (rendered)": pair.target.image(pair.target.videos[0], 0),
    }
    save_grid([domains], "belt-domains.jpg")
    first, *rest = map(Image.fromarray, open_frames(Path("before_after.mp4")))
    first.save(IMAGES / "belt.webp", save_all=True, append_images=rest, duration=83, loop=0, quality=55, method=6)
    draw_steps(Path())


def draw_steps(project: Path) -> None:
    """Draw one pseudo-labeled frame of the demo's project at each step of the default recipe."""
    import crossfade as cf
    from crossfade.data.visualization import overlay
    from crossfade.inference.enlarging import labels_at
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.teach import teacher_context
    from crossfade.teachers.foundation import FoundationTeacher
    from crossfade.teachers.label import read_pseudo_labels
    from crossfade.teachers.names.reading import NameReader
    from crossfade.teachers.select import varied_frames
    from crossfade.training.config import Runtime

    place, options = cf.Workspace(project), read_params(project / "params.yaml").teachers["dinov2"]
    pair = cf.DomainPair.open(place, "belt")
    target, context = pair.target, teacher_context(pair, Runtime(device="cpu"))
    frames, fitted = varied_frames(target, options.frames), place.teacher("belt", "dinov2", 0)
    teacher, image = FoundationTeacher.load(options, context, fitted), target.image(*frames[0])
    reader = NameReader(options.names, project, pair.label_space, teacher.network, options.rules)
    names = reader.probabilities(reader.in_windows(target, frames, "target"))[:1]
    regions, outlined = teacher.outlines(options, context, fitted).regions(target, frames[0]), image.copy()
    for mask in regions.at(target.size).logits.numpy() > 0:
        outlined[(mask != np.roll(mask, 1, 0)) | (mask != np.roll(mask, 1, 1))] = 255
    labeled = read_pseudo_labels(target, place.pseudo_labels("belt", "dinov2", "dinov2_small", 0))
    models = place.pretrained("belt", "dinov2_small", 0), place.model("belt", "adapted", 0)
    before, after = (cf.predict(cf.load_model(model), image).labels for model in models)

    def painted(labels: np.ndarray) -> np.ndarray:
        return overlay(image, labels, pair.label_space.colors, 0.75)

    first = {"footage": image, "pretrained on the source": painted(before)}
    first["class names"] = painted(labels_at(names, target.size, False)[0].byte().numpy())
    second = {
        "regions": outlined,
        "pseudo-labels": painted(labeled.label_of(*varied_frames(labeled, options.frames)[0])),
    }
    save_grid([first, second | {"adapted student": painted(after)}], "recipe-steps.jpg")


def last_frames(folder: Path) -> list[np.ndarray]:
    """Return the last frame of each video, so that none is chosen by how well it is segmented."""
    from crossfade.media.video.reader import open_frames

    return [[*open_frames(video)][-1] for video in sorted(folder.iterdir())]


def draw_names(folder: str) -> None:
    """Draw the last frame of each video in `drives`, beside an adaptation to the classes of `ROAD_COLORS`."""
    import crossfade as cf
    from crossfade.data.visualization import fit, legend, overlay, stacked, strip

    model = cf.load_model(folder)
    colors = np.array([ROAD_COLORS[name] for name in model.classes], np.uint8)
    frames = last_frames(Path(folder).resolve().with_name("drives"))
    painted = [fit(overlay(each, cf.predict(model, Image.fromarray(each)).labels, colors), 272) for each in frames]
    panels = strip(painted, [""] * len(painted))
    sheet = stacked([panels, *legend(model.classes, colors, panels.shape[1])])
    Image.fromarray(sheet).save(IMAGES / "names.jpg", quality=90, optimize=True)


def shoot_lesson(folder: str) -> None:
    """Take a screenshot of the page of `crossfade review`."""
    from crossfade.pipeline.adaptation.teaching import open_lesson
    from crossfade.review.lesson_server import LessonServer

    with LessonServer(open_lesson(Path(folder))) as server, browser_page(1200, 860) as page:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        page.goto(server.address)
        page.wait_for_selector("body[aria-busy=false]")
        page.screenshot(path=IMAGES / "teach.jpg", quality=80)
        server.shutdown()


def shoot_mlflow(url: str) -> None:
    """Take a screenshot of the table to which the demo's printed link leads."""
    found = _request(f"{url}/api/2.0/mlflow/experiments/get-by-name?experiment_name=belt")
    experiment = found["experiment"]["experiment_id"]
    with browser_page(1400, 620) as page:
        page.goto(f"{url}/#/experiments/{experiment}/runs?viewStateShareKey=miou&workflowType=machine_learning")
        page.get_by_text("adapted seed-0").first.wait_for()
        page.mouse.click(1364, 36)  # closes the side panel that MLflow opens on a first visit
        save_screenshot(page, "mlflow-runs.png")


def shoot_prefect(url: str) -> None:
    """Take a screenshot of the timeline of the latest flow run."""
    (latest,) = _request(f"{url}/api/flow_runs/filter", {"sort": "START_TIME_DESC", "limit": 1})
    with browser_page(1400, 900) as page:
        page.goto(f"{url}/runs/flow-run/{latest['id']}")
        page.get_by_text("Task Runs", exact=True).last.click()
        page.wait_for_timeout(20_000)  # the timeline is a canvas, which does not say when it is drawn
        page.keyboard.press("c")  # fits it into the view
        save_screenshot(page, "prefect.png")


def _request(url: str, body: Mapping[str, Any] | None = None) -> Any:
    """Return the JSON with which a server on this machine answers; a `body` makes the request a POST."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
        return json.load(answer)


@contextmanager
def browser_page(width: int, height: int) -> Iterator["Page"]:
    """Open a page of this size in the installed Chromium, which may load nothing from other machines."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": width, "height": height}, color_scheme="light")
        page.route(re.compile(r"^https?://(?!127\.0\.0\.1|localhost)"), lambda route: route.abort())
        page.set_default_timeout(180_000)
        yield page
        browser.close()


def save_screenshot(page: "Page", name: str) -> None:
    """Save what the page shows once it has had time to draw, with 256 colors so that the file is small."""
    page.wait_for_timeout(8000)
    shot = Image.open(io.BytesIO(page.screenshot())).convert("RGB")
    shot.quantize(256, Image.Quantize.FASTOCTREE).save(IMAGES / name, optimize=True)


if __name__ == "__main__":
    commands = {
        "demo": draw_demo,
        "names": draw_names,
        "teach": shoot_lesson,
        "mlflow": shoot_mlflow,
        "prefect": shoot_prefect,
    }
    match sys.argv[1:]:
        case []:
            draw_diagrams()
        case [command, argument] if command in commands:
            commands[command](argument)
        case _:
            sys.exit(__doc__)
