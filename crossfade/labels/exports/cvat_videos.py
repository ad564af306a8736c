"""Tells which frame of which video a frame number in CVAT's XML means."""

import re
from collections.abc import Mapping
from pathlib import PureWindowsPath
from typing import NamedTuple
from xml.etree.ElementTree import Element

from crossfade.labels.exports.annotations import StatedVideo, stated_size
from crossfade.labels.exports.shapes import Size

FRAME = re.compile(r"frame_(\d+)(?:\.\w+)?")
"""CVAT's name for a frame of a video."""


class Video(NamedTuple):
    """The video of a task: what the export says about it, its size, and the number of its frame 0."""

    stated: StatedVideo
    size: Size | None
    offset: int = 0

    @property
    def name(self) -> str:
        """The name of its file without the suffix; "" if the export does not state it."""
        return PureWindowsPath(self.stated.file).stem


def videos_of(root: Element) -> Mapping[str | None, Video]:
    """Return {`task_id` of an image or a track: its video}; the key is None where the export is of a single task.

    In the export of a project, the numbers of a task continue those of the task before it in its subset. Early versions
    of CVAT start each task at 0.
    """
    tasks = root.findall("meta//tasks/task")
    if not tasks:
        return {None: _video(root, "meta//")}
    found: dict[str | None, Video] = {}
    ends: dict[str, int] = {}
    for task in tasks:
        subset, step = task.findtext("subset", ""), re.search(r"step\s*=\s*(\d+)", task.findtext("frame_filter", ""))
        found[task.findtext("id")] = _video(task, "")._replace(offset=ends.setdefault(subset, 0))
        length = int(task.findtext("size") or 0) * (int(step[1]) if step else 1)
        ends[subset] += int(task.findtext("start_frame") or 0) + length
    numbers = [
        (each, int(named[1])) for each in root.iterfind("image") if (named := FRAME.fullmatch(each.attrib["name"]))
    ]
    numbers += [(track, int(shape.attrib["frame"])) for track in root.iterfind("track") for shape in track]
    if any(number < found[owner].offset for each, number in numbers if (owner := each.get("task_id")) in found):
        found = {key: video._replace(offset=0) for key, video in found.items()}
    return found | ({None: next(iter(found.values()))} if len(tasks) == 1 else {})


def _video(element: Element, prefix: str) -> Video:
    size = stated_size(*(element.findtext(f"{prefix}original_size/{side}") for side in ("height", "width")))
    file = PureWindowsPath(element.findtext(f"{prefix}source") or "").name  # it takes both kinds of slash
    is_whole = not int(element.findtext(f"{prefix}start_frame") or 0) and not element.findtext(f"{prefix}frame_filter")
    return Video(StatedVideo(file, int(element.findtext(f"{prefix}size") or 0) if is_whole else None), size)
