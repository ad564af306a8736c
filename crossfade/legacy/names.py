"""The names, members, calls and results that earlier programs rely on.

A key is "module:name" or "module:Class.member" below `crossfade`. Its module may be one that has moved since. Where a
class or function has moved to another module, the keys of its members, calls and results name that one.
"""

from collections.abc import Callable, Mapping
from numbers import Integral, Real
from typing import Any

from crossfade.legacy.entries import Kept
from crossfade.legacy.modules import MODULES, present_module


def _given(name: str, test: Callable[[Any], bool]) -> Callable[[Mapping[str, Any]], bool]:
    """Return a predicate for the calls in which the argument `name` is given and its value passes `test`."""
    return lambda given: name in given and test(given[name])


def _is(name: str, *kinds: type) -> Callable[[Mapping[str, Any]], bool]:
    """Return a predicate for the calls in which the argument `name` has one of these types."""
    return _given(name, lambda value: isinstance(value, kinds))


def _is_not(name: str, *kinds: type) -> Callable[[Mapping[str, Any]], bool]:
    """Return a predicate for the calls in which the argument `name` is given and has none of these types."""
    return _given(name, lambda value: not isinstance(value, kinds))


_RENAMED_CONSTANTS = {
    "adaptation.init_experiment:FRAMES": "TARGET_IMAGES_RANGE",
    "adaptation.init_experiment:LARGE": "LARGE_IMAGE_PIXELS",
    "adaptation.verdict:CLEAR": "MIN_GAIN",
    "config.copies:IN_ROOT": "PATH_KEYS_WITH_ROOT",
    "config.copies:OTHERS": "PATH_KEYS_WITHOUT_ROOT",
    "config.experiments:FORMER": "EARLIER_HASHES",
    "config.load:MOST_VALUES": "MAX_VALUES",
    "data.acquire.archive:SMALL": "MIN_RATIO_CHECK_BYTES",
    "data.acquire.download:AT_ONCE": "MAX_PARALLEL_DOWNLOADS",
    "data.acquire.extract:RESERVE": "MIN_FREE_BYTES",
    "data.dataset:DISTORTED": "MAX_STRETCH",
    "data.dataset:RESIZING": "RESIZE_VERSION",
    "data.estimate_optical_flow:FILL": "ARCHIVE_FILLERS",
    "data.estimate_optical_flow:RECORDED": "RECORDED_PARAMETERS",
    "data.estimate_optical_flow:ROUNDING": "GAP_TOLERANCE_SECONDS",
    "data.images:COMPARED": "RANGE_SAMPLE_IMAGES",
    "data.manifest_io:PROGRESS_FROM": "MIN_PROGRESS_BYTES",
    "data.manifest_io:SETTLED": "MIN_FILE_AGE_SECONDS",
    "data.published_optical_flow:BESIDE": "FRAME_NAME_PATTERNS",
    "data.published_optical_flow:CHECKED": "DIRECTION_CHECK_PAIRS",
    "data.published_optical_flow:SAME_SHAPE": "ASPECT_RATIO_TOLERANCE",
    "data.published_optical_flow:TENTHS": "INT16X10_PATTERNS",
    "data.transforms.crop:GRID": "ANCHOR_STRIDE",
    "data.transforms.crop:SPECK": "MIN_CLASS_SHARE",
    "data.video.reader:PROBED": "PROBED_FRAMES",
    "data.video.reader:STRAY": "MAX_ODD_SIZE_SHARE",
    "data.video.reader:USUAL_RATE": "DEFAULT_FRAME_RATE",
    "data.video.writer:LARGEST_FAST": "MAX_FAST_CODEC_SIDE",
    "datasets.camvid:COMPARED": "OFFSET_CHECK_STILLS",
    "datasets.camvid:SHIFT": "FRAME_OFFSETS",
    "datasets.folder.splits:ALIKE": "MAX_NEIGHBOR_DIFFERENCE",
    "datasets.folder.splits:CLIP": "CLIP_FRAMES",
    "datasets.folder.splits:COMPARED": "VIDEO_CHECK_PAIRS",
    "datasets.folder.splits:LISTS": "SPLIT_LIST_FOLDERS",
    "datasets.folder.splits:NEARBY": "MAX_BOUNDARY_SHIFT",
    "datasets.footage.labels:FEWEST": "MIN_CLIP_FRAMES",
    "datasets.footage.labels:LONGEST": "MAX_CLIP_FACTOR",
    "datasets.footage.survey:SMALLEST_CUT": "MIN_CUT_CHANGE",
    "datasets.footage.survey:SMALL_THINGS": "LOCAL_CHANGE_DIVISOR",
    "evaluation.difference:ENOUGH_VIDEOS": "MIN_JACKKNIFE_VIDEOS",
    "evaluation.keyframes:SHEETS": "SHOWN_FRAMES",
    "evaluation.label_check:TRIED": "SAMPLED_FRAMES",
    "evaluation.label_mapping:LEAST_ALIKE": "MIN_PIXEL_ACCURACY",
    "evaluation.labeled_frames:MEMORY": "MAX_CONTEXT_FRAMES",
    "evaluation.labeled_frames:TRIED": "MAPPING_CHECK_FRAMES",
    "evaluation.throughput:DECODED": "TIMED_FRAMES",
    "evaluation.throughput:PAIRS": "TIMED_PAIRS",
    "evaluation.throughput:PATIENCE": "MAX_FLOW_SECONDS",
    "labels.classes.class_list:LISTS": "CLASS_LIST_SUFFIXES",
    "labels.classes.class_list:USUAL": "CLASS_LIST_NAMES",
    "labels.classes.synonyms:PARTS": "COARSE_CLASSES",
    "labels.masks.exif_rotation:CLEAR": "MIN_ALIGNMENT_RATIO",
    "labels.masks.exif_rotation:SIDE": "COMPARISON_SIDE",
    "labels.masks.reader:COMPARED": "SAMPLED_LABELS",
    "labels.masks.reader:DARK": "GRAY_ID_LIMIT",
    "labels.overview:SHOWN": "PREVIEW_FRAMES",
    "losses.temporal_consistency:DEVIATION": "IMAGENET_STD",
    "methods.components.adversarial:SMALLEST": "MIN_INPUT_SIDE",
    "methods.components.category_alignment:MEMORY": "CENTROID_DECAY",
    "methods.components.category_alignment:SEPARATION": "SEPARATION_WEIGHT",
    "methods.components.mic_parts:RATIO": "MIN_THING_SHARE",
    "methods.components.self_training_method:RAREST": "MIN_CLASS_FREQUENCY",
    "metrics.domain_gap:FEWEST": "MIN_FEATURE_VECTORS",
    "metrics.label_free:SIDE": "GRID_SIDE",
    "metrics.temporal_consistency:PRESENT": "AVERAGED_CLASSES",
    "metrics.temporal_consistency:ROUNDING": "TRUNCATION_EPSILON",
    "metrics.video_consistency:DENSE": "MAX_GAP_SECONDS",
    "models.frame.merged_classes:NEVER": "UNKNOWN_CLASS_LOGIT",
    "models.shipped:SMALLER": "FALLBACK_TEACHERS",
    "models.third_party.probe:TRIED": "PROBE_SIZES",
    "optical_flow.archive:ENLARGED": "MAX_UPSCALING",
    "optical_flow.archive:HALVED_FROM": "MIN_PIXELS_TO_HALVE",
    "optical_flow.archive:LARGEST": "MAX_FLOW_PIXELS",
    "optical_flow.sanity:CLEARLY_BETTER": "MAX_ERROR_RATIO",
    "optical_flow.warp:ABSOLUTE": "ABSOLUTE_TOLERANCE",
    "pipeline.doctor:CLIPS": "SHEET_CLIPS",
    "pipeline.doctor:SHOWN": "MAX_SHOWN_FINDINGS",
    "pipeline.evaluate:FRAMES": "DOMAIN_GAP_FRAMES",
    "renderer.appearance:WIDE": "TWO_LANE_WIDTH",
    "renderer.buildings:BACK": "SIGN_BACK_COLOR",
    "renderer.geometry:HALVES": "QUAD_TRIANGLES",
    "renderer.geometry:MODELS": "MESH_VARIANTS",
    "renderer.geometry:REACH": "CONTACT_SHADOW_REACH",
    "renderer.ground:PIECE": "SEGMENT_LENGTH",
    "renderer.looks:RURAL": "RURAL_SHARE",
    "renderer.render:SMOOTH": "MIN_ANTIALIAS_CONTRAST",
    "renderer.town:BEYOND": "COUNTRY_ROAD_EXTENSION",
    "renderer.vehicles:MODELS": "BODY_VARIANTS",
    "report.details:COMPARED": "COMPARED_METRICS",
    "report.details:FEWEST": "MIN_CORRELATION_RUNS",
    "report.figures:PLACES": "LABEL_POSITIONS",
    "report.figures:SHOWN": "MAX_TSNE_POINTS",
    "tracking.database:MAKING": "INITIALIZATION_SECONDS",
    "tracking.entries:CALLED": "PROVISIONAL_NAME_TAG",
    "tracking.mlflow:IMPORT": "IMPORT_WAIT_SECONDS",
    "tracking.mlflow:PATIENCE": "UPLOAD_WAIT_SECONDS",
    "tracking.registry:REGISTERED": "MODEL_URI_PREFIX",
    "tracking.send:REFUSALS": "MAX_REJECTIONS",
    "tracking.spool:SILENCE": "MAX_IDLE_SECONDS",
    "training.checkpoint:KEEP": "KEPT_CHECKPOINTS",
    "training.domains:FEW_SHARE": "LABELED_TARGET_SHARE",
    "training.mirror:PERIOD": "POLL_SECONDS",
    "training.mirror:VARIABLE": "MIRROR_VARIABLE",
    "training.save_points:REQUESTS": "STOP_SIGNALS",
    "training.save_points:SECONDS": "INTERVAL_SECONDS",
    "training.save_points:SHARE": "MAX_TIME_SHARE",
    "validation:LARGEST": "MAX_INT64",
}
"""Constants that have a new name in the same module."""

_MODULES_OF_MOVED_PACKAGES = {
    f"{package}:{name}": Kept(present_module(f"{package}.{name}"))
    for package, _, name in (module.rpartition(".") for module in MODULES)
    if package in MODULES and present_module(f"{package}.{name}") != f"{present_module(package)}.{name}"
}
"""For `from package import module`, which looks for the module under the package's present name."""

NAMES = {
    **{key: Kept(f"{key.partition(':')[0]}:{name}") for key, name in _RENAMED_CONSTANTS.items()},
    **_MODULES_OF_MOVED_PACKAGES,
    "adaptation.adapt:footage_params": Kept("legacy.kept.footage_params:footage_params", "see AdaptConfig"),
    "adaptation.init_experiment:SAMPLE": Kept("datasets.inspection:SAMPLED_LABELS"),
    "adaptation.init_experiment:SIZE": Kept("legacy.kept.constants:INIT_SIZE", "see AdaptConfig"),
    **{
        f"adaptation.verdict:{name}": Kept(f"legacy.kept.estimator:{name}", "crossfade review measures the gain")
        for name in (
            "ALIKE", "Estimator", "FILE", "REASONS", "REFERENCE", "WEIGHTY", "WITH_REFERENCE", "counted", "estimator",
        )
    },
    **{
        f"adaptation.verdict:{name}": Kept(f"legacy.kept.evidence:{name}", "call adaptation.compare.judge")
        for name in (
            "BATCH", "BATCH_PIXELS", "ComparisonFrames", "MAX_COMPARED_FRAMES", "MIN_CLASS_SHARE", "REFERENCE_HEIGHT",
            "REFERENCE_MODEL", "SCORES", "View", "comparison_frames", "evidence", "view",
        )
    },
    "adaptation.verdict:COMPARED": Kept("legacy.kept.evidence:MAX_COMPARED_FRAMES"),
    "adaptation.verdict:WATCHED": Kept("legacy.kept.evidence:MIN_CLASS_SHARE"),
    "adaptation.verdict:decide": Kept("legacy.kept.estimator:decide", "call adaptation.compare.judge"),
    "config.checks:check_references": Kept("legacy.kept.checks:check_references", "check_params checks references too"),
    "config.schema:RENAMED": Kept("legacy.kept.constants:RENAMED"),
    "data.video.reader:Clock": Kept("data.video.source:Clock"),
    "data.video.reader:JOINT": Kept("data.video.source:MIN_REWIND_SECONDS"),
    "data.video.reader:LONGEST_PAUSE": Kept("data.video.source:LONGEST_PAUSE"),
    "data.video.reader:name_for_opencv": Kept(
        "legacy.kept.data:name_for_opencv", "open_frames opens a file of any name"
    ),
    "datasets.folder.labels:COMPARED": Kept("labels.masks.reader:SAMPLED_LABELS"),
    "datasets.folder.labels:DARK": Kept("labels.masks.reader:GRAY_ID_LIMIT"),
    "evaluation.keyframes:IntervalPoint": Kept(
        "legacy.kept.keyframes:IntervalPoint", "see benchmarks/speed/key_frames.py"
    ),
    "evaluation.keyframes:accuracy_by_interval": Kept(
        "legacy.kept.keyframes:accuracy_by_interval", "see benchmarks/speed/key_frames.py"
    ),
    "evaluation.keyframes:key_frame_schedule": Kept(
        "legacy.kept.keyframes:key_frame_schedule", "read network.temporal.schedule"
    ),
    "evaluation.labeled_frames:LEAST_ALIKE": Kept("evaluation.label_mapping:MIN_PIXEL_ACCURACY"),
    "evaluation.reference_flow:ReferenceFlow": Kept(
        "legacy.kept.reference_flow:ReferenceFlow", "evaluate chooses the optical flow itself"
    ),
    "inference.export:initial_state": Kept("legacy.kept.inference:initial_state"),
    "inference.predict:DRIFT": Kept("inference.notes:MAX_DRIFT_SECONDS"),
    "inference.predict:LONG": Kept("legacy.kept.constants:LONG"),
    "inference.predict:optical_flow_for": Kept("inference.stream:optical_flow_for"),
    "inference.stream:AnyStream": Kept("inference.averaging:AnyStream"),
    "inference.stream:frame_logits": Kept("inference.runner:frame_logits"),
    "inference.stream:predict_frame": Kept("legacy.kept.inference:predict_frame", "call frame_logits and labels_at"),
    "methods.base:MOVED_OPTIONS": Kept("legacy.kept.constants:MOVED_OPTIONS"),
    "methods.components.class_mix:class_mix": Kept(
        "legacy.kept.class_mix:class_mix", "call SelfTrainingMethod.class_mixed"
    ),
    "methods.components.class_mix:mixed_terms": Kept(
        "legacy.kept.class_mix:mixed_terms", "call SelfTrainingMethod.mixed_terms"
    ),
    "methods.components.class_mix:unmixed": Kept(
        "legacy.kept.class_mix:unmixed", "call SelfTrainingMethod.class_mixed with 0 classes"
    ),
    "methods.components.ema_teacher:Teacher": Kept("methods.components.ema_teacher:EMATeacher"),
    "methods.components.feature_distance:feature_distance": Kept(
        "legacy.kept.mic_parts:feature_distance", "build a FeatureDistance"
    ),
    "methods.components.fused_domains:FusedDomains": Kept(
        "legacy.kept.fused_domains:FusedDomains", "call Patches.over"
    ),
    "methods.components.masked_consistency:masked_terms": Kept(
        "legacy.kept.mic_parts:masked_terms", "call SelfTrainingMethod.masked_terms"
    ),
    "methods.components.pseudo_labeler:PseudoLabelMethod": Kept(
        "methods.components.self_training_method:PseudoLabelMethod"
    ),
    "methods.components.pseudo_labeler:PseudoLabelMethodConfig": Kept(
        "methods.components.self_training_method:PseudoLabelMethodConfig"
    ),
    "methods.components.pseudo_labels:PseudoLabels": Kept("methods.components.pseudo_labels:ClipLabels"),
    "methods.components.rare_class_bank:class_ids": Kept("methods.components.mixing:class_ids"),
    "methods.components.rare_class_sampling:source_weights": Kept(
        "legacy.kept.mic_parts:source_weights", "call SelfTrainingMethod.sampling_weights"
    ),
    "methods.stcl:Seen": Kept("legacy.kept.alignment:Seen", "write tuple[VideoOutput, Clip]"),
    "metrics.keyframe_distance:PropagationDistance": Kept(
        "legacy.kept.keyframes:PropagationDistance", "keep a ConfusionMatrix for each distance"
    ),
    "metrics.pseudo_label_quality:Refinement": Kept(
        "legacy.kept.refinement:Refinement", "the result of refinement is a mapping of counts"
    ),
    "models.own:TRIED": Kept("models.third_party.probe:PROBE_SIZES"),
    "pipeline.doctor:write_sheet": Kept("legacy.kept.checks:write_sheet", "give Report.sheet() to write_png"),
    "pipeline.dry_run:build_recipe": Kept("legacy.kept.checks:build_recipe", "dry_run builds every recipe"),
    "pipeline.optical_flow.published_names:names_both_frames": Kept("legacy.kept.data:names_both_frames"),
    "pipeline.starting_weights:model_of_recipe": Kept(
        "legacy.kept.recipes:model_of_recipe", "read Run.adaptation(...).model"
    ),
    "labels.classes.synonyms:REST": Kept("data.label_space:CATCH_ALL_NAMES"),
    "pipeline.teach:label": Kept("pipeline.label:label"),
    "pipeline.teachers:MIRRORED": Kept("teachers.refine:MIRRORED"),
    "pipeline.teachers:NEIGHBORHOOD": Kept("teachers.refine:NEIGHBORHOOD"),
    "pipeline.teachers:PRIOR_FRAMES": Kept("teachers.refine:PRIOR_FRAMES"),
    "pipeline.teachers:RARE": Kept("teachers.refine:RARE"),
    "pipeline.teachers:ROUNDED": Kept("teachers.images:ROUNDED"),
    "pipeline.teachers:SURFACES": Kept("teachers.refine:SURFACES"),
    "pipeline.teachers:SURROUNDED": Kept("teachers.refine:SURROUNDED"),
    "pipeline.teachers:joint_scores": Kept("teachers.refine:joint_scores"),
    "pipeline.teachers:probabilities": Kept("teachers.model:probabilities"),
    "pipeline.teachers:spatial_prior": Kept("teachers.refine:spatial_prior"),
    "pipeline.teachers:weighed_among": Kept("teachers.refine:weighed_among"),
    "pipeline.teachers:without_islands": Kept("teachers.refine:without_islands"),
    "pipeline.teachers:Place": Kept("data.dataset:Place"),
    "pipeline.teachers:OtherTeacher": Kept("pipeline.teachers:LoadedTeacher"),
    "pipeline.teachers:Teacher": Kept("pipeline.teachers:LoadedTeacher"),
    "pipeline.teachers:labeled_offline": Kept("pipeline.offline:labeled_offline"),
    "pipeline.teachers:other_teacher": Kept("legacy.kept.recipes:other_teacher", "read Run.adaptation(...).teacher"),
    "pipeline.teachers:teacher_folder": Kept("legacy.kept.recipes:teacher_folder", "Run.adaptation finds the teacher"),
    "pipeline.versions:renderer_version": Kept("legacy.kept.code_hashes:renderer_version", "call data_set_version"),
    "report.adaptation_page:Adaptation": Kept("legacy.kept.report:Adaptation", "give its parts to adaptation_page"),
    "tracking.provenance:code_hash": Kept(
        "legacy.kept.code_hashes:code_hash", "results carry the numbers of crossfade.versions"
    ),
    "tracking.send:MAKING": Kept("tracking.database:INITIALIZATION_SECONDS"),
    "tracking.send:PAUSES": Kept("legacy.kept.constants:PAUSES", "PAUSE is the longest pause"),
}  # fmt: skip
"""Deprecated module-level names, each with the location of its implementation."""

MEMBERS = {
    "legacy.kept.evidence:ComparisonFrames.of": Kept(
        "legacy.kept.comparison_frames:of", "call comparison_frames", "classmethod"
    ),
    "legacy.kept.evidence:ComparisonFrames.to": Kept(
        "legacy.kept.comparison_frames:to", "give the device to comparison_frames"
    ),
    "methods.components.adversarial:Discriminators.networks": Kept(
        "legacy.kept.not_modules:networks", "the object is the ModuleDict itself", "property"
    ),
    "methods.components.cross_domain_mixing:Patches.onto": Kept("legacy.kept.fused_domains:onto", "call Patches.of"),
    "methods.stcl:STCL.pair": Kept("legacy.kept.alignment:pair", "call aligner.pair"),
    "methods.stcl:STCL.target_view": Kept("legacy.kept.alignment:target_view", "call aligner.target"),
    "models.frame.encoders:Encoder.of": Kept(
        "legacy.kept.encoder:of", "call Encoder(config, output_stride)", "classmethod"
    ),
    "pipeline.run:Run.train": Kept("legacy.kept.run:train", "call crossfade.pipeline.train.train"),
    "report.tables:Table.header": Kept(
        "legacy.kept.report:header", "read the heading of each of its columns", "property"
    ),
    "tracking.send:Sender.end_in_time": Kept("legacy.kept.sender:end_in_time", "give wait_for_end to the Sender"),
    "tracking.spool:Spool.is_closed": Kept("legacy.kept.sender:is_closed"),
}
"""Deprecated class members, each with the location of its implementation."""

CALLS = {
    "adaptation.adapt:Adapted.__init__": Kept("legacy.kept.adapt_footage:adapted", "give loaded too"),
    "adaptation.page:adaptation_page": Kept(
        "legacy.kept.report:adaptation_page", "give the parts of the page one by one"
    ),
    "legacy.kept.evidence:ComparisonFrames.seen_by": Kept(
        "legacy.kept.comparison_frames:seen_by", "give height by name", when=_is("start", Integral)
    ),
    "data.label_space:class_ids": Kept(
        "legacy.kept.data:class_ids", "give a mapping from plain names to class ids", when=_is_not("names", Mapping)
    ),
    "data.sampler:batches": Kept("legacy.kept.data:batches", "give a StepSampler", when=_is("order", Integral)),
    "datasets.footage.survey:Survey.__init__": Kept("legacy.kept.datasets:survey", "give motion too"),
    "datasets.street.texture:Surface.joints": Kept(
        "legacy.kept.datasets:joints", "without bond, rows are shifted by half a length"
    ),
    "evaluation.evaluator:Options.__init__": Kept(
        "legacy.kept.argument_order:options", "give reference by name", when=_is("strips", str)
    ),
    "losses.distillation:self_distillation": Kept(
        "legacy.kept.argument_order:self_distillation", "give weights by name", when=_is_not("pool", Integral)
    ),
    "methods.components.adversarial:Discriminators.__init__": Kept(
        "legacy.kept.not_modules:discriminators",
        "leave out the device, and call to(device)",
        when=_is_not("clip_norm", Real),
    ),
    "methods.components.adversarial:Discriminators.load_state_dict": Kept(
        "legacy.kept.not_modules:load_discriminators",
        "the state is that of a module, and the optimizer has its own",
        when=_given("state_dict", lambda state: "optimizer" in state),
    ),
    "methods.components.adversarial:Discriminators.update": Kept("legacy.kept.not_modules:update", "call step"),
    "methods.components.category_alignment:CategoryAlignment.__init__": Kept(
        "legacy.kept.alignment:category_alignment", "give the network too"
    ),
    "methods.components.category_alignment:CategoryAlignment.terms": Kept(
        "legacy.kept.alignment:terms", "give the network to CategoryAlignment"
    ),
    "methods.components.cross_domain_mixing:Patches.__init__": Kept(
        "legacy.kept.fused_domains:patches", "give a MixingConfig first"
    ),
    "methods.components.cross_domain_mixing:Patches.shared": Kept(
        "legacy.kept.fused_domains:shared", "Patches.of gives the layers of a domain", when=_is("own", tuple, list)
    ),
    "methods.components.cross_domain_mixing:blend_edits": Kept(
        "legacy.kept.fused_domains:blend_edits", "give the patches and the pseudo-labels"
    ),
    "methods.components.pseudo_labels:ConfidenceWeighting.__init__": Kept(
        "legacy.kept.not_modules:weighting", "leave out the device, and call to(device)"
    ),
    "methods.components.pseudo_labels:ConfidenceWeighting.load_state_dict": Kept(
        "legacy.kept.not_modules:load_weighting", "the argument is called state_dict"
    ),
    "models.frame.encoders:Encoder.__init__": Kept(
        "legacy.kept.encoder:encoder", "give EncoderArguments", when=_is("config", str)
    ),
    "pipeline.run:Run.__init__": Kept(
        "legacy.kept.run:run", "call Run.pretraining or Run.adaptation", when=_is("name", tuple, list)
    ),
    "pipeline.run:Run.is_done": Kept("legacy.kept.run:is_done", "leave out the folder, which is Run.folder"),
    "pretrained.base:System.__init__": Kept(
        "legacy.kept.argument_order:system", "give prepare by name", when=_given("spelling", callable)
    ),
    "tracking.send:Sender.__init__": Kept("legacy.kept.sender:sender", "give wait_for_end too"),
}
"""Functions and methods whose signature has changed, each with an implementation of the old signature.

The old implementation gets the calls that do not fit the current signature, and those that `when` selects. A class is
listed by its `__init__`.
"""

RESULTS = {
    "evaluation.keyframes:accuracy_by_distance": Kept("legacy.kept.keyframes:CurveAndMetric"),
    "metrics.pseudo_label_quality:refinement": Kept("legacy.kept.refinement:CountsAndRefinement"),
}
"""Functions whose result type has changed, each with a wrapper that makes the current result serve as both."""
