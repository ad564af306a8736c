"""The functions that load, run, adapt and score a model.

Examples use the model `tiny-random`, which has random weights, and the built-in pair of rendered street videos.
"""

import copy
import logging
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypedDict, TypeVar, Unpack, overload

import numpy as np
from PIL import Image
from torch import nn

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.core.validation import validated
from crossfade.data.dataset import Domain
from crossfade.data.rest import rest_class
from crossfade.evaluation import evaluator
from crossfade.evaluation.result import Evaluation
from crossfade.inference.averaging import AveragingConfig
from crossfade.inference.inputs import find_inputs, open_inputs
from crossfade.inference.outputs.base import Segmented, Video
from crossfade.inference.outputs.overlay import overlay_writer
from crossfade.inference.request import check_not_input, check_recorded
from crossfade.inference.serving import ServedModel
from crossfade.inference.stream import Segmenter, live_predictions
from crossfade.media.video.addresses import parse_input, parse_output
from crossfade.media.video.live import DEFAULT_RECONNECT_SECONDS, LiveVideo
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.settings_summary import assumptions, understood
from crossfade.models.third_party import own_model
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.evaluate import score_model
from crossfade.pipeline.named_models import load_named_model
from crossfade.teachers.config import TeacherOptions
from crossfade.training.config import Runtime

if TYPE_CHECKING:
    from crossfade.pipeline.adaptation.deliver import Adapted


Videos = str | Path | Sequence[str | Path]
AnyModel = TypeVar("AnyModel", bound=Model | nn.Module)

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class PredictedFrame:
    """The segmentation of one frame of a video.

    Attributes:
        frame: (H, W, 3) uint8 RGB, the frame of the video.
        labels: (H, W) uint8, the class of every pixel, an index into `Model.classes`.
        confidence: (H, W) float32 in [0, 1], the probability that the network assigns to that class.
        index: the number of the frame in the video, from 0.
        dropped: how many frames of live video were dropped since the previous result.
        classes: the names of the model's classes.
    """

    frame: np.ndarray
    labels: np.ndarray
    confidence: np.ndarray
    index: int = 0
    dropped: int = 0
    classes: tuple[str, ...] = ()

    def detections(self) -> dict[str, Any]:
        """Return the arguments of `supervision.Detections`: a mask for each class that is seen, except a background.

        Examples:
            >>> labels = np.array([[0, 1, 1], [0, 1, 1]], np.uint8)
            >>> frame, confidence = np.zeros((2, 3, 3), np.uint8), np.ones((2, 3), np.float32)
            >>> found = PredictedFrame(frame, labels, confidence, classes=("background", "fish")).detections()
            >>> found["data"]["class_name"].tolist(), found["xyxy"].tolist()
            (['fish'], [[1.0, 0.0, 2.0, 1.0]])
        """
        rest = rest_class(self.classes)
        ids = np.array([k for k in np.unique(self.labels) if k != rest], int)
        masks = self.labels == ids[:, None, None]
        spans = [[np.flatnonzero(mask.any(axis))[[0, -1]] for axis in (0, 1)] for mask in masks]
        return {
            "xyxy": np.array([np.transpose(each) for each in spans], np.float32).reshape(-1, 4),
            "mask": masks,
            "confidence": np.array([self.confidence[mask].mean() for mask in masks], np.float32),
            "class_id": ids,
            "data": {"class_name": np.array(self.classes)[ids]},
        }

    def __iter__(self) -> Iterator["PredictedFrame"]:
        """Yield this result once, so that the result for one image can be iterated over like those for a video."""
        yield self


def load_model(
    model: str | Path | nn.Module,
    *,
    classes: Sequence[str] | None = None,
    size: tuple[int, int] | None = None,
    mean: Sequence[float] | None = None,
    std: Sequence[float] | None = None,
    processor: Any = None,
    bgr: bool | None = None,
    output: int | str | Sequence[int | str] | None = None,
    activation: str | None = None,
) -> Model:
    """Load a model together with its preprocessing. Everything that has to be assumed is logged as a warning.

    The keyword arguments take precedence over what the model's files say. A model that crossfade trained takes only
    `size`. `print(describe(model))` shows the detected settings, and where each comes from.

    Args:
        model: a name that `crossfade models` lists (`street-lite0`, `street/stcl/seed-0`, `tiny-random`, …); a model
            folder; a folder or a repository at huggingface.co of transformers or segmentation_models_pytorch; or any
            module that maps images (B, 3 or 1, H, W) to class scores (B, K, h, w). A module is put into eval mode,
            and is copied only if its weights are not float32.
        classes: the names of the classes, in the order of the outputs.
        size: (H, W) in pixels to which frames are resized.
        mean: subtracted from colors in [0, 1]; one number for each channel.
        std: the result is divided by it.
        processor: the image processor of transformers that belongs to a module.
        bgr: whether the model expects BGR input, as OpenCV reads images.
        output: the index or key of the result, for a module that returns several maps; a list of them if it is nested.
        activation: the activation that a module applies last: "none" (it returns logits), "softmax" or "sigmoid".

    Returns:
        The model, in eval mode: `.network`, `.classes`, `.label_space` (its name), `.size` ((H, W) in pixels of the
        frames that it was made for), `.colors`, `.steady` (whether it uses temporal smoothing by default).

    Raises:
        UserError: there is no such model, its folder is damaged, or a module does not return class scores per pixel.

    Examples:
        >>> model = load_model("tiny-random")
        >>> model.label_space, model.size, model.classes[:3]
        ('camvid11', (96, 128), ('sky', 'building', 'pole'))
        >>> load_model(nn.Conv2d(3, 2, 1), classes=["road", "sky"], size=(96, 128), mean=(0, 0, 0), std=(1, 1, 1))
        Conv2d with 0.0 million parameters
        2 classes (own): road, sky
        frames of 128x96 pixels
    """
    load: Any = own_model if isinstance(model, nn.Module) else load_named_model
    given = {"classes": classes, "size": size, "mean": mean, "std": std, "processor": processor}
    loaded: Model = load(model, **given, bgr=bgr, output=output, activation=activation)
    for line in assumptions(loaded):
        _log.warning("%s", line)
    return loaded


def describe(model: Model) -> str:
    """Describe a model's input size, normalization, output and classes, and where each setting comes from.

    Examples:
        >>> module = nn.Conv2d(3, 2, 1)
        >>> print(describe(load_model(module, classes=["road", "sky"], size=(96, 128), mean=[0.5], std=[0.25])))
        model: Conv2d, 0.0 million parameters
          size:    frames are resized to height 96, width 128 (as given)
          colors:  RGB from 0 to 1, normalized with mean 0.5 and std 0.25 (as given)
          output:  logits
          classes: 0 road, 1 sky (as given)
    """
    return understood(model, option="{}=")


@overload
def predict(
    model: Model,
    video: Image.Image,
    *,
    optical_flow: str | None = None,
    device: str | None = None,
    flip: bool = False,
    scales: Sequence[float] = (1.0,),
    steady: bool | None = None,
    runtime: str | None = "torch",
) -> PredictedFrame: ...


@overload
def predict(
    model: Model,
    video: str | int | Path | Iterable[np.ndarray | Image.Image],
    *,
    optical_flow: str | None = None,
    device: str | None = None,
    flip: bool = False,
    scales: Sequence[float] = (1.0,),
    steady: bool | None = None,
    runtime: str | None = "torch",
    out: str | Path | None = None,
    drop_frames: bool | None = None,
    reconnect: float = DEFAULT_RECONNECT_SECONDS,
) -> Generator[PredictedFrame, None, None]: ...


def predict(
    model: Model,
    video: str | int | Path | Image.Image | Iterable[np.ndarray | Image.Image],
    *,
    optical_flow: str | None = None,
    device: str | None = None,
    flip: bool = False,
    scales: Sequence[float] = (1.0,),
    steady: bool | None = None,
    runtime: str | None = "torch",
    out: str | Path | None = None,
    drop_frames: bool | None = None,
    reconnect: float = DEFAULT_RECONNECT_SECONDS,
) -> Generator[PredictedFrame, None, None] | PredictedFrame:
    """Segment a video frame by frame, or one image; memory does not grow with the length of the video.

    Args:
        model: from `load_model`; its network is moved to the device. If it has a memory, like frames of an iterable are
            taken to be video. `model.without_memory()` reads each in full, and `model.with_interval(8)` every eighth.
        video: a file, a folder, a pattern, a ROS bag ("drive.bag#/front/image_raw"), any iterable of frames,
            (H, W, 3) uint8 RGB or images of PIL, or a single such image. For live video, give a camera's number, the
            address of a stream, or "-" for standard input.
        optical_flow: "dis", "farneback" or "none"; None: "dis" where the network uses optical flow.
        device: a torch device such as "cuda:1"; None: a GPU if there is one.
        flip: test-time augmentation with the flipped frame: often more accurate, and half as fast.
        scales: average over the frame at these sizes, as factors of its height and width.
        steady: blend the probabilities of neighboring frames along optical flow, which lessens flicker; one image,
            unrelated frames and the first one after a cut are not smoothed. None: as `model.steady` says.
        runtime: "torch", or on a CPU "onnx" or "openvino"; None: as `crossfade predict` chooses.
        out: also write the overlay, to an mp4, a picture, a folder, the address of a stream, or "-". That of a video
            that is not live appears when the last result has been taken.
        drop_frames: whether live video skips the frames that arrive while you or the network are busy; None: yes,
            unless it is a recording.
        reconnect: seconds during which a broken stream is opened again.

    Returns:
        For a video, a generator of one result for each frame, in order, at the size of the frame; for one image, its
        result.

    Raises:
        UserError: the video cannot be read, a frame has the wrong shape or type, or the device does not exist.

    Examples:
        >>> frames = [np.zeros((48, 64, 3), np.uint8)] * 2
        >>> for result in predict(load_model("tiny-random"), frames, device="cpu"):
        ...     print(result.labels.shape, result.confidence.dtype, bool((result.confidence <= 1).all()))
        (48, 64) float32 True
        (48, 64) float32 True
        >>> predict(load_model("tiny-random"), frames[0], device="cpu").labels.shape
        (48, 64)
    """
    if not isinstance(model, Model):
        raise UserError(f"predict takes a model, not {type(model).__name__}: load it first, with crossfade.load_model")
    model, averaging = model.with_steady(steady), validated(AveragingConfig, {"flip": flip, "scales": scales})
    is_image = isinstance(video, Image.Image) or (isinstance(video, np.ndarray) and video.ndim == 3)
    how = (device, optical_flow, averaging, runtime)
    results = _predict_frames(model, [video] if is_image else video, how, out, drop_frames, reconnect)
    return list(results).pop() if is_image else results


def _predict_frames(
    model: Model,
    video: Any,
    how: tuple[str | None, str | None, AveragingConfig, str | None],
    out: str | Path | None,
    drop_frames: bool | None,
    reconnect: float,
) -> Generator[PredictedFrame, None, None]:
    source = parse_input(video) if isinstance(video, str | int | Path) else None
    target = None if out is None else parse_output(out)
    if isinstance(target, Path):
        check_not_input(target, source)
    with ExitStack() as stack:
        videos: Sequence[Video]
        if isinstance(source, Path):
            videos = _recordings(source, target, drop_frames)
        else:
            videos = [
                stack.enter_context(LiveVideo(source, drop_frames, reconnect)) if source else _validate_frames(video)
            ]
        writers = [] if target is None else [overlay_writer(target, videos, [model], reconnect=reconnect)]
        writes, numbers = [*map(stack.enter_context, writers)], count()
        segmenter = Segmenter(model, *how, confidence=True)
        for frames in videos:
            if isinstance(frames, LiveVideo):
                predictions = (found for (found,) in live_predictions([segmenter], frames))
            else:
                predictions = segmenter(frames)
            with closing(predictions):
                for k, found in enumerate(predictions):
                    for write in writes:
                        write(Segmented.of([found], frames, k))
                    assert found.confidence is not None
                    position = found.position
                    place = (next(numbers), 0) if position is None else (position.index, position.dropped)
                    yield PredictedFrame(found.frame, found.labels, found.confidence, *place, model.classes)


def _recordings(source: Path, target: Path | str | None, drop_frames: bool | None) -> Sequence[Video]:
    check_recorded(source, drop_frames)
    inputs = find_inputs([str(source)])
    if isinstance(target, Path):
        for each in inputs:
            check_not_input(target, each.path)
    return open_inputs(inputs)


def _validate_frames(video: Iterable[np.ndarray | Image.Image]) -> Iterator[np.ndarray]:
    """Validate the frames and yield copies, because they are read ahead and the caller may reuse their buffer.

    Raises:
        UserError: one of them is not (H, W, 3) uint8.
    """
    for k, given in enumerate(video):
        frame = np.asarray(given.convert("RGB")) if isinstance(given, Image.Image) else given
        if not isinstance(frame, np.ndarray) or frame.ndim != 3 or frame.shape[2] != 3 or frame.dtype != np.uint8:
            form = f"{frame.dtype} of shape {tuple(frame.shape)}" if hasattr(frame, "shape") else type(frame).__name__
            raise UserError(f"frame {k} is {form}: give a sequence of numpy arrays, (H, W, 3) uint8 RGB")
        yield frame.copy()


def evaluate(
    model: Model | VideoNetwork, domain: Domain, *, device: str | None = None, steady: bool | None = None
) -> Evaluation:
    """Score a model on labeled video.

    Args:
        model: from `load_model`, or the network that a training ends with, `method.deployed()`; it is moved to the
            device. Frames are resized to the model's size; a network takes them at the size of `domain`.
        domain: frames with labels, such as `DomainPair.evaluation`.
        device: a torch device; None: a GPU if there is one.
        steady: as in `predict`; None: as the model says, and off for a network. Where it is on, the metrics have the
            entry "steady".

    Returns:
        `.metrics` holds all metrics by name, accuracies in [0, 1] and None where nothing could be measured;
        `.save(DIR)` writes tables, pictures and a video.

    Raises:
        UserError: the model has other classes than the labels, or a frame, a label or optical flow cannot be read.

    Examples:
        >>> pair = DomainPair.open(Workspace("."), "street")
        >>> result = evaluate(load_model("tiny-random"), pair.evaluation, device="cpu")
        >>> 0 <= result.metrics["miou"] < 0.5
        True
    """
    chosen = choose_device(device)
    if isinstance(model, Model):
        return score_model(model.with_steady(steady), domain, chosen)
    return evaluator.evaluate(model, domain, device=chosen, steady=bool(steady))


@dataclass(frozen=True)
class AdaptedModel(Generic[AnyModel]):
    """The result of `adapt`: the model, and a report on whether the adaptation improved it.

    Attributes:
        model: a copy of the model that was passed to `adapt`, with the adapted weights if they are better.
        report: `.summary` says in a sentence whether the adapted model is better, `.deployed` whether `model` has the
            adapted weights, and `.page` is the HTML page with the reasons and a video before and after adaptation.
    """

    model: AnyModel
    report: "Adapted"


class _AdaptOptions(TypedDict, total=False):
    minutes: float
    classes: Sequence[str] | Path | None
    size: tuple[int, int] | None
    mean: Sequence[float] | None
    std: Sequence[float] | None
    processor: Any
    bgr: bool | None
    output: int | str | Sequence[int | str] | None
    activation: str | None
    seed: int
    device: str | None
    force: bool
    steps: int | None
    teacher: str | TeacherOptions | None
    source: str | Path | Sequence[str | Path] | None
    labels: str | Path | Sequence[str | Path] | None
    table: str | Path | None
    student: str | None
    budget: str | None
    flip: bool | None
    distill: bool | None
    memory: bool | None
    test: str | Path | None


@overload
def adapt(
    model: AnyModel, videos: Videos, *, out: str | Path, **options: Unpack[_AdaptOptions]
) -> AdaptedModel[AnyModel]: ...


@overload
def adapt(
    model: Videos | None = None, videos: Videos | None = None, *, out: str | Path, **options: Unpack[_AdaptOptions]
) -> AdaptedModel[Model]: ...


def adapt(
    model: Model | nn.Module | Videos | None = None,
    videos: Videos | None = None,
    *,
    out: str | Path,
    minutes: float = 3.0,
    classes: Sequence[str] | Path | None = None,
    size: tuple[int, int] | None = None,
    mean: Sequence[float] | None = None,
    std: Sequence[float] | None = None,
    processor: Any = None,
    bgr: bool | None = None,
    output: int | str | Sequence[int | str] | None = None,
    activation: str | None = None,
    seed: int = 0,
    device: str | None = None,
    force: bool = False,
    steps: int | None = None,
    teacher: str | TeacherOptions | None = None,
    source: str | Path | Sequence[str | Path] | None = None,
    labels: str | Path | Sequence[str | Path] | None = None,
    table: str | Path | None = None,
    student: str | None = None,
    budget: str | None = None,
    flip: bool | None = None,
    distill: bool | None = None,
    memory: bool | None = None,
    test: str | Path | None = None,
) -> AdaptedModel[Any]:
    """Adapt a model to unlabeled videos and estimate whether that made it better, or make one from class names.

    Without a model, call it as `adapt(videos, classes=[…], out=…)`. With a module, `classes`, `size`, `mean`, `std`,
    `processor`, `bgr`, `output` and `activation` describe that module, as in `load_model`.

    Args:
        model: what `load_model` returns, or any segmentation module. It is not changed.
        videos: a file, folder or pattern, or several.
        classes: without a model, the classes to learn, each as "fish", "fish = shark, ray" (with synonyms) or
            "weed: small wild plants" (with a description); or a file that lists them.
        out: the folder for the adapted model, in the format that the model came in, and for a page about it. It is
            a project too. Called again, an interrupted adaptation resumes; with other videos, it goes on from there.
        minutes: scales the training steps by `minutes / 3`; it is not the time that the call takes. A head on a frozen
            DINOv2 never gets fewer steps.
        seed: the random seed.
        device: a torch device; None: a GPU if there is one.
        force: keep the adapted weights even if they are not clearly better.
        steps: the number of training steps, in place of `minutes`.
        teacher: "dinov2-small", "dinov2-base" or "dinov2-large", the name or folder of a model, or the options of any
            teacher; None: DINOv2-base for a street model, and otherwise DINOv2-small.
        source: a folder of labeled images in the same classes, which the teacher learns from and which are mixed
            into the training; "rendered-streets" for synthetic street scenes; or "none". Several folders are joined by
            their class names.
        labels: a folder of label images, or the export of a labeling tool, for some frames of the videos; or
            several. They join the earlier labels of `out`, which "none" drops.
        table: the label mapping of `labels`, or else of `source`: a class list or the name of a built-in mapping;
            None: the class list in their folder, or else the model's ids.
        student: "dinov2-small" (a head on that frozen encoder), "dinov2-tuned" (an encoder that learns, and a branch on
            the pixels; it needs `source`) or "lite0"; None: a copy of the model, and if there is none, "dinov2-tuned"
            with a source and "dinov2-small" with classes alone.
        budget: "laptop", or "gpu" for more frames, more steps and a larger encoder; None: that of the last adaptation
            in `out`, or else that of the device.
        flip: whether frames may be flipped horizontally; None: unless the name of a class has a side, as "left line".
        distill: also train a small, fast network on the adapted model's masks, into `models/distilled` of `out`; None:
            as in the last adaptation there.
        memory: the same for `models/memory`, a student on DINOv2 that reuses earlier frames of a video.
        test: a folder of labeled pictures or clips, which are only scored; None: as in the last adaptation there.

    Returns:
        The model with new weights, and a report. A new student is a `Model`, also if a module was given.

    Raises:
        UserError: the model or a video cannot be used, none of the classes is known, or `out` holds something else.

    Examples:
        >>> module = nn.Sequential(nn.Conv2d(3, 8, 3, padding=1), nn.BatchNorm2d(8), nn.ReLU(), nn.Conv2d(8, 3, 1))
        >>> given = {"classes": ["road", "car", "sky"], "size": (48, 64)}
        >>> adapted = adapt(module, "drive.mp4", out="adapted", **given)  # doctest: +ELLIPSIS
        there is no source, so the model may forget: ...
        >>> module.load_state_dict(adapted.model.state_dict())
        <All keys matched successfully>
    """
    from crossfade.pipeline.adaptation.adapt import adapt_footage  # imported here because it takes a while to load

    start: Any = model
    if videos is None and not isinstance(model, Model | nn.Module):
        start, videos = None, model
    if videos is None:
        raise UserError("adapt needs videos: call adapt(model, videos, out=…) or adapt(videos, classes=[…], out=…)")
    if not isinstance(start, Model | nn.Module | None):
        raise UserError(f"adapt takes a model, not {type(model).__name__}: load it first, with crossfade.load_model")
    given: dict[str, Any] = {"classes": classes, "size": size, "mean": mean, "std": std, "processor": processor}
    given |= {"bgr": bgr, "output": output, "activation": activation}
    if isinstance(start, nn.Module):
        start = load_model(copy.deepcopy(start), **given)
    elif start is not None and (named := [name for name, value in given.items() if value is not None]):
        raise UserError(f"arguments such as {named[0]} are for a module: give them to crossfade.load_model instead")
    paths = [str(video) for video in ([videos] if isinstance(videos, str | Path) else videos)]
    if steps is not None and steps < 1:
        raise UserError(f"steps is {steps}: give a number above 0, or leave it out")
    report = adapt_footage(
        paths, expanded(out), minutes, seed, Runtime(device=device), force=force, model=start,
        steps=steps, teacher=teacher, source=source, labels=labels,
        model_options=given if start is None else None, table=None if table is None else str(table), student=student,
        budget=budget, flip=flip, distill=distill, memory=memory, test=test,
    )  # fmt: skip
    frame = report.loaded.network.frame
    is_module = isinstance(model, nn.Module) and isinstance(frame, OwnModel)
    return AdaptedModel(frame.module if is_module else replace(report.loaded, folder=expanded(out).resolve()), report)


def _load_pyfunc(folder: str) -> ServedModel:
    """Load a model that was logged to MLflow, which calls this function by its name."""
    model = load_model(folder)
    return ServedModel(lambda frames: (frame.labels for frame in predict(model, frames)))
