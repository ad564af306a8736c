"""Score a network a few times while it trains, for a curve in the tracker. The scores choose nothing."""

import torch

from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, fitted_size, frame_to_tensor, resize_labels
from crossfade.models.frame.base import best_classes
from crossfade.models.video_network import VideoNetwork

CURVE = "mIoU_while_training"
TIMES, FRAMES = 4, 8
"""A training is scored so often, on so many frames."""


def is_due(done: int, total: int) -> bool:
    """Tell whether a training is scored after this step."""
    return done * TIMES // total > (done - 1) * TIMES // total


@torch.no_grad()
def score_in_progress(network: VideoNetwork, test: Domain) -> float:
    """Return the mIoU in percent of the frame model on single frames, and leave it in the modes that it was in."""
    modes, space = {module: module.training for module in network.modules()}, test.label_space
    device, matrix = next(network.parameters()).device, ConfusionMatrix(len(space.classes))
    for module in modes:
        module.training = False
    for frame in spread_evenly(test.labeled_frames, FRAMES):
        image = test.manifest.image(frame.image)
        size = fitted_size((image.shape[0], image.shape[1]), test.size)
        logits = network.frame(frame_to_tensor(image, size)[1].to(device)).logits
        ids = torch.from_numpy(resize_labels(test.label(str(frame.label)), size).copy())
        matrix.update(best_classes(network.enlarged(logits, size))[0].cpu(), ids.long())
    for module, mode in modes.items():
        module.training = mode
    absent = (matrix.counts.sum(1) == 0).nonzero().flatten().tolist()
    return 100 * matrix.miou(leave_out=[*absent, *map(space.classes.index, space.unscored)])
