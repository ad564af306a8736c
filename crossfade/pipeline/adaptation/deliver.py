"""Compare the models that the stages have trained, and put the better one on top of the result's folder."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from crossfade.core.device import choose_device
from crossfade.core.files import read_json
from crossfade.core.migrations.results import remove_replaced
from crossfade.data.dataset import fitted_size
from crossfade.data.labels_apart import labeled_elsewhere
from crossfade.datasets.footage.index import SELECTION
from crossfade.evaluation.difference import paired_difference
from crossfade.evaluation.frames import read_counts
from crossfade.evaluation.report.page import PictureRow
from crossfade.evaluation.report.verdict import class_sentences, gain_sentence
from crossfade.evaluation.tradeoff import Tradeoff
from crossfade.media.video.source import FrameSource
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.adaptation.answered import learned
from crossfade.pipeline.adaptation.compare import compare, log_findings
from crossfade.pipeline.adaptation.footage import write_history
from crossfade.pipeline.adaptation.layout import PAGE, VIDEO, Parts, model_folder
from crossfade.pipeline.adaptation.page import PseudoLabels, describe_teacher, write_before_after
from crossfade.pipeline.adaptation.project import SETTINGS, Project, write_settings
from crossfade.pipeline.adaptation.result import replacing_result, write_result
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.verdict import Verdict
from crossfade.pipeline.adaptation.write import (
    as_adapted,
    as_control,
    keep_previous,
    write_distilled,
    write_memory,
    write_models,
    write_teacher,
)
from crossfade.pipeline.best import read_verdict
from crossfade.pipeline.config.students import ADAPTED, CONTROL, DISTILLED, MEMORY, PAIR, TEACHER
from crossfade.pipeline.evaluate import score_model
from crossfade.pipeline.teach import as_inputs, located_answers
from crossfade.pipeline.workspace import LEFT_OUT
from crossfade.teachers.answers.file import ANSWERS, mark_taught
from crossfade.teachers.teach import LABELS

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Adapted:
    """The result of an adaptation.

    Attributes:
        model: the model folder; it holds the adapted model, unless the verdict is against that one.
        page: index.html, with the reasons, the video and the classes' shares.
        video: the first video before and after the adaptation, side by side; only after it if the source model was
            trained here.
        recipe: the name of the adapted model's recipe in params.yaml.
        deployed: whether `model` holds it.
        verdicts: recipe → how its model compares with the source model.
        shares: class → its share of the pixels of the first video before and after, in [0, 1]; before is 0 without a
            source model. If that was trained here, they are those of the held-out frames.
        loaded: the model of the folder, as `crossfade.load_model` returns it.
        summary: which model the folder holds and why, in a sentence.
        distilled: the folder of the small model, if one was asked for.
        tradeoff: how that compares with the adapted model.
        memory: the folder of the adapted model with a memory, if one was asked for.
    """

    model: Path
    page: Path
    video: Path
    recipe: str
    deployed: bool
    verdicts: Mapping[str, Verdict]
    shares: Mapping[str, tuple[float, float]]
    loaded: Model
    summary: str
    distilled: Path | None = field(default=None, repr=False)
    tradeoff: Tradeoff | None = field(default=None, repr=False)
    memory: Path | None = field(default=None, repr=False)


def deliver(
    out: Path, project: Project, start: Start, videos: Mapping[Path, FrameSource], force: bool, beside_control: bool
) -> Adapted:
    """Replace the models, the report and the page of the locked result `out`, all of them or none.

    The adapted model is judged `beside_control`, or else beside the model that the user has given, if there is one.
    """
    pair, parts, paths, device = project.pair, Parts.of(out), [*videos], project.runtime.device
    labels, clips = PseudoLabels(parts.labels, read_json(parts.labels / LABELS)), pair.target.manifest
    located = located_answers(pair, project.params, TEACHER)
    after = as_adapted(start, paths, labels, project)
    before = start.model and replace(start.model, size=fitted_size(videos[paths[0]].size, start.model.size))
    before = as_control(after, project) if beside_control else before
    taught = [point.place for point in located.labeled.values()] + labeled_elsewhere(clips.root, pair.held_out.videos)
    findings, changes = compare(before, after, None if beside_control else parts.teacher, project, taught)
    small = project.model(DISTILLED) if _is_trained(project, DISTILLED) else None
    tradeoff = Tradeoff.of(after, small, pair.held_out, videos[paths[0]], device) if small else None
    used, has_memory = learned(located.labeled, clips, labels.summary), _is_trained(project, MEMORY)
    scored, gain = _on_test_set(project, None if beside_control else before)
    with replacing_result(out) as new:
        filmed = None if beside_control else before  # two models on DINOv2 would double the time
        shown = write_before_after(paths[0], filmed, after, new / VIDEO, device, paths[1:])
        differences = [PictureRow(strip.name, strip.panels) for strip in changes.strips]
        shown = replace(shown, differences=differences, distilled=tradeoff.sentences() if tradeoff else ())
        changes.save(new)
        loaded = write_models(new, before, after, start.given, project)
        write_teacher(new, parts.teacher)
        if small is not None:
            write_distilled(new, small, after, project)
        if has_memory:
            write_memory(new, after, project)
        write_settings(new / SETTINGS, project.params)
        report = write_result(
            out, new, findings, shown, paths[0].name + (f" and {len(paths) - 1} more" if len(paths) > 1 else ""),
            read_json(clips.root / SELECTION)["sentences"] + located.sentences,
            describe_teacher(labels.summary, pair.source is not None, start.model is not None), force, labels,
            is_corrected=bool(used or pair.labeled_target.labeled_frames), scored=scored, gain=gain,
        )  # fmt: skip
        write_history(out, new, as_inputs(located.labeled.values()))
        keep_previous(out, new)
        mark_taught(out / ANSWERS, used)  # before the exchange, after which nothing may fail
    remove_replaced(out)
    log_findings(project, findings)
    held_out = {each.name: (each.shares.before or 0.0, each.shares.after) for each in changes.classes}
    return Adapted(
        out, out / PAGE, out / VIDEO, ADAPTED, report.kept == "adapted", {ADAPTED: report.verdict},
        held_out if beside_control else shown.shares, loaded[report.kept], report.summary,
        distilled=model_folder(out, "distilled") if small else None, tradeoff=tradeoff,
        memory=model_folder(out, "memory") if has_memory else None,
    )  # fmt: skip


def _on_test_set(project: Project, given: Model | None) -> tuple[list[str], tuple[float, float] | None]:
    """Return the project's verdict, or that beside a `given` model, and any gain on a test set with its margin."""
    verdict = read_verdict(project.place, PAIR)
    if project.pair.test is None:  # its last sentence names the default, and the result says itself what it holds
        return verdict.get("sentences", [])[:-1] if given is None and CONTROL in project.params.recipes else [], None
    if given is None:
        return verdict["sentences"], (verdict["gain"], verdict["margin"]) if "gain" in verdict else None
    before = score_model(given.with_steady(True), project.pair.evaluation, choose_device(project.runtime.device))
    after = read_json(project.place.metrics(PAIR, ADAPTED, project.seed))
    counts = read_counts(project.place.evaluation(PAIR, ADAPTED, project.seed))
    found = paired_difference([counts], [before.by_frame]) if len(counts) > 1 else None
    both = {ADAPTED: 100 * after["miou"], "source model": 100 * before.metrics["miou"]}
    changes = {name: iou - before.metrics["iou"][name] for name, iou in after["iou"].items() if iou is not None}
    return [gain_sentence(found, both), *class_sentences(changes)], (found.gain, found.margin) if found else None


def _is_trained(project: Project, recipe: str) -> bool:
    """Tell whether a continued recipe was asked for and has a model; say why if the data have left it out."""
    if recipe not in project.params.continued:
        return False
    if (note := project.folder(recipe) / LEFT_OUT).is_file():
        _log.warning("there is no model `%s`: %s", recipe, read_json(note)["reason"])
    return not note.is_file()
