"""The pages have the tables of the stored runs, and these runs support what the pages conclude."""

from pathlib import Path

import pytest

from .recorded import PAGES, ROOT, recorded, stored, with_tables

THREADS = ("five threads a record", "pool")


def times_single_thread(name: str, kind: str) -> dict[str, float]:
    """The latency of each method under the heavy load, divided by that of a single thread."""
    results = [each for each in recorded(name) if (each.load, each.kind) == ("heavy", kind)]
    medians = {each.way: each.latency_ms.median for each in results}
    return {way: median / medians["single thread"] for way, median in medians.items()}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(ROOT).as_posix())
def test_the_tables_are_those_of_the_stored_runs(page: Path):
    assert page.read_text(encoding="utf-8") == with_tables(page)


def test_only_the_direct_service_lost_requests():
    direct, queued = (run["account"] for run in stored("load-levelling")["runs"])
    assert direct["answered"] < direct["sent"] / 2
    assert direct["lost"] > 0
    assert queued["broken_promises"] == 0


def test_every_record_was_processed():
    names = ("workers", "workers-sweep", "outputs", "free-threaded")
    assert all(cell["finished"] == cell["sent"] for name in names for cell in stored(name))


def test_a_pool_helps_with_waiting_but_not_with_computing_or_printing():
    waiting = times_single_thread("workers", "waiting")
    assert waiting["pool"] < min(0.5, waiting["five threads a record"])
    assert times_single_thread("workers", "computing")["pool"] > 0.6
    assert all(times_single_thread("workers", "printing")[way] > 1.2 for way in THREADS)


def test_without_the_interpreter_lock_a_pool_helps_with_computing():
    locked, free = (times_single_thread(name, "computing") for name in ("workers", "free-threaded"))
    assert stored("machine")["free_threaded_python"].endswith("t")
    assert free["pool"] < min(0.75, locked["pool"])


def test_the_workers_catch_up_as_the_formula_of_the_course_says():
    results = stored("load-levelling")
    # The load is twice the capacity, so the backlog takes as long as the burst.
    assert results["runs"][1]["drain_s"] == pytest.approx(results["plan"]["seconds"], rel=0.1)


def test_threads_gain_only_on_an_output_where_they_wait_at_the_same_time():
    assert all(times_single_thread("outputs", "console")[way] > 0.85 for way in THREADS)
    assert all(times_single_thread("outputs", "network")[way] < 0.7 for way in THREADS)


def test_too_few_and_too_many_threads_cost_throughput():
    rates = {(it.kind, it.size): it.finished_per_s.median for it in recorded("workers-sweep")}
    assert rates["waiting", 8] > 2 * rates["waiting", 1]
    assert rates["printing", 64] < 0.8 * rates["printing", 1]
