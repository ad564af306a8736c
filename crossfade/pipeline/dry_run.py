"""Build the networks and methods of params.yaml without data, to find what would stop a training before it starts."""

import warnings
from collections.abc import Collection, Iterator, Mapping

import torch
from torch import nn

from crossfade.core.errors import UserError, error_context
from crossfade.core.validation import validated
from crossfade.core.yaml_files import FILE
from crossfade.data.dataset import Domain
from crossfade.methods import METHODS, Method, MethodConfig, build_method
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.frame import FRAME_MODELS
from crossfade.models.frame.third_party import OwnModel, OwnModelConfig
from crossfade.models.temporal import TEMPORAL_MODULES, build_temporal_module
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Pair, Params
from crossfade.pipeline.workspace import SOURCE, TARGET
from crossfade.training.config import TrainingConfig
from crossfade.training.domains import check_source, check_spans, missing_span


def check_recipes(params: Params, pairs: Collection[str], recipes: Collection[str] | None = None) -> None:
    """Raise a UserError for the first of the `recipes` (None: all), or of their networks, that cannot be trained."""
    for pair in pairs:
        for sentence in dry_run(params, pair, {}, recipes):
            raise UserError(f"{FILE}: {sentence}")


def dry_run(
    params: Params,
    pair_name: str,
    domains: Mapping[str, Domain],
    recipes: Collection[str] | None = None,
    download: bool = False,
) -> Iterator[str]:
    """Yield an error message, which begins with the path of its key, for each network and recipe that would fail.

    A network that cannot be built is reported once, not for each of its recipes.

    Args:
        params, pair_name: what is trained, and on which pair.
        domains: the training domains by "source" and "target"; for a missing one, params.yaml alone is checked.
        recipes: the names of those to build; None: all, and also the networks that none of them names.
        download: whether pretrained encoders are downloaded as in a training.
    """
    pair, failed = params.pairs[pair_name], set()
    for name, network in params.networks.items():
        if recipes is not None and name not in {params.recipe(each).network for each in recipes}:
            continue
        try:
            with error_context(f"networks.{name}"):
                model = network.model if download else network.model.untrained()
                config, training = params.pretraining_of(name)
                method = _method(config, _network(model, config, pair), pair)
                _freeze(method, training)
                _check_clips(method, params, pair, domains)
        except UserError as error:
            failed.add(name)
            yield str(error)
    for name in params.recipe_names if recipes is None else recipes:
        if params.recipe(name).network not in failed:
            try:
                _check_recipe(params, name, pair, domains)
            except UserError as error:
                yield str(error)


def _check_recipe(params: Params, name: str, pair: Pair, domains: Mapping[str, Domain]) -> None:
    recipe, training = params.recipe(name), params.training_of(name)
    where = f"{'recipes' if name in params.recipes else 'continued'}.{name}"
    model = params.network_of(name).model.model_copy(update={"temporal": params.temporal_of(recipe)})
    with error_context(f"{where}.{'temporal' if recipe.own_network is None else 'network'}"):
        network = _network(model.untrained(), recipe.method, pair)
    with error_context(f"{where}.method"):
        method = _method(recipe.method, network, pair)
        if len(pair.data_sets) == 1 and recipe.train_labels is None and training.steps > 0:
            check_source(method)
    with error_context(f"{where}.training.optimizer.frozen_stride"):
        _freeze(method, training)
    with error_context(where):
        _check_clips(method, params, pair, domains)


def _network(model: VideoNetworkConfig, method: MethodConfig, pair: Pair) -> VideoNetwork:
    """Build a network on torch's meta device, where nothing is stored; the code of an extension may need a real one."""
    parts = (FRAME_MODELS[model.frame.kind], TEMPORAL_MODULES[model.temporal.kind], METHODS[method.name])
    device = "meta" if all(part.__module__.startswith("crossfade.") for part in parts) else "cpu"
    classes = len(pair.space.classes)
    with torch.device(device), WithoutInitialization(), warnings.catch_warnings():
        warnings.filterwarnings("ignore", message=".*copying from a non-meta parameter")  # expected on that device
        if model.frame.kind != "own":
            return build_video_network(model, classes)
        # Methods see only the logits of such a model, and its code may be slow to import, or not at hand.
        frame = OwnModel(validated(OwnModelConfig, model.frame.arguments), classes, nn.Conv2d(3, classes, 1))
        return VideoNetwork(frame, build_temporal_module(model.temporal, frame, classes))


def _method(config: MethodConfig, network: VideoNetwork, pair: Pair) -> Method:
    with next(network.parameters()).device, WithoutInitialization():
        return build_method(config, network, pair.space.classes)


def _freeze(method: Method, training: TrainingConfig) -> None:
    if method.trains and training.optimizer.frozen_stride:
        method.network.frame.freeze(training.optimizer.frozen_stride)


def _check_clips(method: Method, params: Params, pair: Pair, domains: Mapping[str, Domain]) -> None:
    """Check that the data sets have the frames and the optical flow that a method reads."""
    for side, name, needs in ((SOURCE, pair.source, method.source_needs), (TARGET, pair.target, method.target_needs)):
        if needs is None or name not in pair.data_sets:
            continue
        if side in domains:
            check_spans(domains[side], needs)
        elif (estimated := params.optical_flow[name]).estimator != "none":
            spans = {needs.offsets[j] - needs.offsets[i] for i, j in needs.optical_flow}
            if missing := {span for span in spans if abs(span) not in estimated.spans}:
                raise missing_span(name, missing)
