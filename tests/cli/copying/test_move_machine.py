"""What `topic copy --final` promises, after random changes between the copies.

After a final copy with status 0 and no warning, the destination has every record of the source,
each key has the same last value, and no group skips a record. Conversely, a copy fails or warns
only if something unusual has happened.
"""

import asyncio
import itertools
import sys
import time

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    precondition,
    rule,
    run_state_machine_as_test,
)

from minikafka import NewTopic, TopicPartition
from minikafka.cli.copying import records
from minikafka.cli.copying.records import RecordCopier
from minikafka.client.network.requests import LATEST
from minikafka.testing import Broker

from ...support.waiting import until_complete
from .moves import COMPACTS_AT_ONCE, Move

pytestmark = pytest.mark.slow

KEYS = st.lists(st.integers(0, 5), min_size=1, max_size=4)
GROUPS = "billing", "shipping"
PLACES = st.integers(0, 20)


class MoveMachine(RuleBasedStateMachine):
    """Changes a topic and its groups between copies. A record's timestamp identifies it."""

    def __init__(self, command, source: Broker, destination: Broker) -> None:
        super().__init__()
        self.here, self.there = source, destination
        source.reset(), destination.reset()
        self.move = Move(command, source.bootstrap_servers, destination.bootstrap_servers)
        self.topic = self.move.topic
        self.times_ms = itertools.count(int(time.time() - 3600) * 1000, 10)
        self.partition_count, self.policy = 1, ""
        self.transactional = None
        self.is_ordinary = True
        self.is_interrupted = self.has_new_tombstones = False
        self.copied_ends = {}
        self.last_values = {}
        """By partition and key. Unlike the source, it keeps tombstones and expired records."""

    @initialize(policy=st.sampled_from(["compact", "compact,delete", "delete"]), place=PLACES)
    def begin(self, policy, place):
        self.policy = policy
        self._create()
        self.write([0, 1, 2, 1, 3, 4])
        self.commit_at_source(GROUPS[0], place)
        self.copy()

    @rule(keys=KEYS)
    def write(self, keys):
        self.last_values |= self._send(self.move.producer, keys)

    @rule(keys=KEYS, commits=st.booleans())
    def write_in_transaction(self, keys, commits):
        producer = self.transactional or self.move.new_producer(transactional_id=self.topic)
        self.transactional = producer
        producer.begin_transaction()
        sent = self._send(producer, keys)
        if commits:
            producer.commit_transaction()
            self.last_values |= sent
        else:
            producer.abort_transaction()
        until_complete(self.move.source, self.topic)

    @rule(keys=KEYS, compacts=st.booleans())
    def delete_keys(self, keys, compacts):
        self.last_values |= self._send(self.move.producer, keys, deletes=True)
        self.has_new_tombstones = True
        if compacts:
            self.compact_source()

    @rule()
    def compact_source(self):
        for _ in range(2):
            self.write(range(6, 6 + self.partition_count))  # Compaction omits the last segment.
            self.here.clock.advance(minutes=1)
        if "compact" in self.policy and (self.has_new_tombstones or self.is_interrupted):
            self.is_ordinary = False

    @precondition(lambda self: "compact" in self.policy)
    @rule()
    def compact_destination(self):
        self.there.clock.advance(minutes=2)

    @precondition(lambda self: "delete" in self.policy)
    @rule(place=PLACES)
    def apply_retention(self, place):
        name, offset = self._offset(self.move.source, place)
        self.move.source.delete_records({name: offset})
        # In a compacted topic, a key that has expired cannot be told from one that was deleted.
        if offset > self.copied_ends.get(name, 0) or "compact" in self.policy:
            self.is_ordinary = False

    @precondition(lambda self: self.partition_count < 3)
    @rule()
    def add_partition(self):
        self.partition_count += 1
        self.move.source.create_partitions({self.topic: self.partition_count})
        self._replace_producers()
        assert self.move.copy("--final").status == 1
        self.move.destination.create_partitions({self.topic: self.partition_count})

    @rule(keys=KEYS, starts_again=st.booleans())
    def recreate_topic(self, keys, starts_again):
        self._create()
        self.write(keys)
        self.is_ordinary = starts_again
        if starts_again:
            self.move.destination.delete_topics([self.topic])
            self.copy()

    @rule(group=st.sampled_from(GROUPS), place=PLACES)
    def commit_at_source(self, group, place):
        name, offset = self._offset(self.move.source, place)
        before = self.move.source.list_group_offsets(group).get(name)
        self.move.source.alter_group_offsets(group, {name: offset})
        if before is not None and offset < before.offset:
            self.is_ordinary = False

    @rule(group=st.sampled_from(GROUPS), place=PLACES)
    def commit_at_destination(self, group, place):
        name, offset = self._offset(self.move.destination, -1 - place)
        self.move.destination.alter_group_offsets(group, {name: offset})
        self.is_ordinary = False

    @rule(keys=KEYS, saves=st.booleans())
    def interrupt_a_copy(self, keys, saves):
        async def save_or_stop(copier, save=RecordCopier._save):
            if saves or not copier.count:
                await save(copier)
            if copier.count:
                raise asyncio.CancelledError

        self.write(keys)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(records, "POLL_RECORDS", 2)
            patch.setattr(records, "SAVE_EVERY_RECORDS", 1)
            patch.setattr(RecordCopier, "_save", save_or_stop)
            assert self.move.copy().status == 130 or not self.is_ordinary
        self.is_interrupted = True

    @rule()
    def copy(self):
        self._copy()

    @rule()
    def final_copy(self):
        if not self._copy("--final"):
            return
        ours = self.here.records(self.topic, isolation_level="read_committed")
        theirs = self.there.records(self.topic)
        self._check_records(ours, theirs)
        if "compact" in self.policy:
            self._check_keys(ours, theirs)
        for group in GROUPS:
            self._check_group(group, ours, theirs)

    def teardown(self):
        with self.move:
            if self.policy and sys.exception() is None:
                self.final_copy()

    def _check_records(self, ours, theirs):
        order = [(each.partition, each.timestamp) for each in theirs]
        assert order == sorted(set(order))
        if "compact" in self.policy and self.there.clock.ahead_s:  # It has compacted its copy.
            ours = [e for e in ours if e.value and e.value == self.last_values[e.partition, e.key]]
        assert set(map(_content, ours)) <= set(map(_content, theirs))

    def _check_keys(self, ours, theirs):
        here, there = _values(ours), _values(theirs)
        assert here.items() <= there.items()
        # The destination may still have a value that has expired, but none that was replaced.
        assert there.items() <= self.last_values.items()

    def _check_group(self, group, ours, theirs):
        def unread(side, found):
            offsets = {e.partition: c.offset for e, c in side.list_group_offsets(group).items()}
            return {_content(e) for e in found if e.offset >= offsets.get(e.partition, 0)}

        if committed := self.move.source.list_group_offsets(group):
            assert committed.keys() <= self.move.destination.list_group_offsets(group).keys()
            wanted = unread(self.move.source, ours).intersection(map(_content, theirs))
            assert wanted <= unread(self.move.destination, theirs)

    def _copy(self, *options) -> bool:
        status, _, err = self.move.copy(*options)
        if self.is_ordinary:
            assert (status, err) == (0, ""), err
        self.is_interrupted = self.has_new_tombstones = False
        self.copied_ends = self._ends(self.move.source)
        return (status, err) == (0, "")

    def _create(self):
        configs = COMPACTS_AT_ONCE | {"cleanup.policy": self.policy}
        self.move.source.delete_topics([self.topic])
        self.move.source.create_topics(
            [NewTopic(self.topic, self.partition_count, configs=configs)]
        )
        self.last_values = {}
        self._replace_producers()

    def _replace_producers(self):
        self.move.producer, self.transactional = self.move.new_producer(), None

    def _send(self, producer, numbers, deletes=False):
        sent = {}
        for number in numbers:
            partition, key = number % self.partition_count, b"%d" % number
            time_ms = next(self.times_ms)
            sent[partition, key] = value = None if deletes else b"%d" % time_ms
            producer.send_and_wait(self.topic, value, key, None, partition, time_ms)
        return sent

    def _ends(self, side):
        names = [TopicPartition(self.topic, each) for each in range(self.partition_count)]
        return {e: end.offset for e, end in side.list_offsets(dict.fromkeys(names, LATEST)).items()}

    def _offset(self, side, place):
        """Return a partition, and an offset up to its end."""
        name = TopicPartition(self.topic, place % self.partition_count)
        return name, place % (self._ends(side)[name] + 1)


def _content(record):
    return record.partition, record.timestamp, record.key, record.value


def _values(found):
    last = {(each.partition, each.key): each.value for each in found}
    return {key: value for key, value in last.items() if value is not None}


def test_a_final_copy_without_a_warning_is_complete(minikafka, brokers, monkeypatch):
    monkeypatch.setattr(records, "POLL_MS", 20)  # A poll that finds only a marker takes so long.
    run_state_machine_as_test(
        lambda: MoveMachine(minikafka, *brokers),
        settings=settings(stateful_step_count=10),
    )
