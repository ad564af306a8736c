"""A model trained for one label space becomes the start of a network for another."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import torch

from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.starting_weights import class_merging, converted_weights, with_classes
from crossfade.models.temporal import TemporalModuleConfig

CONFIG = VideoNetworkConfig(
    frame=FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=8, skip_channels=4)
)


def model(space="cityscapes19", config=CONFIG, **pixels):
    torch.manual_seed(0)
    classes = load_label_space(space).classes
    network = build_video_network(config, len(classes)).eval()
    return SimpleNamespace(
        network=network, label_space=space, classes=classes, config=config, description={"class_pixels": pixels}
    )


def test_the_probabilities_of_merged_classes_are_added():
    start, space = model(), load_label_space("camvid11")
    merging = class_merging(start, space)
    merged = build_video_network(CONFIG.model_copy(update={"merging": merging}), 11).eval()
    merged.load_state_dict(converted_weights(start, space))
    image = torch.rand(1, 3, 32, 64)
    before, after = (network.frame(image).logits.softmax(1)[0] for network in (start.network, merged))
    of, known = space.classes.index, dict(zip(start.classes, before, strict=True))
    ignored = 1 - sum(known[name] for k, name in enumerate(start.classes) if space.table("cityscapes19")[k] == 255)
    torch.testing.assert_close(after[of("road")] * ignored, known["road"])
    cars = known["car"] + known["truck"] + known["bus"] + known["train"]
    torch.testing.assert_close(after[of("car")] * ignored, cars)


def test_merged_classes_are_merged_again():
    start, space = model(), load_label_space("camvid11")
    first = CONFIG.model_copy(update={"merging": class_merging(start, space)})
    coarse = replace(
        space, classes=("ground", "else"), tables={"camvid11": {k: int(k not in (3, 4)) for k in range(11)}}
    )
    merging = class_merging(model("camvid11", first), coarse)
    assert merging.classes == 19
    assert merging.merged[0] == (0, 1)  # road and sidewalk


def test_label_spaces_without_a_table_or_a_class_are_refused():
    with pytest.raises(UserError, match="has no label mapping from 'vspw124'"):
        class_merging(model("vspw124"), load_label_space("camvid11"))
    space = load_label_space("camvid11")
    roads = replace(space, tables={"cityscapes19": {0: space.classes.index("road")}})
    with pytest.raises(UserError, match="none of its classes maps to sky, building, pole"):
        class_merging(model(), roads)
    partly, image, road = with_classes(model(), roads, partly=True).frame, torch.rand(1, 3, 32, 64), 3
    assert partly.unknown == (0, 1, 2, *range(4, 11))
    expected = model().network.frame(image).logits.softmax(1)[:, 0]
    found = partly(image).logits.softmax(1)
    torch.testing.assert_close(found[:, road], expected)
    torch.testing.assert_close(found[:, 0], 1 - expected)  # everything else
    with pytest.raises(UserError, match="none of its classes maps to"):
        class_merging(model(), replace(space, tables={"cityscapes19": {}}), partly=True)


def test_a_fusion_of_two_frames_reads_the_new_classes():
    config = CONFIG.model_copy(update={"temporal": TemporalModuleConfig(kind="fusion")})
    start, space = model(config=config), load_label_space("camvid11")
    weights = converted_weights(start, space)
    fresh = build_video_network(config.model_copy(update={"merging": class_merging(start, space)}), 11)
    fresh.load_state_dict(weights)
    own = torch.eye(11)[:, :, None, None]  # untrained, it returns the frame's own scores: in any label space
    torch.testing.assert_close(fresh.temporal.sf_layer.weight, torch.cat([own, torch.zeros_like(own)], 1))
