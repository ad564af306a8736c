"""What takes the place of SAM: a tiny random one in the real format, and a finder of the toy video's colors."""

from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import cv2
import numpy as np
import torch
from helpers.toy_video import COLORS

from crossfade.teachers.regions.masks import Regions

_FOLDERS = []


@cache
def tiny_sam() -> Path:
    """A model folder that lives as long as the process. None of its masks is stable, so it finds no region."""
    from transformers import Sam2Config, Sam2Model

    widths = [8, 16, 32, 64]
    backbone = {"hidden_size": 8, "embed_dim_per_stage": widths, "blocks_per_stage": [1] * 4, "image_size": [64, 64]}
    backbone["model_type"] = "sam2_hiera_det_model"
    config = Sam2Config(
        vision_config={
            "model_type": "sam2_vision_model",
            "backbone_config": backbone,
            "backbone_channel_list": widths[::-1],
            "fpn_hidden_size": 32,
        },
        prompt_encoder_config={"hidden_size": 32, "image_size": 64},
        mask_decoder_config={"hidden_size": 32, "mlp_dim": 32, "iou_head_hidden_dim": 32, "num_attention_heads": 2},
    )
    _FOLDERS.append(TemporaryDirectory())
    with torch.random.fork_rng():
        torch.manual_seed(0)
        Sam2Model(config).save_pretrained(_FOLDERS[-1].name)
    return Path(_FOLDERS[-1].name)


def regions_of(*masks):
    return Regions(2.0 * torch.stack([torch.as_tensor(mask) for mask in masks]) - 1, torch.ones(len(masks)))


def box(left, top, right, bottom, side=256):
    """A mask, from fractions of the frame."""
    mask = np.zeros((side, side), bool)
    mask[round(top * side) : round(bottom * side), round(left * side) : round(right * side)] = True
    return mask


class ColorFinder:
    """Takes the place of `RegionFinder`: each of the `groups` of colors is a region."""

    groups = ((0,), (1,), (2,))

    def __init__(self, name, root, features):
        pass

    def regions(self, image):
        ids = np.abs(cv2.resize(image, (96, 96))[:, :, None] - COLORS[:3].astype(int)).sum(-1).argmin(-1)
        return regions_of(*(np.isin(ids, group) for group in self.groups))
