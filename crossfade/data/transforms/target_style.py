"""Style transfer from target to source frames, by mean and contrast, histograms or Fourier domain adaptation (FDA).

Histogram matching is written here because kornia.contrib.histogram_matching flattens its input, so that all channels
share one table, and sorts all pixels instead of counting 256 levels.
"""

from dataclasses import replace

import torch
from pydantic import Field, model_validator
from torch import Tensor

from crossfade.core.device import widest_float
from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.data.decoded import BLACK
from crossfade.data.transforms.zoomed_crop import Uncropped

LEVELS = 256
"""Number of values of a channel."""


class TargetStyleConfig(Section):
    """Options of the style transfer from target frames to source clips.

    Attributes:
        probability: probability that a clip is changed. One half of the changed clips takes the colors (histogram
            matching), the other half the amplitudes of the lowest frequencies (FDA, Yang and Soatto, CVPR 2020).
        amplitude: range of FDA's β, the highest frequency that is replaced as a share of the frame's shorter side.
    """

    probability: float = Field(default=0.6, gt=0.0, le=1.0)
    amplitude: tuple[float, float] = (0.005, 0.05)

    @model_validator(mode="after")
    def _check_amplitude(self) -> "TargetStyleConfig":
        if not 0.0 <= self.amplitude[0] <= self.amplitude[1] <= 0.5:
            raise ValueError(f"amplitude {self.amplitude} must be an increasing pair within [0, 0.5]")
        return self


def with_target_style(source: Clip, target: Tensor, config: TargetStyleConfig | None) -> Clip:
    """Transfer the style of target frames, (B, 3, H, W) in [0, 1], to randomly chosen source clips."""
    if config is None:
        return source
    frames = source.frames
    draw = torch.rand(len(frames), device=frames.device).view(-1, 1, 1, 1, 1)
    low, high = config.amplitude
    share = low + (high - low) * float(torch.rand(()))
    colors, spectrum = match_histograms(frames, target), swap_amplitude(frames, target, share)
    changed = torch.where(draw < config.probability / 2, colors, spectrum)
    frames = torch.where(draw < config.probability, changed, frames)
    return Clip(frames, source.labels, source.optical_flow, source.names)


def recolored(crops: Clip, source: Uncropped | Clip, target: Uncropped | Clip, probability: float) -> Clip:
    """Change some crops of single source frames as if these had the mean and the contrast of a target frame.

    It works channel by channel, and black stays black. Unlike histogram matching, it keeps how far a crack stands out
    from its wall.
    """
    images = crops.now
    happens = torch.rand(len(images), 1, 1, 1, device=images.device) < probability
    (mean, spread), (new_mean, new_spread) = (_colors(each)[..., None, None].unbind(1) for each in (source, target))
    changed = ((images - mean) * new_spread / spread.clamp(min=1 / LEVELS) + new_mean).clamp(0, 1)
    has_content = new_spread.amax(1, keepdim=True) > 1 / LEVELS  # a blank frame would erase the source's
    return replace(crops, frames=torch.where(_lit(images) & happens & has_content, changed, images)[:, None])


def _lit(images: Tensor) -> Tensor:
    return images.amax(1, keepdim=True) > BLACK


def _colors(frames: Uncropped | Clip) -> Tensor:
    """Return the `colors` (B, 2, 3) of `Decoded` for whole frames or for crops."""
    if not isinstance(frames, Clip):
        return frames.colors
    images, lit = frames.now, _lit(frames.now)
    weights = lit / lit.sum((2, 3), keepdim=True).clamp(min=1)
    mean = (weights * images).sum((2, 3))
    return torch.stack([mean, (weights * (images - mean[..., None, None]).square()).sum((2, 3)).sqrt()], 1)


def matching_table(source: Tensor, template: Tensor) -> Tensor:
    """Compute the lookup table that gives the source the histogram of the template.

    Levels that occur in the source are mapped by their quantile, with linear interpolation between the quantiles of the
    levels that occur in the template. `source` and `template` are histograms, (N, 256); the result holds each level's
    new value, as (N, 256) floats.
    """
    wide = widest_float(source.device)
    # The counts are summed as integers, because cumulative sums of floats are not deterministic on a GPU.
    quantile = source.cumsum(1).to(wide) / source.sum(1, keepdim=True)
    known = template.cumsum(1).to(wide) / template.sum(1, keepdim=True)
    occurs = template > 0
    level = torch.arange(LEVELS, device=source.device, dtype=wide).expand_as(known)
    # A level that does not occur has the quantile of its predecessor: the first level at a quantile is one that occurs.
    right = torch.searchsorted(known.contiguous(), (quantile - 1e-12).contiguous()).clamp(max=LEVELS - 1)
    before = torch.where(occurs, level, -1.0).cummax(1).values
    left = torch.where(right > 0, before.gather(1, (right - 1).clamp_min(0)), -1.0)
    first = left < 0
    left = torch.where(first, right.to(wide), left).long()
    low, high = known.gather(1, left), known.gather(1, right)
    share = torch.where(high > low, (quantile - low) / (high - low).clamp_min(1e-12), 1.0).clamp(0, 1)
    return left.to(wide) + share * (right - left)


def match_histograms(frames: Tensor, template: Tensor) -> Tensor:
    """Match the histogram of each channel; one table for all frames of a clip, so that colors do not flicker.

    Frames are (B, T, 3, H, W) and templates (B, 3, h, w) in [0, 1], read at 256 levels; the result has no gradient.
    """
    batch = frames.shape[0]
    levels = _quantize(frames).movedim(2, 1).reshape(batch * 3, -1)
    target = _quantize(template).reshape(batch * 3, -1)
    table = matching_table(_histogram(levels), _histogram(target)) / (LEVELS - 1)
    changed = table.to(frames.dtype).gather(1, levels)
    return changed.view(batch, 3, *frames.shape[1:2], *frames.shape[3:]).movedim(1, 2).contiguous()


def transfer_color(frames: Tensor, template: Tensor, probability: float) -> Tensor:
    """Match each clip's color histograms to those of its template image, with the given probability per clip.

    Random numbers come from torch's global generator.
    """
    if probability <= 0:
        return frames
    changed = match_histograms(frames, template)
    if probability >= 1:
        return changed
    happens = torch.rand(len(frames), device=frames.device) < probability
    return torch.where(happens.view(-1, 1, 1, 1, 1), changed, frames)


def _quantize(image: Tensor) -> Tensor:
    return (image.clamp(0, 1) * (LEVELS - 1)).round().long()


def _histogram(levels: Tensor) -> Tensor:
    counts = torch.zeros(len(levels), LEVELS, dtype=torch.long, device=levels.device)
    return counts.scatter_add_(1, levels, torch.ones_like(levels))


def swap_amplitude(frames: Tensor, style: Tensor, share: float) -> Tensor:
    """Replace the amplitudes of frames at the lowest frequencies by those of another frame, channel by channel.

    Fourier domain adaptation (FDA, Yang and Soatto, CVPR 2020): in the centered spectrum the square of half-width b =
    ⌊share · min(H, W)⌋ around frequency 0 is replaced (equation 3; `share` is β, in [0, 0.5]); b = 0 replaces the mean
    color only. Frames are (B, T, 3, H, W) and the style (B, 3, H, W) in [0, 1]; the result has no gradient.
    """
    height, width = frames.shape[-2:]
    reach = int(share * min(height, width))
    with torch.no_grad():
        own, other = torch.fft.fft2(frames.float()), torch.fft.fft2(style.float())[:, None]
        low = (_frequencies(height, frames.device) <= reach)[:, None] & (_frequencies(width, frames.device) <= reach)
        amplitude = torch.where(low, other.abs(), own.abs())
        changed = torch.fft.ifft2(torch.polar(amplitude, own.angle())).real
    return changed.clamp(0, 1).to(frames.dtype)


def _frequencies(size: int, device: torch.device) -> Tensor:
    """Return the absolute frequency of each of a spectrum's `size` rows or columns, in cycles per frame."""
    index = torch.arange(size, device=device)
    return torch.minimum(index, size - index)
