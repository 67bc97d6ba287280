"""Checks the possible crash states of a whole node, from its first start to a clean shutdown."""

import time
from itertools import chain, count
from random import Random

import pytest

from minikafka.broker.log.checkpoints import CLEAN_SHUTDOWN

from ..support import effort
from .crash import Way, crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .log_states import WAYS
from .loop import run_simulated
from .node_check import check_node
from .node_run import DATA_DIR, NodePromise, start_node
from .node_states import NodeSample, replay_node

STATES = effort.rounds("MINIKAFKA_CRASH_STATES", 1500) // 40
FIRST_SEED = effort.seed(0)
MAX_SHOWN = 10
REGRESSIONS = (4,)
"""Seeds that once failed."""


def test_no_crash_takes_a_topic_or_a_record_that_was_acknowledged():
    started, states, seeds = time.perf_counter(), 0, 0
    found: list[str] = []
    for seed in chain(REGRESSIONS, count(FIRST_SEED)):
        each = NodeSample(seed).run()
        states += each.states
        seeds += 1
        found += map(str, each.failures)
        if states >= STATES or len(found) > MAX_SHOWN:
            break
    seconds = time.perf_counter() - started
    print(f"\nnode: {states:,} crash states of {seeds} seeds, {len(found)} bad, {seconds:.1f} s")
    if found:
        pytest.fail("\n".join(found[:MAX_SHOWN]), pytrace=False)


@pytest.mark.parametrize("state", [(128739, 128, 2), (128960, 11, 4)], ids=["later", "first batch"])
def test_a_node_starts_if_a_write_of_metadata_has_stopped_within_a_sector(state):
    replay_node(*state)


def test_without_flushes_a_power_cut_takes_records_that_were_acknowledged():
    """This shows that the simulated disk loses data, and that the check detects and repeats it."""
    found = NodeSample(1, "os", 0.3).run().failures
    lost = [each for each in found if "was acknowledged, and holds None" in str(each)]
    assert lost, found
    with pytest.raises(type(lost[0].error)) as error:
        replay_node(lost[0].seed, lost[0].operation, lost[0].choice, "os")
    assert str(error.value) == str(lost[0].error)


def stopped() -> SimulatedDisk:
    """Return the disk of a node after a clean shutdown."""
    disk = SimulatedDisk()

    async def live() -> None:
        served = await start_node(SimulatedFiles(disk), 1, "fsync")
        await served.create("orders", 2)
        await served.close()

    run_simulated(live())
    disk.end_process()
    return disk


def test_a_crash_while_loading_does_not_look_like_a_clean_stop():
    """The marker must be removed before any other change on the disk (KAFKA-10471)."""
    disk = stopped()
    before = {path: content for path, content in disk.tree().items() if not path.endswith(".lock")}
    assert f"{DATA_DIR}/{CLEAN_SHUTDOWN}" in before
    seen = 0

    def look() -> None:
        nonlocal seen
        for choice, way in enumerate(WAYS):
            tree = crash(disk, way, Random(disk.operations * 100 + choice)).tree()
            if f"{DATA_DIR}/{CLEAN_SHUTDOWN}" in tree:
                tree.pop(f"{DATA_DIR}/.lock", None)
                assert tree == before
            seen += 1

    async def load() -> None:
        disk.on_operation = look
        await start_node(SimulatedFiles(disk), 2, "fsync")

    run_simulated(load())
    assert seen > 50


def test_a_crash_during_a_shutdown_looks_clean_only_if_all_data_is_durable():
    disk = SimulatedDisk()
    marked: list[dict[str, bytes | None]] = []

    def look() -> None:
        for way in (Way.NOTHING, Way.SUBSET, Way.PREFIX):
            tree = crash(disk, way, Random(disk.operations)).tree()
            if f"{DATA_DIR}/{CLEAN_SHUTDOWN}" in tree:
                marked.append(tree)

    async def live() -> None:
        served = await start_node(SimulatedFiles(disk), 1, "fsync")
        await served.create("orders", 2)
        disk.on_operation = look
        await served.close()

    run_simulated(live())
    final = disk.tree()
    assert marked
    assert all(tree == final for tree in marked)


def test_the_first_start_may_crash_at_any_operation():
    disk = SimulatedDisk()
    images: list[SimulatedDisk] = []

    async def start() -> None:
        await start_node(SimulatedFiles(disk), 1, "fsync")

    disk.on_operation = lambda: images.extend(
        crash(disk, way, Random(disk.operations)) for way in (Way.NOTHING, Way.SUBSET, Way.KILLED)
    )
    run_simulated(start())
    for image in images:
        check_node(image, NodePromise(), "fsync", Random(1))
