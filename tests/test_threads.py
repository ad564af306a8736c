"""Work on several frames at once, or beside another step."""

import threading

import pytest
import torch

from crossfade.threads import in_background, parallel_map

CPU = torch.device("cpu")


@pytest.fixture
def two_threads():
    before = torch.get_num_threads()
    torch.set_num_threads(2)
    yield
    torch.set_num_threads(before)


def test_two_items_are_worked_on_at_once_with_one_thread_each(two_threads):
    meeting = threading.Barrier(2, timeout=60)

    def work(item):
        meeting.wait()
        return item, torch.get_num_threads(), torch.is_grad_enabled()

    assert list(parallel_map(work, range(6), CPU)) == [(item, 1, False) for item in range(6)]
    later = []
    with in_background([lambda: later.append(torch.get_num_threads())]):
        assert torch.get_num_threads() == 2
    assert later == [2]


def test_a_gpu_gets_one_item_at_a_time(two_threads):
    threads = parallel_map(lambda _: threading.current_thread(), range(3), torch.device("cuda"))
    assert set(threads) == {threading.current_thread()}


def test_an_error_is_raised_in_its_place_and_ends_the_work(two_threads):
    begun = []

    def work(item):
        begun.append(item)
        return 1 / (1 - item)

    results = parallel_map(work, range(100), CPU)
    assert next(results) == 1
    with pytest.raises(ZeroDivisionError):
        next(results)
    assert len(begun) <= 4


def test_background_tasks_run_during_the_block_and_their_errors_are_raised():
    begun = threading.Event()
    with pytest.raises(ZeroDivisionError), in_background([begun.set, lambda: 1 / 0]):
        assert begun.wait(60)
