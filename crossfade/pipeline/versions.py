"""Write artifacts/versions.json, which lets DVC track what results depend on besides params.yaml.

For a data set, it holds a hash of the files' content, and the version of the code that reads or renders
them. For a label space, it holds hashes of the classes and label mappings. For a network, it holds the hash of the
initial weights and the version of the training code. For a teacher and a network, it says whether a recipe learns from
their pseudo-labels. Because of this file, dvc.yaml needs no path inside the library
and dvc.lock no path of this machine. The stage `versions` and the commands write it; every other stage checks it before
it starts.

Versions that only the adaptation of some projects depends on (`adaptation_versions`) are put before that of each pair's
label space. The stage `index` then runs again and records them for the target, which every stage that reads a teacher
or a recipe depends on. A key of their own would have to be declared in dvc.yaml, which would put the stages of all
other projects out of date.
"""

import hashlib
import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from crossfade.core.files import expanded, read_json, sha256, write_json
from crossfade.core.versions import INDEX, PRESETS, RELEASED_LABEL_SPACES, TRAINED_BY, TRAINING, VOTING, name_of
from crossfade.core.yaml_files import parse, read_text
from crossfade.data.estimate_optical_flow import is_estimated
from crossfade.data.files import files_version
from crossfade.data.label_space import NAMELESS, OWN, LabelSpace, label_space_names, load_label_space
from crossfade.data.manifest_places import note_place
from crossfade.datasets import data_set_spec, input_states
from crossfade.models.checkpoint_io import read_description
from crossfade.models.frame import FRAME_MODELS, FrameModelConfig
from crossfade.models.shipped import model_path
from crossfade.models.weight_files import weights_hash
from crossfade.pipeline.config.copies import originals
from crossfade.pipeline.config.paths import FILE as PATHS
from crossfade.pipeline.config.paths import add_missing, location_keys, read_paths
from crossfade.pipeline.config.presets import uses_presets
from crossfade.pipeline.config.schema import FILE as PARAMS
from crossfade.pipeline.config.schema import NO_SOURCE, Network, read_params
from crossfade.pipeline.dvc_lock import recorded_stages
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.label import reading_version
from crossfade.teachers.teach import teacher_code

Versions = dict[str, dict[str, Any]]
"""Section ("data_sets", "label_spaces", "networks", "continued", "teachers", "learned", "code") → name → version.

A name with dots becomes nested mappings, because DVC reads a dot as a separator of keys.
"""


def update_versions(workspace: Workspace) -> bool:
    """Update paths.yaml and artifacts/versions.json from params.yaml, the library and the user's files.

    Returns:
        Whether a previously recorded version has changed. Adding a label mapping to a label space does not count.
    """
    _copy_hashes_from_original(workspace)
    params = read_params(workspace.root / PARAMS.name)
    add_missing(params.data_sets, workspace.root / PATHS.name)
    of_pairs = {
        p.label_space: " ".join([*adaptation_versions(workspace, p.space).values(), label_space_version(p.space)])
        for p in params.pairs.values()
    }
    now = {
        "data_sets": {name: data_set_version(workspace, name, config) for name, config in params.data_sets.items()},
        "label_spaces": _nest_dotted_names(
            {name: label_space_version(load_label_space(name)) for name in label_space_names()} | of_pairs
        ),
        "networks": {name: _network_version(network, workspace) for name, network in params.networks.items()},
    }
    if params.continued:
        own = {name: recipe.own_network for name, recipe in params.continued.items()}
        now["continued"] = {name: _network_version(each, workspace) if each else "none" for name, each in own.items()}
    if params.teachers:
        now["teachers"] = {name: teacher_version(config, workspace) for name, config in params.teachers.items()}
        now["learned"] = {t: {n: (t, n) in params.learned for n in params.networks} for t in params.teachers}
        now["code"] = {"voting": name_of("voting", VOTING)}
    for folder in (workspace.data(NO_SOURCE), workspace.optical_flow(NO_SOURCE)):
        folder.mkdir(parents=True, exist_ok=True)
        if not (folder / "about.json").is_file():  # DVC warns of empty folders
            write_json(folder / "about.json", "dvc.yaml names this folder as the source of a pair that has none")
    for name, config in params.optical_flow.items():
        if not is_estimated(workspace.optical_flow(name), config):  # a missing file makes DVC rerun
            (workspace.optical_flow(name) / "index.json").unlink(missing_ok=True)
    before = _recorded(workspace)
    if now != before:
        write_json(workspace.versions, now)
    return any(_has_changed(before[key], now.get(key, {}), may_grow=key == "label_spaces") for key in before)


def _has_changed(old: Any, new: Any, may_grow: bool) -> bool:
    """Tell whether a version differs, or one that both mappings have; with `may_grow`, an appended part is ignored."""
    if isinstance(old, dict) and isinstance(new, dict):
        return any(_has_changed(old[name], new[name], may_grow) for name in old.keys() & new.keys())
    return old != new and not (may_grow and str(new).startswith(str(old)))


def data_set_version(workspace: Workspace, name: str, config: BaseModel) -> str:
    """Return a data set's version, which covers its reader or renderer and the content of its files, not their place.

    If the files are not on this machine, it is the recorded version, so that a clone that has pulled is up to date.
    """
    kind, number = vars(config)["kind"], data_set_spec(vars(config)).version
    if not location_keys(type(config).model_fields):
        return name_of(kind, number)
    folder, known = workspace.data(name), _recorded_data_set(workspace, name)
    entry, root = read_paths(workspace.root / PATHS.name).get(name, {}), vars(config).get("root")
    if root is not None:
        note_place(folder, expanded(root), *map(expanded, vars(config).get("more_roots", ())))
    files = input_states(config) if root is None or expanded(root).exists() or entry.get("archives") else []
    place = hashlib.sha256(json.dumps(entry, sort_keys=True).encode()).hexdigest()
    with_place = place if number == 1 else f"{name_of(kind, number)} {place}"
    # What is still to be downloaded or unpacked is known by its place. So is a data set whose manifest names that.
    is_placed = bool(entry.get("fetch") or entry.get("archives")) or known.startswith(with_place)
    head = with_place if is_placed else name_of(kind, number)
    words = known.removeprefix(head).split() if known.startswith(head) else None
    if not files and known and (words is not None or (number == 1 and not is_placed)):
        return known
    return f"{head} {files_version(folder, files, words[0] if words and len(words) == 1 else None)}"


def teacher_version(config: TeacherOptions, workspace: Workspace) -> str:
    """Return a teacher's version, which covers the training code and the files that its options name."""
    version = f"{TRAINED_BY} {teacher_code(config, workspace.root)}"
    if config.source_model is None:
        return version
    return f"{version} {read_description(model_path(config.source_model, workspace.root))['weights']['sha256']}"


def adaptation_versions(workspace: Workspace, space: LabelSpace) -> dict[str, str]:
    """Return the versions of what only some projects have: presets, pseudo-labels, extensions and teachers' folders."""
    file = workspace.root / PARAMS.name
    if not file.is_file():
        return {}
    numbers, params = {"presets": PRESETS} if uses_presets(parse(read_text(file))) else {}, read_params(file)
    methods = [params.recipe(name).method for name in params.recipe_names]
    if any(method.has_pseudo_labels for method in methods):
        numbers |= reading_version(space)
    folders = (each.folder for method in methods if (each := method.other_teacher) and each.folder)
    files = [
        path for each in folders for path in sorted((workspace.root / expanded(each)).rglob("*")) if path.is_file()
    ]
    hashes = [*code_hashes(*methods), *(sha256(each) for each in files if each.suffix.lower() in (".png", ".json"))]
    own = {"own_files": hashlib.sha256(" ".join(hashes).encode()).hexdigest()[:12]} if hashes else {}
    return {what: name_of(what, number) for what, number in numbers.items()} | own


def code_hashes(*configs: BaseModel) -> list[str]:
    """Hash the files of the user's extensions that define some methods or frame models."""
    kinds = (FRAME_MODELS[each.kind] if isinstance(each, FrameModelConfig) else type(each) for each in configs)
    modules = {getattr(kind, "__module__", "crossfade") for kind in kinds}
    files = (
        getattr(sys.modules.get(name), "__file__", None)
        for name in sorted(modules)
        if name.split(".")[0] != "crossfade"
    )
    return [sha256(Path(file))[:12] for file in files if file]


def label_space_version(space: LabelSpace) -> str:
    """Return a label space's version, which covers its classes and all of its label mappings."""
    tables = dict.fromkeys(table_version(space, ids) for ids in (None, *space.tables))
    return " ".join([*([] if INDEX == 1 else [name_of("index", INDEX)]), *tables])


def table_version(space: LabelSpace, ids: str | None) -> str:
    """Hash a label space's classes and the label mapping named `ids` (None for a data set without labels)."""
    table = sorted(space.tables.get(ids, {}).items()) if ids else []
    table += sorted(space.tables.get(OWN, {}).items()) if NAMELESS.search(ids or "") else []
    content = [space.classes, space.colors.tolist(), space.unscored, ids, table, *sorted(space.also.items())]
    described = {name: phrases or ("",) for name, phrases in space.phrases.items()}
    content += [[name, first] for name, (first, *_) in described.items() if first != name]
    digest = hashlib.sha256(json.dumps(content).encode()).hexdigest()[:8]
    return next((name for name, known in RELEASED_LABEL_SPACES.items() if digest in known.split()), digest)


def _nest_dotted_names(versions: Mapping[str, str]) -> dict[str, Any]:
    """Nest dotted names as DVC reads them: {"classes.txt": v} becomes {"classes": {"txt": v}}."""
    nested: dict[str, Any] = {}
    for name, version in versions.items():
        *above, last = name.split(".")
        place = nested
        for part in above:
            if not isinstance(place.get(part), dict):
                place[part] = {}
            place = place[part]
        place[last] = version
    return nested


def _recorded(workspace: Workspace) -> Versions:
    return read_json(workspace.versions) if workspace.versions.is_file() else {}


def _recorded_data_set(workspace: Workspace, name: str) -> str:
    """Return the last version of a data set, which dvc.lock has in a clone that lacks versions.json; or else ""."""
    if known := _recorded(workspace).get("data_sets", {}).get(name):
        return str(known)
    stage = recorded_stages(workspace).get(f"download@{name}", {})
    return str(stage.get("params", {}).get("artifacts/versions.json", {}).get(f"data_sets.{name}", ""))


def _copy_hashes_from_original(workspace: Workspace) -> None:
    """Copy the cached file hashes from the original project into a copy that git or DVC has made of it."""
    for original in originals(workspace.root):
        known = Workspace(original)
        for file in (known.versions, *known.data("").glob(".*.files.json")):
            copy = workspace.root / file.relative_to(original)
            if file.is_file() and not copy.is_file():
                write_json(copy, read_json(file))


def _network_version(network: Network, workspace: Workspace) -> str:
    """Return the hash of a network's initial weights (whole model or encoder), or "none" for ImageNet weights."""
    weights = "none"
    if network.start is not None:
        weights = str(read_description(model_path(network.start, workspace.root))["weights"]["sha256"])
    elif network.weight_file is not None:
        weights = weights_hash(workspace.root / expanded(network.weight_file))
    weights = " ".join([weights, *code_hashes(network.model.frame)])
    return weights if TRAINING == 1 else f"{TRAINED_BY} {weights}"
