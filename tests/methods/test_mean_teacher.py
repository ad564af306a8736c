"""The method `mean_teacher`, with its phases and its optimizer."""

from dataclasses import replace

import pytest
import torch
from helpers.toy_frames import with_uncropped
from helpers.toy_video import CLASSES, video_on_disk

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.methods import build_method
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frozen.precision import ReducedEncoder
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.config.presets import preset
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, dataset_for
from crossfade.training.optim import build_optimizer
from crossfade.training.trainer import Trainer

TEACHER = {"kind": "pseudo_labels", "name": "any"}
TRAINING = TrainingConfig(**preset("recipes", "tuned_mean_teacher")["training"] | {"steps": 4, "crop": [32, 32]})


def built(**options):
    torch.manual_seed(0)
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16, "trained_blocks": 6}
    return build_method("mean_teacher", build_video_network(VideoNetworkConfig(frame=frame), 4), CLASSES, **options)


def clip(label=0, columns=()):
    labels = torch.full((1, 1, 32, 32), label)
    labels[..., columns] = 1
    return with_uncropped(Clip(torch.rand(1, 1, 3, 32, 32), labels, {}, ("a",)))


def learned(method, monkeypatch, stored, sureness, step=5):
    """The classes in the target's crop, if the average has that probability for class 1, and the rest for 0."""
    logits = torch.tensor([1 - sureness, sureness, 1e-9, 1e-9]).log().view(1, 4, 1, 1)
    monkeypatch.setattr(method.average.frame, "forward", lambda _: FrameOutput(logits, {}, logits))
    monkeypatch.setattr(method, "_terms", lambda name, output, labels, weights: {"ids": labels})
    return method.step(step, 10, clip(2), clip(stored)).terms["ids"][1].unique().tolist()


@pytest.mark.parametrize(
    ("anchor", "stored", "sureness", "expected"),
    [
        (0.0, 0, 0.6, 1),
        (0.3, 0, 0.6, 0),
        (0.3, 0, 0.9, 1),
        (0.5, 0, 0.99, 0),
        (0.4, IGNORE, 0.6, IGNORE),
        (0.4, IGNORE, 0.9, 1),
    ],
)
def test_a_label_is_renewed_where_the_average_outweighs_the_anchor(monkeypatch, anchor, stored, sureness, expected):
    assert learned(built(teacher=TEACHER, anchor=anchor, paste=0.0), monkeypatch, stored, sureness) == [expected]


def test_the_stored_labels_are_learned_before_any_is_renewed(monkeypatch):
    assert learned(built(teacher=TEACHER, anchor=0.0, paste=0.0), monkeypatch, 0, 0.99, step=3) == [0]


def test_the_weight_of_a_rare_class_does_not_let_it_grow(monkeypatch):
    (method := built(teacher=TEACHER, anchor=0.0, paste=0.0)).set_class_pixels([990, 10, 10, 10])
    assert learned(method, monkeypatch, 1, 0.6) == [0]


def test_pasted_pixels_have_the_labels_of_the_source(monkeypatch):
    assert learned(built(teacher=TEACHER, paste=1.0), monkeypatch, 0, 0.6) == [2]


@pytest.mark.parametrize(("anchor", "frames"), [(0.2, 8), (0.5, 1)])
def test_only_a_weak_anchor_reaches_frames_without_stored_labels(tmp_path, anchor, frames):
    domain = video_on_disk(tmp_path)
    domain = replace(domain, manifest=domain.manifest.with_labels_of([domain.labeled_frames[0].label]), taught=True)
    clips = dataset_for(domain, built(teacher=TEACHER, anchor=anchor).target_needs)
    assert len({clips[k].names for k in range(len(clips))}) == frames


def test_the_last_steps_fit_the_head_to_whole_frames_behind_the_averaged_encoder():
    method = built(teacher=TEACHER, whole_frames=0.4)
    coarse = method.network.frame.coarse
    (weights := coarse.encoder.blocks[0].attn.qkv.weight).data.add_(1)
    assert "patches" not in method.step(5, 10, clip(), clip(1)).terms
    terms = method.step(6, 10, clip(), clip(1)).terms
    assert module_hash(coarse.encoder) == module_hash(method.deployed().frame.coarse.encoder)
    terms.pop("patches").backward()
    assert coarse.classifier.bias.grad.argmin() == 1
    sum(terms.values()).backward()
    assert weights.grad is None
    unlabeled = method.step(7, 10, clip(), clip(IGNORE)).terms
    assert {name for name, term in unlabeled.items() if term} == {"crops", "crops_aux", "crops_dice"}


@pytest.mark.parametrize(("room", "passes"), [(2**20, 1), (0, 3)])
def test_a_whole_frame_is_encoded_once_if_there_is_room_and_no_file_is_written(tmp_path, monkeypatch, room, passes):
    monkeypatch.setenv("CROSSFADE_FEATURES", str(tmp_path))
    monkeypatch.setattr("crossfade.data.store.HOST_BYTES", room)
    method, target, encode, calls = built(teacher=TEACHER, whole_frames=0.4), clip(1), ReducedEncoder.__call__, []
    monkeypatch.setattr(ReducedEncoder, "__call__", lambda *given: calls.append(1) or encode(*given))
    for step in (6, 7, 8):
        method.step(step, 10, clip(), target)
    assert (len(calls), [*tmp_path.iterdir()]) == (passes, [])


def dice_of(monkeypatch, margins, columns):
    """The Dice term for a line in some columns, if class 1 leads class 0 by a margin in each pair of columns."""
    method, frames = built(geometric={"flip": 0.0, "scale": [1.0, 1.0]}), clip(columns=columns)
    logits = torch.tensor([0.0, 0.0, -99.0, -99.0]).view(1, 4, 1, 1).repeat(1, 1, 16, 16)
    logits[:, 1] = torch.tensor([margins.get(k, -1.0) for k in range(16)])
    monkeypatch.setattr(method.network.frame, "forward", lambda _: FrameOutput(logits, {}, logits))
    return method.step(0, 10, frames, None).terms["crops_dice"].item()


def test_the_dice_term_prefers_no_side_of_a_cell(monkeypatch):
    left, right = (dice_of(monkeypatch, {5: 1.0}, [column]) for column in (10, 11))
    assert left == pytest.approx(right)


def test_the_dice_term_tells_a_faint_line_that_is_found_from_one_that_is_lost(monkeypatch):
    found, lost = (dice_of(monkeypatch, dict.fromkeys([4, 5], margin), [8, 9, 10, 11]) for margin in (0.5, -0.5))
    assert lost - found > 0.25


def test_whole_frames_are_refused_before_any_step_if_there_are_none():
    with pytest.raises(UserError, match="needs a `teacher`"):
        built(whole_frames=0.4)
    with pytest.raises(UserError, match="keep_aspect"):
        built(teacher=TEACHER, whole_frames=0.4).config.check_training(2, keep_aspect=False)


def test_the_control_never_sees_the_target():
    options = preset("recipes", "tuned_source")["method"]
    assert built(**options).target_needs is None


@pytest.mark.parametrize(
    ("new_head", "step", "learns"), [(True, 9, False), (False, 0, True), (0.5, 4, False), (0.5, 5, True)]
)
def test_a_new_head_learns_alone(new_head, step, learns):
    method = built(new_head=new_head)
    method.step(0, 10, clip(), None)
    sum(method.step(step, 10, clip(), None).terms.values()).backward()
    method.finish(None, None)
    weights = method.network.frame.coarse.encoder.blocks[0].attn.qkv.weight
    assert (weights.requires_grad, weights.grad is not None) == (True, learns)


def test_earlier_blocks_learn_more_slowly_and_no_weight_is_left_out():
    groups = build_optimizer(network := built().network, TRAINING.optimizer).param_groups
    rates = {weights: group["multiplier"] for group in groups for weights in group["params"]}
    first, *_, last = (rates[block.attn.qkv.weight] for block in network.frame.coarse.encoder.blocks)
    assert (first, last) == pytest.approx((0.02 * 0.9**5, 0.02))
    assert rates.keys() == {each for each in network.parameters() if each.requires_grad}


@pytest.mark.slow
@pytest.mark.parametrize("share", [0.0, 0.5, 0.75])
def test_a_training_that_diverges_stops_and_its_last_checkpoint_resumes_exactly(tmp_path, share):
    domain, trainer = video_on_disk(tmp_path), Trainer(TRAINING, Runtime(device="cpu", checkpoint_every=2))
    domains = Domains(domain, replace(domain, taught=True), (9, 9, 1, 0))
    whole, diverging, resumed = (built(teacher=TEACHER, anchor=0.1, recolor=0.5, whole_frames=share) for _ in range(3))
    trainer.fit(whole, domains)
    step = diverging.step

    def broken(k, *given, draw):
        output = step(k, *given)
        output.terms["crops"] *= 1 if k < 3 else torch.nan
        return output

    diverging.step = broken
    with pytest.raises(UserError, match="not finite at step 4"):
        trainer.fit(diverging, domains, 0, tmp_path / "checkpoints")
    assert trainer.fit(resumed, domains, 0, tmp_path / "checkpoints") == 2
    assert diverging.to("cpu").network.frame.coarse.encoder.blocks[0].attn.qkv.weight.requires_grad
    assert module_hash(resumed.deployed()) == module_hash(whole.deployed()) != module_hash(whole.network)
