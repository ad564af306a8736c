"""Photometric augmentation of clips: color jitter, blur and noise.

All random numbers are drawn on the frames' device, from torch's global generator. Only the blur comes from kornia: its
color augmentations convert to HSV and back, which takes seventy times as long.
"""

import math
from collections.abc import Callable
from dataclasses import replace

import torch
from pydantic import Field, NonNegativeFloat
from torch import Tensor

from crossfade.core.device import constant, may_be_any, widest_float, without_autocast
from crossfade.core.validation import Section
from crossfade.data.clip import Clip

CAFFE_MEAN_RGB = (122.67891434, 116.66876762, 104.00698793)
RGB_TO_YIQ = (0.299, 0.587, 0.114, 0.595716, -0.274453, -0.321263, 0.211456, -0.522591, 0.311135)
YIQ_TO_RGB = tuple(torch.tensor(RGB_TO_YIQ, device="cpu").view(3, 3).inverse().flatten().tolist())


class PhotometricConfig(Section):
    """Options of the color jitter, blur and noise.

    Attributes:
        probability: probability that a clip gets color jitter (brightness, contrast, saturation, hue and gamma).
        brightness, contrast, saturation: a strength x, for which the factor is drawn from [1 - x, 1 + x].
        hue: a strength x, for which the hue rotation is drawn from ±x of a full turn.
        gamma: a strength x, for which the exponent is drawn log-uniformly from [1 / (1 + x), 1 + x].
        grayscale: probability of removing all color.
        blur: probability of a Gaussian blur.
        blur_sigma: range of the standard deviation of the blur, pixels.
        noise: a strength x, for which the standard deviation of Gaussian noise per pixel is drawn from [0, x], for
            values in [0, 1].
        shared: whether all frames of a clip get the same augmentation; False: each frame gets its own.
    """

    probability: float = Field(default=0.8, ge=0.0, le=1.0)
    brightness: float = Field(default=0.4, ge=0.0, lt=1.0)
    contrast: float = Field(default=0.4, ge=0.0, lt=1.0)
    saturation: float = Field(default=0.4, ge=0.0, le=1.0)
    hue: float = Field(default=0.05, ge=0.0, le=0.5)
    gamma: NonNegativeFloat = 0.3
    grayscale: float = Field(default=0.1, ge=0.0, le=1.0)
    blur: float = Field(default=0.3, ge=0.0, le=1.0)
    blur_sigma: tuple[float, float] = (0.3, 1.5)
    noise: NonNegativeFloat = 0.03
    shared: bool = True


NO_PHOTOMETRIC = PhotometricConfig(probability=0.0, grayscale=0.0, blur=0.0, noise=0.0)


def photometric(clip: Clip, config: PhotometricConfig) -> Clip:
    """Augment the frames of clips at random; labels and optical flow are unchanged."""
    return replace(clip, frames=photometric_frames(clip.frames, config))


def photometric_frames(frames: Tensor, config: PhotometricConfig) -> Tensor:
    """Apply random color jitter, blur and noise to frames (B, T, 3, H, W) in [0, 1], without autocast."""
    batch, length = frames.shape[:2]
    draws = batch if config.shared else batch * length
    images, device = frames.flatten(0, 1), frames.device

    def uniform(low: float, high: float) -> Tensor:
        return low + (high - low) * torch.rand(draws, device=device)

    with without_autocast(device):
        matrix, offset, gamma = _draw_color_jitter(uniform, config)
        sigma = uniform(*config.blur_sigma)
        sigma = torch.where(uniform(0, 1) < config.blur, sigma, 0.0)
        strength = uniform(0.0, config.noise)
        if config.shared:
            matrix, offset, gamma, sigma, strength = (
                value.repeat_interleave(length, 0) for value in (matrix, offset, gamma, sigma, strength)
            )
        images = _apply_color_jitter(images, matrix, offset, gamma)
        if config.blur > 0 and may_be_any(sigma > 0):
            images = _blur(images, sigma, config.blur_sigma)
        if config.noise > 0:
            images = (images + torch.randn(images.shape, device=device) * strength[:, None, None, None]).clamp(0, 1)
    return images.view_as(frames)


def _draw_color_jitter(
    uniform: Callable[[float, float], Tensor], p: PhotometricConfig
) -> tuple[Tensor, Tensor, Tensor]:
    """Draw color matrices (N, 3, 3), offsets relative to the mean brightness (N,) and gamma exponents (N,)."""
    happens = uniform(0, 1) < p.probability
    brightness, contrast, saturation = (
        torch.where(happens, uniform(1 - x, 1 + x), 1.0) for x in (p.brightness, p.contrast, p.saturation)
    )
    saturation = torch.where(uniform(0, 1) < p.grayscale, 0.0, saturation)
    angle = torch.where(happens, uniform(-p.hue, p.hue) * 2 * math.pi, 0.0)
    gamma = torch.where(happens, torch.exp(uniform(-1, 1) * math.log1p(p.gamma)), 1.0)
    matrix = hue_saturation_matrix(angle, saturation) * (brightness * contrast)[:, None, None]
    return matrix, brightness * (1 - contrast), gamma


def hue_saturation_matrix(angle: Tensor, saturation: Tensor) -> Tensor:
    """Build RGB matrices (N, 3, 3) that rotate YIQ's chroma by `angle` (N,) radians and scale it by `saturation`.

    They replace the hue and saturation of HSV by a linear operation, at a seventieth of the cost.
    """
    to_yiq, to_rgb = (constant(matrix, angle.device).view(3, 3) for matrix in (RGB_TO_YIQ, YIQ_TO_RGB))
    cos, sin = saturation * torch.cos(angle), saturation * torch.sin(angle)
    zero, one = torch.zeros_like(cos), torch.ones_like(cos)
    turn = torch.stack([one, zero, zero, zero, cos, -sin, zero, sin, cos], 1).view(-1, 3, 3)
    return to_rgb @ turn @ to_yiq


def _apply_color_jitter(images: Tensor, matrix: Tensor, offset: Tensor, gamma: Tensor) -> Tensor:
    mean = images.mean(dim=(1, 2, 3))
    changed = torch.einsum("bij,bjhw->bihw", matrix.to(images.dtype), images) + (offset * mean)[:, None, None, None]
    changed = changed.clamp(0, 1)
    if not may_be_any(gamma != 1):
        return changed
    return changed.clamp_min(1e-6).pow(gamma[:, None, None, None])


def _blur(images: Tensor, sigma: Tensor, sigma_range: tuple[float, float]) -> Tensor:
    """Blur the images whose sigma (N,), in pixels, is above 0. All are filtered, so that no shape depends on chance."""
    from kornia.filters import filter2d_separable

    radius = math.ceil(2 * max(sigma_range))
    taps = torch.arange(-radius, radius + 1, device=images.device)
    kernel = torch.exp(-0.5 * (taps / sigma.clamp_min(1e-6)[:, None]) ** 2) * (taps.abs() <= (2 * sigma.max()).ceil())
    kernel = kernel / kernel.sum(1, keepdim=True)
    return torch.where(sigma[:, None, None, None] > 0, filter2d_separable(images, kernel, kernel), images)


def wrapped(images: Tensor) -> Tensor:
    """Reproduce the range bug of the TPS and STCL code (`augment: legacy_wrap`): mean-subtracted values as bytes.

    For images (..., 3, H, W) in [0, 1], the result is trunc(255·(255·image − mean)) mod 256, divided by 255. The color
    augmentation is then applied to these values, and `as_input` converts them to what the published code feeds into the
    network.
    """
    mean = _caffe_mean(images.device)
    byte = torch.remainder(torch.trunc(255 * (255 * images.to(mean.dtype) - mean)), 256)
    return (byte / 255).to(images.dtype)


def as_input(values: Tensor) -> Tensor:
    """Return the image that becomes `values` when a network scales it by 255 and subtracts the Caffe mean.

    Together with `wrapped`, this reproduces a bug of the published TPS and STCL code, which feeds `values` in [0, 1]
    into a network that expects mean-subtracted values on a scale of 0 to 255.
    """
    mean = _caffe_mean(values.device)
    return ((values.to(mean.dtype) + mean) / 255).to(values.dtype)


def _caffe_mean(device: torch.device) -> Tensor:
    return constant(CAFFE_MEAN_RGB, device, widest_float(device)).view(3, 1, 1)
