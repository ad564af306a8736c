"""What DTERN and TMANet remember, what they do where a video begins, and on which networks they stand."""

import pytest
import torch

from crossfade.core.errors import UserError
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.temporal.dtern import GlobalExemplarModule

NETWORKS = {
    "deeplab": {
        "kind": "deeplab",
        "encoder": "test_efficientnet",
        "pretrained": False,
        "channels": 16,
        "skip_channels": 8,
    },
    "segformer": {"kind": "segformer", "pretrained": False, "channels": 16},
    "fcn": {"kind": "fcn", "encoder": "resnet18", "pretrained": False, "channels": 16},
}
TMANET = {"kind": "tmanet", "frames": 3, "key_channels": 8, "value_channels": 16}
DTERN = {"kind": "dtern", "exemplars": 5, "channels": 8, "kernels": [5, 3], "offsets": [-4, -2]}


def network_of(temporal, frame="deeplab"):
    torch.manual_seed(1)
    config = VideoNetworkConfig(frame=FrameModelConfig(**NETWORKS[frame]), temporal=temporal)
    return build_video_network(config, 4).eval()


@pytest.mark.parametrize("frame", NETWORKS)
@pytest.mark.parametrize("temporal", [TMANET, DTERN], ids=lambda t: t["kind"])
def test_memory_modules_learn_on_any_frame_model(temporal, frame):
    network = network_of(temporal, frame).train()
    reading = network.unroll(torch.rand(2, 5, 3, 64, 96), {}).reading
    own = reading.also["frame"][0]
    if temporal is DTERN:
        assert reading.logits.shape == own.shape
        assert [weight for _, weight in reading.also.values()] == [2.0, 1.0]
    else:
        assert reading.also["frame"][1] == 0.4
    sum(logits.sum() for logits in (reading.logits, *(logits for logits, _ in reading.also.values()))).backward()
    assert all(p.grad is not None for p in network.temporal.parameters() if p.requires_grad)


def test_tmanet_repeats_the_oldest_frame_at_the_start_of_a_video():
    network = network_of(TMANET)
    first, second, third = (network.frame(torch.rand(1, 3, 64, 96)) for _ in range(3))
    a, b = network.temporal.encode(first), network.temporal.encode(second)

    def read(output, slots):
        return network.temporal.read(output, slots).logits

    with torch.no_grad():
        assert torch.equal(read(third, [a, b]), read(third, [a, a, b]))
        assert torch.equal(read(first, []), read(first, [a, a, a]))
        assert not torch.allclose(read(third, [a, a, b]), read(third, [b, a, a]), atol=1e-6)  # places have weights


def test_attention_of_tmanet_is_a_softmax_over_all_positions_of_all_frames():
    network = network_of(TMANET)
    temporal = network.temporal
    with torch.no_grad():
        outputs = [network.frame(torch.rand(1, 3, 64, 96)) for _ in range(4)]
        slots = [temporal.encode(output) for output in outputs[:3]]
        now = outputs[3].features[temporal.stride]
        keys = torch.cat([e(s["features"]).flatten(2) for e, s in zip(temporal.memory_keys, slots, strict=True)], 2)
        values = torch.cat([e(s["features"]).flatten(2) for e, s in zip(temporal.memory_values, slots, strict=True)], 2)
        share = (temporal.query_key(now).flatten(2).transpose(1, 2) @ keys).softmax(-1)
        value = temporal.query_value(now)
        read = (values @ share.transpose(1, 2)).view_as(value)
        expected = temporal.classifier(temporal.bottleneck(torch.cat([value, read], 1)))
        torch.testing.assert_close(temporal.read(outputs[3], slots).logits, expected)


def test_tmanet_runs_the_head_of_the_frame_model_in_training_only():
    network = network_of(TMANET, "fcn")
    calls = []
    network.frame.embed.register_forward_hook(lambda *_: calls.append(1))
    frames, stream = torch.rand(2, 4, 3, 64, 96), network.stream()
    with torch.no_grad():
        outputs = [network.frame(frames[:, t]) for t in range(4)]
        assert len(calls) == 4
        expected = network.temporal.read(outputs[3], [network.temporal.encode(output) for output in outputs[:3]]).logits
        assert torch.equal(network.unroll(frames, {}).logits, expected)
        streamed = [stream.step(frames[:, t], None) for t in range(4)]
        assert torch.equal(streamed[3], expected)
        assert len(calls) == 4
        network.train().unroll(frames, {})
    assert len(calls) == 8


def test_global_module_of_dtern_starts_as_published():
    """Linear layers and class vectors: truncated N(0, 0.02²); 1x1 convolutions: √(2 / outputs)."""
    torch.manual_seed(0)
    module = GlobalExemplarModule(128, 60)
    for weight in (module.class_keys, module.class_values, module.query.weight, module.key.weight):
        assert float(weight.detach().std()) == pytest.approx(0.02, rel=0.05)
    for block in (module.pixel_query, module.pixel_key, module.pixel_value, module.out):
        assert float(block[0].weight.detach().std()) == pytest.approx((2 / 128) ** 0.5, rel=0.05)
    assert not module.query.bias.any()
    assert not module.key.bias.any()


def test_a_dtern_slot_holds_two_sets_of_exemplars():
    network = network_of(DTERN)
    with torch.no_grad():
        output = network.frame(torch.rand(2, 3, 64, 96))
        slot = network.temporal.encode(output)
    assert {name: tuple(value.shape) for name, value in slot.items()} == {"first": (2, 5, 8), "second": (2, 5, 8)}


def test_dtern_returns_frame_logits_at_the_start_of_a_video():
    network = network_of(DTERN)
    stream = network.stream()
    with torch.no_grad():
        for t in range(3):
            frame = torch.rand(1, 3, 64, 96)
            own = network.frame(frame).logits
            assert torch.equal(stream.step(frame, None), own) == (t < 2)


def test_invalid_arguments_are_explained():
    for wrong, said in (
        ({"heads": [3, 4]}, "heads must be two numbers that divide"),
        ({"offsets": [-2, -4]}, "offsets must be .*ascending"),
        ({"offsets": []}, "offsets: .*at least 1 item"),
        ({"offsets": [-2, 0]}, r"offsets\.1: .*less than 0 \(it is 0\)"),
        ({"kernels": [5, 4]}, r"kernels\.1: Input should be odd.* \(it is 4\)"),
        ({"heads": [2]}, "heads: .*at least 2 items"),
        ({"exemplars": 0}, "exemplars: .*greater than 0"),
        ({"channels": 0}, "channels: .*greater than 0"),
        ({"dropout": 1.0}, "dropout: .*less than 1"),
    ):
        with pytest.raises(UserError, match=f"temporal module 'dtern': {said}"):
            network_of({**DTERN, **wrong})
    for key, value in (("frames", 0), ("frames", 2.5), ("key_channels", 0), ("value_channels", -1), ("dropout", 2.0)):
        with pytest.raises(UserError, match=rf"temporal module 'tmanet': {key}: .*\(it is {value}\)"):
            network_of({**TMANET, key: value})
    for key, value in (("interval", 2.5), ("interval", 0), ("reach", 0), ("threshold", "a"), ("threshold", -1.0),
                       ("width", 0.0), ("width", float("nan")), ("optical_flow", "clips"),
                       ("align_corners", 1)):  # fmt: skip
        with pytest.raises(UserError, match=rf"temporal module 'davss': {key}: .*\(it is {value!r}\)"):
            network_of({"kind": "davss", key: value})
    with pytest.raises(UserError, match="unknown key 'intervall'; did you mean 'interval'"):
        network_of({"kind": "davss", "intervall": 2})
