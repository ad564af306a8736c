"""The look "varied": instances that differ, ground of equal brightness, labels as people draw them."""

import numpy as np
import pytest
from helpers.street_classes import CLASS_NAMES

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer import vehicles
from crossfade.datasets.renderer.appearance import Look
from crossfade.datasets.renderer.geometry import covered, model, outline, painted
from crossfade.datasets.renderer.looks import make_look
from crossfade.datasets.renderer.render import RenderedFrame, render_video
from crossfade.datasets.renderer.scene import make_scene
from crossfade.datasets.renderer.vehicles import SHAPES, round_car
from crossfade.datasets.renderer.view import camera_at, look, project

pytestmark = pytest.mark.slow

SIZE = (96, 128)


@pytest.fixture(scope="module")
def frames() -> list[RenderedFrame]:
    """The first frame of each of 96 videos, so many that rare classes have steady shares."""
    return [next(iter(render_video((31, seed), "varied", 1, SIZE, spans=()))) for seed in range(96)]


def brightness(frame: RenderedFrame, name: str) -> float:
    """Mean gray value of a class in a frame; nan if it shows fewer than 40 pixels of it."""
    inside = frame.labels == CLASS_NAMES.index(name)
    return float(frame.image[inside].mean()) if inside.sum() >= 40 else float("nan")


def test_the_older_looks_draw_what_they_always_drew() -> None:
    """Means of a 4x4 grid over the second frame, and pixels of some classes, as measured before "varied" existed."""
    known = {
        "plain": (
            [150.4, 186.6, 178.8, 131.8, 101.3, 146.4, 133.0, 100.9, 89.3, 98.4, 98.1, 120.6, 89.9, 90.6, 88.8, 94.4],
            {"road": 1241, "building": 510, "car": 114, "person": 9},
        ),
        "camera": (
            [178.4, 219.9, 219.5, 180.1, 110.5, 150.4, 135.6, 123.8, 101.3, 102.8, 105.8, 97.4, 82.8, 87.4, 95.4, 89.7],
            {"road": 1182, "building": 211, "car": 324, "person": 3},
        ),
    }
    for name, (grid, pixels) in known.items():
        frame = list(render_video(11, name, 2, (48, 64)))[1]
        means = frame.image.astype(float).mean(2).reshape(4, 12, 4, 16).mean((1, 3)).ravel()
        assert np.abs(means - grid).max() < 0.5, name
        for of, count in pixels.items():
            assert (frame.labels == CLASS_NAMES.index(of)).sum() == pytest.approx(count, abs=3), (name, of)


def test_brightness_does_not_tell_sidewalk_from_road(frames: list[RenderedFrame]) -> None:
    ratios = np.array([brightness(f, "sidewalk") / brightness(f, "road") for f in frames])
    ratios = ratios[np.isfinite(ratios)]
    assert len(ratios) > 12
    assert 0.2 < (ratios > 1).mean() < 0.8
    assert 0.8 < np.median(ratios) < 1.25


def test_videos_differ_in_brightness_and_buildings_in_one_video_differ(frames: list[RenderedFrame]) -> None:
    roads = np.array([brightness(f, "road") for f in frames])
    assert np.nanmax(roads) > 2 * np.nanmin(roads)
    built = [f for f in frames if (f.labels == c.BUILDING).sum() >= 40]
    spread = [f.image[f.labels == c.BUILDING].astype(float).mean(1).std() for f in built]
    assert np.median(spread) > 25


def test_the_sky_is_brighter_than_the_street(frames: list[RenderedFrame]) -> None:
    brighter = [brightness(f, "sky") > brightness(f, "road") for f in frames if (f.labels == c.SKY).sum() >= 40]
    assert np.mean(brighter) > 0.9


def test_white_walls_in_the_sun_may_be_brighter_than_the_sky(frames: list[RenderedFrame]) -> None:
    """Else a network takes whatever is white and far up for sky."""
    walls = []
    for frame in frames:
        gray, sky, building = frame.image.mean(2), frame.labels == c.SKY, frame.labels == c.BUILDING
        if min(sky.sum(), building.sum()) >= 200:
            walls.append((gray[building] > np.quantile(gray[sky], 0.9) + 10).mean())
    assert np.mean(np.array(walls) > 0.1) > 0.1


def test_class_shares_are_those_of_real_streets(frames: list[RenderedFrame]) -> None:
    counts = np.sum([np.bincount(f.labels.ravel(), minlength=len(CLASS_NAMES)) for f in frames], axis=0)
    share = dict(zip(CLASS_NAMES, counts / counts.sum(), strict=True))
    assert 0.25 < share["road"] < 0.42
    assert 0.02 < share["sidewalk"] < 0.09
    assert 0.18 < share["building"] < 0.38
    assert 0.03 < sum(share[name] for name in ("car", "truck", "bus")) < 0.12
    assert 0.004 < share["person"] < 0.025
    assert 0.003 < sum(share[name] for name in ("rider", "bicycle", "motorcycle")) < 0.02
    assert 0.005 < share["sign"] + share["light"] < 0.03
    assert 0.006 < share["pole"] < 0.03


def varied_look(seed: int) -> Look:
    return make_look("varied", np.random.default_rng(seed))


def test_some_roads_lead_through_open_country() -> None:
    towns = [varied_look(seed).town for seed in range(100)]
    assert 5 <= sum(town.rural for town in towns) <= 20
    seed = next(seed for seed in range(100) if varied_look(seed).town.rural)
    scene = make_scene((5, seed), varied_look(seed), 0.1)
    assert not scene.plan.junctions
    far = np.linalg.norm(scene.mesh.corners[..., :2], axis=-1).min(1) > 1000
    assert (scene.mesh.label[far] == c.VEGETATION).any()  # hills


def test_gaps_in_crowns_and_fences_have_the_label_of_the_whole() -> None:
    closed = 0
    for seed in range(6):
        scene = make_scene((5, seed), varied_look(seed), 0.1)
        corners = scene.corners(0.0)
        camera = camera_at(scene, 0.0, SIZE)
        view = look(scene, camera, corners, project(scene, camera, corners))
        seen = np.append(scene.mesh.label, np.uint8(c.SKY))[view.face].reshape(SIZE)
        labels = view.labels(scene)
        changed = seen != labels
        closed += int(changed.sum())
        assert np.isin(labels[changed], (c.VEGETATION, c.FENCE)).all()
        assert (labels[seen == c.VEGETATION] != c.SKY).all()
    assert closed > 100


def test_a_video_does_not_depend_on_the_videos_before_it() -> None:
    """Models that are built once and reused must not change what another video shows."""

    def first_frame() -> RenderedFrame:
        return next(iter(render_video((77, 1), "varied", 1, (48, 64), spans=())))

    model.cache_clear()
    fresh = first_frame()
    next(iter(render_video((77, 2), "varied", 1, (48, 64), spans=())))
    again = first_frame()
    model.cache_clear()
    for other in (again, first_frame()):
        assert (other.image == fresh.image).all()
        assert (other.labels == fresh.labels).all()


def test_copies_have_their_own_color_and_the_shape_of_the_model() -> None:
    red, blue = (painted(model(vehicles.van, 3), color) for color in ((0.9, 0.1, 0.1), (0.1, 0.1, 0.9)))
    assert (red.corners == blue.corners).all()
    assert (red.color != blue.color).any()
    assert min(red.color.min(), blue.color.min()) >= 0


def test_shade_lies_under_a_vehicle_and_fades_beside_it() -> None:
    car = outline(np.array((10.0, 5.0, 0.0)), np.pi / 2, (2.0, 0.8))
    points = np.array([(10.0, 5.0), (10.0, 6.8), (11.0, 5.0), (10.0, 8.5), (13.0, 5.0)])
    under, inside, beside, ahead, away = covered(points, car[None])
    assert under == inside == 1
    assert 0.05 < beside < 0.6
    assert ahead == away == 0
    assert covered(points, np.zeros((0, 6), np.float32)).max() == 0


def test_cars_have_the_size_of_cars_and_no_open_paint() -> None:
    lengths = []
    for seed in range(40):
        mesh = round_car(np.random.default_rng(seed), (0.2, 0.3, 0.4))
        low, high = mesh.corners.min((0, 1)), mesh.corners.max((0, 1))
        assert (mesh.label == c.CAR).all()
        assert mesh.color.min() >= 0
        assert abs(low[2]) < 0.05
        assert 1.3 < high[2] < 2.0
        assert 1.5 < high[1] - low[1] < 2.3
        lengths.append(high[0] - low[0])
    assert min(lengths) > 3.1
    assert max(lengths) < 5.3
    assert max(lengths) - min(lengths) > 0.6
    assert sum(shape.frequency for shape in SHAPES.values()) == pytest.approx(1)


def test_cars_are_closed_from_every_side() -> None:
    """No ray from outside through the middle passes a car: every direction meets a face that looks towards it."""
    mesh = round_car(np.random.default_rng(3), (0.2, 0.2, 0.2))
    a, b, d = mesh.corners[:, 0], mesh.corners[:, 1], mesh.corners[:, 2]
    normal = np.cross(b - a, d - a)
    for angle in np.linspace(0, 2 * np.pi, 16, endpoint=False):
        for height in (0.55, 1.1):
            ray = -np.array((np.cos(angle), np.sin(angle), 0.0))
            start = -10 * ray + (0, 0, height)
            across = normal @ ray
            distance = ((a - start) * normal).sum(1) / np.where(across == 0, 1e-12, across)
            point = start + distance[:, None] * ray
            inside = across != 0
            for u, v in ((a, b), (b, d), (d, a)):
                inside &= (np.cross(v - u, point - u) * normal).sum(1) >= 0
            first = np.flatnonzero(inside)[np.argmin(distance[inside])]
            assert normal[first] @ ray < 0, (angle, height)
