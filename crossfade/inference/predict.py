"""Segment videos and photos with a trained model, and write what was asked for (`crossfade predict`).

Each input is a job of its own: nothing passes from one to the next, and a finished one is kept.
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import cached_property
from pathlib import Path
from typing import final

from crossfade.core.device import device_name
from crossfade.core.errors import UserError
from crossfade.core.progress import ProgressBar
from crossfade.core.threads import prefetched
from crossfade.inference.inputs import DamagedInputError, Input, InputFrames, find_inputs, open_inputs
from crossfade.inference.notes import InputNotes, Tally
from crossfade.inference.outputs.base import Segmented, Write
from crossfade.inference.outputs.ledger import Ledger, records_of, with_recorded_names
from crossfade.inference.outputs.overlay import overlay_writer
from crossfade.inference.predict_live import predict_live
from crossfade.inference.request import Request as Request
from crossfade.inference.request import Summary as Summary
from crossfade.inference.request import check_recorded
from crossfade.inference.speed_advice import advise
from crossfade.inference.stream import Segmenter
from crossfade.media.folders import real_path
from crossfade.media.video.selection import ALL_FRAMES


def predict_video(request: Request, progress: bool = True) -> Summary:
    """Segment the inputs that an earlier call has not finished, and write the outputs; for live video, `predict_live`.

    Raises:
        UserError: an unusable output or an unknown device, before the first frame; a damaged video, after all others.
        KeyboardInterrupt: with a sentence on what was kept.
    """
    if isinstance(request.video, str):
        return predict_live(request, progress)
    jobs = Jobs(request)
    with jobs.checked() as inputs:
        pending = inputs if request.whole_overlay is not None else [*filter(jobs.is_pending, inputs)]
        finished = len(inputs) - len(pending)
        videos = open_inputs(pending, request.selection, request.rate, may_be_none=finished > 0)
        try:
            jobs.run(videos, progress)
        except KeyboardInterrupt:
            raise KeyboardInterrupt(jobs.what_is_kept(inputs)) from None
        finally:
            notes = jobs.summarize(inputs)
    if jobs.damaged:
        raise UserError("; ".join([*jobs.damaged, *[jobs.what_is_kept(inputs)] * (len(inputs) > 1)]))
    if not jobs.tally.frames and not finished:
        raise UserError(f"no input has a frame from {request.selection.start:g} s on: choose an earlier --start")
    return jobs.summary(notes, finished)


@final
class Jobs:
    """The work on the recorded inputs of a request, which several processes may share.

    Attributes:
        tally: what has been segmented.
        damaged: why some inputs could not be finished.
    """

    def __init__(self, request: Request) -> None:
        check_recorded(request.video, request.drop_frames)
        self._request, self._start, outputs = request, time.perf_counter(), request.continued_outputs()
        settings = request.settings() if outputs else {}
        self._ledgers = [Ledger(output, settings) for output in outputs]
        self.tally, self.damaged = Tally(), list[str]()
        self._notes: dict[str, None] = {}
        self._input_notes = InputNotes()
        self._no_memory: set[str | None] = set()

    @cached_property
    def _segmenters(self) -> list[Segmenter]:
        return self._request.segmenters()

    @contextmanager
    def checked(self) -> Iterator[list[Input]]:
        """Find the inputs, and check and lock the outputs."""
        request = self._request
        earlier = [each.output.path for each in self._ledgers if records_of(each.output.path).is_dir()]
        inputs = find_inputs([*map(str, (request.video, *request.more))], earlier)
        if isinstance(request.out, Path) and real_path(request.out) in (real_path(each.path) for each in inputs):
            raise UserError(f"{request.out} is part of the input: choose another output")
        with ExitStack() as stack:
            for ledger in self._ledgers:
                stack.enter_context(ledger.locked())
            inputs = with_recorded_names(inputs, self._ledgers)
            for ledger in self._ledgers:
                ledger.check(inputs, request.renew)
            yield inputs

    def is_pending(self, source: Input) -> bool:
        """Tell whether an output lacks an input."""
        return not all(ledger.has(source) for ledger in self._ledgers)

    def clear(self) -> None:
        """Remove the results that are to be renewed, which otherwise stay until the first input is finished."""
        for ledger in self._ledgers:
            ledger.clear()

    def run(self, videos: list[InputFrames], progress: bool) -> None:
        """Segment some inputs. They are taken out of the list, so that memory does not grow with their number."""
        request, out = self._request, self._request.whole_overlay
        if not videos:
            return
        self._notes |= dict.fromkeys(_time_notes(request, videos))
        if progress:
            advise(self._segmenters[0], max(each.count or 0 for each in videos))
        with ExitStack() as stack:
            shown = request.models, request.rate, request.browser, request.reconnect
            whole = [] if out is None else [stack.enter_context(overlay_writer(out, videos, *shown))]
            total = sum(each.count or 0 for each in videos) or None
            bar = stack.enter_context(ProgressBar("predict", total, shown=progress))
            while videos:
                try:
                    self._segment(videos.pop(0), whole, bar)
                except DamagedInputError as error:
                    if whole:
                        raise
                    self.damaged.append(str(error))

    def summarize(self, inputs: Sequence[Input]) -> list[str]:
        """Write the files about all finished inputs, and return the notes on the outputs."""
        return [note for ledger in self._ledgers for note in ledger.summarize(inputs)]

    def what_is_kept(self, inputs: Sequence[Input]) -> str:
        """Say what an unfinished prediction leaves."""
        done = sum(not self.is_pending(each) for each in inputs) if self._ledgers else 0
        if not done:
            return "no input was finished, so nothing was written"
        then = "goes on behind them"
        if self._request.whole_overlay is not None:
            then = "starts again for the sake of --out, and would go on behind them with --overlays in its place"
        return f"{done} of the {len(inputs)} inputs are finished and kept; the same command {then}"

    def summary(self, notes: Sequence[str] = (), finished: int = 0) -> Summary:
        """Report what has been segmented, with further `notes`; `finished` inputs were done before."""
        tally, said, device = self.tally, [*self._notes, *self._input_notes], ""
        if tally.frames:
            reason = None if None in self._no_memory else min(filter(None, self._no_memory))
            said += [*tally.notes(self._request, reason), *self._segmenters[0].notes]
            device = device_name(self._segmenters[0].device)
        if kept := [file for ledger in self._ledgers for file in ledger.kept]:
            said.append(f"kept {len(kept)} of your edited files in place of new ones, first {kept[0]}")
        seconds = time.perf_counter() - self._start
        return Summary(tally.frames, seconds, tally.seconds, device, [*said, *notes], tally.runtime, finished=finished)

    def _segment(self, video: InputFrames, whole: Sequence[Write], bar: ProgressBar) -> None:
        before = self.tally.frames
        with ExitStack() as stack:
            lacking = (ledger for ledger in self._ledgers if not ledger.has(video.origin))
            writers = [*whole, *(stack.enter_context(ledger.writer(video)) for ledger in lacking)]
            streams = [stack.enter_context(closing(segmenter(video))) for segmenter in self._segmenters]
            found = stack.enter_context(closing(prefetched(zip(*streams, strict=True), ahead=2)))
            for number, predictions in enumerate(found):
                for write in writers:
                    write(Segmented.of(predictions, video, number))
                self.tally.add(predictions[0])
                bar.advance(1, f"{self.tally.frames / (time.perf_counter() - self._start):.1f} frames/s")
        self._no_memory.add(self._segmenters[0].why_no_memory(video))
        self._input_notes.add(self._request, video)
        if self.tally.frames == before:
            self._notes[f"{video.origin.path} has no frame in the chosen span"] = None


def _time_notes(request: Request, videos: Sequence[InputFrames]) -> Iterator[str]:
    """Say where `--rate` or a time does not do what one might think; raises UserError if no input has times."""
    timeless = [each.origin.path for each in videos if each.rate is None]
    if timeless and request.selection.needs_times:
        if len(timeless) == len(videos) and videos[0].origin.name == ".":
            raise UserError(f"{timeless[0]} has no times to choose frames by: give its --rate, or --every N alone")
        yield f"pictures without --rate have no times, so none were left out by their time, first {timeless[0]}"
    if request.rate is not None and request.selection == ALL_FRAMES and any(each.source.rate for each in videos):
        plays = request.overlays is not None or (request.out is not None and Path(request.out).suffix == ".mp4")
        effect = "only sets how fast its overlay plays" if plays or isinstance(request.out, str) else "does nothing"
        yield f"for a video, --rate {effect}; --every {1 / request.rate:.3g}s takes {request.rate:g} frames a second"
