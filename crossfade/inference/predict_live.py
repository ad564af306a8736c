"""Segment live video, and write what was asked for as it arrives."""

import signal
import statistics
import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from crossfade.core.device import device_name
from crossfade.core.progress import ProgressBar
from crossfade.inference.notes import Tally, live_notes, video_notes
from crossfade.inference.outputs.base import Segmented
from crossfade.inference.outputs.overlay import overlay_writer
from crossfade.inference.request import Request, Summary
from crossfade.inference.speed_advice import advise
from crossfade.inference.stream import live_predictions
from crossfade.media.video.live import LiveVideo

MAX_KEPT_DELAYS = 10_000
"""Number of most recent frames whose delay is kept."""


def predict_live(request: Request, progress: bool) -> Summary:
    """Segment live video until it ends, or until Ctrl-C or a request to terminate. The outputs are always kept."""
    assert isinstance(request.video, str)
    tally, dropped, delays = Tally(), 0, deque[float](maxlen=MAX_KEPT_DELAYS)
    with ExitStack() as stack:
        video = stack.enter_context(LiveVideo(request.video, request.drop_frames, request.reconnect))
        out, shown = request.whole_overlay, (request.models, request.rate, request.browser, request.reconnect)
        writers = [] if out is None else [stack.enter_context(overlay_writer(out, [video], *shown))]
        writers += [stack.enter_context(output.in_one_go(True, video)) for output in request.continued_outputs()]
        segmenters = request.segmenters()
        found = stack.enter_context(closing(live_predictions(segmenters, video)))
        stack.enter_context(_stop_on_signals(video))
        start = time.perf_counter()
        if progress:
            advise(segmenters[0], None)
        bar = stack.enter_context(ProgressBar("predict", None, shown=progress))
        for predictions in found:
            for write in writers:
                write(Segmented.of(predictions, video, tally.frames))
            position = predictions[0].position
            assert position is not None
            dropped += position.dropped
            delays.append(time.monotonic() - position.received)
            tally.add(predictions[0])
            bar.advance(1, f"{tally.frames / (time.perf_counter() - start):.1f} frames/s, {dropped} dropped")
    if not tally.frames:  # it was stopped before its first frame
        raise KeyboardInterrupt
    assert position is not None
    notes = [
        *video_notes(request, video),
        *tally.notes(request, segmenters[0].why_no_memory(video)),
        *segmenters[0].notes,
        *live_notes(video, skipped=position.index + 1 - tally.frames - dropped),
    ]
    seconds, device = time.perf_counter() - start, device_name(segmenters[0].device)
    return Summary(
        tally.frames, seconds, tally.seconds, device, notes, tally.runtime, dropped, statistics.median(delays)
    )


@contextmanager
def _stop_on_signals(video: LiveVideo) -> Iterator[None]:
    """Let the first Ctrl-C or request to terminate end the video; a second one has its usual effect."""
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    handlers = {number: signal.getsignal(number) for number in numbers}
    if threading.current_thread() is not threading.main_thread():  # only the main thread can handle signals
        handlers = {}
    handlers = {number: handler for number, handler in handlers.items() if handler not in (None, signal.SIG_IGN)}

    def end(*_: object) -> None:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        video.stop()

    for number in handlers:
        signal.signal(number, end)
    try:
        yield
    finally:
        end()  # after an error, this also wakes the thread that waits for the next frame
