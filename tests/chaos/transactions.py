"""Producers of transactions, and consumers that copy the result, whatever happens to the nodes.

    writers ──> TRANSACTIONS ──> copiers ──> COPIES

Each transaction of a writer has one record in every partition. Some are aborted, and some are
abandoned: a new producer with the same transactional id takes over. The copiers are members of one
group. They read committed records only, and commit their offsets together with the copies.

In the end, the records of a transaction must be in all partitions or in none, and each committed
record must have been copied once and in order. No producer may get a fatal error, unless it has
had a successor or its transaction has expired.
"""

import asyncio
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import zip_longest
from math import inf
from typing import Any

from minikafka import KafkaError, TopicPartition
from minikafka.sync import AdminClient
from minikafka.testing.kafka import Kafka

from ..support.adapters import library
from ..support.adapters.aiokafka_client import errors as aiokafka_errors
from ..support.adapters.client import next_offsets
from ..support.adapters.confluent_client import ConfluentClient, confluent
from ..support.adapters.java_client import JavaError
from ..support.adapters.transactions import LibraryTransactions
from ..support.fatal_errors import FATAL_CODES
from .producers import PARTITIONS
from .progress import Progress

TRANSACTIONS, COPIES = "transactions", "copies"
ENDINGS = ("commit", "commit", "commit", "abort", "commit", "commit", "commit", "abandon")
"""The endings of the transactions of a writer, again and again."""
POLL_S = 0.2
POLL_RECORDS = 500
TIMEOUT_S = 30.0
TRANSACTION_TIMEOUT_MS = 10_000
"""Of copiers: the last transaction of one that failed ends soon."""
WRITER_TIMEOUT_MS = 60_000
"""The default transaction timeout of all clients."""
SESSION_TIMEOUT_MS = 10_000
"""Of copiers: a member that failed leaves the group soon, even if its LeaveGroup request reached a
former coordinator. Clients do not repeat that request, and the other members wait."""
GROUP = "copiers"
COPIER_OPTIONS: Mapping[str, Mapping[str, Any]] = {
    "confluent": {
        # A member that hangs (see TransactionTrial) must not hold up a rebalance for long.
        "max_poll_interval_ms": SESSION_TIMEOUT_MS,
        # With a callback, a rebalance waits until the consumer is polled again.
        "on_change": lambda *_: None,
    },
}

type Contents = Sequence[Sequence[bytes]]
"""The committed values of each partition."""


class Transactions(Progress):
    """The transactions of one writer."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self._is_committed: list[bool | None] = []
        """Of each transaction; None: the writer does not know."""

    def add(self) -> int:
        """Return the number of a new transaction."""
        self._is_committed.append(None)
        return len(self._is_committed) - 1

    def value(self, number: int) -> bytes:
        """Return the value of its records."""
        return f"{self.name} {number}".encode()

    def end(self, number: int, *, is_committed: bool) -> None:
        """Note how a transaction has ended."""
        self._is_committed[number] = is_committed
        self.acknowledged_count += is_committed

    def faults(self, contents: Contents) -> list[str]:
        """Return the transactions that are neither committed nor aborted as a whole."""
        counts = [Counter(values) for values in contents]
        faults: list[str] = []
        for number, is_committed in enumerate(self._is_committed):
            found = [count[self.value(number)] for count in counts]
            allowed = [0, 1] if is_committed is None else [int(is_committed)]
            if found not in [[each] * len(contents) for each in allowed]:
                faults.append(f"{self.name} {number}: {found}, is committed: {is_committed}")
        return faults


class ErrorCheck:
    """Decides whether the producers of one transactional id may get a fatal error."""

    def __init__(self, timeout_ms: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._timeout_s = timeout_ms / 1000
        self._clock = clock
        self._began_s = inf
        self._is_started = False
        self._may_have_successor = False

    def started(self) -> None:
        """Note that a new producer has its id."""
        self._is_started = True

    def begins(self) -> None:
        """Note the start of a transaction."""
        self._began_s = self._clock()

    def check(self, error: Exception) -> None:
        """Fail if the error is fatal and has no reason; otherwise a new producer follows."""
        has_expired = self._clock() - self._began_s > self._timeout_s
        is_explained = has_expired or self._may_have_successor
        assert is_explained or not _is_fatal(error), f"unexplained fatal error: {error!r}"
        # The request of a start that has failed may still arrive, and fence the next producer.
        self._may_have_successor = not self._is_started
        self.replaced()

    def replaced(self) -> None:
        """Note that a new producer is about to start."""
        self._is_started, self._began_s = False, inf


def _is_fatal(error: Exception) -> bool:
    if isinstance(error, KafkaError | JavaError):
        return error.code in FATAL_CODES
    if isinstance(error, aiokafka_errors.KafkaError):
        is_fenced = isinstance(error, aiokafka_errors.ProducerFenced)
        return is_fenced or getattr(error, "errno", None) in FATAL_CODES
    cause = error.args[0]
    return cause.fatal() or cause.code() in {*FATAL_CODES, cause._FENCED, cause._FATAL}


def create_topics(kafka: Kafka, replicas: int) -> None:
    """Create both topics, and commit the first offsets of the copiers.

    With a committed offset, librdkafka does not ask where a new partition begins, which may lead to
    repeated records (tests/compat/test_churn.py).
    """
    for topic in (TRANSACTIONS, COPIES):
        kafka.create_topic(topic, PARTITIONS, replicas=replicas)
    partitions = [TopicPartition(TRANSACTIONS, each) for each in range(PARTITIONS)]
    with AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
        admin.alter_group_offsets(GROUP, dict.fromkeys(partitions, 0))


def write_transactions(
    bootstrap: str,
    client_name: str,
    transactions: Transactions,
    errors: ErrorCheck,
    pause_s: float,
    stop: threading.Event,
) -> None:
    """Write one transaction after the other; after an error, continue with a new producer.

    No transaction is open at the end.
    """
    client = LibraryTransactions(client_name, bootstrap)
    producers = 0
    needs_producer = True
    while needs_producer or not stop.wait(pause_s):
        try:
            if needs_producer:
                producers += 1
                # The former producer stays open meanwhile; the one before it is replaced.
                client.start(producers % 2, transactions.name)
                errors.started()
                needs_producer = False
                continue
            producer = producers % 2
            number = transactions.add()
            errors.begins()
            client.begin(producer)
            for partition in range(PARTITIONS):
                client.send(producer, TRANSACTIONS, transactions.value(number), partition=partition)
            ending = ENDINGS[number % len(ENDINGS)]
            if ending == "abandon":
                errors.replaced()
                needs_producer = True
            else:
                getattr(client, ending)(producer)
            transactions.end(number, is_committed=ending == "commit")
        except client.error as error:
            errors.check(error)
            needs_producer = True
    client.close()


def copy(
    bootstrap: str,
    client_name: str,
    name: str,
    copied: Progress,
    errors: ErrorCheck,
    stop: threading.Event,
) -> None:
    """Copy with one of the client libraries; after an error, continue as a new member."""
    client = library(client_name, bootstrap)

    async def copy_as_member() -> None:
        async with (
            client.new_consumer(
                TRANSACTIONS,
                group_id=GROUP,
                auto_offset_reset="earliest",
                enable_auto_commit=False,
                isolation_level="read_committed",
                session_timeout_ms=SESSION_TIMEOUT_MS,
                **COPIER_OPTIONS.get(client_name, {}),
            ) as consumer,
            client.new_producer(
                TIMEOUT_S, transactional_id=name, transaction_timeout_ms=TRANSACTION_TIMEOUT_MS
            ) as producer,
        ):
            errors.started()
            while not stop.is_set():
                if not (rows := await consumer.poll(int(POLL_S * 1000), POLL_RECORDS)):
                    continue
                offsets, membership = next_offsets(rows), consumer.group_metadata()
                errors.begins()
                async with producer.transaction():
                    for partition in offsets:
                        values = [each.value for each in rows if each.partition == partition]
                        await producer.send_many(COPIES, values, partition=partition)
                    await producer.send_offsets(TRANSACTIONS, offsets, membership)
                copied.acknowledged_count += len(rows)

    while not stop.is_set():
        try:
            asyncio.run(copy_as_member())
        except client.error as error:
            errors.check(error)  # Its transaction was aborted, or the next producer aborts it.


def committed_values(bootstrap: str, topic: str) -> Contents:
    """Return all committed values of a topic, when no transaction is open any more.

    A commit is acknowledged before its records can be read, if the leader of a partition moves.
    """
    ends = [ConfluentClient(bootstrap).watermarks(topic, each)[1] for each in range(PARTITIONS)]
    consumer = confluent.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "any",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
            "enable.partition.eof": True,
        }
    )
    consumer.assign([confluent.TopicPartition(topic, each, 0) for each in range(PARTITIONS)])
    values: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
    at_end: set[int] = set()
    while len(at_end) < PARTITIONS:
        message = consumer.poll(TIMEOUT_S)
        assert message is not None, f"no end of {topic}: an open transaction?"
        if message.error() is None:
            values[message.partition()].append(message.value())
        elif message.offset() >= ends[message.partition()]:
            at_end.add(message.partition())
    consumer.close()
    return values


def transaction_faults(bootstrap: str, writers: Iterable[Transactions]) -> list[str]:
    """Copy the remaining records, and return what is wrong with transactions and copies."""
    originals = committed_values(bootstrap, TRANSACTIONS)
    stop = threading.Event()
    copied, errors = Progress("last-copier"), ErrorCheck(TRANSACTION_TIMEOUT_MS)
    last = threading.Thread(
        target=copy, args=(bootstrap, "confluent", copied.name, copied, errors, stop)
    )
    last.start()
    deadline_s = time.monotonic() + 2 * TIMEOUT_S
    try:
        while True:
            copies = committed_values(bootstrap, COPIES)
            if sum(map(len, copies)) >= sum(map(len, originals)) or time.monotonic() > deadline_s:
                break
            time.sleep(POLL_S)
    finally:
        stop.set()
        last.join()
    faults = [fault for writer in writers for fault in writer.faults(originals)]
    return faults + differences(originals, copies)


def differences(originals: Contents, copies: Contents) -> list[str]:
    """Describe the first lost or repeated record of each partition."""
    return [
        f"partition {partition}: {_first_difference(*both)}"
        for partition, both in enumerate(zip(originals, copies, strict=True))
        if both[0] != both[1]
    ]


def _first_difference(originals: Sequence[bytes], copies: Sequence[bytes]) -> str:
    """Describe where two sequences begin to differ."""
    for number, (original, copied) in enumerate(zip_longest(originals, copies)):
        if original != copied:
            return f"record {number} is {original!r}, its copy {copied!r}"
    return "equal"
