"""A Kafka Streams application counts words exactly once while brokers are killed.

WordCount.java reads lines and writes the new count of each word, in transactions
(`exactly_once_v2`). A line that is counted twice or never, or a count of an aborted transaction,
breaks the sequence 1, 2, 3, ... of a word. MINIKAFKA_STREAMS_KILLS sets how many brokers are killed
(`make streams`: three).
"""

import itertools
import os
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer

from ..kafka import apache_kafka
from ..support.agreement import Cluster
from .cluster_trial import is_in_sync

pytestmark = pytest.mark.heavy

KILLS = int(os.environ.get("MINIKAFKA_STREAMS_KILLS", "1"))
PROGRAM = Path(__file__).with_name("WordCount.java")
LINES, COUNTS = "lines", "counts"
PARTITIONS = 2
WORDS = [f"word-{number}" for number in range(50)]
WORDS_PER_LINE = 3
PAUSE_S = 0.03
"""Between two lines. If there is a backlog, the application first counts the words that it has."""
PROGRESS = 100
"""So many more counts show that the application continues."""
DEADLINE_S = 180.0


class Story:
    """The words that were written, and the counts that were read."""

    def __init__(self, bootstrap: str) -> None:
        self.written: Counter[str] = Counter()
        self.counts: Counter[str] = Counter()
        self._bootstrap = bootstrap
        self._consumer = Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": "reader",
                "auto.offset.reset": "earliest",
                "isolation.level": "read_committed",
                "log_level": 0,
            }
        )
        self._consumer.subscribe([COUNTS])

    def write(self, stop: threading.Event) -> None:
        """Write lines until `stop` is set, and wait until all are acknowledged."""
        errors: list[KafkaError] = []
        producer = Producer(
            {
                "bootstrap.servers": self._bootstrap,
                "enable.idempotence": True,
                "log_level": 0,
            }
        )
        words = itertools.cycle(WORDS)
        while not stop.wait(PAUSE_S):
            line = list(itertools.islice(words, WORDS_PER_LINE))
            producer.produce(
                LINES, " ".join(line), on_delivery=lambda error, _: error and errors.append(error)
            )
            producer.poll(0)
            self.written.update(line)
        assert producer.flush(DEADLINE_S) == 0
        assert not errors

    def read_until(self, is_reached: Callable[[], bool]) -> None:
        """Read counts until a condition is true."""
        deadline_s = time.monotonic() + DEADLINE_S
        while not is_reached():
            assert time.monotonic() < deadline_s, f"{self.counts.total()} words were counted"
            message = self._consumer.poll(PAUSE_S)
            if message is None or message.error():
                continue
            word, count = (bytes(each or b"").decode() for each in (message.key(), message.value()))
            self.counts[word] += 1
            assert int(count) == self.counts[word], f"{word} has the count {count}"

    def wait_for_progress(self) -> None:
        """Read some more counts."""
        goal = self.counts.total() + PROGRESS
        self.read_until(lambda: self.counts.total() >= goal)

    def close(self) -> None:
        """Leave the consumer group."""
        self._consumer.close()


@contextmanager
def word_count(bootstrap: str, directory: Path) -> Iterator[None]:
    """Run the application; begin when it has its partitions."""
    arguments = (bootstrap, "word-count", LINES, COUNTS, str(directory / "state"))
    output = directory / "word-count.log"
    with output.open("w") as log:
        process = subprocess.Popen(
            [*apache_kafka.JAVA, str(PROGRAM), *arguments],
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
        )
    try:
        deadline_s = time.monotonic() + DEADLINE_S
        while "running" not in output.read_text():
            assert process.poll() is None, output.read_text()
            assert time.monotonic() < deadline_s, output.read_text()
            time.sleep(PAUSE_S)
        yield
        assert process.poll() is None, output.read_text()
        process.communicate(timeout=DEADLINE_S)
    finally:
        process.kill()
        process.communicate()


@pytest.mark.skipif(apache_kafka.missing() is not None, reason=str(apache_kafka.missing()))
def test_words_are_counted_exactly_once_while_brokers_are_killed(tmp_path, capsys):
    began_s = time.monotonic()
    with Cluster() as cluster:
        for topic in (LINES, COUNTS):
            cluster.create_topic(topic, PARTITIONS, replicas=len(cluster.brokers))
        stop = threading.Event()
        with (
            closing(Story(cluster.bootstrap_servers)) as story,
            word_count(cluster.bootstrap_servers, tmp_path),
        ):
            writer = threading.Thread(target=story.write, args=(stop,))
            writer.start()
            try:
                story.wait_for_progress()
                for _, broker in zip(range(KILLS), itertools.cycle(cluster.brokers.values())):
                    broker.kill()
                    story.wait_for_progress()
                    broker.start()
                    story.read_until(lambda: is_in_sync(cluster.bootstrap_servers))
            finally:
                stop.set()
                writer.join()
            story.read_until(lambda: story.counts.total() >= story.written.total())
        assert story.counts == story.written
    with capsys.disabled():
        print(
            f"\n{KILLS} brokers killed: {story.counts.total()} words counted exactly once, "
            f"{time.monotonic() - began_s:.1f} s"
        )
