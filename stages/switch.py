"""Run `crossfade use` in its former form: ``python -m stages.switch NAME [data_set=PATH …]``."""

import argparse

from crossfade.cli.use import use
from crossfade.config.experiments import experiment_text
from crossfade.config.load import parse, read_text
from crossfade.config.schema import FILE, check_params
from crossfade.errors import UserError, unknown_name
from crossfade.legacy.renamed import warn_once
from stages import run

EXPERIMENTS = {"street_footage": "footage"}
"""The experiment of each pair whose name differs from it."""


def main() -> None:
    """Activate an experiment, unless params.yaml has the pair already."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pair")
    parser.add_argument("folders", nargs="*", metavar="data_set=PATH")
    parser.add_argument("--videos", nargs="+", default=[], help="the videos of the pair's target domain")
    parser.add_argument("--recipe", help="fail unless the experiment has this recipe")
    parser.add_argument("--seed", type=int, help="fail unless the experiment has this seed")
    parser.add_argument("--discard", action="store_true", help="replace an edited params.yaml")
    options = parser.parse_args()
    own = read_text(FILE) if FILE.is_file() else "{}"
    active = options.pair in (parse(own).get("pairs") or {}) and not options.discard
    name = None if active else EXPERIMENTS.get(options.pair, options.pair)
    params = check_params(own if name is None else experiment_text(name))
    if options.recipe not in (None, *params.recipe_names):
        raise unknown_name("recipe (--recipe)", options.recipe, params.recipe_names)
    if options.seed not in (None, *params.seeds):
        raise UserError(f"--seed {options.seed} is not among the seeds {params.seeds} of params.yaml: add it there")
    target = params.pairs[options.pair].target
    given = [*options.folders, *(f"{target}={video}" for video in options.videos)]
    warn_once("python -m stages.switch keeps working; its present form is crossfade use NAME [data_set=PATH …]")
    use(name, given, force=options.discard)


if __name__ == "__main__":
    run(main)
