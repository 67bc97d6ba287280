"""The producers and workers of three work queues.

All brokers acknowledge a job when it is on disk, and all workers acknowledge it after the handler.
A job is a time and 100 characters, in JSON. The handler only notes when it was called.
"""

import json
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection as Pipe
from typing import Any, Final, NamedTuple

from minikafka import Consumer, Threads, Worker
from minikafka.sync import Producer

TEXT: Final = "x" * 100
THREADS: Final = 8
"""Of the producer, and of the workers that use threads; it is Dramatiq's default."""
PREFETCH: Final = 128
"""Celery's guide advises so many for each process if tasks are short."""
LIST_LENGTH: Final = 100

Handler = Callable[[float, str], None]
"""Gets the time at which a job was enqueued (`time.monotonic`), and its text."""


class Queue(NamedTuple):
    """A library, the address of its broker, and the name of a queue."""

    library: str
    address: str
    name: str


class Minikafka:
    """The blocking `Producer`, and `Worker` with threads."""

    def __init__(self, queue: Queue, handler: Handler) -> None:
        self._address, self._topic, self._handler = queue.address, queue.name, handler

    def start_producer(self) -> Callable[[float, str], object]:
        self._producer = Producer(bootstrap_servers=self._address, linger_ms=0).start()
        return lambda *job: self._producer.send_and_wait(self._topic, json.dumps(job).encode())

    def enqueue_pipelined(self, duration_s: float) -> int:
        """Enqueue jobs for some time, then wait for all acknowledgements; return their number."""
        futures: list[Any] = []

        def send(*job: object) -> None:
            futures.append(self._producer.send(self._topic, json.dumps(job).encode()))

        _repeat(send, duration_s)
        return len([each.result() for each in futures])

    def enqueue_lists(self, duration_s: float) -> int:
        """Do the same with `send_many`."""
        futures: list[Any] = []

        def send(*job: object) -> None:
            values = [json.dumps(job).encode() for _ in range(LIST_LENGTH)]
            futures.extend(self._producer.send_many(self._topic, values))

        _repeat(send, duration_s)
        return len([each.result() for each in futures])

    def work(self) -> None:
        consumer = Consumer(
            self._topic,
            bootstrap_servers=self._address,
            group_id=self._topic,
            auto_offset_reset="earliest",
        )
        Worker(
            consumer,
            lambda record: self._handler(*json.loads(record.value)),
            concurrency=Threads(THREADS),
        ).run_forever()


class Celery:
    """Celery without results and events, and with the pool that needs no second process."""

    def __init__(self, queue: Queue, handler: Handler) -> None:
        import celery

        self._app = celery.Celery(broker=f"redis://{queue.address}")
        self._app.conf.update(
            task_default_queue=queue.name,
            task_acks_late=True,
            task_ignore_result=True,
            worker_prefetch_multiplier=PREFETCH,
        )

        @self._app.task(name=queue.name, lazy=False)
        def task(enqueued_s: float, text: str) -> None:
            handler(enqueued_s, text)

        self._task = task

    def start_producer(self) -> Callable[[float, str], object]:
        return self._task.delay

    def work(self) -> None:
        options = ["--pool=solo", "--concurrency=1", "--loglevel=ERROR"]
        options += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
        self._app.worker_main(["--quiet", "worker", *options])


class Dramatiq:
    """Dramatiq with its default middleware and threads, and a larger prefetch."""

    def __init__(self, queue: Queue, handler: Handler) -> None:
        os.environ["dramatiq_queue_prefetch"] = str(PREFETCH * THREADS)  # noqa: SIM112
        import dramatiq
        from dramatiq.brokers.redis import RedisBroker

        self._broker = RedisBroker(url=f"redis://{queue.address}")
        self._actor = dramatiq.actor(
            handler, actor_name=queue.name, queue_name=queue.name, broker=self._broker
        )

    def start_producer(self) -> Callable[[float, str], object]:
        return self._actor.send

    def work(self) -> None:
        import dramatiq

        self._broker.emit_after("process_boot")  # As the command `dramatiq` does.
        dramatiq.Worker(self._broker, worker_threads=THREADS).start()
        threading.Event().wait()


SYSTEMS: Final = {
    "minikafka": Minikafka,
    "Celery": Celery,
    "Dramatiq": Dramatiq,
}


def enqueue_quickly(pipe: Pipe, queue: Queue, duration_s: float) -> tuple[dict[str, float], int]:
    """Enqueue jobs in each way for some time; return the rates by row, and the number of jobs."""
    system = SYSTEMS[queue.library](queue, _ignore)
    enqueue = system.start_producer()

    def in_threads(duration_s: float) -> int:
        with ThreadPoolExecutor(THREADS) as threads:
            return sum(threads.map(_repeat, [enqueue] * THREADS, [duration_s] * THREADS))

    ways: dict[str, Callable[[float], int]] = {
        "enqueue, 1 thread that waits for each": lambda seconds: _repeat(enqueue, seconds),
        f"enqueue, {THREADS} such threads": in_threads,
    }
    if isinstance(system, Minikafka):
        ways["`send`, waits at the end"] = system.enqueue_pipelined
        ways[f"`send_many`, lists of {LIST_LENGTH}"] = system.enqueue_lists
    total = in_threads(duration_s / 10)  # This opens the connections.
    rates: dict[str, float] = {}
    for row, way in ways.items():
        began_s = time.monotonic()
        count = way(duration_s)
        rates[row] = count / (time.monotonic() - began_s)
        total += count
    return rates, total


def enqueue_evenly(pipe: Pipe, queue: Queue, count: int, rate: float) -> None:
    """Enqueue one job, wait for a message that it has started, then enqueue `count` jobs."""
    enqueue = SYSTEMS[queue.library](queue, _ignore).start_producer()
    enqueue(time.monotonic(), TEXT)
    pipe.recv()
    began_s = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began_s + number / rate - time.monotonic()))
        enqueue(time.monotonic(), TEXT)


def work(pipe: Pipe, queue: Queue, count: int, duration_s: float | None) -> None:
    """Run a worker. Send None at the first job, and later the enqueue and start times of all.

    The measurement ends after `count` jobs, or `duration_s` after the first one.
    """
    times_s: list[tuple[float, float]] = []
    is_first, is_second, is_last = (threading.Event() for _ in range(3))

    def handle(enqueued_s: float, text: str) -> None:
        times_s.append((enqueued_s, time.monotonic()))
        if not is_first.is_set():
            is_first.set()
        elif not is_second.is_set():
            is_second.set()
        if len(times_s) >= count:
            is_last.set()

    def send_times() -> None:
        is_first.wait()
        pipe.send(None)
        is_second.wait()
        is_last.wait(duration_s)
        pipe.send(times_s.copy())

    threading.Thread(target=send_times, daemon=True).start()
    SYSTEMS[queue.library](queue, handle).work()


def _repeat(enqueue: Callable[[float, str], object], duration_s: float) -> int:
    """Enqueue one job after the other for some time, and return their number."""
    count, end_s = 0, time.monotonic() + duration_s
    while (now_s := time.monotonic()) < end_s:
        enqueue(now_s, TEXT)
        count += 1
    return count


def _ignore(enqueued_s: float, text: str) -> None:
    """Stand for the handler in the producer's process."""
