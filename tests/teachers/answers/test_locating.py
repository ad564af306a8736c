"""An answer lasts as long as its picture is in the footage."""

from dataclasses import replace

import numpy as np
import pytest
from helpers.quick_adaptation import write_video
from helpers.toy_video import SPACE, video_on_disk

from crossfade.core.files import write_png
from crossfade.media.thumbnails import thumbnail, to_text
from crossfade.media.video.moments import Moment
from crossfade.media.video.reader import open_frames
from crossfade.pipeline.adaptation.start import Start
from crossfade.teachers.answers import locating
from crossfade.teachers.answers.file import Answer
from crossfade.teachers.answers.frames import FrameFinder
from crossfade.teachers.answers.locating import Locator, named_videos


class Footage:
    """Twelve photos, of which a data set has kept the first two to train on, and the last two to score."""

    def __init__(self, root):
        whole = video_on_disk(root / "target", frames=12, labeled=False)
        (video,) = whole.videos
        kept = replace(video, split="train", frames=video.frames[:2]), replace(video, frames=video.frames[10:])
        self.target = replace(whole, manifest=replace(whole.manifest, videos=kept), splits=("train",))
        self.root, self.photos, self.images = root, root / "photos", [whole.image(video, k) for k in range(12)]
        write_video(self.photos, self.images)

    def about(self, k, **changes):
        seen = {"video": str(self.photos), "seconds": k / 12, "picture": to_text(thumbnail(self.images[k]))}
        return Answer(**seen | {"x": 0.5, "y": 0.5, "label": "Blue"} | changes)

    def locate(self, *answers, space=SPACE):
        return Locator(self.target, [self.photos], self.root / "cache").locate(answers, space)

    def in_footage(self, *answers):
        return self.numbers(self.locate(*answers).points.values())

    def where_scored(self, *answers):
        locator = Locator(self.target, [*named_videos(answers, self.root)], self.root / "cache")
        return locator.locate(answers, SPACE, ("train",))

    def in_named_videos(self, *answers):
        return self.numbers(self.where_scored(*answers).points.values())

    def numbers(self, points):
        return [[np.array_equal(self.target.image(*p.place), each) for each in self.images].index(True) for p in points]


@pytest.fixture
def footage(tmp_path):
    return Footage(tmp_path)


@pytest.fixture(params=["in_footage", "in_named_videos"])
def find(request, footage):
    return getattr(footage, request.param)


@pytest.mark.parametrize("change", [{}, {"picture": None}, {"seconds": 99.0}, {"video": "/elsewhere/photos"}])
def test_an_answer_finds_its_frame_whether_or_not_that_was_kept(footage, find, change):
    assert find(*(footage.about(k, **change) for k in (0, 1, 5))) == [0, 1, 5]


def test_a_removed_photo_takes_only_its_own_answers_along(footage, find):
    answers = [footage.about(k) for k in (3, 4, 7)]
    assert find(*answers) == [3, 4, 7]
    (footage.photos / "004.png").unlink()
    assert find(*answers) == [3, 7]


def test_among_the_like_frames_of_a_fixed_camera_the_time_decides(footage, find):
    footage.images[5] = footage.images[0] ^ 1
    write_video(footage.photos, footage.images)
    assert find(footage.about(5), footage.about(0)) == [5, 0]


def test_among_like_photos_an_answer_follows_its_own_when_their_times_shift(footage):
    small = [thumbnail(footage.images[0]) ^ k for k in (1, 0, 1)]
    finder = FrameFinder([Moment(str(footage.photos), k / 12) for k in range(3)], small.__getitem__)
    assert finder.find(footage.about(0, seconds=2 / 12)) == 1


def test_a_project_learns_nothing_about_scored_frames(footage):
    assert footage.in_footage(footage.about(11)) == [11]
    located = footage.where_scored(footage.about(11), footage.about(10, picture=None))
    assert (located.points, located.unused) == ({}, {"their frame is held out of training": 2})


def test_nor_about_a_frame_between_two_scored_ones(footage):
    train, val = footage.target.manifest.videos
    clips = train, replace(val, frames=tuple(replace(frame, time=k / 6) for k, frame in enumerate(val.frames)))
    footage.target = replace(footage.target, manifest=replace(footage.target.manifest, videos=clips))
    write_video(video := footage.root / "fast.mp4", [footage.images[k] for k in (10, 5, 11)])
    write_png(footage.target.manifest.root / val.frames[0].image, next(iter(open_frames(video))))
    located = footage.where_scored(footage.about(1, video=str(video), picture=None))
    assert located.unused == {"their frame is held out of training": 1}


def test_an_added_class_is_no_part_of_the_background_of_a_street():
    space = Start.of(None, {"classes": ["road", "car", "background"]}, None, None, ["person", "Car"]).space
    assert (space.added, [*map(space.id_of, ("person", "building"))]) == (["person"], [3, 255])


def test_classes_are_matched_in_any_spelling_and_by_synonyms(footage):
    answers = [footage.about(0, label=label) for label in ("BLUE", "Lime", "Pink", None)]
    located = footage.locate(
        *answers, space=replace(SPACE.with_names({"pink": "Red"}), phrases={"Green": ("Green", "lime")})
    )
    assert [point.label for point in located.labeled.values()] == [2, 1]
    assert "1 because there is no class 'Pink'" in located.sentences[-1]


def test_the_same_footage_is_searched_once(footage, monkeypatch):
    answers = footage.about(5), footage.about(6, picture=to_text(np.zeros((24, 24), np.uint8)))
    first = footage.locate(*answers)
    monkeypatch.delattr(locating, "search_videos")
    assert footage.locate(*answers) == first
    assert "1 because their picture is no longer in the footage" in first.sentences[-1]
