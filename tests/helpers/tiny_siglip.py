"""Stand-ins for SigLIP: a tiny random one in the real format, and a scorer that knows the toy video's colors."""

from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import cv2
import numpy as np
import torch
from helpers.toy_video import COLORS

WORDS = "a photo of the . red green blue sky road water fish reef".split()  # noqa: SIM905
_FOLDERS = []


@cache
def tiny_siglip() -> Path:
    """A model folder that lives as long as the process."""
    from tokenizers import Tokenizer, models, pre_tokenizers
    from transformers import PreTrainedTokenizerFast, SiglipConfig, SiglipModel

    _FOLDERS.append(TemporaryDirectory())
    vocabulary = {word: k for k, word in enumerate(["<pad>", "<unk>", *WORDS])}
    tokenizer = Tokenizer(models.WordLevel(vocabulary, "<unk>"))
    tokenizer.pre_tokenizer = pre_tokenizers.Whitespace()
    PreTrainedTokenizerFast(tokenizer_object=tokenizer, pad_token="<pad>").save_pretrained(_FOLDERS[-1].name)
    tower = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
    text = {"vocab_size": len(vocabulary), "max_position_embeddings": 8, "bos_token_id": 0, "eos_token_id": 0}
    with torch.random.fork_rng():
        model = SiglipModel(SiglipConfig(text_config=tower | text, vision_config=tower | {"image_size": 32}))
    generator = torch.Generator().manual_seed(0)  # so that no version of transformers changes the weights
    for _, weight in sorted(model.named_parameters()):
        weight.data = 0.3 * torch.randn(weight.shape, generator=generator) + (weight.dim() == 1) * weight.data.round()
    model.save_pretrained(_FOLDERS[-1].name)
    return Path(_FOLDERS[-1].name)


class ColorScorer:
    """Takes the place of `PhraseScorer`: "red", "green" and "blue" match their colors, and other phrases nothing."""

    def __init__(self, name, root, phrases, features):
        known = dict(zip(("red", "green", "blue"), COLORS, strict=False))
        self.colors = np.array([known.get(phrase, (255, 255, 255)) for phrase in phrases], np.float32)
        self.cosines = torch.tensor([[float({a, b} == {"lawn", "grass"}) for a in phrases] for b in phrases])

    def whole(self, image):
        return self.scores(cv2.resize(image, (48, 48)))[:, 1, 1]

    def scores(self, image, keep_features=True):
        grid = cv2.resize(image, (-(-image.shape[1] // 16), -(-image.shape[0] // 16)), interpolation=cv2.INTER_AREA)
        return torch.from_numpy(-np.abs(grid[None] - self.colors[:, None, None]).sum(-1) / 20)
