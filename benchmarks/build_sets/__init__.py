"""Build the folders that `benchmarks.accuracy` reads as `--domains` from public copies of the data sets.

    python -m benchmarks.build_sets CLONES OUT [--sets xiph cctv ...]

CLONES holds clones of GitHub repositories as <owner>/<name>; for a missing one, the error gives the command. Only their
data are read. CLONES/cityscapes is the official download, of which `CITYSCAPES_FRAMES` names the frames.
Each set keeps its authors' terms: some allow only non-commercial research, and some state no license.

Three sets differ from the measured copies: indoor_sim and desk_real in a few labels, and desk_sim, which has other
random scenes of the same kind.
"""
