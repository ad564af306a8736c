"""An adaptation that is damaged, moved, or given other videos; also one that an earlier release has stored."""

import json
import os
import shutil
from pathlib import Path

import cv2
import pytest
from helpers.quick_adaptation import adapt, make_quick, pan, write_model, write_video
from helpers.small_adaptation import finished_steps, part

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.core.results import checksums
from crossfade.data.manifest import Manifest
from crossfade.media.thumbnails import same_picture, thumbnail, to_text
from crossfade.pipeline.adaptation.adapt import adapt_footage
from crossfade.pipeline.adaptation.footage import moment_of, thumbnail_of
from crossfade.pipeline.adaptation.layout import teacher_inputs
from crossfade.pipeline.adaptation.pick import pick_frames, write_picked
from crossfade.pipeline.adaptation.result import keep_model
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.teach import located_answers
from crossfade.teachers.answers.file import Answer, read_answers, write_answers
from crossfade.training.config import Runtime

pytestmark = [pytest.mark.slow, pytest.mark.long]

VIDEOS = ("front/drive.mp4", "rear/drive.mp4", "frames")
"""Two videos of one name, and a folder of frames."""
ANSWERED = 12


class StoppedError(Exception):
    """Ends an adaptation when the answers have been located."""


@pytest.fixture(scope="module", autouse=True)
def quick_adaptations():
    with pytest.MonkeyPatch.context() as patch:
        make_quick(patch)
        yield


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """The folder in which all adaptations of this file were made, and a copy, hidden so that none looks into it."""
    place = tmp_path_factory.mktemp("made") / "here"
    for seed, video in enumerate(VIDEOS):
        write_video(place / video, pan(seed))
    write_model(place / "start")
    adapt(place, *VIDEOS, source="rendered-streets")
    return place, Path(shutil.copytree(place, place.with_name(".copy")))


@pytest.fixture
def here(made):
    """The folder with the videos and their result, where it was made."""
    place, copy = made
    for folder in (place, place.with_name("there")):
        shutil.rmtree(folder, ignore_errors=True)
    return Path(shutil.copytree(copy, place))


@pytest.fixture(params=["as it is", "of 0.8.0", "of 0.3.0"])
def age(request):
    """A function that leaves a result as it is, or rewrites it as an earlier release has stored it."""
    return {"as it is": lambda place: None, "of 0.8.0": in_work_folder, "of 0.3.0": in_first_formats}[request.param]


def in_work_folder(place):
    """Move the stages' outputs into .work, and remove the project."""
    out = place / "adapted"
    known = read_json(out / ".work/videos.json")
    paths, contents, _ = zip(*known["videos"], strict=True)
    for name in ("footage", "teacher", "labels", "cache"):
        part(out, name).rename(out / ".work" / name)
    for name in ("source_model", "paths.yaml"):
        (out / name).rename(out / ".work" / name)
    for name in ("artifacts", "flows", "stages", "tasks", ".dvc", ".git"):
        shutil.rmtree(out / name)
    for name in ("dvc.yaml", "prefect.yaml", ".gitignore", ".dvcignore", ".crossfade.json", ".work/videos.json"):
        (out / name).unlink()
    inputs = {"options": {"rate": known["rate"]}, "contents": contents, "files": [[Path(each).name] for each in paths]}
    (out / ".work/footage/inputs.json").write_text(json.dumps({"inputs": inputs, "done": True}))
    (out / ".work/footage/videos.json").write_text(json.dumps({"paths": paths}))


def in_first_formats(place):
    """Also take away checksums, the pictures of answers, params.yaml, and all but the typed paths of the videos."""
    in_work_folder(place)
    out = place / "adapted"

    def rewrite(file, change):
        file.write_text(json.dumps(change(read_json(file))))

    def without(content, *keys):
        return {key: value for key, value in content.items() if key not in keys}

    def footage(note):
        inputs = without(note["inputs"], "contents")
        inputs["options"]["videos"] = [str(place / video) for video in VIDEOS]
        return note | {"inputs": inputs}

    known = teacher_inputs(out / ".work/teacher") | {"classes": read_json(out / "model.json")["classes"]}
    rewrite(out / ".work/teacher/inputs.json", lambda note: note | {"inputs": known})
    rewrite(out / ".work/labels/inputs.json", lambda note: note | {"inputs": {"teacher": known}})
    for note in out.glob(".work/*/inputs.json"):
        rewrite(note, lambda content: without(content, "format", "files"))
    rewrite(out / ".work/footage/inputs.json", footage)
    for name in (".work/footage/videos.json", ".work/history.json", "params.yaml"):
        (out / name).unlink()
    if (out / "answers.json").exists():
        entries = [without(each, "picture") | {"review": "a"} for each in read_json(out / "answers.json")["answers"]]
        (out / "answers.json").write_text(json.dumps({"format": 1, "answers": entries}))


def finished(place):
    """When each step has last finished."""
    return finished_steps(place / "adapted")


def redone(place, *videos, **options):
    """Adapt again, and return the steps that had work to do."""
    before = finished(place)
    adapt(place, *(videos or VIDEOS), **options)
    return {step for step, time in finished(place).items() if before.get(step) != time}


def taught(place, monkeypatch, *videos):
    """Start an adaptation, and return the number of the video and the seconds of each point that its teacher gets."""

    def stop(workspace, params, *_, **__):
        points = located_answers(indexed_pair(workspace, params, "own"), params, "dinov2").labeled.values()
        raise StoppedError(*[(int(p.place[0].name[:3]), p.place[0].frames[p.place[1]].time) for p in points])

    with monkeypatch.context() as patch:
        patch.setattr("crossfade.pipeline.in_process.run_stage", stop)
        with pytest.raises(StoppedError) as stopped:
            adapt(place, *(videos or VIDEOS))
    return [*stopped.value.args]


def answered(place):
    """Answer a point in each held-out frame, and return the number of the video and the seconds of each."""
    clips, videos = Manifest.load(part(place / "adapted", "footage")), [place / video for video in VIDEOS]
    answers, found = [], []
    for frame in ((clip, k) for clip in clips.split("val") for k in range(len(clip.frames))):
        video, seconds = moment_of(frame, videos)
        picture = to_text(thumbnail_of(frame, clips))
        answers.append(Answer(video=video, frame=0, seconds=seconds, x=0.5, y=0.5, label="road", picture=picture))
        found.append((videos.index(Path(video)), seconds))
    write_answers(place / "adapted/answers.json", answers)
    assert (len(found), {number for number, _ in found}) == (ANSWERED, {0, 1, 2})
    return found


def with_zeros(file):
    content = file.read_bytes()
    file.write_bytes(content[: len(content) // 2] + bytes(16) + content[len(content) // 2 + 16 :])


def truncated(file):
    file.write_bytes(file.read_bytes()[: file.stat().st_size // 2])


DAMAGES = [
    ({"adapted/model.safetensors": with_zeros, "footage/train/*.zip": truncated}, {"adapted", "footage"}),
    ({"labels/0*.png": Path.unlink, "source/train/*.zip": with_zeros}, {"labels", "source"}),
    ({"teacher/teacher.json": truncated, "footage/manifest.parquet": Path.unlink}, {"teacher", "footage"}),
    ({"teacher/model.safetensors": with_zeros, "adapted/run.json": truncated}, {"teacher", "adapted"}),
    (
        {
            **dict.fromkeys(
                ["labels/labels.json", "footage/selection.json", "footage/../.footage.files.json"], truncated
            ),
            **dict.fromkeys(
                [
                    "footage/../../optical_flow/footage/index.json",
                    "footage/../../optical_flow/footage/*/*",
                    "cache/features/*",
                ],
                with_zeros,
            ),
        },
        {"labels", "footage"},
    ),
]


@pytest.mark.parametrize(("damages", "expected"), DAMAGES)
def test_a_damaged_step_is_done_again_and_gives_the_same_model(here, damages, expected):
    weights = (here / "adapted/model.safetensors").read_bytes()
    for pattern, damage in damages.items():
        step, _, files = pattern.partition("/")
        damage(min(part(here / "adapted", step).glob(files)))
    assert redone(here) | {"footage"} == expected | {"footage"}
    assert (here / "adapted/model.safetensors").read_bytes() == weights


def test_a_move_repeats_no_step(here):
    assert redone(here.rename(here.with_name("there"))) == set()


def test_after_a_move_the_videos_are_found_beside_the_result(here, age, monkeypatch):
    points, picked = answered(here), pick_frames(here / "adapted", 12)
    weights = (here / "adapted/model.safetensors").read_bytes()
    age(here)
    there = here.rename(here.with_name("there"))
    assert pick_frames(there / "adapted", 12) == [(there / video.relative_to(here), k) for video, k in picked]
    assert taught(there, monkeypatch) == points
    (there / "adapted/answers.json").unlink()
    adapt(there, *VIDEOS)
    assert (there / "adapted/model.safetensors").read_bytes() == weights


def test_a_copy_of_a_video_is_the_video_under_any_name_and_in_any_order(here, monkeypatch):
    points, picked = answered(here), pick_frames(here / "adapted", 12)
    names = {VIDEOS[0]: "front/b.mp4", VIDEOS[1]: "rear/a.mp4", VIDEOS[2]: "pictures"}
    for old, new in names.items():
        (here / old).rename(here / new)
    write_video(here / VIDEOS[0], pan(9))
    assert pick_frames(here / "adapted", 12) == [(here / names[str(v.relative_to(here))], k) for v, k in picked]
    assert taught(here, monkeypatch, *reversed(names.values())) == [(2 - number, time) for number, time in points]


@pytest.mark.parametrize("replaced", [0, 2])
def test_answers_about_a_replaced_video_stay_and_teach_again_when_it_is_back(here, age, replaced, monkeypatch, caplog):
    points, video = answered(here), here / VIDEOS[replaced]
    age(here)
    aside, others = video.rename(here / ".aside"), [point for point in points if point[0] != replaced]
    write_video(video, pan(9))
    with pytest.raises(UserError, match="have changed since the adaptation"):
        pick_frames(here / "adapted", 24)
    adapt(here, *VIDEOS)
    left = ANSWERED - len(others)
    assert (
        f"{left} answers are not used, and stay in answers.json: {left} because their picture is no longer"
        in caplog.text
    )
    unknown, answers = (
        read_json(part(here / "adapted", "labels") / "labels.json")["unknown"],
        read_answers(here / "adapted/answers.json"),
    )
    expected = [point in others and each.label not in unknown for point, each in zip(points, answers, strict=True)]
    assert [each.taught for each in answers] == expected
    video.rename(here / "other")
    aside.rename(video)
    assert taught(here, monkeypatch) == points


def test_answers_of_an_earlier_review_get_their_pictures_from_the_clips(here, monkeypatch):
    points = answered(here)
    in_first_formats(here)
    there = here.rename(here.with_name("there"))
    write_video(there / VIDEOS[1], pan(9))
    assert taught(there, monkeypatch) == [point for point in points if point[0] != 1]


def test_a_video_of_the_same_name_size_and_time_is_not_the_same(here):
    (folder := here / "bitmaps").mkdir()
    kept = []
    for seed in (0, 1):
        for k, frame in enumerate(pan(seed)):
            cv2.imwrite(f"{folder}/{k}.bmp", frame[..., ::-1])
            os.utime(f"{folder}/{k}.bmp", (0, 0))
        adapt_footage([str(folder)], here / "other", 3.0, 0, Runtime(device="cpu"), model=str(here / "start"), steps=1)
        clips = Manifest.load(part(here / "other", "footage"))
        kept.append(thumbnail(clips.image(clips.videos[0].frames[0].image)))
    assert [same_picture(each, thumbnail(pan(1)[0])) for each in kept] == [False, True]


def test_pick_finds_a_teacher_that_has_moved_with_the_result(here):
    write_model(here / "teacher", seed=1)
    shutil.rmtree(here / "adapted")
    adapt(here, VIDEOS[0], teacher=str(here / "teacher"))
    ((_, index),) = pick_frames(here / "adapted", 1)
    there = here.rename(here.with_name("there"))
    assert pick_frames(there / "adapted", 1) == [(there / VIDEOS[0], index)]


def test_a_damaged_or_foreign_model_is_not_put_in_use(here, capsys):
    out = here / "adapted"
    assert keep_model(out, "source").kept == "source"
    assert keep_model(out, "adapted").kept == "adapted"
    in_use = checksums(out, without=["models"])
    for damage in (
        lambda: truncated(out / "models/source/model.safetensors"),
        lambda: write_model(out / "models/source", 1),
    ):
        damage()
        assert main(["review", str(out), "--keep", "source"]) == 2
        assert "not what report.json describes: repeat crossfade adapt" in capsys.readouterr().err
    assert checksums(out, without=["models"]) == in_use


def test_pick_refuses_work_that_is_damaged_or_half_new(here, monkeypatch):
    label = min(part(here / "adapted", "labels").glob("0*.png"))
    label.rename(here / "label")
    with pytest.raises(UserError, match=f"{label.name} is damaged, missing or unfinished: repeat crossfade adapt"):
        write_picked(here / "adapted", 1, here / "picked")
    (here / "label").rename(label)
    taught(here, monkeypatch, *reversed(VIDEOS))
    with pytest.raises(UserError, match="was interrupted: repeat crossfade adapt"):
        write_picked(here / "adapted", 1, here / "picked")


@pytest.mark.parametrize("left", [None, ".0a1b2c3d-1-1-00.part", "labels_preview.png"])
def test_what_an_interruption_has_left_does_not_refuse_the_folder(here, monkeypatch, left):
    shutil.rmtree(here / "adapted" / ("" if left else ".work"))
    if left:
        (here / "adapted").mkdir()
        (here / "adapted" / left).touch()
    assert taught(here, monkeypatch, VIDEOS[0]) == []
