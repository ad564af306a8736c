"""The test files that `make quick` leaves out, by folder. A new file is quick until it is listed here.

They train, render towns, export or load large networks, or start a browser, a server or other programs.
"""

from pathlib import Path

TESTS = Path(__file__).parents[1]
SLOW = {
    ".": "api benchmarks constraints examples from_weights smallest",
    "adaptation": "*",
    "cli": "cli command evaluate init run train",
    "cluster": "*",
    "config": "init_experiment",
    "crash": "*",
    "data": "dataset estimate_optical_flow video_connections",
    "datasets": "awkward_footage footage layouts_through_the_graph photos street_dataset",
    "docs": "blocks browser programs site",
    "evaluation": "keyframes label_mapping labeled_frames",
    "flows": "*",
    "gpu": "readers second_device",
    "inference": "deploy export* key_frames live overlap remembering steady transformer",
    "io": "files lease",
    "labels": "by_picture source_classes",
    "legacy": "optical_flow_score tables",
    "methods": "baselines batch_norm_* davss_training etc frozen_head memory methods published_* stcl temporal_only "
    "with_detail",
    "metrics": "domain_gap",
    "models": "davss_module encoder_* frame_models hrda plain_vit shipped_model third_party_*",
    "pipeline": "*",
    "pretrained": "*",
    "promise": "stored",
    "renderer": "*",
    "report": "details report",
    "review": "benchmark browser command server teach",
    "stages": "names preview",
    "tasks": "graph repro stage threads warm",
    "teachers": "cache_size foundation regions",
    "teachers/answers": "correction",
    "tracking": "*",
    "training": "diagnosis trainer",
}


def slow_files():
    """List the files; raises a ValueError for a name that matches none, so that the table stays true."""
    found = []
    for folder, names in SLOW.items():
        for name in names.split():
            if not (files := [*(TESTS / folder).glob(f"test_{name}.py")]):
                raise ValueError(f"tests/{folder}/test_{name}.py does not exist: remove it from {__file__}")
            found += files
    return found
