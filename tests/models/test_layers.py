"""Layers shared by several networks."""

import copy

import pytest
import torch
from torch import nn

from crossfade.models.frame.layers import DilatedDepthwise, LargeDepthwise, speed_up_depthwise


@pytest.mark.parametrize(("kernel", "dilation", "size"), [(5, 2, (6, 8)), (3, 3, (7, 11)), (3, 6, (5, 4))])
def test_dilated_depthwise_convolution_has_the_values_and_gradients_of_a_plain_one(kernel, dilation, size):
    torch.manual_seed(0)
    plain = nn.Conv2d(4, 8, kernel, padding=kernel // 2 * dilation, dilation=dilation, groups=4).double()
    fast = nn.Conv2d(4, 8, kernel, padding=kernel // 2 * dilation, dilation=dilation, groups=4).double()
    fast.load_state_dict(plain.state_dict())
    DilatedDepthwise.replace_in(fast)
    assert type(fast) is DilatedDepthwise
    images, found = torch.randn(2, 4, *size, dtype=torch.double), {}
    for layer in (plain, fast):
        given = images.clone().requires_grad_()
        output = layer(given)
        output.square().sum().backward()
        found[layer] = (output, given.grad, layer.weight.grad, layer.bias.grad)
    for expected, value in zip(found[plain], found[fast], strict=True):
        torch.testing.assert_close(value, expected)


@pytest.mark.parametrize(("kernel", "padding", "bias"), [(5, 2, False), (7, 3, True), ((5, 7), (0, 1), True)])
@pytest.mark.parametrize("frozen_input", [False, True])
def test_large_depthwise_convolution_has_the_values_and_gradients_of_a_plain_one(kernel, padding, bias, frozen_input):
    torch.manual_seed(0)
    plain = nn.Conv2d(4, 4, kernel, padding=padding, groups=4, bias=bias).double()
    fast = copy.deepcopy(plain)
    speed_up_depthwise(fast)
    assert type(fast) is LargeDepthwise
    images, found = torch.randn(3, 4, 6, 9, dtype=torch.double), {}
    for layer in (plain, fast):
        given = images.clone().requires_grad_(not frozen_input)
        output = layer(given).relu_()
        output.square().sum().backward()
        found[layer] = (output, given.grad, [parameter.grad for parameter in layer.parameters()])
    torch.testing.assert_close(found[fast], found[plain])


def test_large_depthwise_convolution_trains_in_bfloat16():
    plain, images = nn.Conv2d(4, 4, 5, padding=2, groups=4), torch.rand(2, 4, 8, 8)
    fast = copy.deepcopy(plain)
    speed_up_depthwise(fast)
    for layer in (plain, fast):
        with torch.autocast("cpu", torch.bfloat16):
            layer(images).float().sum().backward()
    torch.testing.assert_close(fast.weight.grad, plain.weight.grad, rtol=0.02, atol=0)


def test_an_exported_dilated_depthwise_convolution_is_a_single_convolution():
    layer = nn.Conv2d(4, 4, 3, padding=2, dilation=2, groups=4)
    DilatedDepthwise.replace_in(layer)
    graph = torch.export.export(layer, (torch.rand(1, 4, 6, 8),)).graph
    assert [node.target for node in graph.nodes if node.op == "call_function"] == [torch.ops.aten.conv2d.default]


def test_other_convolutions_stay_as_they_are():
    layers = nn.Sequential(
        nn.Conv2d(4, 4, 3, padding=1, groups=4),
        nn.Conv2d(4, 4, 3, padding=2, dilation=2),
        nn.Conv2d(4, 4, 3, padding=2, dilation=2, groups=4, stride=2),
        nn.Conv2d(4, 4, 3, dilation=2, groups=4),
        nn.Conv2d(4, 4, 5, groups=4, stride=2),
        nn.Conv2d(4, 8, 5, groups=4),
        nn.Conv2d(4, 4, 5, groups=4, padding="same"),
    )
    speed_up_depthwise(layers)
    assert {type(layer) for layer in layers} == {nn.Conv2d}
