"""The ids of the 19 Cityscapes classes that label the rendered street scenes, and the ids of surface materials."""

ROAD, SIDEWALK, BUILDING, WALL, FENCE, POLE, LIGHT, SIGN, VEGETATION, TERRAIN, SKY = range(11)
PERSON, RIDER, CAR, TRUCK, BUS, TRAIN, MOTORCYCLE, BICYCLE = range(11, 19)

(
    PLASTER, FACADE, ROOF, BRICK, LANE, ASPHALT, ZEBRA, PAVING, CURB, GRASS, LEAF, BARK, RAILING, METAL, PAINT, CABIN,
    GLASS, LAMP, TIRE, SIGN_FACE, LENS, CLOTH, SKIN, COACH, BODY, WINDOWS,
) = range(26)  # fmt: skip
"""The ids of the materials; `materials.py` has the texture of each."""

CUTOUT = (LEAF, RAILING)
"""Alpha-tested materials: they have holes, and are visible from both sides."""
