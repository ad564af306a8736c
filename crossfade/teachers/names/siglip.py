"""Score the patches of a frame against phrases, with the image-text model SigLIP 2 (Tschannen et al., 2025).

SigLIP pools all patches of an image into one embedding, by attention. Here each patch gets an embedding of its own: the
pooling averages over the patches that DINOv2 finds similar to it, as in ProxyCLIP (Lan et al., ECCV 2024). SigLIP thus
says what a thing is, and DINOv2 about where it is.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, final

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.threads import parallel_map
from crossfade.data.dataset import frame_to_tensor
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.precision import reduce_linear_layers
from crossfade.models.weight_files import weights_hash
from crossfade.teachers.published import WEIGHTS, Helper, Published, load_whole

SIGLIP = Helper(
    "names",
    "SigLIP",
    "reads the class names",
    {"siglip2-base": Published("google/siglip2-base-patch16-224", "1.5 GB")},
    ("config.json", "tokenizer_config.json", "tokenizer.json", WEIGHTS),
)
PROMPTS = ("{}", "a photo of a {}.", "a photo of the {}.")
"""A phrase's embedding is the mean of those of these sentences."""
WINDOW = 240
"""About the side, in pixels of the teacher's frame, of the windows that the image model reads one by one."""
SHARPNESS = 7.0
"""The factor of the cosine between two patches' DINOv2 features in the softmax that pools them."""
LOGIT_SCALE = 100.0
"""The factor that turns cosines between image and text into logits."""


@final
class PhraseScorer:
    """An image-text model, and the embeddings of some phrases. Several threads may use it."""

    def __init__(self, name: str, root: Path, phrases: Sequence[str], features: FeatureCache) -> None:
        """Load a model (see `Helper.folder`) onto the device of `features`, in its precision, and embed phrases."""
        folder = SIGLIP.folder(name, root)
        tokenizer, model = _load(folder)
        self._features = features
        self._device = features.model.mean.device
        self._key = f"{weights_hash(folder / WEIGHTS)} {WINDOW} {SHARPNESS}"
        self._vision = model.vision_model.to(self._device)
        self._side = model.config.vision_config.image_size
        self._vision.use_head = False
        for tower in (self._vision, model.text_model.to(self._device)):
            reduce_linear_layers(tower.encoder, features.precision)
        length = model.config.text_config.max_position_embeddings  # the model reads the last token, so all are padded
        sentences = [prompt.format(phrase) for phrase in phrases for prompt in PROMPTS]
        tokens = tokenizer(sentences, padding="max_length", truncation=True, max_length=length, return_tensors="pt")

        def embed(ids: Tensor) -> Tensor:
            with self._autocast():
                return F.normalize(model.text_model(ids.to(self._device)).pooler_output.float().cpu(), dim=1)

        embedded = torch.cat([*parallel_map(embed, tokens.input_ids.split(8), self._device.type == "cpu")])
        self._phrases = F.normalize(embedded.view(len(phrases), len(PROMPTS), -1).mean(1), dim=1)

    def scores(self, image: NDArray[np.uint8], keep_features: bool = True) -> Tensor:
        """Return the logits (P, h, w) of the phrases for the patches of a frame (H, W, 3), on the CPU.

        The patches' embeddings are cached, and with `keep_features`, so are the features that they are computed from.
        """
        features = self._features.of if keep_features else self._features.once
        embeddings = self._features.derived(self._key, image, lambda: self._embed(image, features(image)))
        return LOGIT_SCALE * torch.einsum("pc,chw->phw", self._phrases, embeddings.float())

    @property
    def cosines(self) -> Tensor:
        """How alike (P, P) the phrases are."""
        return self._phrases @ self._phrases.T

    def whole(self, image: NDArray[np.uint8]) -> Tensor:
        """Return the logits (P,) of the phrases for a picture (H, W, 3) as a whole, whose embedding is cached."""
        embedding = self._features.derived(f"{self._key} whole", image, lambda: self._embed_whole(image))
        return LOGIT_SCALE * self._phrases @ embedding.float()

    @torch.no_grad()
    def _embed(self, image: NDArray[np.uint8], features: Tensor) -> Tensor:
        """Compute an embedding (C, h, w) of unit length for each patch of DINOv2's `features`."""
        guide = features.chunk(BLOCKS)[-1].to(self._device).float()
        grid = guide.shape[1:]
        head = self._vision.head
        guide = F.normalize((guide - guide.mean((1, 2), keepdim=True)).flatten(1).T, dim=1)
        with self._autocast():
            tokens = F.interpolate(self._tokens(image).float(), grid, mode="bilinear")[0].flatten(1).T
            values = F.linear(
                tokens, head.attention.in_proj_weight.chunk(3)[2], head.attention.in_proj_bias.chunk(3)[2]
            )
            pooled = head.attention.out_proj((SHARPNESS * (guide @ guide.T).float()).softmax(1) @ values)
            embeddings = pooled + head.mlp(head.layernorm(pooled))
        return F.normalize(embeddings.float(), dim=1).T.unflatten(1, grid)

    @torch.no_grad()
    def _embed_whole(self, image: NDArray[np.uint8]) -> Tensor:
        _, frame = frame_to_tensor(image, (self._side, self._side))
        with self._autocast():
            pooled = self._vision.head(self._vision(pixel_values=2 * frame.to(self._device) - 1).last_hidden_state)
        return F.normalize(pooled.float(), dim=1)[0]

    def _tokens(self, image: NDArray[np.uint8]) -> Tensor:
        """Run the image model on windows of the size that it was trained on; returns their tokens as (1, C, h, w)."""
        rows, columns = (max(1, round(length / WINDOW)) for length in image.shape[:2])
        _, frame = frame_to_tensor(image, (rows * self._side, columns * self._side))
        windows = frame[0].unflatten(1, (rows, -1)).unflatten(3, (columns, -1)).permute(1, 3, 0, 2, 4).flatten(0, 1)
        tokens: Tensor = self._vision(pixel_values=2 * windows.to(self._device) - 1).last_hidden_state
        side = round(tokens.shape[1] ** 0.5)
        return tokens.view(rows, columns, side, side, -1).permute(4, 0, 2, 1, 3).flatten(3, 4).flatten(1, 2)[None]

    def _autocast(self) -> torch.autocast:
        return self._features.precision.autocast(self._features.model.mean.device)


def _load(folder: Path) -> tuple[Any, Any]:
    """Load the tokenizer and the model of a folder."""
    from transformers import PreTrainedTokenizerFast, SiglipModel  # imported here because it takes a while to load

    with SIGLIP.loading(folder):
        model = load_whole(SiglipModel, folder, attn_implementation="eager")
        return PreTrainedTokenizerFast.from_pretrained(folder), model
