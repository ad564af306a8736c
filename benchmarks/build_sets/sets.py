"""Where each set is published, which of its frames are taken, and what their labels mean."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import cv2
import numpy as np
from PIL import Image
from scipy.io import loadmat

from benchmarks.build_sets import desk, more_pairs, pairs, rooms, video_pairs
from benchmarks.build_sets.clones import files_in
from benchmarks.build_sets.drawn_gates import BACKDROPS, gates_sim
from benchmarks.build_sets.frames import (
    LabeledFrame,
    averaged,
    ids_from_colors,
    ids_from_grays,
    read_pixels,
    resized,
    thresholded,
)
from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE, load_label_space

NYU_STILLS = (
    750, 753, 757, 761, 764, 768, 772, 775, 779, 783, 787, 790, 794, 798, 801, 805, 809, 813, 817, 821, 1205, 1206,
    1208, 1210, 1212, 1213, 1215, 1217, 1219, 1220, 1222, 1224, 1226, 1228, 1229, 1231, 1233, 1235, 1236, 1238, 1240,
    1242, 1243, 1245, 1247, 1249, 1251, 1252, 1254, 1256, 1261, 1262, 1264, 1266, 1268, 1350, 1351, 1353, 1355, 1357,
    1358, 1360, 1362, 1364, 1365, 1367, 1369, 1371, 1372, 1374, 1376, 1378, 1379, 1381, 1383, 1385, 1386, 1388, 1390,
    1392, 835, 838, 842, 845, 850, 854, 857, 861, 865, 868, 872, 876, 879, 883, 887, 890, 894, 898, 901, 906, 1280,
    1281, 1283, 1285, 1286, 1288, 1290, 1292, 1293, 1295, 1297, 1299, 1300, 1302, 1304, 1306, 1307, 1309, 1311, 1313,
    1314, 1316, 1318, 1320, 1321, 1324, 1328, 1330, 1331, 1333, 1335, 1337, 1338, 1341, 1343, 1404, 1405, 1409, 1411,
    1412, 1414, 1417, 1418, 1420, 1422, 1423, 1425, 1427, 1428, 1430, 1432, 1433, 1435, 1437, 1438, 1440, 1442, 1443,
    1445, 1447,
)  # fmt: skip
SUIM_STILLS = 109
HRF_LEFT_OUT = ("11_h", "12_h", "13_h")
"""The measured copy lacks the labels of these photos."""
NUCLEI_SHAPE, NUCLEI_RENDERS = (520, 696), 60
IDDA_ROWS = 888
"""The rows above the hood, which is labeled as a car."""
CITYSCAPES_FRAMES = (
    *(f"aachen_{k:06d}_000019" for k in range(10)),
    *(f"frankfurt_000000_{k:06d}" for k in (294, 576, 1016, 1236, 1751, 2196, 2963, 3025, 3357, 3920, 14480)),
    "frankfurt_000001_004859", "lindau_000001_000019", "lindau_000037_000019", "munster_000026_000019",
    "munster_000172_000019",
)  # fmt: skip
CITY_FRAMES, CITY_SHAPE, VALIDATION_TOWNS = 150, (512, 1024), ("frankfurt", "lindau", "munster")
CAMVID = load_label_space("camvid11")
WALLS, OCTA, GATES = (("background", name) for name in ("crack", "large blood vessel", "racing gate"))
EYES = ("background", "sclera", "iris", "pupil")
MITO, POLYPS, PEOPLE = (("background", name) for name in ("mitochondrion", "polyp", "person"))
BRAIN = ("background", "cerebrospinal fluid", "gray matter", "white matter")
ROOMS = ("wall", "floor", "ceiling", "cabinet", "chair", "sofa", "table", "door", "window", "picture", "lamp")
REPLICA = "timmy168/View-Projection-and-3D-Reconstruction"
ENDOSCOPY = "ViniciusSimm/Colo-Retal-Induscon2023"


@dataclass(frozen=True)
class PublishedSet:
    """A set's repository on GitHub, the reader of a clone, and the names of the classes in the order of their ids.

    With `download`, the set is in no repository: it says what to put into the folder that `repository` names. Without a
    `jpeg_quality`, the images are PNGs. `also` names other repositories that are read, and a set that `reads_history`
    cannot be built from a shallow clone.
    """

    repository: str
    frames: Callable[[Path], Iterator[LabeledFrame]]
    classes: Sequence[str]
    jpeg_quality: int | None = 90
    download: str | None = None
    also: Sequence[str] = ()
    reads_history: bool = False


def _xiph(clone: Path) -> Iterator[LabeledFrame]:
    """Chen and Corso, 2010, with model-named classes. The frames are enlarged to the size of their labels."""
    root = clone / "External/libsvx.v3.0/svxbench"
    forms = {"bus": "cif", "container": "cif", "garden": "sif", "ice": "4cif", "soccer": "cif", "stefan": "sif"}
    usual = {1: 0, 2: 1, 3: 2, 7: 3, 10: 4, 11: 5, 22: 5, 12: 6, 14: 7, 15: 8, 19: 9, 23: 10}
    exceptions = {"ice": {19: 11, 15: 13}, "stefan": {2: 12}}  # the rink, its cones and the tennis court
    for clip, form in forms.items():
        classes = usual | exceptions.get(clip, {})
        for k in range(50):
            name = f"{clip}/{k + 1:05d}"
            ids = ids_from_grays(root / f"groundtruth/Chen_gt/{clip}/{clip}_{form}{k:06d}_GT_index.png", classes)
            image = read_pixels(root / f"dataset/Chen_png/{name}.png")
            yield LabeledFrame(name, resized(image, ids.shape), ids)


def _tabletop(clone: Path) -> Iterator[LabeledFrame]:
    """A student project of 2025, with model-named classes."""
    root = clone / "neural_network/images/default_objects"
    classes = {0: 0, 1: 1, 3: 2, 4: 3, 5: 4, 6: 5, 7: 6, 8: 7}
    for k in range(1, 78):
        name = f"frame_{k:03d}"
        ids = ids_from_grays(root / f"masks_machine/{name}.png", classes)
        yield LabeledFrame(f"desk/{name}", read_pixels(root / f"img/{name}.jpg"), ids).shrunk()


def _cctv(clone: Path) -> Iterator[LabeledFrame]:
    """SBI (Maddalena and Petrosino, 2015), masks by Wang et al., 2017. A clip's foreground has a model-named class."""
    starts = {"Board": 100, "CAVIAR1": 290, "HighwayI": 200, "HighwayII": 230, "HumanBody2": 350, "IBMtest2": 25}
    for clip, start in starts.items():
        root, classes = clone / "SBI2015_dataset" / clip, {0: 0, 255: 2 if clip.startswith("Highway") else 1}
        for k in range(start, start + 50):
            ids = ids_from_grays(root / f"groundtruth/gt{k:06d}.png", classes)
            yield LabeledFrame(f"{clip.lower()}/{k:04d}", read_pixels(root / f"input/in{k:06d}.png"), ids)


def _underwater(clone: Path) -> Iterator[LabeledFrame]:
    """SUIM's test set (Islam et al., 2020) without one still, which the measured copy lacks."""
    root = clone / "test_val"
    names = [file.stem for file in (root / "images").glob("?_?_[0-9]*_.jpg") if file.stem != "d_r_277_"]
    if len(names) != SUIM_STILLS:
        raise UserError(f"{root / 'images'} is not SUIM's test set: delete its repository and clone it again")
    names.sort(key=lambda name: (name[:3], int(name.split("_")[2])))
    for k, name in enumerate(names[::2] + names[1::2]):  # so that both halves have every kind of scene
        bits = read_pixels(root / f"masks/whole/{name}.bmp") > 127
        ids = bits @ np.array([4, 2, 1], np.uint8)
        yield LabeledFrame(f"{k:03d}", read_pixels(root / f"images/{name}.jpg"), ids).shrunk()


def _aerial(clone: Path) -> Iterator[LabeledFrame]:
    """Dubai from above (Humans in the Loop, 2020). No tile is in both halves."""
    colors = (0x3C1098, 0x8429F6, 0x6EC1E4, 0xFEDD3A, 0xE2A929)
    for k, tile in enumerate((1, 3, 4, 7, 2, 5, 6, 8)):
        root = clone / f"Semantic segmentation dataset/Tile {tile}"
        for part in range(1, 10):
            image = read_pixels(root / f"images/image_part_{part:03d}.jpg")
            ids = ids_from_colors(root / f"masks/image_part_{part:03d}.png", colors)
            yield LabeledFrame(f"{k}_tile{tile}_{part}", image, ids).shrunk()


def _crops(clone: Path) -> Iterator[LabeledFrame]:
    """CWFID (Haug and Ostermann, 2014)."""
    for k in range(1, 61):
        ids = ids_from_colors(clone / f"annotations/{k:03d}_annotation.png", (0x000000, 0x00FF00, 0xFF0000))
        yield LabeledFrame(f"{k:03d}", read_pixels(clone / f"images/{k:03d}_image.png"), ids).shrunk()


def _davis(clone: Path) -> Iterator[LabeledFrame]:
    """DAVIS (Perazzi et al., 2016). A clip's main object has a model-named class; none of these is a person."""
    for clip, class_id in {"camel": 2, "car-roundabout": 3, "cows": 2, "dog": 2, "drift-straight": 3}.items():
        for k in range(40):
            name = f"{clip}/{k:05d}"
            ids = ids_from_grays(clone / f"DAVIS/Annotations/480p/{name}.png", {0: 0, 255: class_id})
            yield LabeledFrame(name, read_pixels(clone / f"DAVIS/JPEGImages/480p/{name}.jpg"), ids)


def _indoor_real(clone: Path) -> Iterator[LabeledFrame]:
    """NYUv2 (Silberman et al., 2012) without its borders. Mats count as floor, desks as tables, blinds as windows."""
    classes = {0: 0, 1: 1, 19: 1, 21: 2, 2: 3, 4: 4, 5: 5, 6: 6, 13: 6, 7: 7, 8: 8, 12: 8, 10: 9, 34: 10}
    for k, still in enumerate(NYU_STILLS):
        image = read_pixels(clone / f"data/nyu_images/{still}.jpg")
        ids = ids_from_grays(clone / f"data/nyu_labels40/{still}.png", classes)
        yield LabeledFrame(f"{k:03d}_{still}", image[8:-8, 8:-8], ids[8:-8, 8:-8])


def _cables_sim(clone: Path) -> Iterator[LabeledFrame]:
    """The published sample of the renders of Malvido Fresnillo et al., 2024, without the one that has no mask."""
    for image in files_in(clone, "synthetic_images/*/images/*.png"):
        if (mask := image.parents[1] / "masks" / image.name).is_file():
            yield thresholded(f"{image.parents[1].name}_{image.stem}", image, mask)


def _cables_real(clone: Path) -> Iterator[LabeledFrame]:
    """The photos on which that paper scores its networks."""
    for image in files_in(clone, "real_images/images/*"):
        yield thresholded(image.stem, image, clone / "real_images/masks" / image.name)


def _vessels(clone: Path) -> Iterator[LabeledFrame]:
    """HRF (Budai et al., 2013), at its full size."""
    for image in files_in(clone, "train-images/*"):
        if image.stem not in HRF_LEFT_OUT:
            yield thresholded(image.stem, image, clone / f"vessel_mask_images/{image.stem}.tif")


def _cracks(clone: Path) -> Iterator[LabeledFrame]:
    """The labeled photos of CrackForest (Shi et al., 2016). Segments after the second have no stated class."""
    for file in files_in(clone, "groundTruth/*.mat"):
        segments = loadmat(file, simplify_cells=True)["groundTruth"]["Segmentation"]
        ids = np.where(segments > 2, IGNORE, segments - 1).astype(np.uint8)
        yield LabeledFrame(file.stem, read_pixels(clone / f"image/{file.stem}.jpg"), ids)


def _membranes(clone: Path) -> Iterator[LabeledFrame]:
    """The labeled sections of the ISBI 2012 challenge (Arganda-Carreras et al., 2015), in the order of their depth."""
    root = clone / "data/membrane/train"
    for k in range(30):
        yield thresholded(f"{k:02d}", root / f"image/{k}.png", root / f"label/{k}.png")


def _nuclei_real(clone: Path) -> Iterator[LabeledFrame]:
    """BBBC039 (Caicedo et al., 2019). The lower half of the camera's 12 bits has nearly all pixels."""
    for image in files_in(clone, "cell nuclei/images/*.tif"):
        gray = (read_pixels(image, "I") // 8).clip(max=255).astype(np.uint8)
        ids = read_pixels(clone / f"cell nuclei/masks/{image.stem}.png").any(2).astype(np.uint8)
        yield LabeledFrame(image.stem, np.dstack([gray] * 3), ids)


def _nuclei_sim(_: Path) -> Iterator[LabeledFrame]:
    """A crude simulator for those pictures: blurred, noisy ellipses of one brightness each."""
    random = np.random.default_rng(0)
    for k in range(NUCLEI_RENDERS):
        gray, ids = np.full(NUCLEI_SHAPE, random.uniform(5, 30)), np.zeros(NUCLEI_SHAPE, np.uint8)
        for _ellipse in range(random.integers(20, 140)):
            box = random.uniform(0, NUCLEI_SHAPE[::-1]), random.uniform(14, (30, 44)), random.uniform(0, 180)
            cv2.ellipse(gray, box, random.uniform(50, 200), -1)
            cv2.ellipse(ids, box, 1, -1)
        gray = cv2.GaussianBlur(gray, (0, 0), 1.5) + random.normal(0, 4, NUCLEI_SHAPE)
        yield LabeledFrame(f"{k:03d}", np.dstack([gray.clip(0, 255).astype(np.uint8)] * 3), ids)


def _idda(clone: Path) -> Iterator[LabeledFrame]:
    """IDDA (Alberti et al., 2020) in CamVid's classes, at its full width."""
    ids = ((20,), (1, 11), (5,), (6, 7), (8,), (9, 19), (12, 13), (2,), (10,), (4,), (16, 17, 18))
    classes = {value: k for k, values in enumerate(ids) for value in values}
    for image in files_in(clone, "data/idda/images/*.jpg"):
        labels = ids_from_grays(clone / f"data/idda/labels/{image.stem}.png", classes)
        yield LabeledFrame(image.stem, read_pixels(image)[:IDDA_ROWS], labels[:IDDA_ROWS])


def _cityscapes(root: Path) -> Iterator[LabeledFrame]:
    """Some frames of Cityscapes (Cordts et al., 2016) in CamVid's classes, at their full size."""
    classes = dict(enumerate(CAMVID.table("cityscapes_ids")[:34].tolist()))
    for name in CITYSCAPES_FRAMES:
        city = name.split("_")[0]
        place = f"{'train' if city == 'aachen' else 'val'}/{city}/{name}"
        ids = ids_from_grays(root / f"gtFine/{place}_gtFine_labelIds.png", classes)
        yield LabeledFrame(name, read_pixels(root / f"leftImg8bit/{place}_leftImg8bit.png"), ids)


def _city(clone: Path) -> Iterator[LabeledFrame]:
    """Stills of Cityscapes' training towns and then of its validation towns, in CamVid's classes, at half size."""
    classes = dict(enumerate(CAMVID.table("cityscapes_ids")[:34].tolist()))
    every = files_in(clone, "data/Cityscapes/images/*_leftImg8bit.png")
    for split in ("train", "val"):
        files = [file for file in every if file.name.startswith(VALIDATION_TOWNS) == (split == "val")]
        for k in np.unique(np.linspace(0, len(files) - 1, CITY_FRAMES).round().astype(int)):
            name = files[k].stem.removesuffix("_leftImg8bit")
            ids = ids_from_grays(clone / f"data/Cityscapes/labels/{name}_gtFine_labelIds.png", classes)
            image = averaged(read_pixels(files[k]), CITY_SHAPE)
            yield LabeledFrame(f"{split}_{name}", image, resized(ids, CITY_SHAPE, Image.Resampling.NEAREST))


SETS = {
    "xiph": PublishedSet("wasidennis/ObjectFlow", _xiph, (
        "building", "grass", "tree", "sky", "water", "person", "vehicle", "flower", "sign", "road", "boat", "ice",
        "tennis court", "traffic cone",
    )),
    "tabletop": PublishedSet("spbstu-study/video-object-segmentation", _tabletop, (
        "background", "spiky ball", "round speaker", "keychain figurine", "card box", "toy pigeon", "Rubik's cube",
        "remote control",
    )),
    "cctv": PublishedSet("lim-anggun/FgSegNet", _cctv, ("background", "person", "car")),
    "underwater": PublishedSet("eggtartytq/suim_segnet_pytorch", _underwater, (
        "waterbody", "human divers", "aquatic plants and sea-grass", "wrecks and ruins", "robots",
        "reefs and invertebrates", "fish and vertebrates", "sea-floor and rocks",
    )),
    "aerial": PublishedSet("Kaarti22/satellite-imagery", _aerial, ("building", "land", "road", "vegetation", "water")),
    "crops": PublishedSet("cwfid/dataset", _crops, ("soil", "crop", "weed")),
    "davis": PublishedSet("MathLee/EOR-VOS", _davis, ("background", "person", "animal", "car"), jpeg_quality=85),
    "indoor_real": PublishedSet("markshih91/refinenet_pytorch", _indoor_real, ROOMS),
    "indoor_sim": PublishedSet(REPLICA, rooms.indoor_sim, ROOMS),
    "desk_sim": PublishedSet("yufu-wang/6D_Pose", desk.desk_sim, desk.CLASSES),
    "desk_real": PublishedSet("yufu-wang/6D_Pose", desk.desk_real, desk.CLASSES),
    "cables_sim": PublishedSet("pablomalvido/cables_segmentation", _cables_sim, ("background", "cable"), 98),
    "cables_real": PublishedSet("pablomalvido/cables_segmentation", _cables_real, ("background", "cable"), 98),
    "vessels": PublishedSet("zcienka/blood-vessels-segmentation", _vessels, ("background", "blood vessel"), 98),
    "cracks": PublishedSet("cuilimeng/CrackForest-dataset", _cracks, ("background", "crack"), 98),
    "membranes": PublishedSet("zhixuhao/unet", _membranes, ("membrane", "cell interior"), 98),
    "nuclei_sim": PublishedSet("DeepTrackAI/cell_counting_dataset", _nuclei_sim, ("background", "cell nucleus"), 98),
    "nuclei_real": PublishedSet("DeepTrackAI/cell_counting_dataset", _nuclei_real, ("background", "cell nucleus"), 98),
    "walls_sim": PublishedSet("supervisely-ecosystem/cracks-synthetic-dataset", pairs.walls_sim, WALLS, None),
    "walls_real": PublishedSet("supervisely-ecosystem/cracks-synthetic-dataset", pairs.walls_real, WALLS, None),
    "octa_sim": PublishedSet("aiforvision/OCTA-autosegmentation", pairs.octa_sim, OCTA, None, reads_history=True),
    "octa_real": PublishedSet("nhjydywd/OCTA-FRNet", pairs.octa_real, OCTA, None),
    "eyes_sim": PublishedSet("melihoz/EYEDATASET", pairs.eyes_sim, EYES, None),
    "eyes_real": PublishedSet("melihoz/EYEDATASET", pairs.eyes_real, EYES, None),
    "gates_sim": PublishedSet("Shakthi-Bala/blender_dataset_generator", gates_sim, GATES, None, also=[BACKDROPS]),
    "gates_real": PublishedSet(
        "Sunyouh/ae4317_individual_assignment", pairs.gates_real, GATES, None, reads_history=True
    ),
    "mito_sim": PublishedSet("unidesigner/groundtruth-drosophila-vnc", more_pairs.mito_sim, MITO, None),
    "mito_real": PublishedSet("mental689/connectomics", more_pairs.mito_real, MITO, None),
    "polyps_sim": PublishedSet(ENDOSCOPY, more_pairs.polyps_sim, POLYPS, None, reads_history=True),
    "polyps_real": PublishedSet(ENDOSCOPY, more_pairs.polyps_real, POLYPS, None, reads_history=True),
    "brain_sim": PublishedSet("shakex/Recurrent-Decoding-Cell", more_pairs.brain_sim, BRAIN, None),
    "brain_real": PublishedSet("shakex/Recurrent-Decoding-Cell", more_pairs.brain_real, BRAIN, None),
    "people_sim": PublishedSet("AnirudhNandan/FollowMe", more_pairs.people_sim, PEOPLE, None),
    "people_real": PublishedSet(
        "styczen/Advanced-vision-algorithms", more_pairs.people_real, PEOPLE, None, reads_history=True
    ),
    "dirt_sim": PublishedSet("appinho/lyft", video_pairs.dirt_sim, video_pairs.DIRT, None),
    "dirt_real": PublishedSet(
        "Brazilian-Institute-of-Robotics/offroad-dataset", video_pairs.dirt_real, video_pairs.DIRT, None
    ),
    "corridor_sim": PublishedSet(REPLICA, video_pairs.corridor_sim, video_pairs.CORRIDOR),
    "corridor_real": PublishedSet(
        "buinghia3101/DHCN_dataset.v1i.png-mask-semantic", video_pairs.corridor_real, video_pairs.CORRIDOR, None
    ),
    "city": PublishedSet("cs415-final-project/image_segmentation", _city, CAMVID.classes, None),
    "idda": PublishedSet("lambdavi/SatDrive-SegFL", _idda, CAMVID.classes, 95),
    "cityscapes": PublishedSet(
        "cityscapes", _cityscapes, CAMVID.classes, 98, "leftImg8bit/ and gtFine/ from cityscapes-dataset.com"
    ),
}  # fmt: skip
