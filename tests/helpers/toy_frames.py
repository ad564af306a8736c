"""Turns the tensors of a toy clip into frames as a training holds them."""

from dataclasses import replace

from crossfade.data.clip import ClipParts
from crossfade.data.decoded import Decoded
from crossfade.media.optical_flow.field import OpticalFlow


def decoded(clip, b=0, k=-1):
    """Frame `k` of clip `b`."""
    image = (255 * clip.frames[b, k]).round().byte().permute(1, 2, 0).contiguous().numpy()
    return Decoded.of(image, None if clip.labels is None else clip.labels[b, k].byte().numpy())


def parts_of(clip):
    """The clips of a batch, before they were joined."""
    return [
        ClipParts(
            [decoded(clip, b, k) for k in range(clip.length)],
            {pair: OpticalFlow(m.flow[b, None], m.valid[b, None]) for pair, m in clip.optical_flow.items()},
            name,
            clip.labels is not None,
        )
        for b, name in enumerate(clip.names)
    ]


def with_uncropped(clip, whole=None):
    """A batch whose crops are from the frames of `whole`, or are whole themselves."""
    whole = whole or clip
    return replace(clip, uncropped=tuple(decoded(whole, b) for b in range(len(whole.frames))))
