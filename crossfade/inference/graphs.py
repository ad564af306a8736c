"""A video network as stateless graphs that can be exported, and a plan that says which one runs at which frame.

A network without a temporal module is one graph. One with a temporal module is two, `start` and `step`, whose memory
of past frames is passed in and out as tensors.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.inference.resizing import PlainAntialiasing, fitted_size_in_graph, resize_in_graph
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.base import best_classes
from crossfade.models.temporal.base import KeyFrameMemory
from crossfade.models.temporal.schedule import KeyFrames, SlidingMemory
from crossfade.models.video_network import VideoNetwork

Tensors = tuple[Tensor, ...]

Run = Callable[..., Sequence[Tensor]]
"""An exported graph: inputs in order → outputs in order."""


@dataclass(frozen=True)
class Turn:
    """The exported graph that runs at one frame: "start" (without memory) or "step" (with memory of past frames).

    `reads` lists the memory entries that "step" reads, where 0 is the oldest frame.
    """

    graph: str
    reads: tuple[int, ...] = ()


@dataclass(frozen=True)
class Plan:
    """Which exported graph runs at which frame of a video, and how many past frames the memory holds.

    Attributes:
        turns: the graph to run, with the memory entries it reads, for each of the first frames of a video.
        repeat: number of turns at the end of `turns` that repeat for all later frames.
        places: number of frames in the memory.
    """

    turns: tuple[Turn, ...]
    repeat: int
    places: int

    def turn(self, t: int) -> Turn:
        """Return which graph runs at frame `t` of a video, counted from 0, and which memory entries it reads."""
        over = t - len(self.turns)
        return self.turns[t] if over < 0 else self.turns[len(self.turns) - self.repeat + over % self.repeat]


def plan_of(network: VideoNetwork) -> Plan:
    """Work out which exported graph runs at which frame, from the schedule of the network's temporal module.

    Raises a UserError if the schedule cannot be exported, as when it depends on the content of the video.
    """
    schedule = network.temporal.schedule
    if isinstance(schedule, KeyFrames):
        if schedule.threshold is not None:
            raise UserError(
                "key frames that are chosen by a threshold cannot be exported, because they depend on the video: set "
                "`threshold` to null"
            )
        steps = [Turn("step", (0,))] * (schedule.interval - 1)
        return Plan((Turn("start"), *steps), schedule.interval, 1 if steps else 0)
    if not isinstance(schedule, SlidingMemory):
        raise UserError(
            f"a network with the schedule {type(schedule).__name__} cannot be exported: run it with PyTorch"
        )
    past, turns = schedule.past, []
    for t in range(past + 1):
        read = [k - t + past for k in schedule.reads(t, range(t), lambda _: 0.0)]
        # A graph reads a fixed number of entries: the oldest frame replaces missing ones.
        read = [*read[:1] * (len(schedule.steady) - len(read)), *read]
        turns.append(Turn("step", tuple(read)) if read else Turn("start"))
    return Plan(tuple(turns), 1, past)


class NamedGraph(nn.Module, ABC):
    """A module that can be written in any format. One that is `labeled` takes frames of any size."""

    labeled: tuple[int, int] | None = None

    @property
    @abstractmethod
    def inputs(self) -> list[str]:
        """Names of the inputs, in order."""

    @property
    @abstractmethod
    def outputs(self) -> list[str]:
        """Names of the outputs, in order."""

    @property
    def free_axes(self) -> dict[str, dict[int, str]]:
        """The axes of inputs and outputs that may have any length, with their names."""
        return {"frame": {2: "height", 3: "width"}, "labels": {1: "height", 2: "width"}} if self.labeled else {}


@final
class Graph(NamedGraph):
    """A stateless module for export that segments one frame, taking and returning the temporal state as tensors.

    Its inputs are the frame, the optical flow and its validity mask (if used), the indices of the memory entries to
    read (if there is a choice), and the state. Its outputs are the logits and the next state. The state has one tensor
    (memory length, B, …) for each tensor that the temporal module stores per frame, oldest frame first.

    If `labeled` is a size (h, w), frames of any size are resized to it, and class ids (B, H, W), uint8, replace the
    logits. With `keeps_aspect` too, that size is adapted to the frame's aspect ratio, as in `predict`.
    """

    def __init__(
        self,
        network: VideoNetwork,
        plan: Plan,
        names: Sequence[str],
        step: bool,
        labeled: tuple[int, int] | None = None,
        keeps_aspect: bool = False,
    ) -> None:
        super().__init__()
        self.network = network
        self.plan = plan
        self.names = tuple(names)
        self.step = step
        self.labeled = labeled
        self.keeps_aspect = keeps_aspect

    @property
    def inputs(self) -> list[str]:
        """Names of the inputs, in order."""
        optical_flow = ["flow", "valid"] if self.network.uses_optical_flow and self.plan.places else []
        return [
            "frame",
            *optical_flow,
            *(["reads"] if self._selects_slots else []),
            *(f"state_{name}" for name in self.names),
        ]

    @property
    def outputs(self) -> list[str]:
        """Names of the outputs, in order."""
        return ["logits" if self.labeled is None else "labels", *(f"next_{name}" for name in self.names)]

    @property
    def _selects_slots(self) -> bool:
        return self.step and self.plan.places > 1

    def arguments(
        self, turn: Turn, frame: Tensor, optical_flow: OpticalFlow | None, state: Sequence[Tensor]
    ) -> Tensors:
        """Return the graph's input tensors for one frame, in order; missing optical flow is passed as all invalid."""
        given = [frame]
        if "flow" in self.inputs:
            if optical_flow is None:
                flow = torch.zeros(frame.shape[0], 2, *frame.shape[-2:])
                optical_flow = OpticalFlow(flow, torch.zeros_like(flow[:, :1], dtype=torch.bool))
            given += [optical_flow.flow, optical_flow.valid]
        if self._selects_slots:
            given.append(torch.tensor(turn.reads))
        return (*given, *state)

    def forward(self, *given: Tensor) -> Tensors:
        """Segment one frame; the properties `inputs` and `outputs` name the tensors that are taken and returned."""
        temporal, named = self.network.temporal, dict(zip(self.inputs, given, strict=True))
        frame = named["frame"]
        shown = frame.shape[-2:]
        if self.labeled is not None:
            size = fitted_size_in_graph(frame, self.labeled) if self.keeps_aspect else self.labeled
            frame = resize_in_graph(frame, size)
        optical_flow = OpticalFlow(named["flow"], named["valid"]) if "flow" in named else None
        sliding = isinstance(temporal.schedule, SlidingMemory)
        slots = [{n: named[f"state_{n}"][k] for n in self.names} for k in range(self.plan.places)]
        if self.step or sliding:  # a key frame discards the memory
            slots = [temporal.advance(slot, frame, optical_flow) for slot in slots]
        with PlainAntialiasing():
            output = self.network.segmented(frame, light=self.step)
        read = slots
        if self._selects_slots:
            picked = {n: torch.stack([s[n] for s in slots]).index_select(0, named["reads"]) for n in self.names}
            read = [{n: picked[n][k] for n in self.names} for k in range(len(temporal.schedule.steady))]
        logits = temporal.read(output, read if self.step else []).logits
        if slots and (sliding or not self.step):
            slots = [*slots[1:], temporal.encode(output)]
        if self.labeled is not None:
            # not `enlarged`, which would exclude frames that are as small as the logits
            full = F.interpolate(logits, shown, mode="bilinear", align_corners=self.network.align_corners)
            logits = best_classes(full).to(torch.uint8)
        return (logits, *(torch.stack([slot[n] for slot in slots]) for n in self.names))


@dataclass(frozen=True)
class Graphs:
    """The exported graphs of a network, loaded into a runtime.

    Attributes:
        network: the network, whose schedule and sizes they share.
        graphs: "step" and, for a network with a temporal module, "start".
        runs: the same graphs, loaded into the runtime as functions; empty if the runtime is not installed.
        state: the state at the start of a video.
        runtime: a key of `crossfade.inference.runtimes.NAMES`.
        memory: the network's memory of key frames in that runtime, if it has one.
    """

    network: VideoNetwork
    plan: Plan
    graphs: dict[str, Graph]
    runs: dict[str, Run]
    state: Tensors
    runtime: str = "onnx"
    memory: KeyFrameMemory | None = None

    @property
    def align_corners(self) -> bool:
        """The `align_corners` setting with which the network's logits are resized."""
        return self.network.align_corners

    def stream(self) -> "GraphStream":
        """Start a stream over one video."""
        return GraphStream(self)


@final
class GraphStream:
    """Runs the graphs over one video, with the interface of `crossfade.models.video_network.Stream`."""

    def __init__(self, graphs: Graphs) -> None:
        self.network = graphs.network
        self._graphs, self._state, self._position = graphs, graphs.state, 0

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame, given its optical flow to the previous frame, and return the logits."""
        turn = self._graphs.plan.turn(self._position)
        name = turn.graph if self._graphs.plan.places else "step"
        given = self._graphs.graphs[name].arguments(turn, frame, optical_flow, self._state)
        logits, *state = self._graphs.runs[name](*given)
        self._state, self._position = tuple(state), self._position + 1
        return logits
