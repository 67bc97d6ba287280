"""Checks the possible crash states of a log: each start must find all safe records.

MINIKAFKA_CRASH_STATES sets their number (`make crash`: a million, on all CPUs), and MINIKAFKA_SEED
the first seed. Seeds that once failed are always included. Each test prints a summary. A failure
has a seed, an operation and a choice, with which `replay` repeats it.
"""

import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from itertools import chain, count, islice
from multiprocessing import get_context
from random import Random

import pytest

from minikafka.broker.log.files import CorruptLog
from minikafka.protocol.records import iterate_batches

from ..support import effort
from . import log_states
from .crash import Way, crash
from .files import SimulatedFiles
from .log_run import Features, LogRun, start
from .log_states import Sample, replay

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500)
FIRST_SEED = effort.seed(1000)
OS_SHARE = 0.15
"""The share of states with `flush` set to `os`."""
STATES_ON_ALL_CORES = 100_000
SEEDS_AT_ONCE = 16
PRINT_EVERY = 50_000
MAX_SHOWN = 10

REGRESSIONS = (1, 4, 9, 21)
"""Seeds that once failed; each of these errors also has its own test."""


def sample(seed: int, flush: str) -> Sample:
    """Check the states of one seed; also called in worker processes."""
    return Sample(seed, flush, choices=effort.scaled(len(log_states.WAYS))).run()


def samples(flush: str, wanted: int) -> Iterator[Sample]:
    """Yield the results of seeds until `wanted` states were checked."""
    seeds, states = chain(REGRESSIONS, count(FIRST_SEED)), 0
    if wanted < STATES_ON_ALL_CORES:
        while states < wanted:
            yield (done := sample(next(seeds), flush))
            states += done.states
        return
    # A new interpreter could not import this module by the name that pytest has given it.
    with ProcessPoolExecutor(mp_context=get_context("fork")) as pool:
        while states < wanted:
            some = list(islice(seeds, SEEDS_AT_ONCE))
            for done in pool.map(sample, some, [flush] * len(some)):
                yield done
                states += done.states


def look(flush: str, wanted: int) -> None:
    """Check `wanted` states, and fail the test with a list of the failures."""
    started, states, seeds, operations = time.perf_counter(), 0, 0, 0
    found: list[str] = []
    for each in samples(flush, wanted):
        if states // PRINT_EVERY != (states + each.states) // PRINT_EVERY:
            print(f"\n{states + each.states:,} states ", end="", flush=True)
        states += each.states
        seeds += 1
        operations += each.operations
        for failure in map(str, each.failures):
            print(f"\n{failure}", flush=True)  # A long run takes an hour to reach its summary.
            found.append(failure)
        if len(found) > MAX_SHOWN:
            break
    seconds = time.perf_counter() - started
    print(
        f"\nlog, flush {flush}: {states:,} crash states at {operations:,} operations, "
        f"{seeds} seeds from {FIRST_SEED} on, {len(found)} bad, {seconds:.1f} s"
    )
    if found:
        pytest.fail("\n".join(found[:MAX_SHOWN]), pytrace=False)


def test_no_crash_takes_what_was_acknowledged_after_a_flush():
    look("fsync", round(STATES * (1 - OS_SHARE)))


def test_without_flushes_no_crash_takes_what_the_recovery_point_confirms():
    look("os", round(STATES * OS_SHARE))


@pytest.mark.parametrize(
    "state",
    [(1187, 102, 0, "fsync"), (1140, 48, 4, "os"), (1143, 59, 2, "os")],
    ids=["truncated records", "a deleted segment", "a deleted segment and two epochs"],
)
def test_the_leader_epochs_fit_the_log_although_a_removal_was_not_flushed(state):
    seed, operation, choice, flush = state
    replay(seed, operation, choice, flush)


@pytest.mark.parametrize(
    "state",
    [(2554, 122, 2), (1625, 68, 4), (2987, 88, 5), (3313, 155, 2)],
    ids=[
        "a segment that comes back",
        "one before the log start",
        "a deleted abort",
        "a deleted open one",
    ],
)
def test_aborted_records_stay_hidden_although_retention_was_not_flushed(state):
    replay(*state)


def test_log_recovery_may_drop_the_time_entry_of_a_clean_shutdown():
    replay(128791, 112, 5, "os")


def test_a_savepoint_may_bring_back_the_time_entry_of_a_clean_shutdown():
    replay(726069, 81, 1)


def test_without_flushes_a_power_cut_takes_what_was_acknowledged():
    """This shows that the simulated disk loses data, and that the check detects it."""
    found = Sample(0, "os", is_strict=True).run().failures
    assert len(found) > 20
    assert any("must reach" in str(each) for each in found)


def test_the_same_seed_has_the_same_states(monkeypatch):
    monkeypatch.setattr(log_states, "check", lambda *_: None)

    def trace() -> list[object]:
        seen: list[object] = []
        each = Sample(7, is_strict=True)
        each.on_state = lambda operation, choice, image: seen.append((operation, choice, image))
        each.run()
        return seen

    first = trace()
    assert len(first) > 100
    assert trace() == first


def test_a_failed_state_can_be_repeated():
    strict = Sample(0, "os", is_strict=True).run()
    failure = strict.failures[0]
    again = Sample(0, "os", only=(failure.operation, failure.choice), is_strict=True).run()
    assert [str(each) for each in again.failures] == [str(failure)]
    replay(0, failure.operation, failure.choice, "os")


@pytest.mark.parametrize("seed", range(60))
def test_a_flipped_bit_never_makes_a_start_delete_another_batch(seed):
    """The log is rejected unchanged, or it is truncated and the removed part is kept in a file."""
    random = Random(seed)
    run = LogRun(seed, Features.drawn(random, "fsync")).run()
    image = crash(run.disk, Way.EVERYTHING, random)
    logs = {path: data for path, data in image.tree().items() if path.endswith(".log") and data}
    if not logs:
        return  # The log is empty, so there is no bit to flip.
    path, content = random.choice(sorted(logs.items()))
    bit = random.randrange(8 * len(content))
    image.flip_bit(path, bit)
    with suppress(CorruptLog):
        start(SimulatedFiles(image, is_instant=True), run.features)
    kept = [data for name, data in image.tree().items() if name.endswith((".log", ".cut")) and data]
    for data in logs.values():
        for batch in map(bytes, iterate_batches(data)):
            is_hit = data is content and 0 <= bit // 8 - data.index(batch) < len(batch)
            assert is_hit or any(batch in each for each in kept)
