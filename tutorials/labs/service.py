"""The process that receives the requests: it processes them, or writes them to a topic.

    direct   request ──> backlog ──> slot (work) ──> sink ──> 200       503: the backlog is full
    queued   request ──> producer ──> topic, acks=all ──────> 202       503: the write failed
                                        └──> drain.py processes it

To process a request, the service occupies one of its slots and waits for `work_s`, like for a
database or another service. This uses no processor time, so the capacity is slots / work_s on any
machine that is not busy.

The direct service skips requests whose clients have disconnected. This helps little: the oldest
request in a full backlog has almost reached the timeout of its client, so the response is too late.
With a shorter backlog (below capacity * timeout), these requests are refused immediately instead of
timing out, but as many are lost.
"""

import asyncio
from collections import deque
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path
from typing import Final

from ...client.producer import Producer
from ...protocol.errors import KafkaError
from . import child
from .accounts import Mode
from .http_service import Exchange, Listener
from .sink import Sink

TOPIC: Final = "requests"


@dataclass(frozen=True, slots=True)
class ServiceSettings:
    """The settings that the lab passes to this process."""

    mode: Mode
    slots: int
    work_s: float
    backlog: int
    sink: str
    bootstrap: str = ""
    partitions: int = 1
    port: int = 0


class DirectService:
    """Processes each request, and then responds."""

    def __init__(self, settings: ServiceSettings, sink: Sink) -> None:
        self._loop = asyncio.get_running_loop()
        self._free_slots = settings.slots
        self._work_s = settings.work_s
        self._backlog = settings.backlog
        self._sink = sink
        self._waiting: deque[Exchange] = deque()
        self._tasks: set[asyncio.Task[None]] = set()

    def answer(self, exchange: Exchange) -> None:
        """Process the request when a slot is free; refuse it if the backlog is full."""
        if self._free_slots:
            self._begin(exchange)
        elif len(self._waiting) < self._backlog:
            self._waiting.append(exchange)
        else:
            exchange.respond(503)

    def _begin(self, exchange: Exchange) -> None:
        self._free_slots -= 1
        self._loop.call_later(self._work_s, self._end, exchange)

    def _end(self, exchange: Exchange) -> None:
        task = self._loop.create_task(self._write_down(exchange))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        self._free_slots += 1
        while self._waiting:
            waiting = self._waiting.popleft()
            if not waiting.is_closed:
                self._begin(waiting)
                return

    async def _write_down(self, exchange: Exchange) -> None:
        await self._sink.add(exchange.body.decode(errors="replace"))
        exchange.respond(200)


class QueuedService:
    """Responds when all in-sync replicas of the topic have the request."""

    def __init__(self, settings: ServiceSettings, producer: Producer) -> None:
        self._loop = asyncio.get_running_loop()
        self._producer = producer
        self._partitions = cycle(slot % settings.partitions for slot in range(settings.slots))
        """The partition of each slot's worker, in turn."""
        self._tasks: set[asyncio.Task[None]] = set()

    def answer(self, exchange: Exchange) -> None:
        """Start a task that writes the request to the topic and then responds.

        There is at most one task per connection.
        """
        task = self._loop.create_task(self._produce(exchange))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _produce(self, exchange: Exchange) -> None:
        body, partition = exchange.body, next(self._partitions)
        try:
            await self._producer.send_and_wait(TOPIC, body, key=body, partition=partition)
        except KafkaError:
            exchange.respond(503)
        else:
            exchange.respond(202)


async def run(settings: ServiceSettings) -> None:
    """Handle requests until the lab stops this process."""
    child.allow_many_files()
    stopped = asyncio.Event()
    child.on_stop(stopped.set)
    if settings.mode == "direct":
        sink = Sink(Path(settings.sink))
        service = DirectService(settings, sink)
        listener = Listener(service.answer, settings.port)
        child.say_ready(str(listener.port))
        await stopped.wait()
        sink.close()
    else:
        async with Producer(bootstrap_servers=settings.bootstrap) as producer:
            listener = Listener(QueuedService(settings, producer).answer, settings.port)
            child.say_ready(str(listener.port))
            await stopped.wait()
    listener.close()


if __name__ == "__main__":
    child.run(run, ServiceSettings)
