"""What the repair of a partition does to its node: cuts, checkpoints and the log start."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from minikafka.broker.log.files import CorruptLog, StorageError, StorageFailed
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.scan import NO_GAPS, Gaps
from minikafka.broker.repair import replicas
from minikafka.broker.repair.copies import LEADER, LOADED, from_fetch_response, to_fetch_response
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.rare_cases import StartCheck, Trouble
from minikafka.protocol.control import Batches
from minikafka.protocol.primitives import NO_EPOCH

from .damaged_logs import PATH, batches, damaged_log, source, starts_at

NAME = "orders", 0
ROW = Confirmed(3, cleaned_offset=3, gaps=NO_GAPS, fingerprints=((0, 11), (2, 22)))


@pytest.fixture
async def node(monkeypatch):
    """Node 1 with a damaged log, which node 2 leads. Its other parts only record their calls."""
    for name in "Brokers", "peer_listener":
        monkeypatch.setattr(replicas, name, mock.Mock())
    monkeypatch.setattr("minikafka.broker.repair.mending.FIRST_PAUSE_S", 0)
    damaged, node = damaged_log("135", table="135"), mock.Mock(sources=[], row={NAME: ROW})
    node.unloaded, node.log = damaged.unloaded, damaged.log
    node.image.topics = {"orders": SimpleNamespace(partitions={0: node.state})}
    node.state.configure_mock(
        unclean_epoch=NO_EPOCH, isr=[2], elr=[], replicas=[1, 2, 3], removing=[]
    )
    node.live.config.node_id = 1
    node.manager.configure_mock(files=damaged.files, unloaded={NAME: node.unloaded}, partitions={})
    node.manager.find.return_value = None
    node.store.checkpoints.configure_mock(
        find=node.row.get, update=node.row.update, saved_start=lambda _: 0
    )
    node.store.index_aborted, node.reopen = mock.AsyncMock(), mock.AsyncMock()
    node.partition = mock.Mock(Partition, log=node.log, log_name=NAME, is_removed=False)
    node.partition.configure_mock(start_check=StartCheck(), trouble=Trouble())
    parts = node.image, node.live, node.manager, node.store, None, node.reopen
    node.repairs = replicas.ReplicaRepairs(*parts)
    node.repairs._sources = lambda _, without=(): node.sources
    return node


@pytest.mark.parametrize("reason", ["", "committed", "in sync", "removed", "deleted"])
async def test_a_diverging_log_is_cut_and_loaded_unless_there_is_a_reason(node, reason):
    node.sources, before = [source(batches("125"), LEADER)], node.manager.files.read_bytes(PATH)
    if reason == "committed":
        node.unloaded.confirmed = node.unloaded.confirmed._replace(high_watermark=2)
    elif reason == "in sync":
        node.state.isr = [1, 2]
    elif reason:
        (node.manager.unloaded if reason == "removed" else node.image.topics).clear()
    assert (await node.repairs._mend_unloaded(NAME, node.unloaded) is None) is (reason == "removed")
    assert node.manager.files.read_bytes(PATH) == (before if reason else batches("1")[0])
    expected = [] if reason else [mock.call(NAME, 1)]
    assert node.store.checkpoints.lower.mock_calls == node.reopen.mock_calls == expected
    assert node.manager.faults.has_news.set.called is (reason in ("", "in sync"))


async def test_one_repair_outlasts_an_error_and_reports_a_failed_disk(node):
    node.sources, failure = [source(batches("135"))], StorageFailed("EIO")
    node.reopen.side_effect = [StorageError("too many files"), failure]
    for _ in range(2):
        node.repairs.repair(NAME)
    await asyncio.gather(*node.repairs._tasks.values())
    assert node.reopen.mock_calls == [mock.call(NAME, 3)] * 2
    node.manager.on_failure.assert_called_once_with(failure)
    assert not node.repairs._tasks


@pytest.mark.parametrize("meanwhile", ["", "damaged", "reported", "removed"])
async def test_a_loaded_replica_is_repaired_only_if_it_stays_whole(node, meanwhile):
    def index(_) -> None:
        partition.is_removed, damage = meanwhile == "removed", CorruptLog(PATH, 0, "again")
        if meanwhile == "damaged":
            raise damage
        if meanwhile == "reported":
            node.log.report(damage)

    node.sources, node.store.index_aborted.side_effect = [source(batches("135"))], index
    partition = node.partition
    partition.configure_mock(epochs=node.unloaded, compacted_offset=0, config=mock.Mock())
    assert bool(await node.repairs._mend_loaded(partition)) is bool(meanwhile)
    assert bool(node.log.suspects) is (meanwhile in ("damaged", "reported"))
    for step in partition.repaired, node.manager.changed_role, node.manager.faults.count_repair:
        assert step.called is not bool(meanwhile)


@pytest.mark.parametrize("leads", [True, False])
@pytest.mark.parametrize(("high_watermark", "helps"), [(1, True), (2, False)])
def test_a_leader_hands_over_only_if_that_helps(node, leads, high_watermark, helps):
    node.partition.configure_mock(is_led_here=leads, high_watermark=high_watermark)
    assert node.repairs._should_hand_over(node.partition) is (leads and helps)


@pytest.mark.parametrize(
    ("start_offset", "copied_offset", "before", "after"),
    [
        (0, 0, {}, {}),
        (1, 0, {"log_start_offset": 1}, {"fingerprints": ((2, 22),)}),
        (0, 2, {"cleaned_offset": 0}, {"fingerprints": ((2, 22),), "gaps": Gaps(2, 0)}),
    ],
    ids=["filled", "deleted", "copied"],
)
def test_the_checkpoints_around_a_swap(node, start_offset, copied_offset, before, after):
    node.log.log_start_offset, node.partition.cleaned_offset = start_offset, 3
    node.repairs._before_swap(NAME, node.partition, copied_offset)
    assert node.row[NAME] == ROW._replace(**before)
    assert node.partition.cleaned_offset == node.row[NAME].cleaned_offset
    assert node.partition.note_purged.called is bool(copied_offset)
    node.repairs._on_swap(NAME, node.log, copied_offset)
    assert node.row[NAME] == ROW._replace(**before, **after)
    assert node.log.expected.gaps == node.row[NAME].gaps


@pytest.mark.parametrize(
    ("claimed", "first_answer", "is_late", "agreed", "leads_early"),
    [
        pytest.param(2, 1, False, 2, False, id="waits for all"),
        pytest.param(2, 1, True, 1, False, id="does without one"),
        pytest.param(2, None, True, 2, True, id="leads while none answers"),
        pytest.param(0, None, True, 0, False, id="a start of 0 needs no answer"),
    ],
)
async def test_how_long_a_log_start_waits_for_others(
    node, monkeypatch, claimed, first_answer, is_late, agreed, leads_early
):
    monkeypatch.setattr(
        replicas, "MAX_WAIT_S" if claimed else "MAX_WAIT_AT_ZERO_S", 999 * (not is_late)
    )
    monkeypatch.setattr(replicas, "move_start", node.move_start)
    firsts, partition = (first_answer and starts_at(first_answer), None), node.partition
    node.sources = [mock.AsyncMock(side_effect=[each, starts_at(2)]) for each in firsts]
    partition.start_check.claimed_start = claimed
    partition.start_agreed = lambda: setattr(partition.start_check, "claimed_start", None)
    await node.repairs._compare_start(partition)
    node.move_start.assert_called_once_with(partition, agreed)
    assert partition.let_lead.call_count == node.manager.changed_role.call_count == 1 + leads_early


def test_a_fetch_response_carries_all_fields():
    answer = Batches(b"data", 3, 2, 0, 5, 6, LOADED)
    assert from_fetch_response(to_fetch_response(0, answer)) == answer
