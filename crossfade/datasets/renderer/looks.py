"""The named rendering styles ("looks") of the synthetic street scenes.

"plain" is clean, like a simulator. "camera" has other buildings and colors, and simulates a dash cam. "night" is like
"camera", but dark. "varied" draws the environment, the weather and the camera at random.
"""

from collections.abc import Callable
from dataclasses import replace

import numpy as np

from crossfade.core.errors import unknown_name
from crossfade.datasets.renderer.appearance import Color, Light, Look, Sensor, Town, Variety
from crossfade.datasets.renderer.geometry import Doubles, Floats

WEATHER = {"clear": 0.2, "sunny": 0.28, "hazy": 0.1, "overcast": 0.26, "dusk": 0.16}

RURAL_SHARE = 0.12
"""Share of the videos that show a road through open country."""


class Draw:
    """A random number generator with the distributions from which the parameters of a rendering style are sampled."""

    def __init__(self, rng: np.random.Generator) -> None:
        self.rng = rng

    def uniform(self, low: float, high: float) -> float:
        """Draw from a uniform distribution."""
        return float(self.rng.uniform(low, high))

    def ratio(self, low: float, high: float) -> float:
        """Draw from a log-uniform distribution."""
        return float(np.exp(self.rng.uniform(np.log(low), np.log(high))))

    def shares(self, **weights: float) -> dict[str, float]:
        """Sample one fraction per keyword from a Dirichlet distribution with the parameters `weights`."""
        return dict(zip(weights, self.rng.dirichlet(list(weights.values())).tolist(), strict=True))

    def gray(self, low: float, high: float, tint: float) -> Color:
        """Sample a grayish RGB albedo between `low` and `high`; `tint` is the relative noise of each channel."""
        shade = self.ratio(low, high) * (1 + tint * self.rng.standard_normal(3))
        return _color(shade)


def _color(values: Floats) -> Color:
    red, green, blue = np.clip(values, 0.008, 0.95).tolist()
    return red, green, blue


def _scaled(color: Color, factor: float) -> Color:
    red, green, blue = color
    return red * factor, green * factor, blue * factor


def varied_look(rng: np.random.Generator) -> Look:
    """Sample a rendering style with a random environment, weather, lighting and camera (domain randomization)."""
    draw = Draw(rng)
    weather = str(rng.choice(list(WEATHER), p=list(WEATHER.values())))
    town = _town(draw)
    if rng.random() < RURAL_SHARE:
        town = _rural(town, draw)
    return Look(town, _light(draw, weather), _sensor(draw, weather), "varied")


def _town(draw: Draw) -> Town:
    asphalt = draw.gray(0.05, 0.2, 0.04)
    paving = _scaled(asphalt, draw.ratio(0.6, 2.4) if draw.rng.random() < 0.6 else draw.ratio(0.85, 1.2))
    white = 0.8 if draw.rng.random() < 0.25 else 0.1
    wide, lanes = draw.rng.random() < 0.35, 2 if draw.rng.random() < 0.2 else 1
    return Town(
        traffic_side=int(draw.rng.choice([-1, 1])),
        winding=1 / draw.uniform(45, 150),
        lane=(6.0, 7.4) if lanes == 2 else (3.2, 4.4) if wide else (2.7, 3.4),
        parking=(1.9, 2.4),
        parking_lanes=0.38,
        verges=0.15,
        rails=draw.uniform(0.05, 0.5),
        sidewalk=(2.5, 7.0) if draw.rng.random() < 0.6 else (1.4, 3.0),
        setback=(0.0, draw.ratio(0.2, 3.0)),
        floors=(int(draw.rng.integers(1, 4)), int(draw.rng.integers(4, 9))),
        width=(5, 12) if draw.rng.random() < 0.6 else (8, 24),
        pitched=draw.uniform(0.1, 0.9),
        blocks=draw.shares(houses=5.0, garden=1.8, park=1.4, yard=0.4),
        walls=tuple(_wall(draw, white) for _ in range(24)),
        roofs=tuple(draw.gray(0.06, 0.3, 0.12) for _ in range(6)),
        cars=tuple(_paint(draw) for _ in range(32)),
        leaves=tuple(_leaf(draw) for _ in range(8)),
        trunk=draw.gray(0.03, 0.35, 0.1),
        fences=tuple(draw.gray(0.02, 0.5, 0.12) for _ in range(8)),
        garden_walls=tuple(_wall(draw) for _ in range(8)),
        metal=tuple(draw.gray(0.03, 0.6, 0.04) for _ in range(8)),
        light_housing=draw.gray(0.015, 0.06, 0.05) if draw.rng.random() < 0.8 else (0.6, 0.42, 0.04),
        trees=draw.shares(broad=2.2, bare=2.2, column=0.3, conifer=0.5),
        parked=draw.uniform(0.1, 0.7),
        traffic=draw.uniform(0.2, 0.7),
        pedestrians=draw.uniform(0.4, 0.9),
        muted_clothes=draw.uniform(0.3, 1.0),
        asphalt=asphalt,
        paint=draw.gray(0.35, 0.85, 0.05),
        paving=paving,
        curb=_scaled(asphalt, draw.ratio(0.6, 2.6)) if draw.rng.random() < 0.7 else paving,
        grass=_leaf(draw),
        ahead=draw.shares(car=8.0, van=1.4, truck=0.7, bus=2.0),
        roadside=draw.shares(car=9.0, van=1.5, truck=0.4, bus=0.5),
        signs=draw.uniform(0.2, 0.8),
        signals=draw.uniform(0.2, 0.7),
        street_trees=draw.uniform(0.1, 1.0),
        two_wheelers=draw.uniform(0.0, 0.15),
        crowd=draw.ratio(0.3, 1.1),
        cyclists=draw.uniform(0.1, 0.5),
        spacing=draw.ratio(1.0, 3.0),
        unpaved=draw.uniform(0.3, 1.0) if draw.rng.random() < 0.15 else 0.0,
        slabs=(draw.ratio(0.3, 2.5), draw.ratio(0.2, 1.5)) if draw.rng.random() < 0.7 else None,
        variety=Variety(
            spread=draw.uniform(0.25, 0.7),
            contact_shade=draw.uniform(0.6, 1.0),
            thin=(0.35, 0.9),
            lamp_height=(0.9, 1.4),
            sign_size=(0.55, 0.95),
            tree_size=(0.7, 2.3),
            hedge_height=(0.8, 3.5),
            lane_place=(0.3, 0.85),
            boards=draw.uniform(0.2, 0.8),
            shop_signs=draw.uniform(0.05, 0.5),
        ),
    )


def _rural(town: Town, draw: Draw) -> Town:
    """Return a copy of the scene parameters `town` that describes a country road or a highway in place of a street."""
    assert town.variety
    return replace(
        town,
        rural=True,
        variety=replace(town.variety, boards=0.05),
        winding=1 / draw.uniform(150, 500),
        lane=(6.6, 7.6) if draw.rng.random() < 0.5 else (3.2, 4.4),
        parking_lanes=0.0,
        rails=draw.uniform(0.0, 0.8),
        blocks={"field": 8.0, "garden": draw.uniform(0.0, 2.0)},
        pedestrians=0.05,
        cyclists=0.05,
        two_wheelers=0.0,
        signs=draw.uniform(0.0, 0.4),
        street_trees=draw.uniform(0.0, 0.4),
        unpaved=0.95,
        traffic=draw.uniform(0.5, 0.9),
    )


def _wall(draw: Draw, white: float = 0.1) -> Color:
    """Draw a wall color: mostly warm grays of brick, stone or plaster, and white paint with probability `white`."""
    kind, rng = draw.rng.random(), draw.rng
    if rng.random() < white:  # as bright as the sky in the sun
        return draw.gray(0.7, 0.95, 0.03)
    if kind < 0.3:
        return _color(draw.ratio(0.08, 0.3) * np.array((1.45, 0.95, 0.65)) * np.exp(rng.normal(0, 0.15, 3)))
    if kind < 0.8:
        return _color(draw.ratio(0.1, 0.75) * np.array((1.1, 1.0, 0.84)) * np.exp(rng.normal(0, 0.1, 3)))
    return _color(draw.ratio(0.12, 0.6) * np.exp(rng.normal(0, 0.4, 3)))


def _paint(draw: Draw) -> Color:
    """Draw a vehicle color: mostly black, gray, silver or white, as on real roads."""
    kind, rng = draw.rng.random(), draw.rng
    if kind < 0.45:
        return draw.gray(0.012, 0.07, 0.12)
    if kind < 0.68:
        return draw.gray(0.15, 0.6, 0.04)
    if kind < 0.8:
        return draw.gray(0.6, 0.9, 0.02)
    return _color(draw.ratio(0.04, 0.4) * np.exp(rng.normal(0, 0.9, 3)))


def _leaf(draw: Draw) -> Color:
    """Draw a color for leaves or grass, from dark green to dry brown."""
    shade, dry = draw.ratio(0.03, 0.2), draw.uniform(0.0, 1.0)
    green, brown = np.array((0.6, 1.2, 0.35)), np.array((1.15, 1.0, 0.5))
    return _color(shade * (green * (1 - dry) + brown * dry))


def _light(draw: Draw, weather: str) -> Light:
    rng = draw.rng
    clear, cloudy = weather == "clear", weather in ("overcast", "dusk")
    strength = {"clear": draw.ratio(1.6, 3.2), "sunny": draw.ratio(1.0, 2.6), "hazy": draw.uniform(0.3, 0.9)}
    dim = {"hazy": 0.5, "overcast": 0.62, "dusk": 0.5}.get(weather, draw.ratio(0.12, 0.45)) * draw.ratio(0.8, 1.2)
    warm, cool = np.array((1.0, draw.uniform(0.82, 0.96), draw.uniform(0.6, 0.9))), draw.uniform(0.0, 0.3)
    skies: dict[str, tuple[Color, Color]] = {
        "clear": ((0.1, 0.3, 0.75), (0.34, 0.58, 0.85)),
        "sunny": ((0.22, 0.36, 0.62), (0.7, 0.76, 0.82)),
        "hazy": ((0.5, 0.56, 0.64), (0.8, 0.81, 0.81)),
        "overcast": ((0.55, 0.57, 0.6), (0.7, 0.72, 0.74)),
        "dusk": ((0.22, 0.26, 0.4), (0.62, 0.53, 0.47)),
    }
    # Only a clear sky is darker than a white wall in the sun.
    bright = draw.ratio(*{"clear": (0.3, 0.9), "dusk": (2.0, 7.0)}.get(weather, (0.9, 4.5)))
    zenith, horizon = (_scaled(color, bright) for color in skies[weather])
    if cloudy:  # the lowest clouds, above the camera, may be far darker than the horizon
        zenith = _scaled(zenith, draw.ratio(0.35, 1.1))
    sun = strength.get(weather, 0.0)
    elevation, azimuth = draw.uniform(0.25, 0.9), draw.uniform(0, 2 * np.pi)
    return Light(
        sun=_towards(azimuth, elevation),
        sun_color=tuple((warm * sun).tolist()),
        ambient=tuple((dim * np.array((1 - cool / 2, 1.0, 1 + cool))).tolist()),
        zenith=zenith,
        horizon=horizon,
        clouds=draw.uniform(0.0, 0.2 if clear else 1.0),
        cloud_shade=draw.ratio(0.9 if clear else 0.4, 1.1),
        relief=draw.uniform(0.0, 1.2 if cloudy else 0.05 if clear else 0.25),
        haze=draw.ratio(120, 500) if weather == "hazy" else draw.ratio(500, 6000),
        haze_color=_scaled(skies[weather][1], bright**0.5),
        shadows=sun > 0,
        texture=draw.ratio(0.7, 2.0),
        mottle=draw.uniform(0.1, 0.45),
        uneven=0.3,
        overhead=draw.uniform(0.3, 0.6),
        wet=draw.uniform(0.2, 1.0) if sun == 0 and rng.random() < 0.35 else 0.0,
    )


def _sensor(draw: Draw, weather: str) -> Sensor:
    rng = draw.rng
    dark = rng.random() < (0.7 if weather == "dusk" else 0.1)  # exposed for a bright sky
    tint, green = rng.normal(0, 0.07), rng.normal(0.02, 0.03)
    return Sensor(
        field_of_view=draw.uniform(44, 72),
        height=draw.uniform(1.1, 1.8),
        pitch=draw.uniform(-0.05, 0.07),
        yaw=float(rng.normal(0, 0.1)),
        shake=draw.uniform(0.001, 0.004),
        exposure=draw.ratio(0.6, 2.5 if weather == "clear" else 1.5),
        target=draw.uniform(0.1, 0.24) if dark else draw.uniform(0.2, 0.42),
        gamma=draw.uniform(1.6, 2.5),
        balance=(1 + tint, 1 + green, 1 - tint),
        saturation=draw.uniform(0.5, 1.6),
        shutter=draw.uniform(0.02, 0.12) if rng.random() < 0.3 else 0.0,
        blur=draw.uniform(0.0, 0.45),
        noise=draw.uniform(0.0, 0.012),
        vignette=draw.uniform(0.0, 0.4),
        flare=draw.uniform(0.0, 0.04),
        quality=draw.uniform(0.0, 1.0),
        drift=draw.uniform(0.0, 0.06),
        black=draw.uniform(0.0, 0.025),
        sharpen=draw.uniform(0.0, 0.9),
    )


NIGHT_NOISE = (0.25, 0.4)
"""Range of `Sensor.noise` in the look "night"."""

PLAIN_TOWN = Town(
    traffic_side=-1,
    winding=1 / 70,
    lane=(3.1, 3.7),
    parking=(2.2, 2.5),
    parking_lanes=0.45,
    verges=0.5,
    rails=0.38,
    sidewalk=(2.6, 3.8),
    setback=(0.0, 1.5),
    floors=(2, 7),
    width=(8, 18),
    pitched=0.2,
    blocks={"houses": 0.25, "garden": 0.45, "park": 0.18, "yard": 0.12},
    walls=(
        (0.75, 0.28, 0.18), (0.85, 0.68, 0.35), (0.35, 0.48, 0.75), (0.75, 0.72, 0.68), (0.55, 0.22, 0.4),
        (0.8, 0.8, 0.75),
    ),
    roofs=((0.6, 0.16, 0.1), (0.3, 0.3, 0.34)),
    cars=(
        (0.85, 0.05, 0.05), (0.06, 0.16, 0.8), (0.9, 0.75, 0.06), (0.9, 0.9, 0.9), (0.05, 0.5, 0.18), (0.1, 0.1, 0.12),
    ),
    leaves=((0.08, 0.36, 0.05), (0.15, 0.45, 0.08), (0.1, 0.3, 0.12), (0.12, 0.22, 0.06)),
    trunk=(0.32, 0.17, 0.08),
    fences=((0.75, 0.6, 0.4), (0.85, 0.85, 0.82), (0.15, 0.35, 0.2)),
    garden_walls=((0.65, 0.62, 0.58), (0.7, 0.5, 0.35)),
    metal=((0.42, 0.44, 0.46), (0.6, 0.6, 0.6)),
    light_housing=(0.7, 0.55, 0.05),
    trees={"broad": 0.5, "bare": 0.2, "column": 0.15, "conifer": 0.15},
    parked=0.5,
    traffic=0.75,
    pedestrians=0.8,
    muted_clothes=0.0,
    asphalt=(0.11, 0.11, 0.125),
    paint=(0.9, 0.9, 0.9),
    paving=(0.42, 0.36, 0.3),
    curb=(0.62, 0.62, 0.6),
    grass=(0.13, 0.36, 0.07),
)  # fmt: skip

CAMERA_TOWN = Town(
    traffic_side=1,
    winding=1 / 55,
    lane=(2.8, 3.3),
    parking=(2.0, 2.2),
    parking_lanes=0.5,
    verges=0.4,
    rails=0.45,
    sidewalk=(1.7, 3.0),
    setback=(0.0, 0.6),
    floors=(2, 5),
    width=(5, 11),
    pitched=0.65,
    blocks={"houses": 0.32, "garden": 0.42, "park": 0.18, "yard": 0.08},
    walls=(
        (0.27, 0.17, 0.12), (0.4, 0.34, 0.24), (0.2, 0.18, 0.17), (0.45, 0.42, 0.37), (0.3, 0.24, 0.18),
        (0.55, 0.54, 0.5),
    ),
    roofs=((0.14, 0.09, 0.075), (0.1, 0.1, 0.11), (0.2, 0.15, 0.12)),
    cars=(
        (0.02, 0.02, 0.025), (0.3, 0.31, 0.32), (0.5, 0.5, 0.5), (0.05, 0.06, 0.09), (0.16, 0.03, 0.03),
        (0.04, 0.08, 0.17), (0.62, 0.61, 0.58),
    ),
    leaves=((0.09, 0.12, 0.045), (0.13, 0.15, 0.06), (0.07, 0.1, 0.05)),
    trunk=(0.09, 0.075, 0.06),
    fences=((0.03, 0.03, 0.035), (0.22, 0.17, 0.12), (0.05, 0.09, 0.07)),
    garden_walls=((0.26, 0.17, 0.12), (0.33, 0.31, 0.27), (0.4, 0.37, 0.33)),
    metal=((0.06, 0.07, 0.07), (0.2, 0.21, 0.21), (0.12, 0.14, 0.13)),
    light_housing=(0.02, 0.02, 0.02),
    trees={"broad": 0.5, "bare": 0.35, "column": 0.1, "conifer": 0.05},
    parked=0.7,
    traffic=0.8,
    pedestrians=0.9,
    muted_clothes=0.6,
    asphalt=(0.12, 0.118, 0.115),
    paint=(0.5, 0.5, 0.47),
    paving=(0.2, 0.19, 0.175),
    curb=(0.3, 0.29, 0.27),
    grass=(0.12, 0.14, 0.05),
)  # fmt: skip


def _towards(azimuth: float, elevation: float) -> Doubles:
    return np.array((np.cos(azimuth) * np.cos(elevation), np.sin(azimuth) * np.cos(elevation), np.sin(elevation)))


def _plain_town(rng: np.random.Generator) -> Town:
    """Return the scene parameters of the style "plain" with random colors for the road and the sidewalk.

    The colors vary so that a network cannot recognize the ground by its color alone.
    """
    pavings = ((0.42, 0.36, 0.3), (0.5, 0.3, 0.22), (0.3, 0.3, 0.3), (0.17, 0.17, 0.175))
    red, green, blue = PLAIN_TOWN.asphalt
    worn = rng.uniform(0.7, 1.6)
    asphalt = (red * worn, green * worn, blue * worn)
    return replace(PLAIN_TOWN, paving=pavings[rng.integers(len(pavings))], asphalt=asphalt)


def _plain_light(rng: np.random.Generator) -> Light:
    return Light(
        sun=_towards(rng.uniform(0, 2 * np.pi), rng.uniform(0.9, 1.2)),
        sun_color=(0.62, 0.61, 0.58),
        ambient=(0.5, 0.51, 0.53),
        zenith=(0.05, 0.2, 0.75),
        horizon=(0.45, 0.68, 0.95),
        clouds=0.25,
        haze=1500.0,
        haze_color=(0.6, 0.75, 0.95),
        shadows=False,
        texture=0.45,
    )


def _camera_light(rng: np.random.Generator, weather: str) -> Light:
    azimuth, elevation = rng.choice([0.0, np.pi]) + rng.normal(0, 0.7), rng.uniform(0.3, 0.8)
    warm = np.array((1.0, rng.uniform(0.8, 0.94), rng.uniform(0.55, 0.8)))
    strength = {"sunny": 1.9, "hazy": 0.8, "overcast": 0.0, "dusk": 0.0}[weather] * rng.uniform(0.85, 1.1)
    dim = {"sunny": 0.34, "hazy": 0.5, "overcast": 0.62, "dusk": 0.5}[weather] * rng.uniform(0.85, 1.15)
    cast = {"dusk": (0.72, 0.86, 1.3)}.get(weather, (0.9, 1.0, 1.12))
    gray = 0.64 * rng.uniform(0.8, 1.15)
    sky: dict[str, tuple[Color, Color]] = {
        "sunny": ((0.2, 0.34, 0.6), (0.68, 0.74, 0.8)),
        "hazy": ((0.45, 0.53, 0.64), (0.8, 0.81, 0.81)),
        "overcast": ((0.97 * gray, gray, 1.03 * gray), (1.11 * gray, 1.15 * gray, 1.19 * gray)),
        "dusk": ((0.2, 0.24, 0.4), (0.62, 0.5, 0.44)),
    }
    zenith, horizon = sky[weather]
    low, high = {"sunny": (160, 400), "hazy": (60, 120), "overcast": (100, 250), "dusk": (120, 300)}[weather]
    return Light(
        sun=_towards(azimuth, elevation),
        sun_color=tuple(warm * strength),
        ambient=tuple(np.array(cast) * dim),
        zenith=zenith,
        horizon=horizon,
        clouds={"sunny": 0.5, "hazy": 0.4, "overcast": 0.25, "dusk": 0.5}[weather],
        haze=rng.uniform(low, high),
        haze_color=tuple(np.array(horizon) * 0.92),
        shadows=strength > 0,
        texture=1.0,
    )


def _camera_sensor(rng: np.random.Generator, weather: str) -> Sensor:
    tint, green = rng.uniform(-0.2, 0.14), rng.uniform(0.0, 0.08)
    dark = weather == "dusk"
    return Sensor(
        field_of_view=rng.uniform(50, 58),
        height=rng.uniform(1.2, 1.45),
        pitch=rng.uniform(-0.03, 0.03),
        shake=rng.uniform(0.002, 0.007),
        exposure=rng.uniform(0.65, 1.4),
        target=0.2 if dark else 0.3,
        gamma=rng.uniform(1.8, 2.3),
        balance=(1 + tint, 1.0 + green, 1 - tint),
        saturation=rng.uniform(0.4, 0.8),
        shutter=rng.uniform(0.25, 0.7),
        blur=rng.uniform(0.4, 0.65),
        noise=rng.uniform(0.012, 0.035) * (1.4 if dark else 1.0),
        vignette=rng.uniform(0.2, 0.5),
        dirt=rng.uniform(0.0, 1.0),
        flare=rng.uniform(0.05, 0.3),
        quality=rng.uniform(0.8, 2.0),
        drift=rng.uniform(0.0, 0.06),
    )


def _plain_look(rng: np.random.Generator) -> Look:
    town, light = _plain_town(rng), _plain_light(rng)
    return Look(town, light, Sensor(64.0, 1.65, -0.02 + rng.uniform(-0.01, 0.01), 0.0, 1.0, 2.2, (1, 1, 1), 1.15))


def _camera_look(rng: np.random.Generator) -> Look:
    weather = str(rng.choice(["sunny", "hazy", "overcast", "dusk"], p=[0.35, 0.2, 0.2, 0.25]))
    return Look(CAMERA_TOWN, _camera_light(rng, weather), _camera_sensor(rng, weather), "camera")


def _night_look(rng: np.random.Generator) -> Look:
    """Sample a night rendering style, so dark and noisy that details only show when several frames are combined."""
    sensor = replace(_camera_sensor(rng, "dusk"), noise=rng.uniform(*NIGHT_NOISE), target=0.12, dirt=0.0)
    return Look(CAMERA_TOWN, _camera_light(rng, "dusk"), sensor, "night")


LOOKS: dict[str, Callable[[np.random.Generator], Look]] = {
    "plain": _plain_look,
    "camera": _camera_look,
    "night": _night_look,
    "varied": varied_look,
}


def make_look(name: str, rng: np.random.Generator) -> Look:
    """Sample the environment, lighting and camera of the rendering style `name`; raise a UserError if it is unknown."""
    if name not in LOOKS:
        raise unknown_name("look", name, LOOKS)
    return LOOKS[name](rng)
