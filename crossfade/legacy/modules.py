"""The old names of modules that were moved or removed. All names are relative to `crossfade`."""

from crossfade.legacy.entries import Kept

MODULES = {
    "config.checks": "config.schema",
    "config.registry": "registry",
    "config.validation": "validation",
    "data.joined": "data.dataset",
    "data.transforms.color_transfer": "data.transforms.target_style",
    "data.transforms.fourier": "data.transforms.target_style",
    "data.transforms.legacy_wrap": "data.transforms.photometric",
    "data.transforms.mixing": "methods.components.mixing",
    "datasets.street.blocks": "datasets.street.town",
    "datasets.street.buses": "datasets.street.vehicles",
    "datasets.street.cars": "datasets.street.vehicles",
    "datasets.street.contact": "datasets.street.geometry",
    "datasets.street.copies": "datasets.street.geometry",
    "datasets.street.curbside": "datasets.street.town",
    "datasets.street.exact_flow": "datasets.street.view",
    "datasets.street.furniture": "datasets.street.buildings",
    "datasets.street.ground_materials": "datasets.street.materials",
    "datasets.street.instance_texture": "datasets.street.shading",
    "datasets.street.instances": "datasets.street.plan",
    "datasets.street.route": "datasets.street.ground",
    "datasets.street.shadows": "datasets.street.shading",
    "datasets.street.surface": "datasets.street.texture",
    "datasets.street.varied": "datasets.street.looks",
    "datasets.street.vehicle_materials": "datasets.street.materials",
    "datasets.street.wall_materials": "datasets.street.materials",
    "evaluation.class_features": "pipeline.evaluate",
    "evaluation.evidence": "adaptation.verdict",
    "evaluation.reference_flow": "evaluation.evaluator",
    "evaluation.samples": "evaluation.result",
    "evaluation.verdict": "adaptation.verdict",
    "inference.edges": "teachers.edges",
    "inference.kept": "teachers.model",
    "inference.windows": "inference.averaging",
    "methods.components.batch_norm": "models.batch_norm",
    "methods.components.class_mix": "methods.components.mixing",
    "methods.components.conv_lstm": "methods.etc",
    "methods.components.discriminator": "methods.components.adversarial",
    "methods.components.feature_distance": "methods.components.mic_parts",
    "methods.components.feature_mixing": "methods.components.cross_domain_mixing",
    "methods.components.fused_domains": "methods.components.cross_domain_mixing",
    "methods.components.label_combination": "methods.components.pseudo_labels",
    "methods.components.masked_consistency": "methods.components.mic_parts",
    "methods.components.pseudo_labeler": "methods.components.pseudo_labels",
    "methods.components.rare_class_bank": "methods.components.cross_domain_mixing",
    "methods.components.rare_class_sampling": "methods.components.mic_parts",
    "metrics.keyframe_distance": "evaluation.keyframes",
    "models.class_conversion": "models.starting_weights",
    "models.frame.adapters": "models.frame.encoders",
    "models.frame.hourglass": "models.frame.correction",
    "models.frame.hub_weights": "models.frame.encoder_weights",
    "models.legacy": "legacy.renamed",
    "models.temporal.distortion": "models.temporal.davss",
    "models.temporal.exemplars": "models.temporal.dtern",
    "models.temporal.flownet_s": "models.frame.correction",
    "optical_flow.consistency_check": "optical_flow.warp",
    "optical_flow.splat": "optical_flow.warp",
    "pipeline.comparison_frames": "adaptation.verdict",
    "pipeline.dry_run": "pipeline.doctor",
    "pipeline.islands": "teachers.refine",
    "pipeline.offline_labels": "pipeline.teachers",
    "pipeline.optical_flow": "data",
    "pipeline.optical_flow.estimate": "data.estimate_optical_flow",
    "pipeline.optical_flow.published": "data.published_optical_flow",
    "pipeline.optical_flow.published_names": "data.published_optical_flow",
    "pipeline.promote": "adaptation.promote",
    "pipeline.starting_weights": "models.starting_weights",
    "pipeline.steps": "pipeline.train",
    "pretrained.advent": "pretrained.deeplab_v2",
    "pretrained.da_vsn": "pretrained.deeplab_v2",
    "pretrained.dtern": "pretrained.mit",
    "pretrained.segformer": "pretrained.mit",
    "pretrained.stcl": "pretrained.deeplab_v2",
    "pretrained.stcl_vit": "pretrained.mit",
    "pretrained.tps": "pretrained.deeplab_v2",
    "renamed": "legacy.renamed",
    "report.adaptation_page": "adaptation.page",
    "report.csv_file": "report.write",
    "report.domain_gap_figure": "report.figures",
    "report.model_selection": "report.details",
    "report.sentences": "report.tables",
    "training.probe": "training.diagnosis",
    "training.pseudo_label_monitor": "training.diagnosis",
    "training.requirements": "training.domains",
}
"""Moved modules, as {old name: newer name}; the newer name may have moved again.

For a module that was split, this names the main part; the names that went elsewhere are in `NAMES`.
"""

_READER = "crossfade.data.video.reader.open_frames reads videos"

REMOVED = {
    "data.video.clock": Kept("legacy.kept.clock", _READER),
    "data.video.decoder": Kept("legacy.kept.decoder", _READER),
    "data.video.interlacing": Kept("legacy.kept.interlacing", _READER),
    "data.video.mp4": Kept("legacy.kept.mp4", _READER),
    "pipeline.adapt_footage": Kept("legacy.kept.adapt_footage", "import crossfade.adaptation.adapt"),
    "pipeline.footage_params": Kept("legacy.kept.footage_params", "crossfade.adaptation.config has the settings"),
    "pipeline.optical_flow.score": Kept("legacy.kept.optical_flow_score"),
    "training.placement": Kept("legacy.kept.placement", "call method.to(device)"),
}
"""Removed modules without a current equivalent, and the module in `legacy.kept` that has their code."""


def present_module(name: str) -> str:
    """Return the current name of a module, following all of its moves."""
    while name in MODULES:
        name = MODULES[name]
    return REMOVED[name].place if name in REMOVED else name
