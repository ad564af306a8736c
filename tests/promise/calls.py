"""Calls as the API reference of release 0.1.0 showed them, of all that has another name or form today.

Each returns plain values. In a checkout of that release, `PYTHONPATH=. python …/calls.py` writes them to calls.json,
with which test_calls.py compares.
"""

import json
import os
import sys
import threading
from dataclasses import asdict, replace
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import torch

import crossfade as cf

EXPECTED = Path(__file__).with_name("calls.json")
SIZE = (48, 64)
PARAMS = """
seeds: [0]
pairs: {town: {source: plain, target: camera, label_space: camvid11, size: [48, 64]}}
data_sets:
  plain: {kind: street, look: plain, size: [48, 64], splits: {train: {videos: 1, frames: 3}}}
  camera: {kind: street, look: plain, size: [48, 64], seed: 2,
           splits: {train: {videos: 1, frames: 3}, val: {videos: 1, frames: 3}}}
optical_flow: {plain: {estimator: exact}, camera: {estimator: dis, preset: fast}}
networks: {tiny: {kind: deeplab, encoder: test_efficientnet, pretrained: false, channels: 8, skip_channels: 4}}
pretraining: {method: {name: supervised}, training: {steps: 1, batch: 1}}
adaptation: {steps: 1, batch: 2}
recipes:
  taught: {network: tiny, temporal: fusion, method: {name: self_training, teacher: {kind: model, folder: street-lite0}}}
"""


def plain(value):
    """A result as JSON holds it; of an array, its shape and two sums, the second of which depends on the order."""
    if isinstance(value, torch.Tensor | np.ndarray):
        flat = np.asarray(value.detach() if isinstance(value, torch.Tensor) else value, float).ravel()
        return [list(value.shape), float(flat.sum()), float(flat @ np.linspace(0, 1, len(flat)))]
    if isinstance(value, dict):
        return {str(key): plain(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [plain(each) for each in value]
    return value.item() if isinstance(value, np.generic) else value


def made(call, folder):
    torch.manual_seed(0)
    return plain(call(folder))


@cache
def _project(folder):
    from crossfade.config.schema import check_params
    from crossfade.pipeline.prepare import prepare_pair

    workspace, params = cf.Workspace(folder), check_params(PARAMS)
    prepare_pair(workspace, params, "town")
    return workspace, params, cf.DomainPair.open(workspace, "town", params)


def _network(classes=11, temporal="fusion", **options):
    """A network whose weights depend on their names and shapes alone, not on the order in which they are made."""
    from crossfade.models.factory import VideoNetworkConfig, build_video_network

    frame = {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False, "channels": 8, "skip_channels": 4}
    network = build_video_network(VideoNetworkConfig(frame=frame, temporal={"kind": temporal, **options}), classes)
    return _filled(network).eval()


@torch.no_grad()
def _filled(module):
    torch.manual_seed(1)
    for _, weight in sorted(module.named_parameters()):
        weight.copy_(torch.randn(weight.shape) * (2 / weight[0].numel()) ** 0.5 if weight.dim() > 1 else 0.5)
    return module


def _clip(frames=2):
    from crossfade.data.clip import Clip
    from crossfade.optical_flow.field import OpticalFlow

    labels = torch.randint(11, (2, frames, 6, 8)).repeat_interleave(8, 2).repeat_interleave(8, 3)
    pairs = [(i, j) for i in range(frames) for j in range(i)]
    flows = {pair: OpticalFlow(torch.randn(2, 2, *SIZE), torch.rand(2, 1, *SIZE) < 0.9) for pair in pairs}
    return Clip(torch.rand(2, frames, 3, *SIZE), labels, flows, ("a", "b"))


def _video(folder):
    from crossfade.data.video.writer import VideoWriter

    with VideoWriter(folder / "drive.mp4", 10.0) as writer:
        for k in range(5):
            writer.add(np.full((*SIZE, 3), 40 * k, np.uint8))
    return folder / "drive.mp4"


def constants(folder):
    from crossfade.pipeline.adapt_footage import HIGHEST_RATE, RECIPES

    from crossfade.config.schema import RENAMED
    from crossfade.inference.predict import LONG
    from crossfade.methods.base import MOVED_OPTIONS
    from crossfade.tracking.send import MAKING, PAUSES

    return RENAMED, LONG, len(MOVED_OPTIONS), HIGHEST_RATE, RECIPES, MAKING, PAUSES


def videos(folder):
    import cv2
    from crossfade.data.video.clock import Clock
    from crossfade.data.video.decoder import Decoder
    from crossfade.data.video.interlacing import may_be_interlaced
    from crossfade.data.video.mp4 import read_track

    from crossfade.data.video.extract import extract_frames
    from crossfade.data.video.reader import name_for_opencv, open_frames

    path = _video(folder)
    with name_for_opencv(path) as name:
        count = cv2.VideoCapture(name).get(cv2.CAP_PROP_FRAME_COUNT)
        decoder = Decoder(cv2.VideoCapture(name), iter(()))
        first = decoder.grab() and decoder.frame().shape
    written = sorted(extract_frames(open_frames(path), {1, 3, 9}, folder / "frames.zip"))
    track, clock = read_track(path), Clock(10.0)
    return count, first, written, track.area, [clock.seconds(t) for t in (0.0, 0.1)], may_be_interlaced(b"")


def data(folder):
    from crossfade.data.clip import Clip
    from crossfade.data.label_space import class_ids
    from crossfade.data.sampler import batches
    from crossfade.datasets.footage.config import FootageConfig
    from crossfade.datasets.footage.survey import Survey, find_stretches

    clips = [Clip(torch.rand(1, 1, 3, 8, 8), None, {}, (str(k),)) for k in range(9)]
    orders = [
        batches(clips, 2, 5),
        batches(clips, 3, 1, 2, 1, 2, 0, 4),
        batches(clips, 2, seed=0, weights=np.arange(9)),
    ]
    table, classes = {"3": "Car", "4": None}, ["Road", "Car"]
    survey = Survey(np.arange(40), np.arange(40) / 8, np.full(40, 9.0))
    return (
        [next(order).names for order in orders],
        [class_ids(table, classes, "here"), class_ids(table, classes=classes, where="here")],
        len(find_stretches(0, survey, FootageConfig(videos=["drive.mp4"]))),
    )


def renderer(folder):
    from types import SimpleNamespace

    from crossfade.datasets.street.geometry import ball
    from crossfade.datasets.street.ground import strip
    from crossfade.datasets.street.sensor import smear
    from crossfade.datasets.street.surface import Surface

    random, tints = np.random.default_rng(0), []
    image, flow = random.random((8, 8, 3), np.float32), random.normal(0, 3, (2, 8, 8)).astype(np.float32)
    u, v = random.random((2, 20), np.float32)
    surface = SimpleNamespace(line=lambda d, width: np.abs(d) < width, footprint=0.1, contrast=1.0, tint=tints.append)
    Surface.joints(surface, u, v, (0.3, 0.2), 0.05, 0.3, 0.25)
    Surface.joints(surface, u, v, (0.3, 0.2), 0.05, 0.3, bond=0.0)
    ribbon = strip(SimpleNamespace(bend=lambda grid: grid), (0, 9), (0, 1), (0, 0), 1, (1, 1, 1), 2, seed=7)
    meshes = ball((0, 1, 2), (1, 2, 3), 1, (1, 1, 1), 2, rings=5, sides=7), ribbon
    return [list(vars(mesh).values()) for mesh in meshes], smear(image, flow, 0.8, taps=3), tints


def losses(folder):
    from crossfade.losses.alignment import mmd
    from crossfade.losses.distillation import self_distillation, sequence_distillation

    a, b = torch.rand(2, 4, 3)
    student, teacher = ([*maps] for maps in torch.rand(2, 2, 1, 3, 16, 16))
    return (
        mmd(a, b, 3, 1.5),
        self_distillation(student, teacher, (2.0, 0.5)),
        self_distillation(student, teacher, (2.0, 0.5), 4),
        self_distillation(student, teacher, weights=(1.0, 3.0), pool=1),
        sequence_distillation(student, teacher, lambda images: (images[0], images[1]), pool=4),
    )


def refinements(folder):
    from crossfade.metrics.pseudo_label_quality import Refinement, refinement

    counts = refinement(*torch.randint(3, (3, 40)))
    total = Refinement() + counts + counts
    return (
        counts.kept,
        counts.found,
        asdict(total),
        isinstance(counts, Refinement),
        counts == Refinement(**vars(counts)),
    )


def key_frames(folder):
    from crossfade.metrics.keyframe_distance import PropagationDistance

    from crossfade.evaluation.keyframes import accuracy_by_distance, accuracy_by_interval, key_frame_schedule

    network, domain = _network(temporal="davss", interval=3, width=0.1), _project(folder)[2].evaluation
    metric = accuracy_by_distance(network, domain, (1, 0))
    before = metric.compute()
    metric.update(torch.arange(11).repeat(99), torch.arange(11).repeat(99), 1)
    points = [(point.interval, point.miou) for point in accuracy_by_interval(network, domain, (1, 2))]
    interval = key_frame_schedule(network).interval
    return before, metric.compute(), metric.distances, isinstance(metric, PropagationDistance), points, interval


def evaluation(folder):
    from crossfade.evaluation.reference_flow import ReferenceFlow
    from crossfade.pipeline.optical_flow.published_names import names_both_frames
    from crossfade.pipeline.optical_flow.score import score_against_truth

    from crossfade.evaluation.evaluator import Options, evaluate
    from crossfade.optical_flow.config import OpticalFlowConfig

    workspace, _, pair = _project(folder)
    domain, network = pair.evaluation, _network()
    result = evaluate(network, domain, reference=network, options=Options("new", "old", 1, 2, 3.0))
    flow = ReferenceFlow(domain)
    backward, _ = [*flow.between_frames(domain.videos[0])][1]
    named = names_both_frames(OpticalFlowConfig.model_construct(names="{t}_{s}.flo"), "a/0001.png")
    return (
        (result.rate, len(result.clip), [list(strip.panels) for strip in result.strips], Options("a", "b").reference),
        (flow.source, backward.flow, named),
        score_against_truth(pair.source.manifest, workspace.optical_flow("plain")),
    )


def inference(folder):
    from types import SimpleNamespace

    from crossfade.inference.export import initial_state
    from crossfade.inference.predict import optical_flow_for
    from crossfade.inference.stream import predict_frame

    network = _network()
    return (
        predict_frame(network.stream(), torch.rand(1, 3, *SIZE), None, (24, 32), "cpu"),
        initial_state({"b": torch.ones(1, 2), "a": torch.ones(1, 3)}, SimpleNamespace(places=2)),
        (optical_flow_for(network, "none", "cpu"), callable(optical_flow_for(network, None, "cpu"))),
    )


def class_mixing(folder):
    from crossfade.methods.components.class_mix import class_mix, mixed_terms, unmixed
    from crossfade.methods.components.masked_consistency import MaskedConfig, masked_terms

    from crossfade.data.transforms.photometric import PhotometricConfig

    network, source, target, colors = _network(), _clip(), _clip(), PhotometricConfig()
    labels, weight = target.labels_now, torch.rand(2, *SIZE)
    mixed = class_mix(source, target, labels, weight, "half", 11, lambda labels: None)
    return (
        (mixed.labels, mixed.weight, unmixed(target, labels, weight).labels),
        mixed_terms(network, mixed, target.names, "mixed", colors, 0.1, 2.0)[0],
        masked_terms(network, target, labels, weight, MaskedConfig(), colors, 0.1),
    )


def parts_of_methods(folder):
    from crossfade.methods.components.feature_distance import FeatureDistanceConfig, feature_distance
    from crossfade.methods.components.pseudo_labeler import PseudoLabelMethod, PseudoLabelMethodConfig
    from crossfade.methods.components.rare_class_bank import class_ids
    from crossfade.methods.components.rare_class_sampling import RareClassConfig, source_weights
    from crossfade.training.placement import move_method

    from crossfade.data.dataset import ClipDataset

    pair, network, clip = _project(folder)[2], _network(), _clip()
    distance = feature_distance(FeatureDistanceConfig(to="start", things=pair.classes), network, pair.classes)
    method = cf.build_method("tps", network, pair.classes)
    term = distance.term(network.frame(clip.now), clip.now / 2, torch.zeros_like(clip.labels_now))
    move_method(method, torch.device("meta"))
    return (
        (term, feature_distance(None, network, pair.classes), class_ids(["b"], ["a", "b"], "key")),
        source_weights(ClipDataset(pair.source, labels=True), RareClassConfig(temperature=1.0)),
        (isinstance(method, PseudoLabelMethod), isinstance(method.config, PseudoLabelMethodConfig)),
        (next(method.teacher.network.parameters()).device.type, method.weighting.thresholds.device.type),
    )


def fused_domains(folder):
    from crossfade.data.transforms.mixing import Layer
    from crossfade.methods.components.feature_mixing import BlendConfig, blend_edits
    from crossfade.methods.components.fused_domains import FusedDomains

    from crossfade.methods.components.cross_domain_mixing import MixingConfig, Patches
    from crossfade.methods.components.pseudo_labels import PseudoLabels

    network, clips = _network(), [_clip() for _ in range(4)]
    source, still, target = (Layer(c.frames, c.labels, c.labels < 2, c.optical_flow) for c in clips[:3])
    patches, base = Patches(source, [still], target, torch.rand(2, 11) < 0.5), clips[3]
    mixing, pseudo = (
        MixingConfig(directions=("S->S", "T->S", "T->T")),
        PseudoLabels(base.labels, torch.ones(2, 2, *SIZE)),
    )
    fused = FusedDomains(network, mixing, BlendConfig(mask="current"), patches, pseudo)
    over_source, over_target = fused.mix(base, "S", None), fused.mix(base, "T", torch.rand(2, *SIZE))
    output, loss = fused.cross_entropy(over_source.frames, over_source)
    edit = blend_edits(BlendConfig(), {4: torch.rand(2, 3, 12, 16)}, torch.rand(2, 1, *SIZE))[4]
    layers = patches.onto("T", mixing.directions), patches.shared(mixing.directions), patches.shared(directions=())
    return (
        [[layer.mask for layer in each] for each in layers],
        (loss, fused.cross_entropy(over_target.frames, over_target, output)[1], edit(torch.rand(2, 3, 12, 16))),
    )


def alignment(folder):
    from crossfade.methods.components.category_alignment import AlignmentConfig, CategoryAlignment, View
    from crossfade.methods.components.forward import run
    from crossfade.methods.components.pseudo_labels import PseudoLabels
    from crossfade.methods.components.self_training_method import LabeledBatch

    network, shown, target = _network(), _clip(), _clip(3)
    method = cf.build_method("stcl", network, [str(k) for k in range(11)])
    batch = LabeledBatch(shown, target, PseudoLabels(target.labels, torch.ones(2, 3, *SIZE)), None, 0, 1, False)
    output = run(network, shown.frames, shown.optical_flow)
    views = View([method.pair(output, shown)], trusted=True), method.target_view(output, shown, batch)
    own = CategoryAlignment(AlignmentConfig(kind="prototype"), 11)
    return method.aligner.terms(network, *views), own.terms(network, *views), own.memory


def parts_with_a_state(folder):
    from crossfade.methods.components.adversarial import Discriminators
    from crossfade.methods.components.pseudo_labels import ConfidenceWeighting, WeightingConfig

    first, second = (Discriminators({"main": 3}, 4, 0.1, torch.device("cpu")) for _ in range(2))
    _filled(first.networks)
    maps, found = torch.rand(2, 1, 3, 64, 64), []
    for each in (first, second):
        each.losses("main", *maps)
        each.update()
        if each is first:
            second.load_state_dict(
                {"discriminators": each.networks.state_dict(), "optimizer": each.optimizer.state_dict()}
            )
        found.append(each.losses("main", *maps))
    first.load_state_dict(state=second.state_dict())
    weighting = ConfidenceWeighting(WeightingConfig(), 3, torch.device("cpu"))
    weighting.load_state_dict(state={"thresholds": torch.rand(3)})
    return found, first.losses("main", *maps), weighting.thresholds


def models(folder):
    from crossfade.models.config import EncoderArguments
    from crossfade.models.frame.encoders import Encoder
    from crossfade.pretrained.base import System

    config = EncoderArguments(encoder="test_efficientnet", pretrained=False)
    encoders = (
        Encoder("test_efficientnet", 16, False),
        Encoder(name="test_efficientnet", output_stride=32, pretrained=False, before_last=True),
        Encoder.of(config, 8, True),
    )
    system = System("title", (), "head", dict, str, {}, ("net.",), lambda state: {"prepared": 1})
    return [(each.channels, each.before_last) for each in encoders], system.prepare({}), system.prefixes


def recipes(folder):
    from types import SimpleNamespace

    from crossfade.config.checks import check_references
    from crossfade.pipeline.dry_run import build_recipe
    from crossfade.pipeline.starting_weights import model_of_recipe

    from crossfade.errors import UserError
    from crossfade.pipeline.doctor import examine, write_sheet
    from crossfade.pipeline.teachers import OtherTeacher, other_teacher, teacher_folder

    workspace, params, pair = _project(folder)
    recipe, refused = params.recipes["taught"], None
    try:
        check_references(params.model_copy(update={"recipes": {"taught": recipe.model_copy(update={"network": "x"})}}))
    except UserError as error:
        refused = str(error)
    teacher, report = other_teacher(pair, recipe, 0), examine(workspace, params, "town", 2, 1)
    return (
        (refused, type(build_recipe(params, "taught", pair.classes, {})).__name__),
        model_of_recipe(params, recipe, SimpleNamespace(config=params.networks["tiny"].model)).temporal.kind,
        (teacher_folder(pair, recipe, 0).name, isinstance(teacher, OtherTeacher), teacher.network.frame.num_classes),
        (len(report.rows), write_sheet(report, folder / "sheet.png"), (folder / "sheet.png").is_file()),
    )


def training(folder):
    from crossfade.pipeline.run import Run
    from crossfade.training.config import Runtime

    _, params, pair = _project(folder)
    model, out = params.networks["tiny"].model, folder / "trained"
    run = Run("adapt", pair, ("source",), "mine", "tiny", 0, model, {"note": 1}, None, "nothing")
    by_name = Run("adapt", pair, sides=("target",), name="mine", network="tiny", seed=0, model=model, parameters={})
    trainer = cf.Trainer(cf.TrainingConfig(steps=2, batch=2), Runtime(device="cpu", track=False))
    before = run.is_done(out)
    written = run.train(trainer, cf.build_method("supervised", _network(temporal="none"), pair.classes), pair, out)
    facts, card = (json.loads((out / name).read_text()) for name in ("run.json", "model.json"))
    done = before, run.is_done(out), by_name.is_done(folder=out)
    return done, written == out, run.sides, run.title, list(facts["data"]), card["trained_on"]


def verdict_and_page(folder):
    from crossfade.evaluation.evidence import ComparisonFrames
    from crossfade.evaluation.verdict import Verdict
    from crossfade.pipeline.adapt_footage import Adapted
    from crossfade.report.adaptation_page import Adaptation, adaptation_page

    from crossfade.report.tables import Column, Table

    pair, network = _project(folder)[2], _network()
    frames = ComparisonFrames.of(pair.source, pair.target, 2).to("cpu")
    verdicts, shares = {"mine": Verdict("better", 9.0, 1.0, ("a reason",))}, {"road": (0.123, 0.456)}
    result = Adapted(folder, folder / "index.html", _video(folder), "mine", True, verdicts, shares)
    page = adaptation_page(
        Adaptation("A title", "A result.", verdicts, result.video, [], {}, shares, ["All was read."])
    )
    return (
        (
            frames.source,
            frames.labels,
            frames.seen_by(network, 96).reference,
            frames.seen_by(network, height=64).reference,
        ),
        [text in page for text in ("A title", "A result.", "a reason", "+9.0 ± 1.0", "45.6", "All was read.")],
        ("9.0" in result.summary, replace(result, deployed=False).recipe),
        Table("title", "caption", [Column("a"), Column("b")], [], []).header,
    )


def tracking(folder):
    from unittest.mock import patch

    from crossfade.pipeline.versions import renderer_version
    from crossfade.tracking.provenance import code_hash
    from crossfade.tracking.send import Sender
    from crossfade.tracking.spool import Spool

    spool = Spool(folder / f"machine-{os.getppid()}-0-0.jsonl")
    spool.add("tags", values={"kind": "end"})
    closed, ended = [spool.is_closed()], threading.Event()
    spool.add("end", status="FINISHED")
    with patch("os._exit", lambda status: ended.set()), patch("os.getppid", side_effect=[os.getppid(), 1 << 30]):
        Sender("sqlite:///runs.db", spool).end_in_time(60.0)  # the process that records the run ends meanwhile
    rendered = renderer_version({"kind": "street"})
    return [*closed, spool.is_closed()], ended.is_set(), len(code_hash()), "raster.py " in rendered


CALLS = (
    *(constants, videos, data, renderer, losses, refinements, key_frames, evaluation, inference, class_mixing),
    *(parts_of_methods, fused_domains, alignment, parts_with_a_state, models, recipes, training, verdict_and_page),
    tracking,
)

if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        lines = [f"{json.dumps(call.__name__)}: {json.dumps(made(call, Path(temporary)))}" for call in CALLS]
    EXPECTED.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    sys.stdout.write(f"{EXPECTED}: results of {Path(cf.__file__).parent}\n")
