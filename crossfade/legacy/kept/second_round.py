"""The second recipe of an adaptation in release 0.1.0: the adapted model is trained once more."""

from dataclasses import replace

from crossfade.adaptation.adapt import NETWORK, RECIPE
from crossfade.adaptation.verdict import Verdict, comparison_frames, decide, evidence, view
from crossfade.config.schema import Continued, Params
from crossfade.data.dataset import fitted_size
from crossfade.device import choose_device
from crossfade.legacy.verdicts import SECOND_ROUND
from crossfade.models.checkpoint_io import load_model, read_description
from crossfade.models.shipped import model_path
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import train_run
from crossfade.training.config import Runtime


def second_round(pair: DomainPair, params: Params, seed: int, runtime: Runtime) -> Verdict:
    """Train the second round in the project of a finished adaptation, and compare its model with the start model."""
    first = params.recipes[RECIPE]
    given = {key: getattr(first, key) for key in first.model_fields_set}
    params = params.model_copy(update={"continued": [Continued(**given, name=SECOND_ROUND, start=RECIPE)]})
    after = load_model(train_run(Run.adaptation(pair, params, SECOND_ROUND, seed), runtime, keep=True))
    before = load_model(pair.workspace.pretrained(pair.name, NETWORK, seed))
    own_size = read_description(model_path(str(params.networks[NETWORK].start)))["size"]
    before = replace(before, size=fitted_size(before.size, tuple(own_size)))
    device = choose_device(runtime.device)
    frames = comparison_frames(pair, device, start=before.network.to(device))
    return decide(evidence(*(view(each.network.to(device), frames.resized(each.size)) for each in (before, after))))
