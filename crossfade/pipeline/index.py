"""Index a domain pair: check both data sets, and write the hashes that later stages depend on."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, read_json, sha256, write_json
from crossfade.core.versions import INDEX, up_to_date
from crossfade.data.checks import check_files, check_hashes, check_optical_flow, check_videos, count_classes
from crossfade.data.dataset import Domain
from crossfade.data.flips import describe_flips
from crossfade.data.label_space import OWN
from crossfade.data.labels_apart import APART
from crossfade.data.leaks import LEAKS, LEAKS_APART, Guard, Spot, by_clip
from crossfade.data.manifest import UNLABELED, Manifest, Video
from crossfade.data.manifest_io import read_about
from crossfade.datasets.frames_with_labels import SPLIT
from crossfade.datasets.own_lists import describe_other_list
from crossfade.datasets.test_set import TEST
from crossfade.pipeline.config.presets import with_presets
from crossfade.pipeline.config.schema import Pair
from crossfade.pipeline.versions import adaptation_versions, table_version
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace

NO_COMMON_CLASS = "no pixel of '{}' has a class of label space '{}': check the ids of its labels, or list other classes"
FOUND = "class_pixels", LEAKS, LEAKS_APART
"""The keys of a record that come from reading the frames."""
OF_CODE = "presets", "renumbering", "own_files"
"""The keys of `adaptation_versions`, which no frame depends on."""

Record = dict[str, Any]


def index_pair(workspace: Workspace, name: str, pair: Pair) -> list[str]:
    """Check a pair's source and target data, write source.json and target.json, and return the lines to print.

    Class statistics are recorded for the source only. The target's labels are checked for unknown ids, and nothing
    about them is recorded. Every frame and its optical flow are read, so that no training on a cluster fails late, and
    those that would leak into a score are left out. The first problem found raises a UserError.

    If only presets or extensions have changed since the pair was indexed, what was found in its frames is kept.
    """
    space, domains = pair.space, _domains(workspace, pair)
    records = _records(workspace, pair, domains)
    if (known := _recorded(workspace, name)) and _differ_only_in_code(known, records):
        found = [{key: each[key] for key in FOUND if key in each} for each in known]
        _write(workspace, name, [record | kept for record, kept in zip(records, found, strict=True)])
        return [f"{name}: its data are as they were checked"]
    for domain in domains:
        check_files(domain.manifest)
        check_hashes(domain.manifest)
        check_optical_flow(domain.manifest, domain.splits, workspace.optical_flow(domain.manifest.data_set))
    target = domains[-1].manifest
    guard = _guard(workspace, pair, target)
    trained = ((pair.source_split,), tuple(split for split in pair.adapt_on if split != pair.evaluate_on))
    lines, counts = [], []
    for record, domain, splits in zip(records[-len(domains) :], domains, trained[-len(domains) :], strict=True):
        left_out, said = _left_out(
            workspace, guard, domain.manifest.data_set, domain.manifest, splits, domain is not domains[-1]
        )
        record |= {LEAKS: left_out} if left_out else {}
        lines += [f"{name}: {line}" for line in said]
        counts.append(count_classes(domain.manifest.without(left_out), domain.splits, space).tolist())
    class_pixels = dict(zip(space.classes, counts[0], strict=True)) if len(domains) > 1 else {}
    absent = [c for c, n in class_pixels.items() if n == 0]
    if len(absent) == len(space.classes):
        raise UserError(NO_COMMON_CLASS.format(pair.source, space.name))
    if absent:
        lines.append(f"{name}: the source labels lack {', '.join(absent)}, which therefore cannot be learned")
    lines += [f"{name}: {line}" for line in describe_flips(space.classes, pair.flip, "`flip: true` in the pair")]
    for manifest in (domain.manifest for domain in domains if domain.manifest.labels == OWN):
        lines += describe_other_list(manifest.data_set, manifest.bases.values(), space)
    labeled = replace(domains[-1], splits=tuple({*pair.adapt_on} - {pair.evaluate_on}))
    if (apart := workspace.data(pair.target) / APART).is_dir():
        labeled = replace(labeled, manifest=Manifest.load(apart), splits=("train",))
        count_classes(labeled.manifest, labeled.splits, space)  # raises an error for an unknown id
        left_out, _ = _left_out(workspace, guard, pair.target, labeled.manifest, labeled.splits)
        records[-1] |= {LEAKS_APART: left_out} if left_out else {}
    _warn_of_unused_labels(workspace, pair.target, labeled)
    if target.labels != UNLABELED:
        space.table(target.labels)  # raises an error if the label space does not map these ids
    _write(workspace, name, [records[0] | {"class_pixels": class_pixels}, records[1]])
    return [*lines, f"{name}: {' → '.join(pair.data_sets)} checked, {len(space.classes)} classes ({space.name})"]


def is_indexed(workspace: Workspace, name: str, pair: Pair) -> bool:
    """Return whether a pair's index matches its current data sets, splits and classes."""
    known = _recorded(workspace, name)
    return bool(known) and up_to_date(_without(known, FOUND), _records(workspace, pair, _domains(workspace, pair)))


def _recorded(workspace: Workspace, name: str) -> list[Record]:
    """Read the records of source and target; none if the pair is not indexed."""
    files = [workspace.side(name, side) for side in (SOURCE, TARGET)]
    return [*map(read_json, files)] if all(file.is_file() for file in files) else []


def _write(workspace: Workspace, name: str, records: Sequence[Record]) -> None:
    with atomic_folder(workspace.side(name, SOURCE).parent) as temporary:
        for side, record in zip((SOURCE, TARGET), records, strict=True):
            write_json(temporary / f"{side}.json", record, checked=True)


def _without(records: Sequence[Record], keys: Collection[str]) -> list[Record]:
    return [{key: value for key, value in record.items() if key not in keys} for record in records]


def _differ_only_in_code(known: Sequence[Record], records: Sequence[Record]) -> bool:
    """Compare records. The order of the target's splits counts, because the last one is scored."""
    is_same_data = _without(known, FOUND + OF_CODE) == _without(records, OF_CODE)
    return is_same_data and [*known[1]["splits"]] == [*records[1]["splits"]] and _without(known, FOUND) != records


def _domains(workspace: Workspace, pair: Pair) -> list[Domain]:
    """Return the source domain, if there is one, and the target domain, each with all splits that the pair uses."""
    unscored = dict.fromkeys(split for split in pair.adapt_on if split != pair.evaluate_on)
    splits = ((pair.source_split,), (*unscored, pair.evaluate_on))[-len(pair.data_sets) :]
    return [
        Domain(Manifest.load(workspace.data(name)), workspace.optical_flow(name), pair.space, pair.size, read)
        for name, read in zip(pair.data_sets, splits, strict=True)
    ]


def _warn_of_unused_labels(workspace: Workspace, name: str, labeled: Domain) -> None:
    """Warn if a target's labels for training are not read, or by some teacher or recipe only in part."""
    data_set = workspace.written("data_sets").get(name, {})
    if not data_set.get("train_labels"):
        return
    sections = with_presets({key: workspace.written(key) for key in ("teachers", "recipes", "continued")})
    entries, count = [each for section in sections.values() for each in section.items()], len(labeled.labeled_frames)
    for reader, entry in entries:
        if isinstance(used := entry.get("train_labels"), int) and used < count:
            print(f"warning: {reader} learns from {used} of {count} labeled frames: raise its train_labels")
    tunes = any(entry.get("fine_tuning") for _, entry in entries)
    if not any(entry.get("train_labels") for _, entry in entries) and not (tunes and data_set.get(APART)):
        remedy = f"add `{APART}: true` beside them" if tunes else f"give a recipe `train_labels: {count}`"
        print(f"warning: no recipe learns from data_sets.{name}.train_labels: {remedy}")


def _guard(workspace: Workspace, pair: Pair, target: Manifest) -> Guard:
    """Check the frames that are scored, and set up their guard."""
    scored = [(target, pair.evaluate_on)]
    if (test := workspace.data(pair.target) / TEST).is_dir():
        scored.append((Manifest.load(test), SPLIT))
        count_classes(scored[-1][0], (SPLIT,), pair.space)  # raises an error for an unknown id
    for manifest, split in scored:
        check_videos(manifest, (split,))
    return Guard(scored)


def _left_out(
    workspace: Workspace, guard: Guard, name: str, manifest: Manifest, splits: Sequence[str], needs_labels: bool = False
) -> tuple[Mapping[str, list[int]], list[str]]:
    """Find the frames of a data set's splits that would leak into a score, and say how many they are.

    Raises:
        UserError: that is all of a split, or if it `needs_labels`, all of these; or the user has labeled one
            to train on.
    """
    videos = manifest.split(*splits)
    if not (leaks := guard.leaks(manifest, videos)):
        return {}, []

    def both(video: Video, k: int) -> str:
        scored = guard.spots[min(leaks[video, k])].title
        return f"{Spot(manifest, video, k).title} shows the same or nearly the same as {scored}, which is scored"

    if workspace.written("data_sets").get(name, {}).get("train_labels"):
        for video, k in (place for place in leaks if place[0].frames[place[1]].label):
            raise UserError(f"{both(video, k)}, and has a label to train on: remove one of these two labels")
    for split in splits:
        places = [(video, k) for video in manifest.split(split) for k in range(len(video.frames))]
        if all(place in leaks for place in places if not needs_labels or place[0].frames[place[1]].label):
            raise UserError(
                f"nothing is left of {name}'s split '{split}' to train on, because every frame would leak into the "
                f"score; {both(*next(iter(leaks)))}: add other frames, or score fewer"
            )
    count = f"{len(leaks)} of the {sum(len(video.frames) for video in videos)} frames of {name}"
    return by_clip(leaks), [f"left out {count}, which would leak into the score; {both(*next(iter(leaks)))}"]


def _records(workspace: Workspace, pair: Pair, domains: Sequence[Domain]) -> list[Record]:
    """Build the index records of source and target, which identify their content by hashes."""
    records = []
    for domain in (None, *domains)[-2:]:
        ids, record = UNLABELED, {}
        if domain is not None:
            manifest, name = domain.manifest, domain.manifest.data_set
            folder, optical_flow, ids = workspace.data(name), workspace.optical_flow(name), manifest.labels
            estimated = read_json(optical_flow / "index.json")
            has_none = estimated.get("videos") == {}
            record = {
                "data_set": name,
                "data": str(folder.relative_to(workspace.root)),
                "optical_flow": None if has_none else str(optical_flow.relative_to(workspace.root)),
                "data_hash": read_about(folder)["content"],
                "optical_flow_hash": sha256(optical_flow / "index.json"),
                "estimator": estimated["estimator"],
                "splits": {s: sum(len(v.frames) for v in manifest.split(s)) for s in domain.splits},
            }
        record["label_space_hash"] = table_version(pair.space, None if ids == UNLABELED else ids)
        records.append(record | ({} if INDEX == 1 else {"version": INDEX}))
    # Not for the source, whose record is all that pretraining depends on.
    records[-1] |= adaptation_versions(workspace, pair.space)
    for part in (APART, TEST):
        if (folder := workspace.data(pair.target) / part).is_dir():
            about = read_about(folder)
            records[-1][part] = f"{about['content']} {table_version(pair.space, about['labels'])}"
    return records
