"""The parameters of a rendered video's appearance: its street environment (`Town`), its lighting and its camera."""

from dataclasses import dataclass, field

from crossfade.datasets.renderer.geometry import Doubles

Color = tuple[float, float, float]

TRAFFIC = {"car": 0.6, "van": 0.12, "truck": 0.15, "bus": 0.13}
"""Kinds of vehicles on the road, with their relative frequencies."""
ROADSIDE = {"car": 0.7, "van": 0.1, "truck": 0.12, "bus": 0.08}
"""Kinds of vehicles that are parked along the curb."""
TWO_LANE_WIDTH = 5.0
"""Width in meters above which one direction of a road has two lanes."""


@dataclass(frozen=True)
class Variety:
    """How much the objects of one rendered street scene vary. Probabilities and fractions are in [0, 1].

    Attributes:
        spread: standard deviation of the logarithm of an instance's lightness.
        contact_shade: share of the ambient light that does not reach the ground under a vehicle.
        thin: range of the factor on the thickness of lamp posts and masts; `lamp_height`, `sign_size` (of signs and
            traffic lights), `tree_size` and `hedge_height` are ranges of scale factors too.
        lane_place: range of the camera's distance from the middle of the road, as a share of the width of one lane.
        boards: chance, per possible place, of a board on legs or a row of bollards on the sidewalk.
        shop_signs: chance, per three meters of wall, of a sign that projects from it.
    """

    spread: float
    contact_shade: float
    thin: tuple[float, float]
    lamp_height: tuple[float, float]
    sign_size: tuple[float, float]
    tree_size: tuple[float, float]
    hedge_height: tuple[float, float]
    lane_place: tuple[float, float]
    boards: float
    shop_signs: float


@dataclass(frozen=True)
class Town:
    """The parameters from which a street scene's road, buildings, vehicles and people are randomly generated.

    Colors are linear albedos, and pairs of numbers are (minimum, maximum) ranges in meters.

    Attributes:
        traffic_side: −1 for traffic on the right side of the road, +1 for traffic on the left.
        winding: sharpest curvature of the road, 1/m.
        lane: width of the road's half without parked vehicles; above `TWO_LANE_WIDTH` it has two lanes.
        parking: width of the strip for parked vehicles, where there is one.
        parking_lanes, verges: chances that a road has such strips, or grass beside its curb.
        rails: chance of a rail or fence along a stretch of curb.
        sidewalk: width, the verge not counted.
        setback: distance of the houses from the sidewalk.
        floors: the smallest and the largest number of floors of a house.
        width: width of a house.
        pitched: chance of a pitched roof.
        blocks: kinds of blocks beside the road ("houses", "garden", "park", "yard", "field") and their frequencies.
        trees: kinds of trees and their frequencies.
        parked: share of the places at the curb that are occupied; `traffic`: chance of vehicles ahead of the camera.
        pedestrians: chance of a group of people per place on the sidewalk.
        muted_clothes: how gray clothes are, from 0 (their random colors) to 1 (gray).
        ahead, roadside: kinds of vehicles on the road and at the curb, and their frequencies.
        signs, signals, street_trees, two_wheelers: chances of a road sign, traffic lights, a row of trees, parked
            bicycles per place.
        crowd: density of the groups of people; `cyclists`: share of the places for cyclists that are occupied.
        spacing: factor on the gaps of the oncoming traffic.
        unpaved: share of the blocks that have grass in place of a sidewalk.
        slabs: length and width of the slabs of sidewalks, meters; None: sidewalks are of asphalt.
        rural: whether the road leads through open country: no junctions, and woods and hills at its end.
        variety: differences between instances; None: instances share their town's palettes and textures.
    """

    traffic_side: int
    winding: float
    lane: tuple[float, float]
    parking: tuple[float, float]
    parking_lanes: float
    verges: float
    rails: float
    sidewalk: tuple[float, float]
    setback: tuple[float, float]
    floors: tuple[int, int]
    width: tuple[float, float]
    pitched: float
    blocks: dict[str, float]
    walls: tuple[Color, ...]
    roofs: tuple[Color, ...]
    cars: tuple[Color, ...]
    leaves: tuple[Color, ...]
    trunk: Color
    fences: tuple[Color, ...]
    garden_walls: tuple[Color, ...]
    metal: tuple[Color, ...]
    light_housing: Color
    trees: dict[str, float]
    parked: float
    traffic: float
    pedestrians: float
    muted_clothes: float
    asphalt: Color
    paint: Color
    paving: Color
    curb: Color
    grass: Color
    ahead: dict[str, float] = field(default_factory=lambda: TRAFFIC)
    roadside: dict[str, float] = field(default_factory=lambda: ROADSIDE)
    signs: float = 0.68
    signals: float = 0.9
    street_trees: float = 0.75
    two_wheelers: float = 0.6
    crowd: float = 1.0
    cyclists: float = 1.0
    spacing: float = 1.0
    unpaved: float = 0.0
    slabs: tuple[float, float] | None = (0.9, 0.6)
    rural: bool = False
    variety: Variety | None = None


@dataclass(frozen=True)
class Light:
    """The lighting of a video: sun, sky and haze. Colors are linear RGB.

    Attributes:
        sun: (3,) unit vector towards the sun, in world coordinates.
        clouds: approximate fraction of the sky that clouds cover.
        cloud_shade: brightness of the clouds relative to the horizon.
        relief: standard deviation, roughly, of the logarithm of the clouds' brightness; 0: they are flat.
        haze: distance at which 1/e of the contrast remains, meters.
        shadows: whether the sun casts shadows.
        texture: factor on the contrast of surface textures; 1 is realistic, and 0 removes the texture noise.
        overhead: fraction by which walls receive less ambient light than the ground; for surfaces that face down, the
            reduction is twice as large.
        mottle: contrast of additional stains of all sizes (1/f noise), which differ on every object; 0: none.
        uneven: standard deviation of the logarithm of an instance's texture contrast.
        wet: how much wet ground mirrors the sky, in [0, 1].
    """

    sun: Doubles
    sun_color: Color
    ambient: Color
    zenith: Color
    horizon: Color
    clouds: float
    haze: float
    haze_color: Color
    shadows: bool
    texture: float
    mottle: float = 0.0
    uneven: float = 0.0
    cloud_shade: float = 1.0
    relief: float = 0.0
    overhead: float = 0.28
    wet: float = 0.0


@dataclass(frozen=True)
class Sensor:
    """The parameters of the simulated camera. A strength of 0 switches an effect off.

    Attributes:
        field_of_view: horizontal, degrees.
        height: above the road, meters.
        pitch: upwards, radians; `yaw` to the left.
        shake: amplitude of the car's movements, radians.
        exposure: factor on the light, in addition to the one that `target` determines.
        gamma: of the response curve.
        balance: factors on red, green and blue.
        saturation: factor on the distance from gray.
        shutter: share of a frame's time that the shutter is open.
        blur: standard deviation of the lens's blur, pixels.
        noise: strength of the noise; its standard deviation is noise · (0.35 + √b) at the linear brightness b.
        vignette: share of the light that is lost in the corners.
        dirt, flare: strength of the veils that dust on the glass and stray light cause.
        quality: quantization step of the simulated JPEG compression, relative to JPEG's tables at quality 50.
        drift: amplitude of slow changes of the exposure.
        target: mean linear brightness that the exposure aims at; 0: the exposure is fixed.
        black: linear level below which everything is black.
        sharpen: strength of the camera's unsharp mask.
    """

    field_of_view: float
    height: float
    pitch: float
    shake: float
    exposure: float
    gamma: float
    balance: Color
    saturation: float
    shutter: float = 0.0
    blur: float = 0.0
    noise: float = 0.0
    vignette: float = 0.0
    dirt: float = 0.0
    flare: float = 0.0
    quality: float = 0.0
    drift: float = 0.0
    target: float = 0.0
    yaw: float = 0.0
    black: float = 0.0
    sharpen: float = 0.0


@dataclass(frozen=True)
class Look:
    """The rendering style of one video: the parameters of its street environment (`Town`), lighting and camera."""

    town: Town
    light: Light
    sensor: Sensor
    name: str = field(default="plain")
