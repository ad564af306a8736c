"""The numbers by which class names and regions shape a foundation teacher's labels.

They are options of the teacher, so DVC and MLflow see them. `benchmarks.rules` switches the rules off in turn. How
SigLIP and SAM read a frame is no rule, but part of their cached output.
"""

from typing import Annotated

from pydantic import Field, NonNegativeFloat, PositiveFloat, PositiveInt

from crossfade.core.validation import Section

Fraction = Annotated[float, Field(ge=0.0, le=1.0)]
Cosine = Annotated[float, Field(ge=-1.0, le=1.0)]


class Rules(Section):
    """The `rules` of a foundation teacher. The similarity of patches and regions is the cosine of DINOv2's features.

    Attributes:
        centering: The fraction of a phrase's mean logit that is subtracted, because some match everything a little.
        propagation: The weight, in a patch's logits, of similar patches in other frames.
        neighbors: How many of these there are.
        cut_out_weight: The weight, in a patch's logits, of similar regions that are read as pictures of their own.
        cut_outs: The most regions that are read in this way.
        sharpness: The factor of the similarity in the softmax that weighs neighbors and cut-outs.
        thing_handicap: What the logit of a general word for the background loses, so that "animal" takes a dog from
            `fire`, but not from `dog`.
        synonym_cosine: A word for the background is left out if its embedding is this close to a class's, as that of
            "grass" is to `lawn`.
        name_weight: The exponent of a name's probability is this many times its IoU with its labeled class,
        max_name_weight: but at most this.
        name_floor: What is added to a name's probability, so that no name overrules a head that is sure.
        region_similarity: A patch that is less similar to all regions around it keeps its own probabilities.
        min_outline_iou: The mean IoU that labeled objects need with themselves after they have voted in regions.
            With less, they count as parts without an outline.
        patch_weight: The weight of the patches against the regions for such classes. With 1, the target's regions
            are then not searched for, unless a class has no labels.
        learn_outlines: Train the head once more, on its own predictions as regions refine them.
        last_block: Let the first head read only the encoder's last block; textures differ most between the domains.
        clutter_similarity: A region is clutter if it is less similar to the labeled objects of its class than this
            fraction of what a true object usually reaches.
        clutter_neighbors: The number of the most similar labeled objects that count for it.
        clutter_quantile: The quantile, over the frames, of a class's best similarity that stands for a true object.
        min_clutter: The fraction of the objects' area by which clutter has to exceed what the same test finds in
            the labeled objects. With less, these are unusual objects, and nothing is removed.
        steepness: The slope of the sigmoids at `region_similarity` and `clutter_similarity`.
    """

    centering: Fraction = 0.5
    propagation: Fraction = 0.5
    neighbors: PositiveInt = 24
    cut_out_weight: Fraction = 0.5
    cut_outs: PositiveInt = 96
    sharpness: NonNegativeFloat = 12.0
    thing_handicap: NonNegativeFloat = 1.0
    synonym_cosine: Cosine = 0.94
    name_weight: NonNegativeFloat = 3.0
    max_name_weight: NonNegativeFloat = 2.0
    name_floor: PositiveFloat = 0.05
    region_similarity: Cosine = 0.2
    min_outline_iou: Fraction = 0.65
    patch_weight: Fraction = 0.75
    learn_outlines: bool = True
    last_block: bool = True
    clutter_similarity: Fraction = 0.7
    clutter_neighbors: PositiveInt = 3
    clutter_quantile: Fraction = 0.75
    min_clutter: Fraction = 0.25
    steepness: PositiveFloat = 15.0
