"""What the planner writes for each kind of start."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import yaml
from helpers import toy_lines

import crossfade as cf
from crossfade.core.errors import UserError
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.source_folder import source_config
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.third_party import write_start
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.adaptation.plan import make_plan
from crossfade.pipeline.adaptation.project import write_settings
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.schema import check_params
from crossfade.teachers.foundation_options import FoundationOptions

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    toy_lines.write_source(Path("sim"), (48, 64), count=2)


def settings(model=None, student=None, classes=None, size=None, shape=(480, 640), source=False, **options):
    """Plan, and read the plan as the stages do."""
    start = Start.of(model, {"classes": classes, "size": size}, student, None, has_source=source)
    if source:
        options |= {"source": source_config([Path("sim")]), "source_labels": [np.zeros(shape, np.uint8)]}
    if start.model is not None:
        write_start(Path("source_model"), start.model)
    plan = make_plan(
        Given(start, FootageConfig(videos="drive.mp4"), start.given.size if start.given else shape, **options)
    )
    params = check_params(plan.text, plan.paths)
    method, training, data = params.recipes["adapted"].method, params.training_of("adapted"), params.data_sets
    return SimpleNamespace(
        params=params, method=method, training=training, steps=getattr(method, "steps", training.steps),
        teacher=params.teachers["dinov2"], footage=data["footage"], source=data.get("source"), size=plan.size,
        reasons=plan.reasons, distilled=params.continued.get("distilled"), network=params.network_of("adapted"),
    )  # fmt: skip


@pytest.mark.parametrize(
    ("options", "method", "start", "recipes"),
    [
        ({}, "stcl", "source_model", "adapted"),
        ({"student": "dinov2-small"}, "frozen_head", "street-dinov2", "adapted"),
        ({"classes": ["reef", "fish"], "memory": True}, "frozen_head", None, "adapted memory"),
        ({"classes": ["reef", "fish"], "student": "lite0"}, "stcl", None, "adapted"),
        (
            {"classes": ["reef", "fish"], "source": True, "distill": True},
            "mean_teacher",
            None,
            "control adapted distilled",
        ),
    ],
)
def test_each_start_gets_its_recipe_and_the_settings_show_defaults_too(options, method, start, recipes):
    plan = settings(**options)
    assert (plan.method.name, plan.network.start, plan.params.recipe_names) == (method, start, recipes.split())
    assert len(plan.params.networks) == 1  # so no stage labels for a network that does not learn
    write_settings(Path("settings.yaml"), plan.params)
    shown = yaml.safe_load(Path("settings.yaml").read_text())
    assert shown["recipes"]["adapted"]["training"]["accumulate"] == 1
    assert shown["teachers"]["dinov2"]["regions"] == ("sam2.1-tiny" if "classes" in options else None)


@pytest.mark.parametrize("source", [False, True])
@pytest.mark.parametrize("streets", [False, True])
def test_streets_and_their_models_join_only_if_they_are_named(source, streets):
    plan = settings(classes=["road", "car", "sky"], source=source, streets=streets)
    assert (plan.teacher.street_head, plan.network.start is not None) == (streets, streets)
    assert (plan.teacher.towns > 0, getattr(plan.source, "kind", "") == "street") == (
        streets and source,
        streets and not source,
    )


@pytest.mark.parametrize("teacher", ["dinov2-base", "street-lite0", FoundationOptions(frames=7)])
def test_any_teacher_gets_the_vote_that_suits_the_student_unless_it_brings_one(teacher):
    default, given, own = (
        settings(classes=["reef", "fish"], source=True, teacher=each).teacher.vote
        for each in (None, teacher, FoundationOptions(vote=None))
    )
    assert "source_model" in default.candidates
    assert (given, own) == (default, None)


def test_more_minutes_bring_more_steps_and_more_labeled_frames():
    found = [settings(minutes=minutes) for minutes in (1, 3, 12)]
    assert [(each.steps, each.teacher.frames) for each in found] == [(100, 40), (300, 40), (1200, 80)]


@pytest.mark.parametrize(("frames", "on_gpu"), [(100, 1200), (1200, 4000), (9000, 8000), (None, 8000)])
def test_a_gpu_distills_as_long_as_the_footage_warrants(frames, on_gpu):
    options = {
        "classes": ["reef", "fish"],
        "distill": True,
        "opened": [SimpleNamespace(count=frames, rate=1.0, are_photos=False)],
    }
    found = [settings(budget=budget, **options).distilled.training["steps"] for budget in ("laptop", "gpu")]
    assert found == [1200, on_gpu]


@pytest.mark.parametrize(("other", "is_varied"), [("background", True), ("no fish", True), ("reef", False)])
def test_without_a_source_a_distilled_model_gets_other_backgrounds(other, is_varied):
    method = settings(
        classes=[other, "fish"], distill=True, opened=[SimpleNamespace(count=9, rate=1.0, are_photos=False)]
    ).distilled.method
    assert (method.shapes > 0, method.start_share > 0) == (is_varied, is_varied)


@pytest.mark.parametrize(
    ("classes", "is_slower"),
    [(["background", "fish"], True), (["reef", "fish"], False), (["background", "person", "car"], False)],
)
def test_a_distilled_encoder_learns_objects_slowly_unless_it_starts_from_the_street_model(classes, is_slower):
    distilled = settings(
        classes=classes, distill=True, opened=[SimpleNamespace(count=9, rate=1.0, are_photos=False)]
    ).distilled
    assert (distilled.training["optimizer"]["encoder_multiplier"] < 1) == is_slower


def test_hours_bring_a_frozen_head_more_frames_but_not_more_passes_over_its_patches():
    hour, four = (settings(classes=["reef", "fish"], budget="gpu", minutes=minutes) for minutes in (60, 240))
    assert hour.steps == four.steps < 10_000
    assert four.teacher.frames > hour.teacher.frames
    assert settings(classes=["reef", "fish"], steps=20_000).steps == 20_000


def test_a_long_training_with_rendered_towns_keeps_less_of_the_source_model():
    found = settings(streets=True), settings(streets=True, steps=1200), settings(steps=1200)
    assert [each.method.guards.start_share for each in found] == [0.5, 0.25, 0.5]


def test_a_gpu_gets_the_same_teacher_and_more_of_everything():
    large = settings(budget="gpu", streets=True)
    assert large.teacher.encoder == "dinov2-base"
    assert large.footage.clips > large.teacher.frames >= 200
    assert large.source.splits["train"].videos == large.teacher.source_frames
    assert large.training.steps >= 4 * settings().training.steps


def test_a_given_size_holds_for_the_bundled_model_too():
    assert (settings().size, settings(size=(240, 320)).size) == ((480, 640), (240, 320))


@pytest.mark.parametrize(
    ("size", "read"), [((240, 320), (480, 640)), ((512, 768), (512, 768)), ((1024, 2048), (512, 1024))]
)
def test_the_teacher_reads_frames_neither_too_small_nor_too_large(size, read):
    assert settings(replace(cf.load_model("tiny-random"), size=size)).teacher.size == read


def test_models_that_cannot_be_adapted_are_refused():
    """The sentences name no recipe of a params.yaml that this command does not have."""
    keys = VideoNetworkConfig(frame=FrameModelConfig(kind="deeplab", pretrained=False), temporal="davss")
    frozen = VideoNetworkConfig(frame=FrameModelConfig(kind="frozen_vit", encoder="test_vit", pretrained=False))
    model = cf.load_model("tiny-random")
    with pytest.raises(UserError, match="from key frames, which cannot be adapted"):
        settings(replace(model, network=build_video_network(keys, 11)))
    model.network.frame.add_module("inside", build_video_network(frozen, 11).frame)
    with pytest.raises(UserError, match="name it by --teacher"):
        settings(model)


@pytest.mark.parametrize(
    ("size", "read", "is_said"), [((576, 768), (576, 768), False), ((1080, 1440), (627, 836), True)]
)
def test_a_large_size_holds_for_the_stored_frames_and_the_teacher_follows_or_says_so(size, read, is_said):
    config = settings(classes=["reef", "fish"], size=size, shape=size)
    assert (config.footage.height, config.teacher.size) == (size[0], read)
    assert any("the teacher reads frames at" in note for note in config.reasons) == is_said


def test_from_names_the_student_reads_small_frames_with_fewer_pixels_than_its_teacher_unless_a_size_is_given():
    options = {"classes": ["reef", "fish"], "shape": (240, 320), "distill": True}
    planned, given = (settings(size=size, **options) for size in (None, (480, 640)))
    assert (planned.size, planned.teacher.size, planned.distilled.size) == ((352, 480), (480, 640), (320, 416))
    assert "480 by 352 pixels, because the frames have at most 320 by 240" in planned.reasons[0]
    assert (given.size, given.reasons) == ((480, 640), [])


def test_an_earlier_student_of_small_frames_is_distilled_at_the_same_size_as_a_new_one():
    frozen = VideoNetworkConfig(frame=FrameModelConfig(kind="frozen_vit", encoder="test_vit", pretrained=False))
    tiny = cf.load_model("tiny-random")
    description = tiny.description | {"model": frozen.model_dump()}
    earlier = replace(tiny, network=build_video_network(frozen, 11), size=(352, 480), description=description)
    config = settings(earlier, distill=True, opened=[SimpleNamespace(count=9, rate=1.0, are_photos=False)])
    assert (config.size, config.distilled.size) == ((352, 480), (320, 416))


def test_upright_frames_among_wide_ones_are_stored_at_the_size_that_is_read():
    heights = [settings(other_shapes=[shape]).footage.height for shape in ((1080, 1920), (1920, 1080))]
    assert heights == [480, 736]


def test_footage_that_is_shrunk_a_lot_gets_a_note():
    notes = [settings(classes=["reef", "fish"], shape=shape).reasons for shape in ((720, 960), (2160, 2880))]
    assert (notes[0], "give a larger --size, up to 2160 2880" in notes[1][0]) == ([], True)


def test_with_a_source_the_minutes_scale_all_trainings_and_a_gpu_trains_a_larger_encoder():
    cases = ("laptop", 1), ("laptop", 48), ("gpu", 3)
    plans = [settings(classes=["reef", "fish"], source=True, budget=budget, minutes=m) for budget, m in cases]
    found = [
        (
            each.steps,
            each.network.pretraining.training.steps,
            each.params.training_of("control").steps,
            each.source.frames,
        )
        for each in plans
    ]
    assert found == [(80, 160, 80, 1000), (3840, 7680, 3840, 15_360), (4000, 8000, 4000, 64_000)]
    encoders = [each.network.arguments["encoder"] for each in plans[1:]]
    assert encoders == ["vit_small_patch14_dinov2", "vit_base_patch14_dinov2"]
