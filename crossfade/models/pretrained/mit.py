"""Convert checkpoints of methods built on SegFormer's encoder (MiT), each of which names its blocks differently."""

from crossfade.models.pretrained.base import State, System, renamer

_VARIANTS_BY_DEPTH = {6: "mit_b2", 18: "mit_b3", 27: "mit_b4", 40: "mit_b5"}
"""The MiT variant by the number of blocks in its third stage; mit_b0 and mit_b1 both have two."""


def mit_rules(theirs: str) -> tuple[tuple[str, str], ...]:
    """Return `renamer` rules that map the keys of a MiT under the prefix `theirs` to timm's names."""
    ours = "frame.encoder.body."
    rules = [(rf"^{theirs}\.patch_embed1\.", f"{ours}patch_embed.")]
    for k in range(1, 5):
        rules += [
            (rf"^{theirs}\.patch_embed{k}\.", f"{ours}stages_{k - 1}.downsample."),
            (rf"^{theirs}\.block{k}\.", f"{ours}stages_{k - 1}.blocks."),
            (rf"^{theirs}\.norm{k}\.", f"{ours}stages_{k - 1}.norm."),
        ]
    return (*rules, (r"^(frame\.encoder\..*\.mlp\.dwconv)\.dwconv\.", r"\1."))


def mit_of(state: State, theirs: str) -> str:
    """Detect which variant, mit_b0 to mit_b5, a checkpoint holds under the prefix `theirs`."""
    start = f"{theirs}.block3."
    blocks = {key.removeprefix(start).split(".")[0] for key in state if key.startswith(start)}
    return mit_named(len(blocks), state[f"{theirs}.patch_embed1.proj.weight"].shape[0])


def mit_named(blocks: int, width: int) -> str:
    """Name the MiT variant with this many blocks in its third stage and channels in its first."""
    return _VARIANTS_BY_DEPTH.get(blocks, "mit_b0" if width == 32 else "mit_b1")


# SegFormer (Xie et al., NeurIPS 2021) as Hugging Face stores it, in model.safetensors or pytorch_model.bin.

_ENCODER, _OURS = "segformer.encoder.", "frame.encoder.body."


def _join_keys_and_values(state: State) -> State:
    """Concatenate each attention layer's key and value projections into the single `kv` layer that timm has."""
    import torch  # imported here so that `import-weights --help`, which loads this module, stays fast

    joined = {key: value for key, value in state.items() if ".self.key." not in key and ".self.value." not in key}
    for key in state.keys() - joined.keys():
        if ".self.key." in key:
            values = state[key.replace(".self.key.", ".self.value.")]
            joined[key.replace(".self.key.", ".self.kv.")] = torch.cat([state[key], values])
    return joined


def _segformer(state: State) -> dict[str, object]:
    third = {key.split(".")[4] for key in state if key.startswith(f"{_ENCODER}block.2.")}
    encoder = mit_named(len(third), state[f"{_ENCODER}patch_embeddings.0.proj.weight"].shape[0])
    channels = state["decode_head.linear_fuse.weight"].shape[0]
    return {"frame": {"kind": "segformer", "encoder": encoder, "channels": channels}, "temporal": "none"}


SEGFORMER = System(
    title="SegFormer on Hugging Face",
    sign=(f"{_ENCODER}patch_embeddings.0.proj.weight", "decode_head.linear_fuse.weight"),
    classifier="decode_head.classifier.weight",
    model=_segformer,
    rename=renamer(
        (r"^segformer\.encoder\.patch_embeddings\.0\.", f"{_OURS}patch_embed."),
        (r"^segformer\.encoder\.patch_embeddings\.(\d)\.", rf"{_OURS}stages_\1.downsample."),
        (r"^segformer\.encoder\.block\.(\d)\.", rf"{_OURS}stages_\1.blocks."),
        (r"^segformer\.encoder\.layer_norm\.(\d)\.", rf"{_OURS}stages_\1.norm."),
        (r"\.layer_norm_([12])\.", r".norm\1."),
        (r"\.attention\.self\.query\.", ".attn.q."),
        (r"\.attention\.self\.", ".attn."),
        (r"\.attention\.output\.dense\.", ".attn.proj."),
        (r"\.layer_norm\.", ".norm."),
        (r"\.mlp\.dense([12])\.", r".mlp.fc\1."),
        (r"\.dwconv\.dwconv\.", ".dwconv."),
        (r"^decode_head\.linear_c\.(\d)\.proj\.", r"frame.embed.\1."),
        (r"^decode_head\.linear_fuse\.", "frame.fuse.0."),
        (r"^decode_head\.batch_norm\.", "frame.fuse.1."),
        (r"^decode_head\.classifier\.", "frame.classifier."),
    ),
    published={19: ("cityscapes19", (1024, 2048))},
    prepare=_join_keys_and_values,
)


# The transformer of STCL: MiT-B5 with the head of DAFormer and two-frame score fusion. Key names are those that its
# published classes define.


def _stcl_vit(state: State) -> dict[str, object]:
    return {
        "frame": {"kind": "daformer", "encoder": mit_of(state, "model"), "align_corners": True},
        "temporal": {"kind": "fusion", "validity": False},
    }


_ASPP = r"^decoder\.fuse_layer\.aspp_modules\.(\d)\."

STCL_VIT = System(
    title="STCL (transformer)",
    sign=("model.patch_embed1.proj.weight", "decoder.fuse_layer.bottleneck.conv.weight", "decoder.sf_layer.weight"),
    classifier="decoder.conv_seg.weight",
    model=_stcl_vit,
    rename=renamer(
        *mit_rules("model"),
        (r"^decoder\.embed_layers\.(\d)\.proj\.", r"frame.embed.\1."),
        (_ASPP + r"(?:depthwise_conv\.)?conv\.", r"frame.branches.\1.0."),
        (_ASPP + r"(?:depthwise_conv\.)?bn\.", r"frame.branches.\1.1."),
        (_ASPP + r"pointwise_conv\.conv\.", r"frame.branches.\1.3."),
        (_ASPP + r"pointwise_conv\.bn\.", r"frame.branches.\1.4."),
        (r"^decoder\.fuse_layer\.bottleneck\.conv\.", "frame.fuse.0."),
        (r"^decoder\.fuse_layer\.bottleneck\.bn\.", "frame.fuse.1."),
        (r"^decoder\.conv_seg\.", "frame.classifier."),
        (r"^decoder\.sf_layer\.", "temporal.sf_layer."),
    ),
    published={12: ("synthia12", (512, 1024)), 15: ("viper15", (512, 1024))},
)

# DTERN, an mmcv checkpoint: SegFormer and the temporal exemplars; 394 tensors with MiT-B0 and B1.

_LAYER = "decode_head.dtern.cluster_blocks.0."


def _dtern(state: State) -> dict[str, object]:
    around = [state[f"{_LAYER}clustering.cam.conv2_{k}.0.weight"].shape[-1] for k in (1, 2, 3, 4)]
    exemplars, channels = state[f"{_LAYER}clustering.Clustering.0.weight"].shape[:2]
    return {
        "frame": {"kind": "segformer", "encoder": mit_of(state, "backbone"), "channels": channels},
        "temporal": {"kind": "dtern", "exemplars": exemplars, "channels": channels, "kernels": around},
    }


DTERN = System(
    title="DTERN",
    sign=(f"{_LAYER}clustering.Clustering.0.weight", "decode_head.dtern.gtem.FCC", "backbone.patch_embed1.proj.weight"),
    classifier="decode_head.linear_pred1.weight",
    model=_dtern,
    rename=renamer(
        *mit_rules("backbone"),
        *((rf"^decode_head\.linear_c{k}\.proj\.", f"frame.embed.{k - 1}.") for k in range(1, 5)),
        *((rf"^decode_head\.dtern\.convs\.{k}\.", f"temporal.embed.{3 - k}.") for k in range(4)),
        (r"^decode_head\.linear_fuse\.", "frame.fuse."),
        (r"^decode_head\.linear_pred\.", "frame.classifier."),
        (r"^decode_head\.linear_pred1\.", "temporal.classifier."),
        (r"^decode_head\.dtern\.fusion_conv\.", "temporal.fuse."),
        (r"^decode_head\.dtern\.cluster_blocks\.0\.", "temporal.first."),
        (r"^decode_head\.dtern\.cluster_blocks\.1\.", "temporal.second."),
        (r"^decode_head\.dtern\.gtem\.", "temporal.overall."),
        (r"^(temporal\.\w+)\.sim_alpha$", r"\1.slope"),
        (r"^(temporal\.\w+)\.sim_beta$", r"\1.offset"),
        (r"^(temporal\.\w+)\.prompt1$", r"\1.below.prompt"),
        (r"^(temporal\.\w+)\.prompt2$", r"\1.own.prompt"),
        (r"^(temporal\.\w+)\.top_down_transform1$", r"\1.below.transform"),
        (r"^(temporal\.\w+)\.top_down_transform2$", r"\1.own.transform"),
        (r"^(temporal\.\w+)\.norm1\.", r"\1.norm."),
        (r"^(temporal\.\w+)\.q\.", r"\1.query."),
        (r"^(temporal\.\w+)\.k\.", r"\1.key."),
        (r"^(temporal\.\w+)\.v\.", r"\1.value."),
        (r"^(temporal\.\w+)\.proj\.", r"\1.project."),
        (r"^(temporal\.\w+)\.mlp\.fc1\.", r"\1.widen."),
        (r"^(temporal\.\w+)\.mlp\.dwconv\.dwconv\.", r"\1.mix."),
        (r"^(temporal\.\w+)\.mlp\.fc2\.", r"\1.narrow."),
        (r"\.clustering\.Clustering\.0\.", ".assignment."),
        (r"\.clustering\.cam\.", ".context."),
        (r"\.context\.conv1_1\.0\.", ".context.plain."),
        (r"\.context\.conv1_2\.", ".context.smooth."),
        *((rf"\.context\.conv2_{k}\.0\.", f".context.around.{k - 1}.") for k in range(1, 5)),
        (r"\.context\.conv2_5\.", ".context.local."),
        (r"\.context\.conv3_1\.", ".context.across."),
        (r"\.context\.conv3_2\.", ".context.down."),
        (r"\.context\.excite\.", ".context.strip."),
        (r"\.context\.conv\.", ".context.out."),
        (r"^temporal\.overall\.FCC$", "temporal.overall.class_keys"),
        (r"^temporal\.overall\.VCC$", "temporal.overall.class_values"),
        (r"\.cross_attn\.(query|key|value)_project\.", r".pixel_\1."),
        (r"\.cross_attn\.out_project\.", ".out."),
        (r"^((?:frame|temporal)\..*)\.conv\.", r"\1.0."),
        (r"^((?:frame|temporal)\..*)\.bn\.", r"\1.1."),
        dead=(
            r"^decode_head\.conv_seg\.",
            r"cluster_blocks\.0\.(prompt|top_down_transform)\d$",
            r"cluster_blocks\.\d\.clustering\.norm1\.",
        ),
    ),
    published={124: ("vspw124", (480, 864)), 19: ("cityscapes19", (512, 1024))},
)
