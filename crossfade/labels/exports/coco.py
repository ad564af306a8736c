"""Reads COCO's JSON with polygons and run-length masks (https://cocodataset.org/#format-data)."""

from collections import defaultdict
from typing import Any

from crossfade.labels.exports.annotations import SMALLER_ON_TOP, Annotations, Collector, stated_size
from crossfade.labels.exports.label_studio import original_names
from crossfade.labels.exports.shapes import Origin, Patch, Region, Shape, Size, box, from_runs, polygon
from crossfade.labels.exports.tree import Tree, understanding


def read(tree: Tree) -> Annotations | None:
    """Read all COCO files of an export, such as one for each split; None if there is none."""
    found, any_file = Collector(tree, "COCO", SMALLER_ON_TOP), False
    for file in tree.matching(".json", rb'"(images|annotations|categories)"\s*:\s*\[|"(licenses|iscrowd|category_id)"'):
        content = tree.json(file)
        if isinstance(content, dict) and {"images", "annotations", "categories"} <= content.keys():
            any_file = True
            with understanding(tree.where(file), "COCO"):
                _read_file(content, file, found)
    return found.result() if any_file else None


def _read_file(content: dict[str, Any], file: str, found: Collector) -> None:
    if "person_keypoints" in file and len(found.tree.names) > 1:  # it repeats the people of the file of instances
        found.left_out["files of keypoints"] += 1
        return
    names = {category["id"]: str(category["name"]) for category in content["categories"]}
    regions: dict[Any, list[Region]] = defaultdict(list)
    rough: dict[Any, list[Region]] = defaultdict(list)
    for annotation in content["annotations"]:
        if "segments_info" in annotation:
            found.left_out["panoptic annotations, whose regions are in other files"] += 1
        elif not annotation.get("segmentation"):
            found.left_out["bounding boxes"] += 1
            shape = polygon(box(*annotation["bbox"][:4]) if annotation.get("bbox") else [])
            name = names.get(annotation.get("category_id"), "")
            rough[annotation["image_id"]].append(Region(name, shape, is_rough=True))
        elif annotation["category_id"] not in names:
            raise ValueError(f"the category {annotation['category_id']!r} of an annotation is not in `categories`")
        else:
            name, outline = names[annotation["category_id"]], annotation["segmentation"]
            origin: Origin = "unknown" if isinstance(outline, dict) else "drawn"
            regions[annotation["image_id"]] += [Region(name, shape, origin) for shape in _shapes(outline)]
    used = {region.name for own in regions.values() for region in own}
    groups = {category.get("supercategory") for category in content["categories"]}
    for name in names.values():
        if name in used or name not in groups:  # Roboflow lists the group of all categories as a category
            found.add_class(name, listed_for=found.tree.where(file))
    stated = [image["file_name"] for image in content["images"]]
    from_label_studio = "Label Studio" in str(content.get("info"))  # it also lists the untouched tasks
    originals = original_names(stated) if from_label_studio else stated
    for image, name, original in zip(content["images"], stated, originals, strict=True):
        size = stated_size(image.get("height"), image.get("width"))
        own = regions.pop(image["id"], []) + rough[image["id"]]
        found.add_image(name, size, own, file, original, is_finished=False if from_label_studio else None)
    if regions:
        raise ValueError(f"the image {next(iter(regions))!r} of an annotation is not in `images`")


def _shapes(segmentation: Any) -> list[Shape]:
    if not isinstance(segmentation, dict):
        return [polygon(part) for part in (segmentation if isinstance(segmentation[0], list) else [segmentation])]

    def decode(size: Size) -> Patch:
        if tuple(segmentation["size"]) != size:
            raise ValueError(f"a mask has the height and width {segmentation['size']}, and its image {list(size)}")
        counts = segmentation["counts"]
        runs = _decode_run_lengths(counts) if isinstance(counts, str) else counts
        return Patch(from_runs(runs, size[::-1]).T)  # COCO stores masks column by column

    return [decode]


def _decode_run_lengths(text: str) -> list[int]:
    """Decode COCO's compressed run-length string to the lengths of the runs.

    Each character's code minus 48 holds five bits of a signed number, lowest first, and a sixth bit that says whether
    more follow. From the fourth number on, each is the difference to the run before the previous one.
    """
    runs: list[int] = []
    value = bits = 0
    for character in text:
        more, digit = divmod(ord(character) - 48, 32)
        value, bits = value | digit << bits, bits + 5
        if not more:
            signed = value - (1 << bits) if digit >= 16 else value
            runs.append(signed + (runs[-2] if len(runs) > 2 else 0))
            value = bits = 0
    return runs
