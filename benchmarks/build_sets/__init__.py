"""Build the folders that `benchmarks.accuracy` reads as `--domains` from public copies of the data sets.

    python -m benchmarks.build_sets CLONES OUT [--sets xiph cctv ...]

CLONES holds clones of GitHub repositories as <owner>/<name>; for a missing one, the error gives the command. Only their
data are read. CLONES/cityscapes is the official download, of which `CITYSCAPES_FRAMES` names the frames.
Each set keeps its authors' terms: some allow only non-commercial research, and some state no license.

Three sets are not built: indoor_sim, desk_real and desk_sim. Their labels, and the images of desk_sim, were derived by
scripts that this project does not have.
"""
