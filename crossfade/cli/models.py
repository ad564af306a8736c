"""`crossfade models`: list models, and the components that models are built from."""

import argparse

from crossfade.cli.options import columns


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """`crossfade models` has no options."""


def main(options: argparse.Namespace) -> int:
    """Print the names that --model and crossfade.load_model accept, then frame models and temporal modules."""
    from crossfade.models.frame import FRAME_MODELS
    from crossfade.models.temporal import TEMPORAL_MODULES
    from crossfade.pipeline.named_models import named_models
    from crossfade.pipeline.workspace import Workspace

    print("models (any model folder is accepted as well):")
    for line in columns([[name, entry.summary] for name, entry in named_models(Workspace()).items()]):
        print(f"  {line}")
    for title, registry in (("frame models", FRAME_MODELS), ("temporal modules", TEMPORAL_MODULES)):
        print(f"\n{title} (`kind` in params.yaml):")
        rows = [[name, (built.__doc__ or "").strip().partition("\n")[0]] for name, built in registry.items()]
        for line in columns(rows):
            print(f"  {line}")
    return 0
