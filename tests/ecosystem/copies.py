"""The numbers 0, 1, 2, ... that a program gets, and its copies of them in the topic `copies`."""

from collections import Counter
from collections.abc import Callable
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, TopicPartition

from ..chaos.cluster_trial import is_in_sync
from ..support.agreement import Cluster
from ..support.waiting import block_until
from .java import Program

NUMBERS, COPIES = "numbers", "copies"
PARTITIONS = 3
PROGRESS = 30
"""If a program copies so many new numbers, it is working."""
MAX_BACKLOG = 60
"""Writing pauses at this backlog, so that a slow machine can catch up."""


class Reader:
    """Counts the copies from the start of the topic."""

    def __init__(self, cluster: Cluster, isolation_level: str) -> None:
        self._counts: Counter[int] = Counter()
        self._ended: set[int] = set()
        self._consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap_servers,
                "group.id": "reader",
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "isolation.level": isolation_level,
                "log_level": 0,
            }
        )
        self._consumer.assign([TopicPartition(COPIES, each, 0) for each in range(PARTITIONS)])

    def counts(self) -> Counter[int]:
        """Return how often each number has arrived so far."""
        while (message := self._consumer.poll(0)) is not None:
            if (error := message.error()) is None:
                self._counts[int(message.value())] += 1
            elif error.code() == KafkaError._PARTITION_EOF:
                self._ended.add(message.partition())
        return self._counts

    def has_ended(self) -> bool:
        """Return whether the reader has reached the end of each partition."""
        self.counts()
        return len(self._ended) == PARTITIONS

    def close(self) -> None:
        self._consumer.close()


class Trial:
    """Gives numbers to a program, and waits for their copies."""

    def __init__(self, cluster: Cluster, write: Callable[[int], object]) -> None:
        """`write` puts a number where the program reads it."""
        self.written = 0
        self._cluster, self._write = cluster, write
        self._reader = Reader(cluster, "read_committed")

    def write(self, count: int) -> range:
        """Write the next numbers, and return them."""
        numbers = range(self.written, self.written + count)
        for number in numbers:
            self._write(number)
        self.written += count
        return numbers

    def kill_each_node(self, program: Program) -> None:
        """Kill one node at a time. The program must continue while that node is down."""
        self.wait_for_progress(program)
        for node in self._cluster.brokers.values():
            node.kill()
            self.wait_for_progress(program)
            node.start()
            program.wait_until(lambda: is_in_sync(self._cluster.bootstrap_servers))
            self.wait_for_progress(program)

    def wait_for_progress(self, program: Program) -> None:
        """Keep writing until some new numbers, and all earlier ones, have been copied.

        The program is still busy with later numbers then, so the next fault interrupts its work.
        """
        goal = self.written + PROGRESS

        def write_and_check() -> bool:
            if self.written - len(self._reader.counts()) < MAX_BACKLOG:
                self.write(1)
            return self._has_copies_below(goal)

        program.wait_until(write_and_check)

    def wait_for_all(self, program: Program) -> None:
        """Wait until each number has a committed copy."""
        program.wait_until(lambda: self._has_copies_below(self.written))

    def count(self) -> Counter[int]:
        """Read all committed copies again, including duplicates that came after the last wait."""
        with closing(Reader(self._cluster, "read_committed")) as reader:
            block_until(reader.has_ended)
            counts = reader.counts()
        print(f"\n{self.written} numbers, {counts.total()} copies")
        return counts

    def close(self) -> None:
        self._reader.close()

    def _has_copies_below(self, end: int) -> bool:
        return self._reader.counts().keys() >= set(range(end))
