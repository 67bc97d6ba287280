"""Reads a topic under random events, for test_lending.py: `random_reads.py CONFIG SEED COUNT`.

Two members of a group take turns, and every record must be the next one of its partition. For each
kind of rebalance, each event begins COUNT times while the first member has a loan. This is a
program of its own, so that it can run with gevent. CONFIG is JSON for a cluster of nodes 1 and 2.
"""

import contextlib
import json
import signal
import sys
import traceback
import uuid
import warnings
from collections import Counter
from operator import length_hint
from random import Random

from minikafka import KafkaError, KafkaTimeout, NewTopic, TopicPartition
from minikafka.client.blocking import lending
from minikafka.sync import AdminClient, Consumer, Producer

KINDS = {
    "eager": {"partition.assignment.strategy": "range", "heartbeat.interval.ms": 10},
    "cooperative": {
        "partition.assignment.strategy": "cooperative-sticky",
        "heartbeat.interval.ms": 10,
    },
    "consumer": {"group.protocol": "consumer"},
}
PREFERRED = 0


class Interrupt(BaseException):
    """Stands for KeyboardInterrupt."""


def interrupt_a_read(_signal, frame) -> None:
    """Raise in the caller's part of a read, and with gevent also while the loop makes a loan."""
    codes = {Consumer._next_record.__code__, lending.LendingConsumer._new_loan.__code__}
    for each, _ in traceback.walk_stack(frame):
        if each.f_globals.get("__package__") == "gevent":
            return  # An exception inside gevent's locks can leave their timer running.
        if each.f_code in codes:
            raise Interrupt


class Run:
    """One topic and one group, with the offsets that its members have to return next."""

    def __init__(self, stack: contextlib.ExitStack, config: dict, kind: str, seed: int) -> None:
        self.random, self.topic, self.counts = Random(seed), uuid.uuid4().hex, Counter()
        self.names = [TopicPartition(self.topic, each) for each in range(2)]
        self.expected, self.ends = dict.fromkeys(self.names, 0), dict.fromkeys(self.names, 0)
        self.replicas = {name: [1, 2] for name in self.names}
        config = config | {"retry.backoff.ms": 5}
        self.admin = stack.enter_context(AdminClient.from_config(config))
        self.admin.create_topics([NewTopic(self.topic, replica_assignments={0: [1, 2], 1: [1, 2]})])
        self.producer = stack.enter_context(Producer.from_config(config | {"batch.size": 300}))
        for name in self.names:
            self.write(name, 200)
        config |= KINDS[kind] | {
            "group.id": self.topic,
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 50,
            "fetch.max.wait.ms": 2,
            "max.partition.fetch.bytes": 2000,
            "value.deserializer": json.loads,
        }
        if kind != "consumer":
            config["session.timeout.ms"] = 120_000  # Lost partitions would repeat records.
        self.first = stack.enter_context(Consumer.from_config(config, self.topic))
        self.second = stack.enter_context(Consumer.from_config(config))

    def write(self, name: TopicPartition, count: int) -> None:
        values = [b"%d" % (self.ends[name] + each) for each in range(count)]
        self.producer.send_many(self.topic, values, partition=name.partition)[-1].result()
        self.ends[name] += count

    def read(
        self, consumer: Consumer, limit: contextlib.AbstractContextManager | None = None
    ) -> TopicPartition | None:
        """Check the next record, if there is one, and return its partition."""
        try:
            with limit or contextlib.nullcontext():
                record = consumer.getone(2)
        except KafkaTimeout:
            return None
        except Interrupt:
            self.counts["interrupted reads"] += 1
            return None
        name = TopicPartition(record.topic, record.partition)
        assert record.offset == record.value == self.expected[name], (record, self.expected)
        consumer.acknowledge(record)
        self.counts["records"] += 1
        self.expected[name] += 1
        if self.expected[name] == self.ends[name]:
            self.seek(name, consumer)
        return name

    def read_until_loan(self) -> TopicPartition:
        """Return a partition in which the first member has lent records left."""
        lending.LOAN_RECORDS = self.random.choice([5, 2000])
        lending.OFFER_S = self.random.choice([0.01, 1000])  # A time limit could hide a fault.
        for _ in range(self.random.randrange(30)):
            self.read(self.first)
        while True:
            name = self.read(self.first)
            state = self.first._asyncio_client._subscription.partitions.get(name)
            if state and length_hint(getattr(state.decoding, "rest", ())):
                return name

    def interrupt(self, _: TopicPartition) -> None:
        """Interrupt a read by a signal; with gevent, half of the time by ending its wait."""
        count = self.counts["interrupted reads"]
        ends_wait = self.first._background.is_green and self.random.random() < 0.5
        while self.counts["interrupted reads"] == count:
            delay_s = 10 ** self.random.uniform(-5.5, -3)
            if ends_wait:
                import gevent  # A free-threaded Python has none.

                self.read(self.first, gevent.Timeout(delay_s, Interrupt()))
                continue
            signal.setitimer(signal.ITIMER_REAL, delay_s)
            self.read(self.first)
            while signal.getitimer(signal.ITIMER_REAL)[0]:
                self.read(self.first)

    def seek(self, name: TopicPartition, consumer: Consumer | None = None) -> None:
        self.expected[name] = self.ends[name] - self.random.randint(1, 200)
        (consumer or self.first).seek(name, self.expected[name])

    def commit(self, name: TopicPartition) -> None:
        self.first.commit()
        assert self.first.position(name) == self.first.committed(name) == self.expected[name]

    def rebalance(self, _: TopicPartition) -> None:
        """Let the second member join or leave, and read until the partitions have moved."""
        if self.second.subscription():
            self.second.unsubscribe()
            while len(self.first.assignment()) < len(self.names):
                self.read(self.first)
        else:
            self.second.subscribe([self.topic])
            while not all([self.read(self.first), self.read(self.second)]):
                pass

    def change_leader(self, name: TopicPartition) -> None:
        self.replicas[name].reverse()
        self.admin.alter_partition_reassignments({name: self.replicas[name]})
        while True:
            with contextlib.suppress(KafkaError):  # The replica may not be in sync yet.
                self.admin.elect_leaders(PREFERRED, [name])
                break
        self.write(name, self.random.randint(1, 40))

    def run(self, count: int) -> None:
        events = [
            self.interrupt,
            self.seek,
            self.commit,
            self.rebalance,
            self.change_leader,
        ] * count
        self.random.shuffle(events)
        for event in events:
            event(self.read_until_loan())
            self.counts[event.__name__] += 1


if __name__ == "__main__":
    config, seed, count = map(json.loads, sys.argv[1:])
    warnings.filterwarnings("ignore", "coroutine .* was never awaited")
    signal.signal(signal.SIGALRM, interrupt_a_read)
    for kind in KINDS:
        with contextlib.ExitStack() as stack:
            run = Run(stack, config, kind, seed)
            run.run(count)
        print(kind, dict(run.counts), flush=True)
