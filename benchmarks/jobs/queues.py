"""The producers and workers of four task queues, each through its task decorator.

All brokers acknowledge a job when it is on disk, and all workers acknowledge it after the task.
A job's arguments are a time and 100 characters. The task notes when it was called, and may sleep.
"""

import asyncio
import os
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from multiprocessing.connection import Connection as Pipe
from typing import Final, NamedTuple

from minikafka.hosting.system.sockets import new_loop
from minikafka.tasks import Queue, QueueWorker

TEXT: Final = "x" * 100
THREADS: Final = 10
"""Of each worker with threads; it is the default of minikafka."""
PREFETCH: Final = 128
"""Celery's guide advises so many for each process if tasks are short."""
LIST_LENGTH: Final = 100
FALLBACK: Final = "`share=False`"

type Handler = Callable[[float, str], None]
"""Gets the time at which a job was enqueued (`time.monotonic`), and its text."""


class Place(NamedTuple):
    """A library, the address of its broker, and the name of a queue."""

    library: str
    address: str
    name: str
    is_async: bool = False
    """Whether the task is a coroutine function."""


def _function(queue: Place, handler: Handler) -> Callable[[float, str], object]:
    """Return the function of the task."""

    def plain(enqueued_s: float, text: str) -> None:
        handler(enqueued_s, text)

    async def awaited(enqueued_s: float, text: str) -> None:
        handler(enqueued_s, text)

    return awaited if queue.is_async else plain


class Minikafka:
    """`minikafka.tasks` with its defaults."""

    def __init__(self, queue: Place, handler: Handler) -> None:
        share = queue.library != FALLBACK
        self._queue = Queue(queue.name, share=share, bootstrap_servers=queue.address)
        self._task = self._queue.task(name="task")(_function(queue, handler))
        self.enqueue, self.aenqueue = self._task.enqueue, self._task.aenqueue
        self.loop = new_loop()

    def enqueue_list(self, enqueued_s: float, text: str) -> None:
        self._queue.enqueue_many(self._task.job(enqueued_s, text) for _ in range(LIST_LENGTH))

    def work(self) -> None:
        self.loop.run_until_complete(QueueWorker(self._queue).run_until_signal())


class Celery:
    """Celery without results and events, and with the pool that needs no second process."""

    def __init__(self, queue: Place, handler: Handler) -> None:
        import celery

        self._app = celery.Celery(broker=f"redis://{queue.address}")
        self._app.conf.update(
            task_default_queue=queue.name,
            task_acks_late=True,
            task_ignore_result=True,
            worker_prefetch_multiplier=PREFETCH,
        )
        self.enqueue = self._app.task(_function(queue, handler), name=queue.name, lazy=False).delay

    def work(self) -> None:
        options = ["--pool=solo", "--concurrency=1", "--loglevel=ERROR"]
        options += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
        self._app.worker_main(["--quiet", "worker", *options])


class Dramatiq:
    """Dramatiq with its default middleware, and a larger prefetch."""

    def __init__(self, queue: Place, handler: Handler) -> None:
        os.environ["dramatiq_queue_prefetch"] = str(PREFETCH * THREADS)  # noqa: SIM112
        import dramatiq
        from dramatiq.brokers.redis import RedisBroker

        self._broker = RedisBroker(url=f"redis://{queue.address}")
        if queue.is_async:
            self._broker.add_middleware(dramatiq.middleware.AsyncIO())
        actor = dramatiq.actor(actor_name=queue.name, queue_name=queue.name, broker=self._broker)
        self.enqueue = actor(_function(queue, handler)).send

    def work(self) -> None:
        import dramatiq

        self._broker.emit_after("process_boot")  # As the command `dramatiq` does.
        dramatiq.Worker(self._broker, worker_threads=THREADS).start()
        threading.Event().wait()


class Taskiq:
    """Taskiq on Redis streams, its broker with acknowledgements, and without results."""

    def __init__(self, queue: Place, handler: Handler) -> None:
        from taskiq_redis import RedisStreamBroker

        self._broker = RedisStreamBroker(f"redis://{queue.address}", queue.name)
        self.aenqueue = self._broker.task(task_name="task")(_function(queue, handler)).kiq
        self.loop = new_loop()
        self.loop.run_until_complete(self._broker.startup())

    def enqueue(self, enqueued_s: float, text: str) -> None:
        self.loop.run_until_complete(self.aenqueue(enqueued_s, text))

    def work(self) -> None:
        from taskiq.receiver import Receiver

        self._broker.is_worker_process = True
        # The command `taskiq worker` has the same limit by default.
        receiver = Receiver(self._broker, ThreadPoolExecutor(THREADS), max_async_tasks=100)
        self.loop.run_until_complete(receiver.listen(asyncio.Event()))


SYSTEMS: Final = {
    "minikafka": Minikafka,
    FALLBACK: Minikafka,
    "Celery": Celery,
    "Dramatiq": Dramatiq,
    "Taskiq": Taskiq,
}


def enqueue_quickly(pipe: Pipe, queue: Place, threads: int, in_lists: bool = False) -> None:
    """For each duration in s that arrives, enqueue jobs for so long, and send their number."""
    system = SYSTEMS[queue.library](queue, _ignore)
    repeat = partial(_repeat, system.enqueue, 1)
    if in_lists and isinstance(system, Minikafka):
        repeat = partial(_repeat, system.enqueue_list, LIST_LENGTH)
    with ThreadPoolExecutor(threads) as pool:
        while True:
            pipe.send(sum(pool.map(repeat, [pipe.recv()] * threads)))


def aenqueue_quickly(pipe: Pipe, queue: Place, callers: int) -> None:
    """Do the same with concurrent callers in one event loop."""
    system = SYSTEMS[queue.library](queue, _ignore)

    async def call_for(duration_s: float) -> int:
        calls = (_arepeat(system.aenqueue, duration_s) for _ in range(callers))
        return sum(await asyncio.gather(*calls))

    while True:
        pipe.send(system.loop.run_until_complete(call_for(pipe.recv())))


def enqueue_evenly(pipe: Pipe, queue: Place, count: int, rate: float) -> None:
    """Enqueue one job, wait for a message that it has started, then enqueue `count` jobs."""
    enqueue = SYSTEMS[queue.library](queue, _ignore).enqueue
    enqueue(time.monotonic(), TEXT)
    pipe.recv()
    began_s = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began_s + number / rate - time.monotonic()))
        enqueue(time.monotonic(), TEXT)
    threading.Event().wait()  # The CPU time of a process that has ended cannot be read.


def enqueue_one(pipe: Pipe, queue: Place) -> bytes:
    """Enqueue a job, which creates the queue's topic, and return its envelope."""
    return Minikafka(queue, _ignore).enqueue(time.monotonic(), TEXT).envelope


def work(pipe: Pipe, queue: Place, count: int, duration_s: float | None, job_s: float = 0) -> None:
    """Run a worker. Send None at the first job, and later the enqueue and start times of all.

    The measurement ends after `count` jobs, or `duration_s` after the first one.
    Each job sleeps for `job_s`.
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
        if job_s:
            time.sleep(job_s)

    def send_times() -> None:
        is_first.wait()
        pipe.send(None)
        is_second.wait()
        is_last.wait(duration_s)
        pipe.send(times_s.copy())

    threading.Thread(target=send_times, daemon=True).start()
    SYSTEMS[queue.library](queue, handle).work()


def work_silently(pipe: Pipe, queue: Place) -> None:
    """Run a worker that keeps nothing about its jobs, and send None at the first."""
    is_first = threading.Lock()

    def handle(enqueued_s: float, text: str) -> None:
        if is_first.acquire(blocking=False):
            pipe.send(None)

    Minikafka(queue, handle).work()


def _repeat(enqueue: Callable[[float, str], object], jobs_per_call: int, duration_s: float) -> int:
    """Make one call after the other for some time, and return the number of jobs."""
    count, end_s = 0, time.monotonic() + duration_s
    while (now_s := time.monotonic()) < end_s or not count:
        enqueue(now_s, TEXT)
        count += jobs_per_call
    return count


async def _arepeat(enqueue: Callable[[float, str], Awaitable[object]], duration_s: float) -> int:
    count, end_s = 0, time.monotonic() + duration_s
    while (now_s := time.monotonic()) < end_s or not count:
        await enqueue(now_s, TEXT)
        count += 1
    return count


def _ignore(enqueued_s: float, text: str) -> None:
    """Stand for the handler in the producer's process."""
