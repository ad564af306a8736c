"""How long the page of `crossfade review --teach` waits for its server.

    python -m benchmarks.speed teaching RESULT

RESULT is a folder of `crossfade adapt`, of which a copy is used. The times run from a click to SAM's outlines, and from
an answer to the overlays of all frames. `benchmarks.accuracy` measures what the answers add.
"""

import argparse
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.pipeline.adaptation.teaching import open_lesson
from crossfade.review.lesson_server import LessonServer
from crossfade.teachers.answers.lesson import Lesson


def response_times(lesson: Lesson) -> dict[str, list[float]]:
    """Click and answer at nine points of the first frame, and return the milliseconds of each action."""
    times: dict[str, list[float]] = {"outline": [], "answer": []}
    with LessonServer(lesson) as server:
        for k in range(1, 10):
            request = {"frame": 0, "version": server.state()["version"], "corners": [(k / 10, 0.5)], "label": 0}
            for action, own in times.items():
                start = time.perf_counter()
                server.act(action, request | {"region": k})
                server.state()
                own.append(1000 * (time.perf_counter() - start))
            lesson.undo()
    return times


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("result", type=Path)
    options = parser.parse_args(words)
    with tempfile.TemporaryDirectory() as folder:
        lesson = open_lesson(shutil.copytree(options.result, Path(folder, "result")))
        times = [f"{median(own):.0f}" for own in response_times(lesson).values()]
        print_table(["frames", "click, ms", "answer, ms"], [[str(len(lesson.places)), *times]])
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
