"""ADVENT (Vu et al., CVPR 2019): minimize the entropy of target predictions, directly or adversarially.

Unlike in the published code, the scale and shift of BatchNorm layers are trained.
"""

from collections.abc import Sequence
from typing import Literal, final

from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.methods.base import StepOutput
from crossfade.methods.components.adversarial import (
    HEADS,
    AdversarialConfig,
    AdversarialMethod,
    Discriminators,
    discriminator_size,
)
from crossfade.models.losses.entropy import entropy_loss, self_information
from crossfade.models.video_network import VideoNetwork, VideoOutput


class AdventConfig(AdversarialConfig):
    """Options of `advent`. The auxiliary head's target term has a fifth of the weight.

    Attributes:
        form: "entropy": the target's entropy is minimized (MinEnt); "adversarial": a discriminator classifies the
            domains' maps of self-information, and the network learns to fool it (AdvEnt).
    """

    name: Literal["advent"] = "advent"
    form: Literal["entropy", "adversarial"] = "adversarial"


@final
class Advent(AdversarialMethod):
    """Adds MinEnt's or AdvEnt's target term to the source cross-entropy, for the main and the auxiliary head."""

    config_class = AdventConfig
    config: AdventConfig

    def __init__(self, config: AdventConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        discriminators = None
        if config.form == "adversarial":
            heads = dict.fromkeys(HEADS, len(class_names))
            discriminators = Discriminators(heads, config.width, config.discriminator_lr)
        super().__init__(config, discriminators, network, class_names)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Run the network once on each domain; the discriminators' gradients accumulate until `after_step`."""
        p = self.config
        (source_output, _), (target_output, shown), terms = self.forwards(source, target)
        size = discriminator_size(shown.frames)
        scalars: dict[str, float | Tensor] = {"entropy": entropy_loss(target_output.logits.detach())}
        for head, share in HEADS.items():
            of_source, of_target = _logits(source_output, head), _logits(target_output, head)
            if of_source is None or of_target is None or p.weight == 0:
                continue
            name = "target" if head == "main" else "target_aux"
            if self.discriminators is None:
                terms[name] = share * p.weight * entropy_loss(of_target)
            else:
                maps = [self_information(self.network.enlarged(z.float(), size)) for z in (of_source, of_target)]
                term, scalars[f"discriminator_{head}"] = self.discriminators.losses(head, *maps)
                terms[name] = share * p.weight * term
        return StepOutput(terms, scalars)


def _logits(output: VideoOutput, head: str) -> Tensor | None:
    return output.logits if head == "main" else output.now.aux
