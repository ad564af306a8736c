"""Small segmentation models of other libraries, with random weights."""

import json

import cv2
import numpy as np
import pytest
import torch


def save_library_model(folder, kind, classes, size=(64, 96)):
    """Save a SegFormer of transformers or a U-Net of segmentation_models_pytorch as these do, once."""
    if folder.exists():
        return folder
    torch.manual_seed(0)
    if kind == "segformer":
        transformers = pytest.importorskip("transformers")
        sizes = {"hidden_sizes": [8, 16, 24, 32], "depths": [1, 1, 1, 1], "decoder_hidden_size": 16}
        config = transformers.SegformerConfig(
            id2label=dict(enumerate(classes)), num_attention_heads=[1, 1, 2, 2], **sizes
        )
        transformers.SegformerForSemanticSegmentation(config).save_pretrained(folder)
        height, width = size
        transformers.SegformerImageProcessor(
            size={"height": height, "width": width}, image_mean=[0.5] * 3
        ).save_pretrained(folder)
    else:
        smp = pytest.importorskip("segmentation_models_pytorch")
        width = (16, 8, 8, 8, 8)
        unet = smp.Unet("tu-test_efficientnet", encoder_weights=None, classes=len(classes), decoder_channels=width)
        unet.save_pretrained(folder)
    return folder


def transformers_model(family, classes, size):
    """Build a tiny model of a family of transformers, and its image processor for images of `size` (H, W)."""
    package = pytest.importorskip("transformers")
    torch.manual_seed(0)
    labels, sides = {"id2label": dict(enumerate(classes))}, {"height": size[0], "width": size[1]}
    vit = {"hidden_size": 16, "num_hidden_layers": 4, "num_attention_heads": 2, "intermediate_size": 16}
    vit |= {"image_size": size[0], "patch_size": 16, "initializer_range": 0.2}
    square = {"height": size[0], "width": size[0]}
    stages = [f"stage{k}" for k in (1, 2, 3, 4)]
    swin = package.SwinConfig(embed_dim=8, depths=[1] * 4, num_heads=[1] * 4, window_size=2, out_features=stages)
    edge = {"size": {"shortest_edge": size[0]}, "do_center_crop": False, "resample": 2}
    if family == "SegFormer":
        widths = {"hidden_sizes": [8, 16, 24, 32], "depths": [1] * 4, "num_attention_heads": [1] * 4}
        config = package.SegformerConfig(decoder_hidden_size=16, initializer_range=0.2, **widths, **labels)
        return package.SegformerForSemanticSegmentation(config), package.SegformerImageProcessor(size=sides)
    if family == "BEiT":
        config = package.BeitConfig(out_indices=[1, 2, 3, 4], auxiliary_channels=8, **vit, **labels)
        return package.BeitForSemanticSegmentation(config), package.BeitImageProcessor(size=square, resample=2)
    if family == "DPT":
        neck = {"backbone_out_indices": [0, 1, 2, 3], "neck_hidden_sizes": [8] * 4, "fusion_hidden_size": 8}
        config = package.DPTConfig(**neck, **vit, **labels)
        return package.DPTForSemanticSegmentation(config), package.DPTImageProcessor(size=square, resample=2)
    if family == "UperNet":
        encoder = package.ConvNextConfig(hidden_sizes=[8] * 4, depths=[1] * 4, out_features=stages)
        config = package.UperNetConfig(backbone_config=encoder, hidden_size=8, auxiliary_in_channels=8, **labels)
        return package.UperNetForSemanticSegmentation(config), package.SegformerImageProcessor(size=sides)
    if family == "MobileViT":
        widths = {"hidden_sizes": [8] * 3, "neck_hidden_sizes": [8] * 7, "aspp_out_channels": 8, "output_stride": 16}
        config = package.MobileViTConfig(num_attention_heads=1, **widths, **labels)
        return package.MobileViTForSemanticSegmentation(config), package.MobileViTImageProcessor(**edge)
    if family == "MobileNetV2":
        config = package.MobileNetV2Config(depth_multiplier=0.1, output_stride=8, **labels)
        return package.MobileNetV2ForSemanticSegmentation(config), package.MobileNetV2ImageProcessor(**edge)
    if family == "MaskFormer":
        widths = {"d_model": 32, "decoder_ffn_dim": 32, "decoder_layers": 1, "decoder_attention_heads": 2}
        decoder = package.DetrConfig(num_queries=8, init_std=0.3, **widths)
        config = package.MaskFormerConfig(
            backbone_config=swin, decoder_config=decoder, fpn_feature_size=32, mask_feature_size=32, **labels
        )
        return package.MaskFormerForInstanceSegmentation(config), package.MaskFormerImageProcessor(size=sides)
    assert family == "Mask2Former"
    widths = dict.fromkeys(("feature_size", "mask_feature_size", "hidden_dim", "encoder_feedforward_dim"), 32)
    layers = {"encoder_layers": 1, "decoder_layers": 2, "num_attention_heads": 2, "num_queries": 8, "init_std": 0.3}
    config = package.Mask2FormerConfig(backbone_config=swin, dim_feedforward=32, **widths, **layers, **labels)
    return package.Mask2FormerForUniversalSegmentation(config), package.Mask2FormerImageProcessor(size=sides)


def smp_model(family="Unet", **options):
    """Build a tiny model of an architecture of segmentation_models_pytorch."""
    smp = pytest.importorskip("segmentation_models_pytorch")
    torch.manual_seed(0)
    widths = {
        "Unet": {"decoder_channels": (8,) * 5},
        "FPN": {"decoder_pyramid_channels": 8, "decoder_segmentation_channels": 32},
        "DeepLabV3Plus": {"decoder_channels": 8},
    }
    return getattr(smp, family)("tu-test_resnet", encoder_weights=None, **widths[family] | options)


def save_transforms(folder, *steps, name="albumentations_config_eval.json"):
    """Write a pipeline as albumentations does; each step is a name and its options."""
    transforms = [{"__class_fullname__": kind, "p": 1.0, **options} for kind, options in steps]
    content = {"__version__": "2.0.8", "transform": {"__class_fullname__": "Compose", "transforms": transforms}}
    (folder / name).write_text(json.dumps(content))


def smooth_frame(shape, seed=0):
    """Make a colorful frame (H, W, 3) that is so smooth that the filter of a resizing hardly matters."""
    corners = np.random.default_rng(seed).integers(0, 256, (3, 4, 3), np.uint8)
    return cv2.resize(corners, shape[::-1], interpolation=cv2.INTER_CUBIC)


@torch.no_grad()
def spread_classes(module, images):
    """Standardize a random module's layers on images, so that its labels vary within an image; return the module."""

    def standardize(layer, inputs, output):
        channels = output.movedim(1 if isinstance(layer, torch.nn.Conv2d) else -1, 0).flatten(1)
        factor = 2 / channels.std(1).clamp(min=1e-6)
        layer.weight.mul_(factor.view(-1, *[1] * (layer.weight.ndim - 1)))
        layer.bias.sub_(channels.mean(1)).mul_(factor)
        return layer.forward(*inputs)

    for name, layer in module.named_modules():
        if isinstance(layer, torch.nn.BatchNorm2d):
            layer.momentum = 1.0
        if "queries" in name and isinstance(layer, torch.nn.Embedding):
            layer.weight.normal_(std=3)
    module.train()(images)
    ends = ("classifier", "classifier.convolution", "class_predictor", "mask_projection")
    hooks = [layer.register_forward_hook(standardize) for name, layer in module.named_modules()
             if name.endswith(ends) and getattr(layer, "bias", None) is not None]  # fmt: skip
    module.eval()(images)
    for hook in hooks:
        hook.remove()
    return module
