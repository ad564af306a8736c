"""The training loop that all methods share, on a CPU or on GPUs. An interrupted training resumes exactly.

Exact resumption rests on one rule: everything random in a forward pass is a function of the seed and of the position of
its clips in the global batch order. The sampler (`crossfade.data.sampler.StepSampler`) follows this rule, and torch's
global generators are seeded by it before each pass. A checkpoint therefore holds no generator state.
"""

import hashlib
import logging
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, final

import numpy as np
import torch

from crossfade.core.device import deterministic_algorithms, warn_of_emulated_bf16
from crossfade.core.environment import only_float32
from crossfade.core.errors import UserError, error_context
from crossfade.core.progress import StepProgress
from crossfade.data.clip import Clip
from crossfade.data.dataset import Domain
from crossfade.data.transforms.crop import Windows
from crossfade.methods.base import Method, Schedule, StepOutput
from crossfade.models.frozen.precision import FastestProducts, Precision
from crossfade.training.checkpoint import Checkpoints, open_checkpoints, training_inputs
from crossfade.training.compiling import compiled
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.determinism import check_deterministic
from crossfade.training.distributed import average_over_processes, make_accelerator
from crossfade.training.domain_batches import DomainBatches
from crossfade.training.domains import TrainingPair, dataset_for, set_class_pixels
from crossfade.training.frozen_weights import FrozenWeights
from crossfade.training.optim import OptimizerConfig, build_optimizer, set_learning_rate
from crossfade.training.progress_score import CURVE, is_due, score_in_progress
from crossfade.training.save_points import SavePoints
from crossfade.training.tracking.base import NoTracker, Tracker

if TYPE_CHECKING:
    from accelerate import Accelerator

_log = logging.getLogger(__name__)
# `prepare` starts at this batch number and `finish` at twice that, so neither shares batches with a training step.
_EXTRA_BATCH_OFFSET = 1 << 40
# Float16 needs scaled gradients. Other methods may call `backward` themselves, on a loss that is not scaled.
_METHODS_IN_FP16 = ("supervised", "self_training", "stcl", "mean_teacher")
# A loss that has grown so much since the first step, or above this if it was below 1, does not come back.
_DIVERGED = 1000
_Crops = Iterator[tuple[Clip | None, Windows | None]]


@final
@dataclass(frozen=True)
class Trainer:
    """Trains a method on a domain pair.

    Attributes:
        config: the settings that can change the result.
        runtime: the settings that cannot, such as the device and logging intervals.
        tracker: receives losses and figures from the first process.
        test: labeled frames on which the network is scored a few times for the tracker.

    Examples:
        >>> pair = DomainPair.open(Workspace("."), "street")
        >>> method = build_method("supervised", load_model("tiny-random").network, pair.classes)
        >>> Trainer(TrainingConfig(steps=2, batch=2), Runtime(device="cpu")).fit(method, pair, seed=0)
        0
    """

    config: TrainingConfig
    runtime: Runtime = field(default_factory=Runtime)
    tracker: Tracker = field(default_factory=NoTracker)
    test: Domain | None = field(default=None, repr=False)

    @cached_property
    def accelerator(self) -> "Accelerator":
        """The `accelerate` object that holds the device and the processes of the training."""
        return make_accelerator(self.runtime.device)

    def precision(self, method: Method) -> dict[str, str]:
        """Name the number formats of a method's steps on this device, and those of any features that it caches."""
        config = self.config if method.schedule is None else _on_schedule(self.config, method.schedule)
        device = self.accelerator.device
        steps, fastest = _formats(config, method, device), Precision.fastest(device)
        if config.precision == "fastest" and device.type == "cpu":
            steps = FastestProducts(method.network).precision
        return {"steps": str(steps), "features": str(fastest)}

    def fit(
        self,
        method: Method,
        pair: TrainingPair,
        seed: int = 0,
        checkpoints: Path | None = None,
        further: Mapping[str, Any] | None = None,
    ) -> int:
        """Train a method up to its last step, resuming from the newest checkpoint if there is one.

        SIGTERM and Ctrl-C stop the training after the current step, and write a checkpoint.

        Args:
            method: is trained in place and moved to the trainer's device; afterwards `method.deployed()` is the result.
            pair: the domains to train on.
            seed: determines everything random.
            checkpoints: the checkpoint folder, which the caller removes once the result is saved; None: no checkpoints.
            further: other inputs that determine the result, such as hashes of weights and data, as JSON values.

        Returns:
            The step that training resumed from; 0 if it started from the beginning.

        Raises:
            UserError: the device is not available, the domains lack what the method needs, the loss diverges, a weight
                is not finite, the disk is full, all checkpoints are damaged, or another process trains in that folder.
        """
        with deterministic_algorithms(self.config.deterministic), error_context(self.runtime.title):
            if method.trains and self.config.steps:
                method.config.check_training(self.config.batch, self.config.keep_aspect)
            set_class_pixels(method, pair)
            method.to(self.accelerator.device)
            inputs = training_inputs(method, self.config, seed, self.accelerator, further or {})
            with (
                open_checkpoints(None if method.schedule else checkpoints, inputs, self.accelerator) as opened,
                closing(_Training(self, method, pair, seed + self.config.seed_offset, opened)) as training,
            ):
                return training.run()


def _on_schedule(config: TrainingConfig, schedule: Schedule) -> TrainingConfig:
    """Return the training of a method with a schedule of its own, which keeps how clips are read."""
    optimizer = OptimizerConfig(lr=schedule.lr, head_multiplier=1.0, warmup=schedule.warmup, power=1.0)
    return config.model_copy(
        update={"steps": schedule.steps, "optimizer": optimizer, "accumulate": 1, "precision": "fp32"}
    )


def _formats(config: TrainingConfig, method: Method, device: torch.device) -> Precision:
    """Choose the number formats of a training's autocast."""
    if only_float32():
        return Precision()
    if config.precision == "bf16" and not Precision.fastest(device).bf16:
        warn_of_emulated_bf16(device)
    if config.precision != "fastest" or device.type == "cpu":
        return Precision(bf16=config.precision == "bf16")
    fastest = Precision.fastest(device)
    return Precision() if fastest.fp16 and method.config.name not in _METHODS_IN_FP16 else fastest


class _Update(NamedTuple):
    """One optimizer update: the output and loss of its last forward pass, and the encoder's learning rate."""

    output: StepOutput
    loss: torch.Tensor
    learning_rate: float


class _Training:
    """The state of a running training."""

    def __init__(
        self, trainer: Trainer, method: Method, pair: TrainingPair, seed: int, checkpoints: Checkpoints | None
    ) -> None:
        self.config, self.runtime, self.tracker = trainer.config, trainer.runtime, trainer.tracker
        self.test = None if method.schedule else trainer.test  # such a head is not whole before its last step
        self.accelerator, self.method, self.seed, self.checkpoints = trainer.accelerator, method, seed, checkpoints
        self.rank, self.is_main = self.accelerator.process_index, self.accelerator.is_main_process
        if method.schedule is not None:
            self.config = _on_schedule(self.config, method.schedule)
        self.total = self.config.steps if method.trains or method.schedule else 0
        crop = self.config.crop if self.config.keep_aspect and method.trains else None
        source = None if method.source_needs is None else dataset_for(pair.source, method.source_needs, crop)
        target = None if method.target_needs is None else dataset_for(pair.target, method.target_needs, crop)
        self.source, self.target = (
            None if data is None else DomainBatches(data, self.config, seed, k, self.accelerator, self.runtime.workers)
            for k, data in enumerate((source, target))
        )
        self.formats = _formats(self.config, method, self.accelerator.device)
        self.scaler = torch.GradScaler(self.accelerator.device.type, enabled=self.formats.fp16)
        unfrozen = self.config.optimizer.model_copy(update={"frozen_stride": 0})  # not every network has stages
        self.optimizer = build_optimizer(method.network, self.config.optimizer if method.trains else unfrozen)
        self.frozen = FrozenWeights(method.network)  # after the optimizer, which freezes stages
        self._weights = [*method.network.parameters()]
        self._first_loss: torch.Tensor | None = None

    def run(self) -> int:
        """Train until the last step, the method's end or a stop request; return the step resumed from (0 if new)."""
        if self.config.deterministic and self.accelerator.device.type != "cpu" and self.total and self.method.trains:
            source, target = (side and next(side.cropped(0))[0] for side in (self.source, self.target))
            with self._autocast():
                check_deterministic(self.method, self.total, source, target)
        first = self._resume()
        if first == 0:
            self._run_once(self.method.prepare, number=1)
        weights = None if self.source is None else self.method.sampling_weights(self.source.dataset)
        position, reads = first * self.config.accumulate, self.method.trains
        sources = self.source.cropped(position, weights) if self.source and reads else iter(())
        targets = self.target.cropped(position) if self.target and reads else iter(())
        points = SavePoints(self.runtime.checkpoint_every, self.accelerator)
        with (
            compiled(self.method, self.config, self.accelerator.device, self.runtime.compile),
            points,
            StepProgress(self.runtime.title, first, self.total, self.is_main) as progress,
        ):
            for step in range(first, self.total):
                if self.method.finished:
                    break
                update = self._update(step, sources, targets)
                self._report(step + 1, update, progress)
                # A GPU's queue is empty after a logged step anyway, so a checkpoint then costs least.
                is_idle = self.accelerator.device.type == "cpu" or (step + 1) % self.runtime.log_every == 0
                points.save_if_due(step + 1, step + 1 == self.total or self.method.finished, self._save, is_idle)
                if points.stopping:
                    break
        self._run_once(self.method.finish, number=2)
        return first

    def close(self) -> None:
        """End the threads that read batches."""
        for side in filter(None, (self.source, self.target)):
            side.close()

    def _resume(self) -> int:
        """Load the newest checkpoint that all processes have; returns its number of finished steps, 0 without one."""
        if self.checkpoints is None:
            return 0
        found = self.checkpoints.newest_common(self.accelerator)
        if found is None:
            return 0
        done, state = found
        self.frozen.load(state, self.checkpoints.folder)
        self.optimizer.load_state_dict(state["optimizer"])
        if state.get("scaler"):  # only a checkpoint of a training in float16 has one
            self.scaler.load_state_dict(state["scaler"])
        self.method.load_state_dict(state["method"])
        _log.warning("%s: resumed at step %d of %d", self.runtime.title, done, self.total)
        return done

    def _autocast(self) -> AbstractContextManager[Any]:
        device, precision = self.accelerator.device, self.config.precision
        if precision == "fastest" and device.type == "cpu":
            return self._fastest_products
        return self.formats.autocast(device)

    @cached_property
    def _fastest_products(self) -> FastestProducts:
        return FastestProducts(self.method.network)  # at the first step, when the network has its weights

    def _run_once(self, work: Callable[..., None], number: int) -> None:
        """Run a method's `prepare` (number 1) or `finish` (number 2) with its own batches and random seed.

        All processes cache the same features for a `schedule`, and then draw their own samples of them.
        """
        shared = self.method.schedule is not None
        self._seed_generators(-number, shared)
        work(*(side and side.whole(_EXTRA_BATCH_OFFSET * number, shared) for side in (self.source, self.target)))
        if shared and self.rank:
            self._seed_generators(0)

    def _update(self, step: int, sources: _Crops, targets: _Crops) -> _Update:
        """Run the forward and backward passes of one step, and update the weights."""
        rate = set_learning_rate(self.optimizer, self.config.optimizer, step, self.total)
        self.optimizer.zero_grad(set_to_none=True)
        every, passes = self.runtime.figure_every, self.config.accumulate
        draw = every > 0 and (step + 1) % every == 0 and self.is_main
        for part in range(passes):
            if self.method.trains:  # steps on cached features go on with the generators of `prepare`
                self._seed_generators(step * passes + part)
            (source, _), (target, windows) = next(sources, (None, None)), next(targets, (None, None))
            with self._autocast():
                output = self.method.step(step, self.total, source, target, draw=draw and part + 1 == passes)
                loss = torch.stack([term.float() for term in output.terms.values()]).sum()
            self.scaler.scale(loss / passes).backward()  # type: ignore[no-untyped-call]
            self.runtime.monitor.see(output.pseudo_label_record, windows)
        average_over_processes(self.method.network, self.accelerator)
        self.scaler.unscale_(self.optimizer)  # after the mean, so that all processes skip a step that overflows
        if self.config.optimizer.clip_norm:
            torch.nn.utils.clip_grad_norm_(self._weights, self.config.optimizer.clip_norm)
        self.scaler.step(self.optimizer)
        self.scaler.update()
        self.method.after_step(step)
        return _Update(output, loss, rate)

    def _report(self, done: int, update: _Update, progress: StepProgress) -> None:
        """Log losses, scalars and figures, each when it is due."""
        values = {}
        if self._first_loss is None:
            self._first_loss = update.loss.detach()
        if done % self.runtime.log_every == 0 or done == self.total:
            values = self._scalars(done, update) | self.runtime.monitor.numbers()
        progress.advance(done, values.get("loss/total"))
        if not self.is_main:
            return
        if values:
            self.tracker.metrics({**values, "train/seconds_per_step": progress.seconds_per_step}, done)
        if self.test is not None and is_due(done, self.total):
            self.tracker.metrics({CURVE: score_in_progress(self.method.network, self.test)}, done)
        for name, figure in update.output.figures.items():
            self.tracker.figure(name, figure, done)

    def _scalars(self, done: int, update: _Update) -> dict[str, float]:
        """Return all loss terms and scalars as floats; raises a UserError if the training has diverged."""
        terms = {f"loss/{name}": float(term.detach()) for name, term in update.output.terms.items()}
        scalars = {f"train/{name}": float(value) for name, value in update.output.scalars.items()}
        total = float(update.loss.detach())
        assert self._first_loss is not None
        if not np.isfinite(total) or total > _DIVERGED * max(1.0, abs(float(self._first_loss))):
            listed = ", ".join(f"{name} {value:.3g}" for name, value in terms.items())
            how = "has diverged" if np.isfinite(total) else "is not finite"
            overflow = ", or set CROSSFADE_FLOAT32=on if float16 has overflowed" * self.formats.fp16
            raise UserError(f"the loss {how} at step {done} ({listed}): lower the learning rate{overflow}")
        return terms | scalars | {"loss/total": total, "train/lr": update.learning_rate}

    def _save(self, done: int) -> None:
        """Write a checkpoint."""
        if self.checkpoints is None:
            return
        state = self.frozen.save() | {"optimizer": self.optimizer.state_dict(), "scaler": self.scaler.state_dict()}
        self.checkpoints.save(done, state | {"method": self.method.state_dict()})
        self.accelerator.wait_for_everyone()  # so that processes are never more than one checkpoint apart

    def _seed_generators(self, number: int, shared: bool = False) -> None:
        """Seed torch's global generators from the seed and the forward pass's index across all processes."""
        number = number if shared else number * self.accelerator.num_processes + self.rank
        digest = hashlib.sha256(f"{self.seed} {number} 0".encode()).digest()
        seed, device = int.from_bytes(digest[:7], "big"), self.accelerator.device
        # torch.manual_seed would also note a stack trace for each kind of device that is absent, for a millisecond.
        torch.default_generator.manual_seed(seed)
        if device.type != "cpu":
            torch.get_device_module(device).manual_seed(seed)
