"""Transactions with each client library, by the same operations.

    start(producer, transactional_id)           create a producer
    begin(producer)                             begin a transaction
    send(producer, topic, *values, partition)   write values, and wait for them
    copy(producer, source, target, group)       copy the next record as a member of the group, and
                                                commit its offset in the transaction
    commit(producer), abort(producer)           end the transaction
    read(topic)                                 return the committed values before the value "end"
    follow(topic)                               start a consumer in a group that keeps reading
    followed()                                  return what it has read, or raise its error

A producer has a name here, so that two of them can have the same transactional id. `copy` and
`read` use partition 0.
"""

import asyncio
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from ...kafka import apache_kafka
from ...kafka.json_program import JsonProgram, ProgramError
from ..waiting import DEADLINE_S
from . import LIBRARIES, library
from .client import Consumer, Producer, next_offsets
from .installed import NODE_MODULES, node_command

HERE = Path(__file__).parent
END = "end"
POLL_MS = 100
CLIENTS = (*LIBRARIES, "Java", "kafkajs")


class LibraryTransactions:
    """A client with a `Library` adapter; the event loop runs only during an operation."""

    def __init__(self, name: str, bootstrap: str) -> None:
        self._library = library(name, bootstrap)
        self.error = self._library.error
        self._options = {"log_level": 0} if name == "confluent" else {}
        self._producers: dict[object, Producer] = {}
        self._runner = asyncio.Runner()
        self._thread = ThreadPoolExecutor(1)
        self._following: Future[None] = Future()
        self._followed: list[str] = []
        self._closed = threading.Event()

    def start(self, producer, transactional_id):
        async def start() -> None:
            if replaced := self._producers.pop(producer, None):
                with suppress(self.error):  # It may be fenced.
                    await replaced.close()
            new = self._library.new_producer(transactional_id=transactional_id, **self._options)
            self._producers[producer] = new
            await new.start()

        self._runner.run(start())

    def begin(self, producer):
        self._runner.run(self._producers[producer].begin())

    def send(self, producer, topic, *values, partition=0):
        self._runner.run(
            self._producers[producer].send_and_wait(topic, *values, partition=partition)
        )

    def copy(self, producer, source, target, group):
        async def copy(producer: Producer) -> None:
            async with self._consumer(source, group) as consumer:
                row = await consumer.get_one()
                await producer.send_and_wait(target, row.value, partition=0)
                await producer.send_offsets(source, next_offsets([row]), consumer.group_metadata())

        self._runner.run(asyncio.wait_for(copy(self._producers[producer]), DEADLINE_S))

    def commit(self, producer):
        self._runner.run(self._producers[producer].commit())

    def abort(self, producer):
        self._runner.run(self._producers[producer].abort())

    def read(self, topic):
        async def read() -> list[str]:
            values: list[str] = []
            async with self._consumer(topic, f"readers of {topic}") as consumer:
                while (value := (await consumer.get_one()).value.decode()) != END:
                    values.append(value)
            return values

        return self._runner.run(asyncio.wait_for(read(), DEADLINE_S))

    def follow(self, topic):
        async def follow() -> None:
            async with self._consumer(topic, f"followers-{topic}", commits=True) as consumer:
                while not self._closed.is_set():
                    rows = await consumer.poll(POLL_MS, max_records=100)
                    self._followed += [each.value.decode() for each in rows]

        self._following = self._thread.submit(asyncio.run, follow())

    def followed(self):
        if self._following.done():
            self._following.result()
        return list(self._followed)

    def close(self):
        """Close all clients; their transactions may stay open."""
        self._closed.set()
        self._thread.shutdown()
        while self._producers:
            self._runner.run(self._producers.popitem()[1].close())
        self._runner.close()

    def _consumer(self, topic: str, group: str, *, commits: bool = False) -> Consumer:
        return self._library.new_consumer(
            topic,
            group_id=group,
            auto_offset_reset="earliest",
            enable_auto_commit=commits,
            isolation_level="read_committed",
        )


class ProgramTransactions:
    """A client of another language; its program gets each operation as a line of JSON."""

    error = ProgramError

    def __init__(self, *command: str) -> None:
        self._program = JsonProgram(command)

    def start(self, producer, transactional_id):
        self._ask("start", producer=producer, transactional_id=transactional_id)

    def begin(self, producer):
        self._ask("begin", producer=producer)

    def send(self, producer, topic, *values, partition=0):
        texts = [value.decode() for value in values]
        self._ask("send", producer=producer, topic=topic, values=texts, partition=partition)

    def copy(self, producer, source, target, group):
        self._ask("copy", producer=producer, source=source, target=target, group=group)

    def commit(self, producer):
        self._ask("commit", producer=producer)

    def abort(self, producer):
        self._ask("abort", producer=producer)

    def read(self, topic):
        return self._ask("read", topic=topic)

    def follow(self, topic):
        self._ask("follow", topic=topic)

    def followed(self):
        return self._ask("followed")

    def close(self):
        self._program.close()

    def _ask(self, operation: str, **arguments: Any) -> list[str]:
        return self._program.ask(operation=operation, **arguments)["values"]


def transactions_of(name: str, bootstrap: str) -> LibraryTransactions | ProgramTransactions:
    """Start one of CLIENTS; its `error` is the class of the exceptions for errors of the broker."""
    if name == "kafkajs":
        return ProgramTransactions(*node_command(HERE / "transactional_client.js"), bootstrap)
    return LibraryTransactions(name, bootstrap)


def missing(name: str) -> str | None:
    """Return why a client cannot run here; None if it can."""
    if name == "Java":
        return apache_kafka.missing()
    if name == "kafkajs" and not (NODE_MODULES / "kafkajs").exists():
        return "kafkajs is not installed: install Node.js and npm, then run `make kafkajs`"
    return None
