"""Producers and others that work in threads while a test breaks their cluster."""

import gc
import threading
import time
from collections.abc import Callable, Iterator, Mapping

from confluent_kafka import KafkaException

from minikafka.protocol.records import Record
from minikafka.testing.ledger import Fault

from ..support.adapters.confluent_client import ConfluentClient
from ..support.waiting import DEADLINE_S
from .producers import PARTITIONS, Produce, Sent, faults_of
from .progress import Progress

LOOK_EVERY_S = 0.01
READ_AT_ONCE = 50_000


class Load:
    """Producers of one topic, and other workers beside them."""

    def __init__(
        self, bootstrap: str, topic: str, producers: Mapping[str, Produce], is_idempotent: bool
    ) -> None:
        self.ledgers = {name: Sent(name) for name in producers}
        self._workers: dict[str, Sent | Progress] = dict(self.ledgers)
        self._bootstrap = bootstrap
        self._topic = topic
        self._is_idempotent = is_idempotent
        self._stop = threading.Event()
        self._crashes: list[str] = []
        self._threads: list[threading.Thread] = []
        for name, produce in producers.items():
            self.begin(produce, topic, self.ledgers[name], is_idempotent)

    def begin(self, work: Callable[..., None], *arguments: object) -> None:
        """Run `work(bootstrap, *arguments, stop)` in a thread; a Progress argument is watched."""

        def run() -> None:
            try:
                work(self._bootstrap, *arguments, self._stop)
            except Exception as crash:  # noqa: BLE001 - whatever it is, the test fails with it
                self._crashes.append(f"{work}: {crash!r}")

        self._workers |= {each.name: each for each in arguments if isinstance(each, Progress)}
        # librdkafka may never return from a call; the process has to end nevertheless.
        thread = threading.Thread(target=run, daemon=True)
        self._threads.append(thread)
        thread.start()

    def acknowledged(self) -> int:
        """Return how many records of all producers were acknowledged."""
        return sum(each.acknowledged_count for each in self.ledgers.values())

    def wait_for_progress(self, deadline_s: float = DEADLINE_S) -> None:
        """Wait until each worker has something acknowledged that is new."""
        goals = {each: each.acknowledged_count + 1 for each in self._workers.values()}
        self.wait(
            lambda: all(each.acknowledged_count >= goal for each, goal in goals.items()), deadline_s
        )

    def wait(
        self,
        is_reached: Callable[[], bool],
        deadline_s: float = DEADLINE_S,
        *,
        look_every_s: float = LOOK_EVERY_S,
    ) -> None:
        """Wait for a condition; fail after the deadline, or if a worker has crashed."""
        end_s = time.monotonic() + deadline_s
        while not is_reached():
            counts = {name: each.acknowledged_count for name, each in self._workers.items()}
            assert not self._crashes, self._crashes
            assert time.monotonic() < end_s, f"no progress: {counts}"
            time.sleep(look_every_s)

    def stop(self) -> None:
        """End all threads, after the producers have sent everything; waits only once."""
        if self._stop.is_set():
            return
        self._stop.set()
        for thread in self._threads:
            thread.join(DEADLINE_S)
        gc.collect()

    def faults(self) -> list[Fault]:
        """Compare the topic with what was acknowledged, when all threads have ended."""
        assert not self._crashes, self._crashes
        assert not any(thread.is_alive() for thread in self._threads)
        return faults_of(self.ledgers, map(self._read, range(PARTITIONS)), self._is_idempotent)

    def _read(self, partition: int) -> Iterator[Record]:
        client = ConfluentClient(self._bootstrap)
        found: list[tuple[int, int]] = []

        def has_leader() -> bool:
            try:
                found.append(client.watermarks(self._topic, partition))
            except KafkaException:
                return False  # The partition is moving to its preferred leader.
            return True

        self.wait(has_leader)
        ((start, end),) = found
        while start < end:
            records = client.read(self._topic, min(READ_AT_ONCE, end - start), partition, start)
            yield from records
            start = records[-1].offset + 1
