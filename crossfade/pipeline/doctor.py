"""`crossfade doctor`: finds the problems of a pair's data and recipes before a training starts.

The index stage stops at the first problem; this module collects all of them. It also warns of optical flow with the
wrong direction or scale, of frames without neighbors and of classes that never occur, builds every network and recipe,
and draws a sheet of pictures. The target's labels are only checked for unmapped ids; nothing about them is
counted or printed.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from itertools import pairwise
from pathlib import Path
from typing import Literal

import numpy as np
import torch

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded
from crossfade.core.spacing import evenly_spaced, spread_irregularly
from crossfade.data import visualization
from crossfade.data.checks import check_files, check_optical_flow, check_times, check_videos, count_classes
from crossfade.data.dataset import STRETCHED, Domain, stretch
from crossfade.data.manifest import UNLABELED, Manifest, optical_flow_file
from crossfade.labels.matches import counted
from crossfade.media.folders import existing_folder
from crossfade.media.optical_flow.archive import OpticalFlowArchive
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.sanity import find_misalignment, to_tensor
from crossfade.media.optical_flow.warp import warp
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.dry_run import dry_run
from crossfade.pipeline.index import NO_COMMON_CLASS
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace

MAX_SHOWN_FINDINGS = 3
"""Number of findings of each kind that are printed."""
SHEET_CLIPS = 3
"""Number of clips of each domain that are drawn."""
SHEET_HEIGHT = 150
"""Height of the sheet's pictures, in pixels."""


@dataclass(frozen=True)
class Finding:
    """A problem: an "error" stops a stage or spoils a training, a "warning" may be intended."""

    kind: str
    severity: Literal["error", "warning"]
    sentence: str


@dataclass
class Report:
    """The result of `crossfade doctor`: the problems found, a summary of what was checked, and pictures of clips."""

    findings: list[Finding] = field(default_factory=list)
    looked_at: list[str] = field(default_factory=list)
    rows: list[np.ndarray] = field(default_factory=list)

    def add(self, kind: str, sentence: str, severity: Literal["error", "warning"] = "error") -> None:
        """Record a problem of the category `kind`, with `sentence` as its message."""
        self.findings.append(Finding(kind, severity, sentence))

    def attempt(self, kind: str, check: Callable[..., object], *arguments: object) -> bool:
        """Run a check and add its `UserError`, if it raises one, as a finding; return whether it passed."""
        try:
            check(*arguments)
        except UserError as error:
            self.add(kind, str(error))
            return False
        return True

    @property
    def errors(self) -> int:
        """Number of findings that are errors."""
        return sum(finding.severity == "error" for finding in self.findings)

    def lines(self) -> Iterator[str]:
        """The lines to print: the first findings of each kind, and how many more there are."""
        yield from self.looked_at
        shown: Counter[str] = Counter()
        for finding in self.findings:
            shown[finding.kind] += 1
            if shown[finding.kind] <= MAX_SHOWN_FINDINGS:
                yield f"{finding.severity}: {finding.sentence}"
        for kind, count in shown.items():
            if count > MAX_SHOWN_FINDINGS:
                yield f"… and {count - MAX_SHOWN_FINDINGS} more of the kind '{kind}'"

    def sheet(self) -> np.ndarray | None:
        """The pictures of the clips, stacked vertically into one (H, W, 3) uint8 image; None if there are none."""
        return visualization.stacked(self.rows, gap=6) if self.rows else None


def examine(
    workspace: Workspace, params: Params, pair_name: str, sample: int | None = 200, clips: int = SHEET_CLIPS
) -> Report:
    """Examine both domains of a pair, and build the networks and recipes that are trained on them.

    Of each domain, `sample` frames are decoded (None: all) and `clips` clips are drawn, evenly spread. An unknown pair
    is a UserError.
    """
    if pair_name not in params.pairs:
        raise unknown_name("pair", pair_name, params.pairs)
    pair, report = params.pairs[pair_name], Report()
    sides = [
        (SOURCE, pair.source, (pair.source_split,), (pair.source_split,)),
        (TARGET, pair.target, pair.adapt_on, tuple(dict.fromkeys((*pair.adapt_on, pair.evaluate_on)))),
    ][-len(pair.data_sets) :]
    whole: dict[str, Domain] = {}
    for side, name, trained_on, splits in sides:
        before, labeled = report.errors, side == SOURCE
        try:
            manifest = Manifest.load(workspace.data(name))
            manifest.split(*splits)
        except UserError as error:
            report.add("data", str(error))
            continue
        domain = Domain(manifest, workspace.optical_flow(name), pair.space, pair.size, splits)
        _examine_shape(report, domain)
        _examine_files(report, domain, workspace.optical_flow(name))
        _examine_frames(report, domain, labeled, sample)
        if report.errors == before:
            _examine_time(report, domain, params.optical_flow[name].max_gap)
            report.attempt("picture", _draw, report, domain, workspace.optical_flow(name), labeled, clips)
            whole[side] = replace(domain, splits=trained_on)
    for sentence in dry_run(params, pair_name, whole, download=True):
        report.add("recipe", sentence)
    for source in (params.recipe(name).method.other_teacher for name in params.recipe_names):
        if source is not None and source.kind == "labels":
            folder = workspace.root / expanded(str(source.folder))
            report.attempt("recipe", existing_folder, folder, "`folder` of the teacher")
    report.looked_at.append(f"networks built: {len(params.networks)}, recipes built: {len(params.recipe_names)}")
    return report


def _examine_shape(report: Report, domain: Domain) -> None:
    """Warn if resizing a domain's frames to the pair's training size distorts their aspect ratio strongly."""
    sizes = [video.size for video in domain.videos for _ in video.frames]
    stretched = [(factor, size) for size in sizes if (factor := stretch(size, domain.size)) > STRETCHED]
    if stretched:
        (factor, (rows, columns)), (height, width) = max(stretched), domain.size
        report.add(
            "shape",
            f"{len(stretched)} of {len(sizes)} frames of '{domain.manifest.data_set}' are stretched for training; the "
            f"worst are {columns} pixels wide and {rows} high, resized to {width} by {height}: their aspect ratio "
            f"changes by a factor of {factor:.1f} (`size` is [height, width])",
            "warning",
        )


def _examine_files(report: Report, domain: Domain, optical_flow: Path) -> None:
    """Check the files, the times of frames, and the optical flow of one domain."""
    manifest = domain.manifest
    for file, known in (manifest.files or {}).items():
        report.attempt("file", check_files, replace(manifest, files={file: known}))
    for video in domain.videos:
        report.attempt("time", check_times, manifest, video)
        one = replace(manifest, videos=(video,))
        report.attempt("optical flow", check_optical_flow, one, (video.split,), optical_flow)


def _examine_frames(report: Report, domain: Domain, labeled: bool, sample: int | None) -> None:
    """Decode `sample` frames of a domain with their labels, and report errors; if `labeled`, also absent classes."""
    manifest, space, name = domain.manifest, domain.label_space, domain.manifest.data_set
    counts = np.zeros(len(space.classes), np.int64)
    frames = [(video, frame) for video in domain.videos for frame in video.frames]
    count = len(frames) if sample is None else sample
    looked = spread_irregularly(frames, count) if labeled else [frames[k] for k in evenly_spaced(len(frames), count)]
    for video, frame in looked:
        one = replace(manifest, videos=(replace(video, frames=(frame,)),))
        if report.attempt("picture", check_videos, one, (video.split,)):
            try:
                counts += count_classes(one, (video.split,), space)
            except UserError as error:
                report.add("label", str(error))
    images = sum(len(video.frames) == 1 for video in domain.videos)
    kinds = {"video": len(domain.videos) - images, "frame": len(frames) - images, "image": images}
    content = ", ".join(counted(number, noun) for noun, number in kinds.items() if number)
    report.looked_at.append(f"{name}: {content} ({'+'.join(domain.splits)}); {len(looked)} of them decoded")
    if labeled and manifest.labels == UNLABELED:
        report.add("label", f"the source '{name}' has no labels: choose another source for the pair")
    elif labeled:
        absent = [c for c, n in zip(space.classes, counts.tolist(), strict=True) if n == 0]
        if len(absent) == len(space.classes):
            report.add("class", NO_COMMON_CLASS.format(name, space.name))
        elif absent:
            sentence = f"none of the {len(looked)} decoded frames of '{name}' shows {', '.join(absent)}"
            report.add("class", f"{sentence}: a class that does not occur in the source cannot be learned", "warning")


def _examine_time(report: Report, domain: Domain, max_gap: float) -> None:
    """Warn of frames of videos without a neighbor that is near enough in time for optical flow."""
    alone = 0
    for video in (video for video in domain.videos if len(video.frames) > 1):
        near = [b.time - a.time <= max_gap + 1e-6 for a, b in pairwise(video.frames)]
        alone += sum(not (left or right) for left, right in zip([False, *near], [*near, False], strict=True))
    if alone:
        total = sum(len(video.frames) for video in domain.videos)
        report.add(
            "time",
            f"{alone} of {total} frames of '{domain.manifest.data_set}' have no neighbor within {max_gap} s (max_gap): "
            "they are used as single frames, without optical flow",
            "warning",
        )


def _draw(report: Report, domain: Domain, optical_flow: Path, labeled: bool, clips: int) -> None:
    """Add pictures of a few clips to the report, and report optical flow with a wrong sign, axis order or scale."""
    manifest, moving = domain.manifest, []
    for video in domain.videos:
        with OpticalFlowArchive(optical_flow_file(optical_flow, video)) as archive:
            moving += [(video, i) for i, j in sorted(archive.pairs) if i - j == 1]
    for video, i in (moving[k] for k in evenly_spaced(len(moving), clips)):
        with OpticalFlowArchive(optical_flow_file(optical_flow, video)) as archive:
            moved = archive.read_tensors(i, i - 1).resized(video.size)
        now, before = (manifest.image(video.frames[k].image) for k in (i, i - 1))
        where = f"{manifest.data_set} {video.split}/{video.name} {i} to {i - 1}"
        alternative = find_misalignment(now, before, moved)
        if alternative:
            report.add(
                "direction",
                f"the optical flow of {where} does not warp frame {i - 1} onto frame {i}; {alternative} would fit "
                "better: run the optical flow stage again, or check where the files come from",
            )
        label, painted = video.frames[i].label, None
        if labeled and label is not None:
            painted = visualization.overlay(now, domain.label(label), domain.label_space.overlay_colors, 0.6)
        report.rows.append(_draw_strip(where, now, before, moved, painted))


def _draw_strip(
    where: str, now: np.ndarray, before: np.ndarray, optical_flow: OpticalFlow, painted: np.ndarray | None
) -> np.ndarray:
    """Draw a strip of a frame, its labels if any, its optical flow, and its warped neighbor."""
    valid = optical_flow.valid[0, 0].numpy()
    extracted, _ = warp(to_tensor(before), optical_flow.flow)
    warped = extracted[0].permute(1, 2, 0).round().clamp(0, 255).to(torch.uint8).numpy()
    difference = np.abs(warped.astype(np.int16) - now).astype(np.uint8)
    panels = {
        where: now,
        "labels": painted,
        "optical flow": visualization.optical_flow_colors(optical_flow.flow[0].numpy(), valid=valid),
        "neighbor, warped": warped,
        "difference": np.where(valid[..., None], difference, np.uint8(128)),
    }
    shown = {caption: panel for caption, panel in panels.items() if panel is not None}
    return visualization.strip(list(shown.values()), list(shown), SHEET_HEIGHT)
