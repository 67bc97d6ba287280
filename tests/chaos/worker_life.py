"""One life of a worker that will be killed: a program.

    python -m minikafka.tests.chaos.worker_life BOOTSTRAP TOPIC SINK CONCURRENCY KIND LIFE [CLOCK]

Each record becomes a line of SINK, `life process key number`, in one write(2): what the kernel has
outlives a kill. The name by which the member is known to its group is the same in each life, so
that the next one takes its place at once. KIND is `classic`, `consumer` or `share`.

A record with the value POISON kills the worker. With CLOCK, the file of a `WrongClock`, the worker
is one of several: it has no fixed name, and records with the key REJECTED become dead letters.
"""

import os
import signal
import sys
import time
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path

from minikafka import (
    Consumer,
    ConsumerRecord,
    Inline,
    Pool,
    Processes,
    Reject,
    ShareConsumer,
    Worker,
)
from minikafka.hosting.clock import REAL_CLOCK
from minikafka.worker.runners import Concurrency

GROUP = "the killed"
DEAD_LETTER_TOPIC = "dlq.the-killed"
POISON = b"poison"
REJECTED = b"rejected"
WORK_S = 0.001
CONCURRENCIES: Mapping[str, Concurrency] = {
    "inline": Inline(),
    "pool": Pool(1, 4),
    "processes": Processes(2),
}


class Note:
    """The handler: works a little, then writes."""

    def __init__(self, sink: str, life: str) -> None:
        self.sink = sink
        self.life = life

    def __call__(self, record: ConsumerRecord) -> None:
        """Write a line."""
        if record.value == POISON:
            os.kill(os.getpid(), signal.SIGKILL)
        if record.key == REJECTED:
            raise Reject
        time.sleep(WORK_S)
        line = f"{self.life} {os.getpid()} {record.key.decode()} {record.value.decode()}\n"
        file = os.open(self.sink, os.O_WRONLY | os.O_APPEND)
        os.write(file, line.encode())
        os.close(file)


class WrongClock:
    """A clock that another process can set, through a file."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @property
    def ahead_s(self) -> float:
        return float(self.path.read_text())

    def set(self, ahead_s: float) -> None:
        new = self.path.with_suffix(".new")
        new.write_text(str(ahead_s))
        new.replace(self.path)

    def keep_sessions(self, group_id: str | None) -> nullcontext:
        return nullcontext()


def main(
    bootstrap: str, topic: str, sink: str, concurrency: str, kind: str, life: str, clock: str = ""
) -> None:
    """Work until SIGTERM, or worse."""
    consumer = (
        ShareConsumer(topic, bootstrap_servers=bootstrap, group_id=GROUP)
        if kind == "share"
        else Consumer(
            topic,
            bootstrap_servers=bootstrap,
            group_id=GROUP,
            group_instance_id=None if clock else "the worker",
            group_protocol=kind,
            auto_offset_reset="earliest",
        )
    )
    worker = Worker(
        consumer,
        Note(sink, life),
        concurrency=CONCURRENCIES[concurrency],
        max_in_flight=200,
        max_attempts=100,
        retry_backoff_ms=1,
        commit_interval_ms=20,
        dead_letter_topic=DEAD_LETTER_TOPIC if clock else None,
        clock=WrongClock(Path(clock)) if clock else REAL_CLOCK,
    )
    worker.run_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
