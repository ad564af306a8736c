"""Other settings for the small network of `crossfade adapt --distill`."""

from typing import Any

PLAIN = {"shapes": 0.0, "start_share": 0.0}
COLORS = {
    "brightness": 0.4, "contrast": 0.4, "saturation": 0.5, "hue": 0.2, "gamma": 0.3, "grayscale": 0.1, "blur": 0.2,
    "noise": 0.02,
}  # fmt: skip
VARIANTS: dict[str, dict[str, Any]] = {
    "distilled_plain": {"method": PLAIN},
    "distilled_varied": {"method": PLAIN | {"geometric": {"scale": [0.5, 2.0]}, "photometric": COLORS}},
    "distilled_full_rate": {"training": {"optimizer": {"encoder_multiplier": 1.0}}},
    "distilled_v3_large": {"network": {"encoder": "mobilenetv3_large_100"}},
}
"""What each of these rows changes in the recipe `distilled`."""
