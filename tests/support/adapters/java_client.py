"""Apache Kafka's own client: producers and both kinds of consumer, which run in JavaClients.java.

The first client starts the JVM, which then serves all clients until this process exits.
"""

import asyncio
import atexit
import itertools
import json
import socket
import subprocess
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

from ...kafka import apache_kafka
from ..waiting import DEADLINE_MS, DEADLINE_S
from .client import Consumer, Delivery, Library, Producer, Row, ShareConsumer

PROGRAM = Path(__file__).with_name("JavaClients.java")
TURN_S = 0.05
_starting = threading.Lock()


class JavaError(Exception):
    """An exception in the JVM; `code` is the error code of its cause, or -1 if that has none."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code


@cache
def _start_jvm() -> int:
    """Return the port of the JVM."""
    command = [*apache_kafka.JAVA, str(PROGRAM)]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    atexit.register(process.communicate, timeout=DEADLINE_S)
    return int(process.stdout.readline())


class Connection:
    """The connection to one client in the JVM."""

    def __init__(self) -> None:
        with _starting:
            port = _start_jvm()
        with socket.create_connection(("127.0.0.1", port), DEADLINE_S) as connection:
            self._stream = connection.makefile("rw")
        self.close = self._stream.close

    def ask(self, operation: str, **arguments: Any) -> Any:
        """Return the result of an operation; raises JavaError."""
        print(json.dumps({"operation": operation, **arguments}), file=self._stream, flush=True)
        response = json.loads(self._stream.readline())
        if "error" in response:
            raise JavaError(**response["error"])
        return response["result"]


class JavaProducer(Producer):
    """It calls back only from `send`, `pause` and `close`."""

    def __init__(self, config: Mapping[str, Any]) -> None:
        self._java = Connection()
        self._java.ask("new_producer", config=config)
        self._is_transactional = "transactional.id" in config
        self._numbers = itertools.count()
        self._on_end: dict[int, Callable[[object], None]] = {}

    async def start(self):
        if self._is_transactional:
            self._java.ask("init_transactions")

    async def send(self, topic, value, partition, on_end):
        number, text = next(self._numbers), b64encode(value).decode()
        self._on_end[number] = on_end
        self._java.ask("send", topic=topic, value=text, partition=partition, number=number)
        self._call_back()

    async def send_and_wait(self, topic, *values, partition=None):
        errors: list[Any] = []
        for value in values:
            await self.send(topic, value, partition, errors.append)
        self._java.ask("flush")
        self._call_back()
        for error in filter(None, errors):
            raise error

    async def pause(self):
        await asyncio.sleep(TURN_S)
        self._call_back()

    async def begin(self):
        self._java.ask("begin_transaction")

    async def send_offsets(self, topic, offsets, group_metadata):
        self._java.ask(
            "send_offsets", topic=topic, offsets=[*offsets.items()], member=group_metadata
        )

    async def commit(self):
        self._java.ask("commit_transaction")

    async def abort(self):
        self._java.ask("abort_transaction")

    async def close(self):
        with closing(self._java):
            # With time to spare, it would abort an open transaction.
            self._java.ask(
                "close_producer", timeout_ms=0 if self._is_transactional else DEADLINE_MS
            )
            self._call_back()

    def _call_back(self) -> None:
        for number, error in self._java.ask("deliveries"):
            self._on_end.pop(number)(error and JavaError(**error))


class JavaConsumer(Consumer):
    def __init__(self, config: Mapping[str, Any], topic: str) -> None:
        self._java, self._topic = Connection(), topic
        self._java.ask("new_consumer", config=config)
        self._java.ask("subscribe", topic=topic)

    async def poll(self, timeout_ms, max_records):
        rows = self._java.ask("poll", timeout_ms=timeout_ms, max_records=max_records)
        return [Row(partition, offset, b64decode(value)) for partition, offset, value in rows]

    async def get_one(self):
        end_s = time.monotonic() + DEADLINE_S
        while time.monotonic() < end_s:
            if rows := await self.poll(round(1000 * TURN_S), 1):
                return rows[0]
        raise TimeoutError(f"no record in {self._topic}")

    async def commit(self, offsets=None):
        if offsets is None:
            self._java.ask("commit_positions")
        else:
            self._java.ask("commit", topic=self._topic, offsets=[*offsets.items()])

    def group_metadata(self):
        return self._java.ask("member")

    async def close(self):
        with closing(self._java):
            self._java.ask("close_consumer")


class JavaShareConsumer(ShareConsumer):
    def __init__(self, config: Mapping[str, Any], topic: str) -> None:
        self._java = Connection()
        self._java.ask("new_share_consumer", config=config, topic=topic)

    def poll(self, timeout_ms):
        rows = self._java.ask("acquire", timeout_ms=timeout_ms)
        return [Delivery(*row[:3], b64decode(row[3]), index) for index, row in enumerate(rows)]

    def acknowledge(self, delivery, kind):
        self._java.ask("acknowledge", index=delivery.original, kind=kind.upper())

    def commit(self):
        return {index: error["code"] for index, error in self._java.ask("commit_acknowledgements")}

    def close(self):
        with closing(self._java):
            self._java.ask("close_share_consumer")


class JavaClient(Library):
    """It has no single calls or rebalance listeners."""

    name = "Java"
    error = JavaError

    def new_producer(self, timeout_s=DEADLINE_S, **options):
        return JavaProducer(self._config(options))

    def new_consumer(self, topic, on_change=None, **options):
        assert on_change is None
        return JavaConsumer(self._config(options), topic)

    def new_share_consumer(self, topic, config, max_records=None):
        limit = {"max.poll.records": max_records} if max_records else {}
        return JavaShareConsumer(self._config({**limit, **config}), topic)

    def _config(self, options: Mapping[str, Any]) -> dict[str, Any]:
        dotted = {name.replace("_", "."): value for name, value in options.items()}
        return {"bootstrap.servers": self.bootstrap, **dotted}
