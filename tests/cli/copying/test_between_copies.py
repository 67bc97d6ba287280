"""A copy reports what was deleted or moved since the previous one, and nothing else."""

import asyncio
import itertools
import re
import shlex
import time

import pytest

from minikafka import ConfigResource, OffsetAndMetadata, sync
from minikafka.cli.copying import records
from minikafka.cli.copying.progress import COPY_GROUP
from minikafka.cli.copying.records import RecordCopier
from minikafka.client.delay.steps import delay_topic_of
from minikafka.worker.partitions.finished import Finished, Span, encode_finished

from ...support.waiting import until_complete
from .moves import COMPACTS_AT_ONCE, Move

pytestmark = pytest.mark.slow

CLEAN = 0, ""


class Table:
    """The topic of a move, compacted. Each letter stands for a key."""

    def __init__(self, move: Move, clock) -> None:
        self._move, self._clock = move, clock
        self._times_ms = itertools.count(int(time.time() - 3600) * 1000, 10)
        self.configure()

    def configure(self, policy="compact", side=None, **more: str) -> None:
        options = {name.replace("_", "."): value for name, value in more.items()}
        configs = COMPACTS_AT_ONCE | {"cleanup.policy": policy} | options
        (side or self._move.source).alter_configs({ConfigResource.topic(self._move.topic): configs})

    def put(self, keys: str, value=b"value", age_days=0) -> None:
        for key in keys:
            time_ms = next(self._times_ms) - age_days * 86_400_000
            self._move.producer.send_and_wait(self._move.topic, value, key.encode(), (), 0, time_ms)

    def compact(self) -> None:
        for key in "yz":
            self.put(key)  # Compaction leaves out the last segment.
            self._clock.advance(minutes=1)

    def final_copy(self) -> tuple[int, bool]:
        """Return the exit status, and whether the keys were compared."""
        status, out, err = self._move.copy("--final")
        assert bool(status) == bool(err), err
        return status, f"{self._move.topic}-0" in out


@pytest.fixture
def table(move, brokers):
    yield Table(move, brokers[0].clock)
    for each in brokers:
        each.reset()


@pytest.fixture(autouse=True)
def short_polls(monkeypatch):
    monkeypatch.setattr(records, "POLL_MS", 20)


def commit_and_abort(move: Move) -> None:
    producer = move.new_producer(transactional_id=move.topic)
    for end in producer.commit_transaction, producer.abort_transaction:
        producer.begin_transaction()
        producer.send_and_wait(move.topic, b"value", b"key")
        end()
    until_complete(move.source, move.topic)


def assert_warns(move: Move, name: str) -> str:
    status, _, err = move.copy("--final")
    assert (status, name in err, err.count("\n")) == (0, True, 1)
    return err


def assert_skips(move: Move, group: str) -> str:
    status, _, err = move.copy("--final")
    warning, failure = err.splitlines()
    assert (status, group in warning, group in failure) == (1, True, True)
    assert move.copy()[::2] == move.copy("--final", "--allow-skipped")[::2] == (0, f"{warning}\n")
    return warning


@pytest.mark.parametrize("policy", ["compact", "compact,delete"])
def test_a_missed_tombstone_fails_each_final_copy_until_the_topic_is_replaced(move, table, policy):
    table.configure(policy)
    table.put("ab")
    assert move.copy()[::2] == CLEAN
    table.put("a", None), table.compact()
    status, _, err = move.copy()
    assert (status, move.topic in err) == (0, True)
    assert table.final_copy() == table.final_copy() == (1, True)
    move.destination.delete_topics([move.topic])
    assert table.final_copy() == (0, False)


def test_a_tombstone_is_missed_inside_a_batch(move, table):
    table.put("a")
    assert move.copy()[::2] == CLEAN
    producer = move.new_producer(linger_ms=60_000)
    for key, value in (b"b", b"value"), (b"a", None), (b"c", b"value"):
        producer.send(move.topic, value, key, timestamp_ms=int(time.time() - 7200) * 1000)
    producer.flush(), table.compact()
    assert table.final_copy() == (1, True)


def test_a_tombstone_is_missed_because_of_retention(move, table):
    table.configure("compact,delete")
    table.put("a")
    assert move.copy()[::2] == CLEAN
    table.put("a", None)
    move.source.delete_records({(move.topic, 0): -1})
    assert table.final_copy() == (1, True)


def test_keys_are_compared_only_if_unread_records_were_removed(move, table):
    table.put("aab"), table.compact()
    assert table.final_copy() == (0, False)
    table.put("b", None)
    assert table.final_copy() == (0, False)
    table.put("aa"), table.compact()
    assert table.final_copy() == (0, True)
    commit_and_abort(move)
    assert table.final_copy() == (0, False)


def test_keys_are_compared_after_the_copy_of_an_older_version(move, table):
    table.put("aa"), table.compact()
    assert move.copy()[::2] == CLEAN
    saved = move.destination.list_group_offsets(COPY_GROUP)
    older = {name: each._replace(leader_epoch=-1) for name, each in saved.items()}
    move.destination.alter_group_offsets(COPY_GROUP, older)
    assert table.final_copy() == (0, True)


def test_keys_are_compared_if_a_first_copy_outlasts_tombstones(table):
    table.configure(delete_retention_ms="0")
    table.put("aa"), table.compact()
    assert table.final_copy() == (0, True)


@pytest.mark.parametrize("has_expired", [True, False])
def test_a_key_that_has_expired_on_both_sides_does_not_count_as_deleted(move, table, has_expired):
    table.put("a", age_days=30)
    assert move.copy()[::2] == CLEAN
    table.put("bb") if has_expired else table.put("a", None)
    table.compact()
    for side in move.source, move.destination:
        table.configure("compact,delete", side)
    move.source.delete_records({(move.topic, 0): int(has_expired)})
    assert table.final_copy() == (0 if has_expired else 1, True)


def test_records_that_only_the_destination_has_compacted_are_not_missing(move, table, brokers):
    table.configure("compact,delete")
    for keys in "aa", "b":
        table.put(keys)
        assert move.copy()[::2] == CLEAN
    brokers[1].clock.advance(minutes=2)
    assert brokers[1].records(move.topic)[0].offset == 1
    assert table.final_copy() == (0, False)


def test_one_record_that_expired_between_copies_is_reported_once_but_no_marker(move):
    commit_and_abort(move)
    for _ in range(2):
        assert move.copy()[::2] == CLEAN
        move.source.delete_records({(move.topic, 0): -1})
    move.send(b"expires")
    move.source.delete_records({(move.topic, 0): -1})
    assert_warns(move, f"{move.topic}-0")
    assert move.copy()[::2] == CLEAN


@pytest.mark.parametrize(("committed", "status"), [(1, 1), (2, 1), (3, 0)])
def test_records_that_expired_between_copies_fail_if_a_group_needs_them(move, committed, status):
    move.send(b"copied")
    assert move.copy()[::2] == CLEAN
    move.send(b"expires")
    move.send(b"expires too")
    move.source.alter_group_offsets("billing", {(move.topic, 0): committed})
    move.source.delete_records({(move.topic, 0): -1})
    outcome = move.copy("--final")
    assert (outcome.status, "'billing'" in outcome.err) == (status, bool(status))


def test_expired_records_of_an_added_partition_are_reported(move):
    assert move.copy()[::2] == CLEAN
    for side in move.source, move.destination:
        side.create_partitions({move.topic: 2})
    move.producer.send_and_wait(move.topic, b"expires", partition=1)
    move.source.delete_records({(move.topic, 1): -1})
    assert_warns(move, f"{move.topic}-1")


def test_delayed_records_that_workers_have_deleted_are_not_reported(move):
    for _ in range(2):
        move.producer.send_later(move.topic, b"delivered", delay_s=0.4)
        move.producer.flush()
        move.source.delete_records({(delay_topic_of(move.topic), 0): -1})
        assert move.copy("--final")[::2] == CLEAN


@pytest.mark.parametrize("expires_at_source", [True, False])
def test_an_interrupted_copy_resumes_unless_both_sides_lack_its_records(move, expires_at_source):
    async def stop(copier, topic):
        raise asyncio.CancelledError

    move.send(b"first")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(RecordCopier, "_require_same_topic", stop)
        patch.setattr(records, "POLL_MS", 60_000)
        assert move.copy().status == 130
    move.destination.delete_records({(move.topic, 0): 1})
    move.source.delete_records({(move.topic, 0): int(expires_at_source)})
    move.send(b"second")
    expected = (1, []) if expires_at_source else (0, ["second"])
    assert (move.copy().status, move.arrived()) == expected


@pytest.mark.parametrize(("side", "offset", "kept"), [("source", 0, 1), ("destination", 2, 2)])
def test_a_group_that_is_ahead_stays_until_the_advice_is_followed(
    move, minikafka, side, offset, kept
):
    name, group = (move.topic, 0), f"it's {move.topic}"
    move.send(b"first"), move.send(b"second")
    move.source.alter_group_offsets(group, {name: 1})
    assert move.copy()[::2] == CLEAN
    getattr(move, side).alter_group_offsets(group, {name: offset})
    [advice] = re.findall("`minikafka (.*)`", assert_skips(move, group))
    assert move.destination.list_group_offsets(group)[name].offset == kept
    assert minikafka(*shlex.split(advice), "-b", move.there).status == 0
    assert move.copy("--final")[::2] == CLEAN
    assert move.destination.list_group_offsets(group) == move.source.list_group_offsets(group)


def test_a_group_is_ahead_in_a_partition_without_a_commit_until_its_records_expire(move):
    move.source.create_partitions({move.topic: 2})
    move.producer.send_and_wait(move.topic, b"unread", partition=1)
    move.source.alter_group_offsets("billing", {(move.topic, 0): 0})
    assert move.copy()[::2] == CLEAN
    move.destination.alter_group_offsets("billing", {(move.topic, 1): 1})
    assert_skips(move, "billing")
    for side in move.source, move.destination:
        side.delete_records({(move.topic, 1): 1})
    assert move.copy("--final")[::2] == CLEAN


def test_a_group_in_a_compacted_topic_is_ahead_only_if_it_passes_an_unread_record(move, table):
    table.put("abccc"), table.compact()
    move.source.alter_group_offsets("billing", {(move.topic, 0): 1})
    assert move.copy()[::2] == CLEAN
    table.put("c"), table.compact()
    assert move.copy("--final")[::2] == CLEAN
    move.destination.alter_group_offsets("billing", {(move.topic, 0): 2})
    assert_skips(move, "billing")


def test_a_final_copy_warns_of_records_that_a_worker_will_repeat(move):
    move.send(b"unfinished"), move.send(b"finished")
    [topic] = move.source.describe_topics([move.topic])
    metadata = encode_finished(Finished(topic.id, 0, (Span(0, 0, 1),), (0,)), 0, "workers", 0)
    with sync.Consumer(
        bootstrap_servers=move.here, group_id="workers", enable_auto_commit=False
    ) as consumer:
        consumer.assign([(move.topic, 0)])
        consumer.commit({(move.topic, 0): OffsetAndMetadata(0, metadata)})
    status, out, err = move.copy()
    assert (status, "'workers'" in out, err) == (0, True, "")
    assert_warns(move, "'workers'")
