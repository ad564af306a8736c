"""The words by which tools and data sets name photos, labels and other pictures of a frame, as regular expressions."""

import re

OTHER = (
    r"instance\w*|depth\w*|disp(?:arit(?:y|ies))?|flow|normals|thumb\w*|preview\w*|overlay\w*|heatmap\w*|"
    r"segmentationobject|segmentationclassvisualization|vi[sz]|visuali[sz]ations?"
)
"""Words for pictures that are neither photos nor semantic labels."""
LABEL = (
    r"masks?|labels?|label[a-z]*ids?|labelmaps?|lbl|(?:train)?ids?|ann|annot[a-z]*|sem|semseg|semantic[a-z]*|"
    r"seg(?:s|m|maps?|masks?|ments?|mented|mentation[a-z]*)?|gt|gt(?:fine|coarse)|groundtruth|"
    r"class(?:gt|ids?|maps?|seg[a-z]*)|index(?:ob|ma)"
)
"""Words for semantic labels."""
PASS = (
    r"[a-z]*(?:normals?|albedo|flow)|(?:diff|gloss|trans)(?:col|dir|ind)|diffuse|specular|roughness|metall?ic|"
    r"basecolou?r|emissi(?:on|ve)|emit|mist|ao|occlusion|shadows?|shading|reflectance|illumination|positions?|"
    r"coordinates|nocs|uv|vectors?|velocity|distance|z|zbuffer|alpha|crypto[a-z]*|denoising|noisy"
)
"""Words for a renderer's other passes. They may also name a scene, so they count only beside another series."""
IMAGE = r"images?|imgs?|rgba?|anon|photos?|frames?|stills?|jpegimages|leftimg8bit|jpe?g|png|beauty|combined|lit"
"""Words for photos. The suffixes occur in names such as "a.jpg.png"."""
WORD = rf"(?:{OTHER}|{LABEL}|{IMAGE}|colou?rs?|train)"
"""Any word that says what a picture shows of a frame, and not which frame it shows."""

is_label_ending = re.compile(rf"(?:[_\-. ]+(?:{LABEL}|{IMAGE}|colou?rs?|train|l))*", re.IGNORECASE).fullmatch
"""Matches what may follow a frame's name in that of its semantic label: "_L" and "_train_id", not "_drivable_id"."""


def with_short_passes(name: str) -> str:
    """Write the passes that Blender 5 spells out as one word, as earlier versions do."""
    return name.replace("Object Index", "IndexOB").replace("Material Index", "IndexMA")
