"""The numbers by which class names and regions shape a foundation teacher's labels.

`benchmarks.ablations.rules` switches each of them off in turn.
"""

from typing import Annotated

from pydantic import Field, NonNegativeFloat

from crossfade.core.validation import Section

Fraction = Annotated[float, Field(ge=0.0, le=1.0)]
Cosine = Annotated[float, Field(ge=-1.0, le=1.0)]


class Rules(Section):
    """The `rules` of a foundation teacher. The similarity of patches and regions is the cosine of DINOv2's features.

    Attributes:
        centering: The fraction of a phrase's mean logit that is subtracted, because some match everything a little.
        propagation: The weight, in a patch's logits, of similar patches in other frames.
        cut_out_weight: The weight, in a patch's logits, of similar regions that are read as pictures of their own.
        thing_handicap: What the logit of a general word for the background loses, so that "animal" takes a dog from
            `fire`, but not from `dog`.
        name_weight: The exponent of a name's probability is this many times its IoU with its labeled class,
            but at most 2.
        region_similarity: A patch that is less similar to all regions around it keeps its own probabilities.
        min_outline_iou: The mean IoU that labeled objects need with themselves after they have voted in regions.
            With less, they count as parts without an outline.
        patch_weight: The weight of the patches against the regions for such classes. With 1, the target's regions
            are then not searched for, unless a class has no labels.
        learn_outlines: Train the head once more, on its own predictions as regions refine them.
        last_block: Let the first head read only the encoder's last block; textures differ most between the domains.
        min_clutter: The fraction of the objects' area by which clutter has to exceed what the same test finds in
            the labeled objects. With less, these are unusual objects, and nothing is removed.
    """

    centering: Fraction = 0.5
    propagation: Fraction = 0.5
    cut_out_weight: Fraction = 0.5
    thing_handicap: NonNegativeFloat = 1.0
    name_weight: NonNegativeFloat = 3.0
    region_similarity: Cosine = 0.2
    min_outline_iou: Fraction = 0.65
    patch_weight: Fraction = 0.75
    learn_outlines: bool = True
    last_block: bool = True
    min_clutter: Fraction = 0.25
