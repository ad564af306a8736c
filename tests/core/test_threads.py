"""Work on several frames at once, or beside another step."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import torch

from crossfade.core.threads import parallel_map, per_thread


def test_two_items_are_worked_on_at_once_with_one_thread_each(two_threads):
    meeting = threading.Barrier(2, timeout=60)

    def work(item):
        meeting.wait()
        return item, torch.get_num_threads(), torch.is_grad_enabled()

    assert list(parallel_map(work, range(6), True)) == [(item, 1, False) for item in range(6)]
    with ThreadPoolExecutor(1) as later:
        assert later.submit(torch.get_num_threads).result() == torch.get_num_threads() == 2


def test_work_that_is_not_parallel_stays_in_the_calling_thread(two_threads):
    threads = parallel_map(lambda _: threading.current_thread(), range(3), False)
    assert set(threads) == {threading.current_thread()}


def test_an_error_is_raised_in_its_place_and_ends_the_work(two_threads):
    begun = []

    def work(item):
        begun.append(item)
        return 1 / (1 - item)

    results = parallel_map(work, range(100), True)
    assert next(results) == 1
    with pytest.raises(ZeroDivisionError):
        next(results)
    assert len(begun) <= 4


def test_each_thread_keeps_its_own_copy(two_threads):
    meeting, own = threading.Barrier(2, timeout=60), per_thread([])

    def work(item):
        meeting.wait()
        own().append(item)
        return len(own())

    assert list(parallel_map(work, range(4), True)) == [1, 1, 2, 2]
