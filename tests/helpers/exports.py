"""What CVAT and Label Studio export after a person has worked on the files of `crossfade pick`."""

import io
import json
import zipfile
from xml.etree import ElementTree

import numpy as np
from PIL import Image


def cvat_export(picked, path, polygon=None):
    """Write "CVAT for images 1.1" as a zip archive, with (class, points) drawn into every image."""
    root = ElementTree.parse(picked / "cvat/annotations.xml").getroot()
    root.find("meta/task/name").text = "my task"
    for image in root.iter("image"):
        for mask in image:
            mask.set("source", "file")
        if polygon:
            points = ";".join(f"{x},{y}" for x, y in polygon[1])
            image.insert(0, ElementTree.Element("polygon", label=polygon[0], source="manual", points=points))
    return zipped(path, {"annotations.xml": ElementTree.tostring(root)})


def label_studio_export(picked, path, polygon=None):
    """Write the export "JSON", in which every prediction was submitted with (class, points) drawn into it."""
    tasks = json.loads((picked / "label-studio/tasks.json").read_text())
    for number, task in enumerate(tasks, 1):
        results = [{**result, "origin": "prediction"} for result in task["predictions"][0]["result"]]
        if polygon:
            size = results[0]["original_width"], results[0]["original_height"]
            value = {"points": (100 * np.array(polygon[1]) / size).tolist(), "polygonlabels": [polygon[0]]}
            results.insert(0, {**results[0], "id": "new", "type": "polygonlabels", "origin": "manual", "value": value})
        task |= {"id": number, "annotations": [{"id": number, "completed_by": 1, "result": results}]}
    path.write_text(json.dumps(tasks))
    return path


def zipped(path, files):
    """Write {name: text or bytes} as a zip archive."""
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return path


def png(pixels):
    """Encode an image as PNG."""
    content = io.BytesIO()
    Image.fromarray(np.asarray(pixels, np.uint8)).save(content, "PNG")
    return content.getvalue()
