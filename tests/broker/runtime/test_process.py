"""The wall clock and the memory of a process."""

import ctypes
import gc
import subprocess
import sys
import time
from sysconfig import get_config_var
from unittest.mock import Mock, patch

import pytest

from minikafka.broker.runtime import process
from minikafka.broker.runtime.process import ExpirationClock, WallClock

from ..in_process import SetClock, serving

DAY_MS = 24 * 3_600_000

with_generations = pytest.mark.skipif(
    process.IS_FREE_THREADED, reason="a free-threaded build keeps its own rules for collections"
)


def test_the_wall_clock_counts_milliseconds_since_1970():
    before = time.time()
    now_ms = WallClock().now_ms()
    assert int(before * 1000) <= now_ms <= time.time() * 1000


def test_memory_can_be_released():
    process.release_memory()
    process.release_memory(collect_garbage=True)


async def test_a_node_leaves_the_collector_of_its_user_alone(tmp_path):
    before = gc.get_threshold(), [*gc.callbacks]
    with patch.object(gc, "collect") as collect:
        async with serving(tmp_path):
            process.release_memory(collect_garbage=True)
    assert not collect.called
    assert (gc.get_threshold(), gc.callbacks) == before


@pytest.mark.slow
@with_generations
def test_a_collection_visits_no_more_objects_in_a_larger_process():
    program = """if True:
        import gc
        from minikafka.broker.runtime.process import shorten_collections
        shorten_collections()
        kept = []
        for count in 50_000, 500_000:
            kept += ([] for _ in range(count))
            gc.collect()
            print(len(gc.get_objects()))
    """
    visited = subprocess.check_output([sys.executable, "-c", program]).split()
    assert max(map(int, visited)) <= process.MAX_SURVIVORS


def objects_at_collections(work: str) -> list[int]:
    """Run a statement as a node would; return the objects that each collection could visit."""
    program = f"""if True:
        import gc
        from minikafka.broker.runtime.process import shorten_collections
        shorten_collections()
        gc.freeze()
        gc.collect()
        gc.callbacks.insert(0, lambda *_: print(len(gc.get_objects())))
        {work}
        gc.callbacks.clear()
    """
    return [*map(int, subprocess.check_output([sys.executable, "-c", program]).split())]


@pytest.mark.slow
@with_generations
def test_the_objects_of_a_hundred_waiting_requests_start_no_collection():
    assert objects_at_collections("for _ in range(10): [[] for _ in range(100 * 30)]") == []


@pytest.mark.slow
@pytest.mark.skipif(not gc.get_threshold()[2], reason="this Python collects only in increments")
@with_generations
def test_few_new_objects_pile_up_before_a_full_collection():
    visited = objects_at_collections("kept = [[] for _ in range(200_000)]")
    assert max(visited) <= process.MAX_SURVIVORS + 3 * process.YOUNG_OBJECTS


@pytest.mark.slow
@pytest.mark.skipif(not get_config_var("Py_GIL_DISABLED"), reason="needs a free-threaded build")
def test_a_free_threaded_node_collects_less_often_as_it_grows():
    callback_count = len(objects_at_collections("kept = [[] for _ in range(500_000)]"))
    assert callback_count < 500_000 // process.YOUNG_OBJECTS // 2


def test_systems_without_malloc_trim_are_supported():
    with patch.object(ctypes, "CDLL", return_value=Mock(spec=[])):
        process.release_memory()


def test_a_jump_of_the_clock_matters_only_for_data_from_before_it():
    clock = SetClock()
    expiration = ExpirationClock(clock)
    start_ms = clock.now
    clock.now += 30 * DAY_MS
    assert expiration.before_ms(7 * DAY_MS) == start_ms - 7 * DAY_MS
    clock.advance(6 * DAY_MS)
    assert expiration.before_ms(7 * DAY_MS) == start_ms - DAY_MS
    clock.advance(DAY_MS)
    assert expiration.before_ms(7 * DAY_MS) == clock.now - 7 * DAY_MS


def test_data_expires_on_a_laptop_that_sleeps_half_of_the_time():
    clock = SetClock()
    expiration = ExpirationClock(clock)
    for _ in range(60):
        clock.advance(DAY_MS // 2)
        clock.now += DAY_MS // 2
        before_ms = expiration.before_ms(7 * DAY_MS)
    assert clock.now - before_ms == 14 * DAY_MS


def test_a_jump_ahead_and_back_delays_nothing():
    clock = SetClock()
    expiration = ExpirationClock(clock)
    for _ in range(3):
        for jump_ms in (365 * DAY_MS, -365 * DAY_MS):
            clock.now += jump_ms
            expiration.watch()
            clock.advance(3000)
    assert expiration.before_ms(7 * DAY_MS) == clock.now - 7 * DAY_MS


def test_data_from_a_time_with_the_clock_behind_gets_its_full_time():
    clock = SetClock()
    expiration = ExpirationClock(clock)
    clock.now -= 8 * DAY_MS
    stamped_ms = clock.now
    expiration.watch()
    clock.now += 8 * DAY_MS
    expiration.watch()
    clock.advance(7 * DAY_MS - 1)
    assert expiration.before_ms(7 * DAY_MS) <= stamped_ms
    clock.advance(1)
    assert expiration.before_ms(7 * DAY_MS) == clock.now - 7 * DAY_MS
