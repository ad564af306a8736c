"""Reads and writes CVAT's XML (https://docs.cvat.ai/docs/dataset_management/formats/format-cvat/)."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.data.spelling import plain
from crossfade.labels.exports.annotations import MAX_IMAGE_PIXELS, Annotations, Collector, parse_color, stated_size
from crossfade.labels.exports.corrections import Prediction
from crossfade.labels.exports.cvat_videos import FRAME, Video, videos_of
from crossfade.labels.exports.shapes import (
    Origin,
    Patch,
    Region,
    Shape,
    box,
    box_around,
    ellipse,
    from_runs,
    line,
    polygon,
    to_runs,
)
from crossfade.labels.exports.tree import Tree, understanding, without_suffix

FORMAT = "CVAT XML"
OVERLAPS = "the higher layer wins; within a layer, a correction overrides an imported mask"
_UNCORRECTED = "predictions by crossfade"
"""Marks the files that `to_xml` writes, so that they are not taken for true labels. CVAT does not pass it on."""
_UNTOUCHED = ("auto", "file")
"""The `source` of a predicted or imported shape. Any edit turns it into "semi-auto" or "manual", respectively."""
_NOT_DRAWN = {"box": "bounding boxes", "polyline": "polylines", "cuboid": "cuboids", "skeleton": "skeletons"}


def read(tree: Tree) -> Annotations | None:
    """Read all files of the formats "CVAT for images" and "CVAT for video" in an export; None if there is none."""
    files = sorted({*tree.matching(".xml", rb"<annotations>\s*<version>")} - {*_uncorrected(tree)})
    found = Collector(tree, FORMAT, OVERLAPS)
    for file in files:
        with understanding(tree.where(file), FORMAT):
            root = ElementTree.fromstring(tree.read(file))
            for label in root.iterfind("meta//labels/label"):
                if label.findtext("type", "any") in ("any", "polygon", "mask", "ellipse"):
                    found.add_class(label.findtext("name", ""), parse_color(label.findtext("color")), tree.where(file))
            videos = videos_of(root)
            found.videos |= {video.name: video.stated for video in videos.values()}
            _read_images(root, file, videos, found)
            _read_tracks(root, file, videos, found)
    return found.result() if files else None


def refuse_uncorrected(tree: Tree) -> None:
    """Raise a UserError if the files are the uncorrected predictions that crossfade wrote for import into CVAT."""
    if files := _uncorrected(tree):
        raise UserError(
            f"{tree.where(files[0])} holds the teacher's masks, which nobody has corrected yet: import it into CVAT, "
            "correct the masks, and name the file that CVAT exports"
        )


def read_uncorrected(tree: Tree) -> Iterator[tuple[str, Prediction]]:
    """Yield the name of each picture, without its suffix, and its masks, from the files that `to_xml` has written."""
    for file in _uncorrected(tree):
        with understanding(tree.where(file), FORMAT):
            for image in ElementTree.fromstring(tree.read(file)).iterfind("image"):
                regions = _regions([(mask.attrib["label"], mask) for mask in image], Collector(tree, FORMAT, None))
                size = stated_size(image.get("height"), image.get("width"))
                yield without_suffix(image.attrib["name"]), Prediction(size, tuple(regions), tree.where(file))


def to_xml(labels: Iterable[tuple[str, NDArray[np.uint8]]], colors: Mapping[str, str]) -> bytes:
    """Encode predictions in the format "CVAT 1.1", with one mask for each class of an image.

    Args:
        labels: the name of each picture, and its label image (H, W) with positions in `colors`.
        colors: {name of a class: its color as "#rrggbb"}.
    """
    root = Element("annotations")
    SubElement(root, "version").text = "1.1"
    task = SubElement(SubElement(root, "meta"), "task")
    SubElement(task, "name").text = _UNCORRECTED
    listed = SubElement(task, "labels")
    for name, color in colors.items():
        entry = SubElement(listed, "label")
        for tag, text in (("name", name), ("color", color), ("type", "any"), ("attributes", None)):
            SubElement(entry, tag).text = text
    for number, (picture, label) in enumerate(labels):
        size = {"width": str(label.shape[1]), "height": str(label.shape[0])}
        image = SubElement(root, "image", {"id": str(number), "name": picture, **size})
        for k, name in enumerate(colors):
            rows, columns = np.nonzero(label == k)
            if rows.size:
                top, left = rows.min(), columns.min()
                mask = label[top : rows.max() + 1, left : columns.max() + 1] == k
                values = {"label": name, "source": "auto", "occluded": 0, "rle": ", ".join(map(str, to_runs(mask)))}
                values |= {"left": left, "top": top, "width": mask.shape[1], "height": mask.shape[0], "z_order": 0}
                SubElement(image, "mask", {key: str(value) for key, value in values.items()})
    ElementTree.indent(root)
    content: bytes = ElementTree.tostring(root, "utf-8", xml_declaration=True)
    return content


def to_labels(colors: Mapping[str, str]) -> list[dict[str, object]]:
    """Encode {class name: color as "#rrggbb"} as JSON for the tab "Raw" of CVAT's label editor."""
    return [{"name": name, "color": color, "type": "any", "attributes": []} for name, color in colors.items()]


def _uncorrected(tree: Tree) -> list[str]:
    return tree.matching(".xml", f"<name>{_UNCORRECTED}</name>".encode())


def _read_images(root: Element, file: str, videos: Mapping[str | None, Video], found: Collector) -> None:
    """Add the annotated pictures of a "CVAT for images" file to `found`; they may be frames of videos."""
    is_assisted = any(shape.get("source") in (*_UNTOUCHED, "semi-auto") for shape in root.iterfind("image/*"))
    ending = [image for image in root.findall("image")[-3:] if FRAME.fullmatch(image.attrib["name"]) and len(image)]
    if len(ending) == 3 and len({str([shape.attrib for shape in image]) for image in ending}) == 1:
        found.warnings.append("the last frames have the same shapes: if a track was not ended, end it and export again")
    are_repeated = len({image.attrib["name"] for image in root.iterfind("image")}) < len(root.findall("image"))
    for image in root.iterfind("image"):
        regions = _regions(
            [(shape.attrib["label"], shape) for shape in image if shape.tag != "tag"], found, is_assisted
        )
        name, size = image.attrib["name"], stated_size(image.get("height"), image.get("width"))
        video, number = videos.get(image.get("task_id"), videos.get(None)), FRAME.fullmatch(name)
        if video is None or number is None or not video.name:
            found.add_image(f"{image.get('subset', '')}/{name}" if are_repeated else name, size, regions, file)
            continue
        # A folder of frames may have the name of the video, unless the numbers are those of the whole project.
        folder = f"task-{image.get('task_id')}" if video.offset else video.name
        frame = video.name, int(number[1]) - video.offset
        found.add_image(f"{image.get('subset', '')}/{name}", size, regions, file, f"{folder}/{name}", frame=frame)


def _read_tracks(root: Element, file: str, videos: Mapping[str | None, Video], found: Collector) -> None:
    """Add the annotated frames of a "CVAT for video" file to `found`.

    CVAT writes a track's shape for every frame, including the interpolated ones. It repeats the last one of a track
    that was not ended, so the frames after a video's last key frame are left out.
    """
    frames: dict[tuple[Video, int], list[tuple[str, Element]]] = defaultdict(list)
    last_key: dict[Video, int] = defaultdict(int)
    repeated: list[tuple[Video, int, str]] = []
    for track in root.iterfind("track"):
        video = videos.get(track.get("task_id"), videos.get(None))
        if video is None or (not video.name and None not in videos):
            raise UserError(
                f"{found.tree.where(file)} has the tracks of several tasks, and does not name the video of each: "
                "export each task on its own"
            )
        shapes = {int(shape.attrib["frame"]) - video.offset: shape for shape in track}
        shown = [k for k in shapes if shapes[k].get("outside") != "1"]
        for k in shown:
            frames[video, k].append((track.attrib["label"], shapes[k]))
        end = max(shown, default=0)
        last = min(end, max((k for k in shapes if shapes[k].get("keyframe") != "0"), default=end))
        last_key[video] = max(last_key[video], last)
        if last < end:
            repeated.append((video, last, track.attrib["label"]))
    if running := [f"{name} from frame {k}" for video, k, name in repeated if k < last_key[video]]:
        found.warnings.append(
            f"tracks stand still after their last key frame ({', '.join(running[:5])}): if the things move, end them"
        )
    # The frame numbers of a task of images are positions in the task.
    if frames and None in videos and root.findtext("meta//mode") == "annotation":
        raise UserError(
            f"{found.tree.where(file)} is an image task that was exported in the video format, which has no file "
            'names: export it as "CVAT for images 1.1"'
        )
    for video, k in sorted(frames, key=lambda key: (key[0].name, key[1])):
        if k > last_key[video]:
            found.left_out["frames after the last key frame, in which tracks only run on"] += 1
            continue
        name, regions = f"{video.name or 'frame'}_{k:06d}", _regions(frames[video, k], found)
        found.add_image(name, video.size, regions, file, frame=(video.name, k) if video.name else None)


def _regions(shapes: Sequence[tuple[str, Element]], found: Collector, is_assisted: bool = False) -> list[Region]:
    """Read the shapes of one picture, from the bottom to the top; `is_assisted`: the task began with predictions."""
    untouched = {plain(name) for name, element in shapes if element.get("source") in _UNTOUCHED}

    def origin(name: str, element: Element) -> Origin:
        if element.get("source") in _UNTOUCHED:
            return "predicted"
        if element.tag != "mask" or plain(name) in untouched:  # a prediction has one mask for each class
            return "drawn"
        return "edited" if is_assisted else "unknown"

    regions = []
    for name, element in shapes:
        if (shape := _shape(element.tag, element.attrib)) is None:
            found.left_out[_NOT_DRAWN.get(element.tag, element.tag)] += 1
            regions += [Region(name, each, is_rough=True) for each in _rough_shapes(element)]
        else:
            regions.append(Region(name, shape, origin(name, element), int(element.get("z_order", 0))))
    return sorted(regions, key=lambda region: region.layer)


def _points(text: str) -> list[float]:
    return [float(number) for number in text.replace(";", ",").split(",") if number]


def _rough_shapes(element: Element) -> list[Shape]:
    values = element.attrib
    if element.tag == "box":
        left, top, right, bottom = (float(values[key]) for key in ("xtl", "ytl", "xbr", "ybr"))
        return [polygon(box(left, top, right - left, bottom - top, float(values.get("rotation", 0))))]
    if element.tag == "cuboid":
        return [box_around([(float(values[x]), float(values[f"y{x[1:]}"])) for x in values if x.startswith("x")])]
    if element.tag == "points":
        return [line(_points(point)) for point in values["points"].split(";")]
    points = _points(";".join(each.get("points", "") for each in element.iter()))
    return [line(points) if element.tag == "polyline" else box_around(points)]


def _shape(kind: str, values: Mapping[str, str]) -> Shape | None:
    if kind == "polygon":
        return polygon(_points(values["points"]))
    if kind == "ellipse":
        x, y, radius_x, radius_y = (float(values[key]) for key in ("cx", "cy", "rx", "ry"))
        return ellipse(x, y, radius_x, radius_y, float(values.get("rotation", 0)))
    if kind != "mask":
        return None
    top, left, height, width = (int(values[key]) for key in ("top", "left", "height", "width"))
    if height * width > MAX_IMAGE_PIXELS:
        raise ValueError(f"a mask has {width}x{height} pixels")
    return lambda _: Patch(from_runs(values["rle"].split(","), (height, width)), top, left)
