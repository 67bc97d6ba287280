"""The worker's commits."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from random import Random
from typing import Any
from unittest import mock

import pytest

from minikafka import ConsumerRecord, KafkaError, ProducerRecord, TopicPartition
from minikafka.client.errors import KafkaTimeout
from minikafka.client.group.offsets import GroupMetadata
from minikafka.protocol.errors import ErrorCode
from minikafka.worker.partitions.commits import WorkCommits
from minikafka.worker.partitions.ledger import Commits, WorkLedger
from minikafka.worker.partitions.transactions import WorkTransactions

from ...support.waiting import until
from .committing import P0, P1, Group, commits_of, offsets_of


@pytest.fixture
def ledger() -> WorkLedger:
    """A ledger with one finished record in each partition."""
    ledger = WorkLedger(2, 10)
    for name in (P0, P1):
        record = ConsumerRecord("t", name.partition, 5, -1, 0, None, b"", (), 0)
        ledger.admit(name, [record], 0.0)
        work = ledger.take()
        assert work is not None
        ledger.done(work)
    return ledger


async def test_finish_commits_only_the_given_partitions(ledger):
    group = Group()
    commits, _ = commits_of(group, ledger)
    await commits.finish([P0])
    await commits.finish([P0])
    assert group.committed == [{P0: 6}]
    assert offsets_of(ledger.committable()) == {P1: 6}


@pytest.mark.parametrize("is_last", [False, True])
async def test_an_unexpected_exception_of_a_commit_is_reported(ledger, is_last):
    group = Group()
    commits, refused = commits_of(group, ledger)
    group.refusals.append(error := MemoryError())
    await (commits.finish([P0]) if is_last else commit_regularly(commits))
    assert refused == [error]


@pytest.mark.parametrize(
    "error",
    [
        KafkaTimeout("later"),
        KafkaError.of(ErrorCode.ILLEGAL_GENERATION),
        KafkaError.of(ErrorCode.REBALANCE_IN_PROGRESS),
        KafkaError.of(ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ],
    ids=lambda each: type(each).__name__,
)
async def test_a_retriable_error_leaves_the_commit_for_later(ledger, error):
    group = Group()
    commits, refused = commits_of(group, ledger)
    group.refusals.append(error)
    await commits.finish([P0, P1])
    assert not refused
    await commits.finish([P0, P1])
    assert group.committed == [{P0: 6, P1: 6}]


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_failed_commit_is_logged_unless_the_clients_report_an_outage(
    ledger, is_lost, caplog, monkeypatch
):
    monkeypatch.setattr("minikafka.worker.partitions.commits.is_cluster_lost", lambda _: is_lost)
    group = Group()
    commits, _ = commits_of(group, ledger)
    group.refusals.append(error := KafkaTimeout("later"))
    await commits.finish([P0])
    assert any(error in each.args for each in caplog.records) is not is_lost


async def test_other_errors_are_reported(ledger):
    group = Group()
    commits, refused = commits_of(group, ledger)
    group.refusals.append(error := KafkaError.of(ErrorCode.GROUP_AUTHORIZATION_FAILED))
    await commits.finish([P0])
    assert refused == [error]


async def test_finish_cancels_the_background_commit(ledger):
    group = Group()
    commits, _ = commits_of(group, ledger)
    group.waits = True
    commits.begin()
    await asyncio.sleep(0)
    group.waits = False
    await commits.finish([P0, P1])
    assert group.committed == [{P0: 6, P1: 6}]


async def commit_regularly(commits: WorkCommits) -> None:
    """Commit as the worker does every second."""
    commits.begin()
    assert commits._background is not None
    await asyncio.wait([commits._background])


async def test_without_members_the_group_gets_unchanged_offsets_every_hour(ledger, monkeypatch):
    now_s = 10_000.0
    monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: now_s)
    group = Group()
    group.topics = set()
    commits, _ = commits_of(group, WorkLedger(2, 10))
    await commit_regularly(commits)  # before the first record
    commits._ledger = ledger
    now_s += 3599
    await commit_regularly(commits)
    assert group.committed == [{P0: 6, P1: 6}]
    now_s += 1
    await commit_regularly(commits)
    await commit_regularly(commits)
    assert group.committed == [{P0: 6, P1: 6}] * 2


@pytest.mark.parametrize("places", [{P0: 6}, {P0: 6, P1: 0}], ids=["given up", "created again"])
async def test_only_offsets_at_the_consumers_position_are_repeated(ledger, places):
    group = Group()
    group.topics, group.places = set(), places
    commits, _ = commits_of(group, ledger)
    await commits.finish([P0, P1])
    await commit_regularly(commits)
    assert group.committed == [{P0: 6, P1: 6}, {P0: 6}]


async def test_a_failed_repetition_is_not_tried_again_at_once(ledger):
    group = Group()
    group.topics = set()
    commits, refused = commits_of(group, ledger)
    await commits.finish([P0, P1])
    group.refusals.append(KafkaError.of(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
    await commit_regularly(commits)
    assert not group.refusals
    await commit_regularly(commits)
    assert group.committed == [{P0: 6, P1: 6}]
    assert not refused


async def test_a_member_of_a_group_repeats_no_offsets(ledger):
    group = Group()
    commits, _ = commits_of(group, ledger)
    await commits.finish([P0, P1])
    await commit_regularly(commits)
    assert group.committed == [{P0: 6, P1: 6}]


class SlowProducer:
    """Replaces a transactional producer whose commits wait for `go`."""

    def __init__(self) -> None:
        self.go = asyncio.Event()
        self.is_open = False
        self.offsets: list[dict[TopicPartition, int]] = []

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        if self.is_open:
            raise KafkaError.of(ErrorCode.INVALID_TXN_STATE)
        self.is_open = True
        yield

    async def send_offsets_to_transaction(self, offsets: Commits, member: object) -> None:
        self.offsets.append(offsets_of(offsets))

    async def commit_transaction(self) -> None:
        await self.go.wait()
        self.is_open = False


async def test_a_transaction_waits_for_the_end_of_the_previous_one(ledger):
    refused: list[Exception] = []
    consumer: Any = Group()
    feed: Any = None
    producer: Any = SlowProducer()
    commits = WorkTransactions(
        consumer, feed, ledger, refused.append, pytest.fail, producer, Random(1), None
    )
    last = asyncio.create_task(commits.finish([P0]))
    await until(lambda: producer.is_open)
    last.cancel()  # The transaction goes on.
    following = asyncio.create_task(commits.finish([P1]))
    await asyncio.wait([last])
    producer.go.set()
    await following
    assert not refused
    assert producer.offsets == [{P0: 6}, {P1: 6}]


def two_running_records(epoch: int) -> tuple[WorkLedger, Any, Any]:
    """Return a ledger, and its work for the offsets 5 and 6 of P0."""
    ledger = WorkLedger(2, 10)
    records = [ConsumerRecord("t", 0, offset, -1, 0, None, b"", (), epoch) for offset in (5, 6)]
    ledger.admit(P0, records, 0.0, topic_id=b"i" * 16)
    return ledger, ledger.take(), ledger.take()


async def test_a_commit_that_lists_finished_records_has_the_leader_epoch():
    ledger, _, second = two_running_records(epoch=3)
    ledger.done(second)
    consumer = mock.AsyncMock(group_id="g")
    commits, _ = commits_of(consumer, ledger)
    await commits.finish([P0])
    consumer.commit.assert_awaited_once_with({P0: (5, mock.ANY, 3)})
    assert consumer.commit.await_args.args[0][P0].metadata


async def test_the_commit_before_an_unwritable_output_has_the_leader_epoch():
    async def send(topic: str, *_: object) -> mock.Mock:
        if topic == "unwritable":
            raise KafkaError.of(ErrorCode.INVALID_RECORD)
        return mock.Mock()

    ledger, first, second = two_running_records(epoch=3)
    for work, topic in (first, "out"), (second, "unwritable"):
        ledger.keep(work, [ProducerRecord(topic, b"")], False)
        ledger.done(work)
    consumer: Any = Group()
    producer = mock.AsyncMock(transaction=nullcontext, send=send)
    commits = WorkTransactions(
        consumer, mock.Mock(), ledger, pytest.fail, lambda *_: None, producer, Random(1), None
    )
    await commits.finish([P0])
    producer.send_offsets_to_transaction.assert_awaited_once_with(
        {P0: (6, "", 3)}, GroupMetadata("g")
    )


async def test_without_a_group_nothing_is_committed(ledger):
    group = Group()
    group.group_id = None
    commits, _ = commits_of(group, ledger)
    await commits.finish([P0, P1])
    assert group.committed == []
