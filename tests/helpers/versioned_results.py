"""A small result of everything that has a number in `crossfade.core.versions`: `make golden` writes them to a file.

It refuses to replace a result whose number is still the same, so that no change reaches users as a result that is
called up to date.
"""

import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest.mock import patch

import cv2
import numpy as np
import torch
from helpers.tiny_sam import ColorFinder, box, regions_of
from helpers.tiny_siglip import tiny_siglip
from helpers.toy_video import COLORS, reader, scene, video_on_disk, write_optical_flow

from crossfade.core import versions
from crossfade.core.files import read_json
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.datasets.renderer.render import render_video
from crossfade.media.optical_flow.archive import OpticalFlowArchive
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.methods import build_method
from crossfade.models.checkpoint_io import load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.base import upsample
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.features import FeatureCache
from crossfade.pipeline.config.schema import Pair
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace
from crossfade.teachers.answers.correction import Corrected, Corrector, erased_classes
from crossfade.teachers.answers.marks import mask_to_text
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.names import propagation, reading, weighing
from crossfade.teachers.names.propagation import propagated
from crossfade.teachers.names.siglip import PhraseScorer
from crossfade.teachers.names.weighing import Check, NameWeights
from crossfade.teachers.regions.clutter import MIN_SIMILARITY, NEIGHBORS, USUAL_QUANTILE, without_clutter
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.outlines import STEEPNESS, Outlines
from crossfade.teachers.regions.sam import distinct
from crossfade.teachers.regions.similarity import frame_embeddings
from crossfade.teachers.rules import Rules
from crossfade.teachers.teach import Labeler, fit_teacher, load_fitted
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.count import MIN_WEIGHT, SHARPNESS, Vote
from crossfade.teachers.vote.predictions import Prediction
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains
from crossfade.training.tracking.base import NoTracker
from crossfade.training.trainer import Trainer

FILE = Path(__file__).parents[1] / "golden/versions.npz"
SHARE = 0.002
"""The largest share of the values that may differ: other processors round otherwise."""


def renderer(_folder: Path) -> np.ndarray:
    """Colors and classes of a frame of each look."""
    frames = [next(iter(render_video((3, 0), look, 1, (24, 32), spans=()))) for look in ("plain", "camera", "varied")]
    return np.concatenate([np.dstack([frame.image, frame.labels]).ravel() for frame in frames])


def optical_flow(folder: Path) -> np.ndarray:
    """The optical flow between two frames of a texture that moves, by every estimator without weights."""
    noise = np.random.default_rng(1).random((32, 60, 3)).astype(np.float32)
    texture = cv2.normalize(cv2.GaussianBlur(noise, (0, 0), 2), None, 0, 255, cv2.NORM_MINMAX).astype(np.uint8)
    for k in range(2):
        cv2.imwrite(str(folder / f"{k}.png"), texture[:, 2 * k : 2 * k + 48])
    video = Video("a", "train", (32, 48), tuple(Frame(f"{k}.png", None, k / 10) for k in range(2)))
    found = []
    for estimator in ("dis", "farneback"):
        config = OpticalFlowConfig(estimator=estimator, spans=(1,))
        estimate_data_set(Manifest("moving", "none", folder, (video,)), config, folder / estimator)
        with OpticalFlowArchive(folder / estimator / "train/a.optical_flow") as archive:
            flow, valid = archive.read(1, 0)
        found += [flow.ravel(), valid.ravel()]
    return np.concatenate(found)


def index(folder: Path) -> np.ndarray:
    """What the index of a pair counts."""
    workspace, pair = Workspace(folder), _pair()
    for name in pair.data_sets:
        _manifest(folder / "raw" / name, name, is_flipped=name == pair.target).save(workspace.data(name))
        write_optical_flow(workspace.optical_flow(name), 8, (32, 48))
    index_pair(workspace, "toys", pair)
    source, target = (read_json(workspace.side("toys", side)) for side in (SOURCE, TARGET))
    return np.array([*source["class_pixels"].values(), *source["splits"].values(), *target["splits"].values()])


def training(folder: Path) -> np.ndarray:
    """The losses of three steps."""
    losses = []

    class Losses(NoTracker):
        def metrics(self, values: dict[str, float], step: int = 0) -> None:
            losses.append(values["loss/total"])

    torch.manual_seed(0)
    space = load_label_space("camvid11")
    frame = {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False, "channels": 16, "skip_channels": 8}
    network = build_video_network(VideoNetworkConfig(frame=frame), len(space.classes))
    domain = replace(video_on_disk(folder / "raw"), label_space=space)
    domain = replace(domain, manifest=replace(domain.manifest, labels="camvid11"))
    trainer = Trainer(TrainingConfig(steps=3, batch=2, crop=(32, 32)), Runtime(device="cpu", log_every=1), Losses())
    pixels = tuple(range(1, 1 + len(space.classes)))
    trainer.fit(build_method("supervised", network, space.classes), Domains(domain, domain, pixels), seed=0)
    assert len(losses) == 3
    return np.array(losses)


def teaching(folder: Path, **helpers: str) -> np.ndarray:
    """The probabilities and the refined pseudo-labels of a teacher."""
    source, target = video_on_disk(folder / "source"), video_on_disk(folder / "target", frames=12, labeled=False)
    space = replace(source.label_space, tables=source.label_space.tables | {"toy4": {k: k for k in range(4)}})
    source, target = (replace(domain, label_space=space) for domain in (source, target))
    context = TeacherContext(source.label_space, folder, folder / "cache", torch.device("cpu"))
    options = {"encoder": "test_vit", "pretrained": False, "precision": "fp32", "size": (96, 144), "frames": 3}
    options |= {
        "head": {"source_steps": 12, "target_steps": 4, "batch": 32},
        "refine": {"edges": 2, "start_weight": 0.25},
    }
    config, fitted, labels = FoundationOptions(**options, **helpers), folder / "teacher", folder / "labels"
    fit_teacher(config, source, target, None, context, fitted, seed=0)
    Labeler.load(config, fitted, reader(), context).label(target, labels)
    found = [load_fitted(fitted, context).predict(target, (target.videos[0], 11)).numpy().ravel()]
    found += [cv2.imread(str(file), cv2.IMREAD_UNCHANGED).ravel() for file in sorted(labels.glob("*.png"))]
    return np.concatenate(found)


def naming(folder: Path) -> np.ndarray:
    """The same for a teacher with random names, and by themselves the ways in which good names and regions count."""
    found, generator = [teaching(folder, names=str(tiny_siglip()))], torch.Generator().manual_seed(0)
    classes, known = torch.arange(600).view(20, 30) // 200, torch.tensor([True, True, True, False])
    names = (torch.randn(4, 20, 30, generator=generator) + torch.eye(4)[:, classes]).softmax(0)
    learned = (torch.randn(4, 20, 30, generator=generator) - 99 * ~known[:, None, None]).softmax(0)
    weights = NameWeights.of(
        [Check.of(names[None], classes[None])], known, torch.ones(4, dtype=torch.bool), None, Rules()
    )
    regions = regions_of(classes == 0, classes < 2)
    found += [each.numpy().ravel() for each in (weights.combine(learned, names), regions.vote(names))]
    features = FeatureCache(frozen_vit(load_model(folder / "teacher").network), folder / "cache")
    scorer = PhraseScorer(str(tiny_siglip()), folder, ["red", "sky"], features)
    frames = [cv2.resize(COLORS[scene(k)], (192, 128)) for k in (0, 5)]
    torch.manual_seed(0)
    embeddings = [frame_embeddings(features.of(frame)) for frame in frames]
    scores = propagated(torch.stack([*map(scorer.scores, frames)]), embeddings, Rules(), torch.device("cpu"))
    return np.concatenate([*found, 0.1 * scores.numpy().ravel()])


def naming_in_regions(folder: Path) -> np.ndarray:
    """The same for a teacher with names and regions."""
    with (
        patch("crossfade.teachers.fitting.RegionFinder", ColorFinder),
        patch("crossfade.teachers.foundation.RegionFinder", ColorFinder),
    ):
        return teaching(folder, names=str(tiny_siglip()), regions="colors")


def _smooth(*shape: int, seed: int) -> torch.Tensor:
    """Random maps (..., 24, 24) that change slowly, so that their values lie on both sides of any threshold."""
    coarse = torch.randn(*shape, 4, 4, generator=torch.Generator().manual_seed(seed))
    return upsample(coarse.view(1, -1, 4, 4), (24, 24)).view(*shape, 24, 24)


def similarity(_folder: Path) -> np.ndarray:
    """How similar patches are to the regions around them, what a vote makes of that, and what a backdrop is."""
    thing, other = box(0, 0, 0.25, 0.25, 24), box(0.5, 0.5, 0.75, 0.75, 24)
    regions, found = regions_of(thing, ~thing), []
    for quality in torch.linspace(0, 1, 21):
        found.append(regions.without_things(Regions(regions_of(other).logits, quality[None])).areas.sum())
    found += [regions_of(box(0, 0, side, side, 100)).backdrops[0] for side in np.linspace(0.1, 0.5, 41)]
    regions = Regions(_smooth(5, seed=2) - 0.7, torch.ones(5))
    cosines = regions.similarity(frame_embeddings(_smooth(12, seed=0)[:, ::2, ::2]))
    voted = replace(regions, outliers=-cosines).vote(_smooth(3, seed=1).softmax(0))
    return np.concatenate([100 * np.array(found), cosines.ravel(), 10 * voted.ravel()])


def clutter(_folder: Path) -> np.ndarray:
    """The probabilities that remain, for objects that are more and more like the source's."""
    probabilities, names = ((3 * _smooth(4, 3, seed=seed)).softmax(1) for seed in (0, 1))
    alike = (_smooth(4, 3, seed=2).sigmoid() + shift for shift in torch.linspace(0, 0.5, 12))
    return np.concatenate(
        [without_clutter(probabilities, each, names**4, 0, [1, 2], Rules()).numpy().ravel() for each in alike]
    )


def outlines(folder: Path) -> np.ndarray:
    """Which masks are copies and which classes lack an outline, as regions fit worse and worse, and what follows."""
    domain, found = video_on_disk(folder), []
    place, own = (domain.videos[0], 0), torch.eye(4)[:, scene(0).astype(int)] + torch.linspace(0, 0.1, 48)
    for cut in range(100):
        masks = torch.arange(100) < torch.tensor([[100], [cut]])
        voted = torch.where(torch.arange(48) < cut / 2, own.roll(1, 0), own)
        found += [len(distinct(masks, torch.ones(2))), len(erased_classes([(own, voted)], range(4)))]
    for width in range(24):
        block = scene(0, (48, 48)) == 9
        block[15:33, 4 : 14 + width] = True
        regions = regions_of(block, *((np.arange(48) // 24 == k)[:, None] & ~block for k in (0, 1)))
        with patch.object(Outlines, "voters", return_value=regions):
            found += [len(Outlines(None, ColorFinder).tested_on(domain, [(place, scene(0))]).parts)]
    kept = Outlines(None, None, parts=frozenset({2})).keep_parts(own, own.roll(1, 0))
    return np.array([*found, kept[2].sum()])


def correction(folder: Path) -> np.ndarray:
    """How a region, a line and a wrong point correct a teacher, at once and in its head."""
    source, target = video_on_disk(folder / "source"), video_on_disk(folder / "target", frames=12, labeled=False)
    for k in range(8):
        cv2.imwrite(str(folder / f"source/video/{k}-label.png"), np.minimum(scene(k), 1))
    head, places = (
        {"source_steps": 12, "target_steps": 0, "batch": 32},
        [(target.videos[0], k) for k in range(0, 12, 2)],
    )
    config = FoundationOptions(encoder="test_vit", pretrained=False, precision="fp32", size=(96, 144), head=head)
    context = TeacherContext(source.label_space, folder, folder / "cache", torch.device("cpu"))
    block = mask_to_text(cv2.resize(scene(0), (256, 256), interpolation=cv2.INTER_NEAREST) == 2)
    points = [
        LabeledPoint(places[0], 0.2, 0.5, 2, region=block),
        LabeledPoint(places[1], 0.6, 0.1, 1, ((0.9, 0.1),)),
        LabeledPoint(places[2], 0.9, 0.9, 0),
    ]
    data, given = TeacherData(source, target, places), (context, folder / "teacher", 0, lambda values, step: None)
    FoundationTeacher.fit(config, data, *given)
    network = FoundationTeacher.load(config, context, folder / "teacher").network
    corrector = Corrector(Outlines(network, ColorFinder(None, None, None)), target, places)
    found = [corrector.solve(points).scores(corrector.frame(places[3])), Corrected(corrector, points).labels(places[3])]
    found.append(np.full(100, 10 * corrector.solve(points).trust))  # more than the `SHARE` that may differ
    FoundationTeacher.correct(config, replace(data, points=points), *given)
    found.append(FoundationTeacher.load(config, context, folder / "teacher").predict(target, places[3])[:, ::2, ::2])
    return np.concatenate([np.asarray(each).ravel() for each in found])


def voting(folder: Path) -> np.ndarray:
    """Who decides the labels, as a student's score passes the teacher's."""
    domain = video_on_disk(folder)
    own, taught = ((3 * _smooth(4, seed=seed)).softmax(0) for seed in (0, 1))
    student = SimpleNamespace(predict=lambda domain, place, hints=own: hints / hints.sum(0))
    names, pixels, place = ("teacher", "refined_teacher", "source_model"), (900, 300, 90, 30), (domain.videos[0], 0)
    candidates = {name: CANDIDATES[name]({"source_model": student}, pixels) for name in names}
    predicted = Prediction({name: each.predict(domain, place, taught) for name, each in candidates.items()})
    scores = ({name: 0.7 + lead * ("teacher" in name) for name in names} for lead in (-0.1, -0.02, 0.02, 0.1))
    return np.ravel([Vote(VoteConfig(), each, pixels, domain.size).labels(predicted, place) for each in scores])


def naming_rules(_folder: Path) -> np.ndarray:
    """The options and the constants of names and regions."""
    own = Rules()
    names = own.centering, own.propagation, propagation.NEIGHBORS, own.cut_out_weight, reading.CUT_OUTS
    words = propagation.SHARPNESS, own.thing_handicap, reading.SYNONYM_COSINE
    weights = own.name_weight, weighing.MAX_EXPONENT, weighing.FLOOR
    regions = own.region_similarity, own.min_outline_iou, own.patch_weight, own.learn_outlines, own.last_block
    return np.array(
        [*names, *words, *weights, *regions, MIN_SIMILARITY, NEIGHBORS, USUAL_QUANTILE, own.min_clutter, STEEPNESS]
    )


def voting_rules(_folder: Path) -> np.ndarray:
    """The options and the constants of the vote."""
    frames, *others = (each for _, each in VoteConfig() if np.isscalar(each))
    return np.array([frames, SHARPNESS, MIN_WEIGHT, *others])


MEASURES: dict[str, tuple[Callable[[Path], np.ndarray], float]] = {
    "RENDERER": (renderer, 1.0),
    "OPTICAL_FLOW": (optical_flow, 1 / 16),
    "INDEX": (index, 0.0),
    "TRAINING": (training, 1e-3),
    "TEACHING": (teaching, 0.01),
    "NAMING": (naming, 0.01),
    "NAMING in regions": (naming_in_regions, 0.01),
    "NAMING of similarity": (similarity, 0.01),
    "NAMING by its rules": (naming_rules, 0.0),
    "NAMING of clutter": (clutter, 0.01),
    "NAMING of outlines": (outlines, 0.01),
    "VOTING": (voting, 0.0),
    "VOTING by its options": (voting_rules, 0.0),
    "CORRECTION": (correction, 0.01),
}
"""Name of a number, and of a part that it covers → what gives a result, and by how much a value may differ."""


def key_of(name: str) -> str:
    """The key of a result in the file, such as "INDEX 1"."""
    return f"{name} {getattr(versions, name.split()[0])}"


def measure(name: str) -> np.ndarray:
    """The present result."""
    with TemporaryDirectory() as folder:
        return MEASURES[name][0](Path(folder)).astype(np.float32)


def is_same(name: str, before: np.ndarray, now: np.ndarray) -> bool:
    """Whether two results are the same but for rounding."""
    return before.shape == now.shape and bool((abs(before - now) > MEASURES[name][1]).mean() <= SHARE)


def stored() -> dict[str, np.ndarray]:
    """The results in the file, by `key_of`."""
    if not FILE.exists():
        return {}
    with np.load(FILE) as known:
        return dict(known)


def _manifest(root: Path, name: str, is_flipped: bool = False) -> Manifest:
    manifest = video_on_disk(root, optical_flow=False).manifest
    for file in root.glob("video/?.png") if is_flipped else ():
        cv2.imwrite(str(file), cv2.imread(str(file))[::-1])
    return replace(manifest, data_set=name, labels="camvid11")


def _pair() -> Pair:
    splits = {"source_split": "val", "adapt_on": ["val"], "evaluate_on": "val"}
    return Pair.model_validate({"source": "a", "target": "b", "label_space": "camvid11", "size": [32, 48], **splits})


def main() -> None:
    """Write the file."""
    known, results = stored(), {}
    for name in MEASURES:
        key, now = key_of(name), measure(name)
        if key in known and not is_same(name, known[key], now):
            sys.exit(
                f"results have changed: raise {name} in crossfade/core/versions.py first, so that users' are made again"
            )
        results[key] = known.get(key, now)
    np.savez_compressed(FILE, **results)


if __name__ == "__main__":
    main()
