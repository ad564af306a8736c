"""The commands that dvc.yaml runs, one module for each stage; any of them can also be run by hand.

Each calls the function of its name in `crossfade.cli.stages`. `--help` lists its options.
"""
