"""The program for one client library; programs.py describes its operations.

    python -m tests.compat.matrix.operations LIBRARY

Each cell has a thread with an event loop, so a library that blocks delays only that cell.
"""

import asyncio
import inspect
import json
import logging
import os
import signal
import socket
import socketserver
import sys
import threading
from functools import partial
from importlib import import_module
from typing import Any

from minikafka.hosting.layout import HOST
from minikafka.protocol.errors import ErrorCode

from ...support.adapters import java_client, library

POLL_MS = 500
LOOK_EVERY_S = 0.05
TRANSACTION_TIMEOUT_MS = 600_000


async def result_of(call: Any) -> Any:
    """Return the result of a function that may be a coroutine function."""
    return await call if inspect.isawaitable(call) else call


class Operations:
    """The operations of one cell; subclasses add those in which the libraries differ.

    The adapters have producers and share consumers. Their consumers always subscribe, and their
    admin clients last for one call, so these two are the library's own.
    """

    def __init__(self, library_name: str, module: Any) -> None:
        self.library_name, self.module = library_name, module
        self.errors: list[str] = []

    def open(self, bootstrap, name):
        self.bootstrap, self.name = bootstrap, name
        self.library = library(self.library_name, bootstrap)

    @property
    def partition(self):
        return self.module.TopicPartition(self.name, 0)

    def consumer_config(self, protocol, reset):
        return {
            "bootstrap.servers": self.bootstrap,
            "group.id": self.name,
            "group.protocol": protocol,
            "auto.offset.reset": reset,
            "enable.auto.commit": False,
        }

    def reported_errors(self):
        errors, self.errors = self.errors, []
        return errors

    def assign(self):
        self.consumer.assign([self.partition])

    def subscribe(self):
        self.consumer.subscribe([self.name])

    async def start_producer(self, is_transactional):
        options = {"transactional_id": self.name, "transaction_timeout_ms": TRANSACTION_TIMEOUT_MS}
        self.producer = self.library.new_producer(
            enable_idempotence=True, **(options if is_transactional else {})
        )
        self.begin_transaction = self.producer.begin
        self.commit_transaction = self.producer.commit
        self.abort_transaction = self.producer.abort
        await self.producer.start()

    async def send(self, numbers):
        ends = []
        for number in numbers:
            await self.producer.send(self.name, b"%d" % number, 0, ends.append)
        while len(ends) < len(numbers):
            await asyncio.sleep(LOOK_EVERY_S)
            await self.producer.pause()
        for error in ends:
            if error is not None:
                raise error if isinstance(error, Exception) else self.library.error(error)

    def join_share_group(self):
        config = {"group.id": self.name, "share.acknowledgement.mode": "explicit"}
        self.member = self.library.new_share_consumer(self.name, config)

    def acquire(self):
        self.acquired = []
        while not self.acquired:
            self.acquired = self.member.poll(POLL_MS)
            self.errors += map(str, self.member.errors)
        return [each.offset for each in self.acquired]

    def accept(self):
        for delivery in self.acquired:
            self.member.acknowledge(delivery, "accept")
        for code in self.member.commit().values():
            raise RuntimeError(ErrorCode(code).name if code >= -1 else f"local error {code}")


class PurePython(Operations):
    """The consumers of minikafka, aiokafka and kafka-python have the same methods."""

    async def start_consumer(self, protocol, reset):
        options = {} if protocol == "classic" else {"group_protocol": protocol}
        self.consumer = await self.started(
            self.consumer_class(),
            group_id=self.name,
            auto_offset_reset=reset,
            enable_auto_commit=False,
            **options,
        )

    async def start_admin(self):
        self.admin = await self.started(self.admin_class())

    async def started(self, kind, **options):
        client = kind(bootstrap_servers=self.bootstrap, **options)
        await client.start()
        return client

    def consumer_class(self):
        return self.library.consumer

    def admin_class(self):
        return self.library.admin

    async def read(self):
        return (await self.consumer.getone()).offset

    def seek(self, offset):
        self.consumer.seek(self.partition, offset)

    async def commit(self):
        await result_of(self.consumer.commit())

    async def committed(self):
        return await result_of(self.consumer.committed(self.partition))

    async def end_offset(self):
        return (await result_of(self.consumer.end_offsets([self.partition])))[self.partition]

    async def offset_for_time(self, timestamp_ms):
        found = await result_of(self.consumer.offsets_for_times({self.partition: timestamp_ms}))
        return found[self.partition] and found[self.partition].offset

    async def list_offsets(self, names_partition):
        found = await result_of(self.group_offsets([self.partition] if names_partition else None))
        return [each.offset for each in found.values()]


class Minikafka(PurePython):
    def group_offsets(self, partitions):
        return self.admin.list_group_offsets(self.name, partitions)


class Aiokafka(PurePython):
    def group_offsets(self, partitions):
        return self.admin.list_consumer_group_offsets(self.name, partitions=partitions)


class KafkaPython(PurePython):
    async def started(self, kind, **options):
        return kind(bootstrap_servers=self.bootstrap, **options)

    def consumer_class(self):
        return self.module.KafkaConsumer

    def admin_class(self):
        return self.module.KafkaAdminClient

    def read(self):
        return next(self.consumer).offset

    def group_offsets(self, partitions):
        return self.admin.list_group_offsets({self.name: partitions})[self.name]


class Confluent(Operations):
    def start_consumer(self, protocol, reset):
        self.consumer = self.module.Consumer(self.consumer_config(protocol, reset))

    def start_admin(self):
        self.admin = self.module.admin.AdminClient({"bootstrap.servers": self.bootstrap})

    def read(self):
        while (message := self.consumer.poll(POLL_MS / 1000)) is None or message.error():
            if message is not None:
                self.errors.append(str(message.error()))
        return message.offset()

    def seek(self, offset):
        self.consumer.seek(self.module.TopicPartition(self.name, 0, offset))

    def commit(self):
        self._offsets(self.consumer.commit(asynchronous=False))

    def committed(self):
        return self._offsets(self.consumer.committed([self.partition]))[0]

    def end_offset(self):
        return self.consumer.get_watermark_offsets(self.partition)[1]

    def offset_for_time(self, timestamp_ms):
        wanted = self.module.TopicPartition(self.name, 0, timestamp_ms)
        return self._offsets(self.consumer.offsets_for_times([wanted]))[0]

    def list_offsets(self, names_partition):
        partitions = [self.partition] if names_partition else None
        wanted = self.module.ConsumerGroupTopicPartitions(self.name, partitions)
        found = self.admin.list_consumer_group_offsets([wanted])[self.name].result()
        return self._offsets(found.topic_partitions)

    def _offsets(self, partitions):
        for each in partitions:
            if each.error:
                raise self.library.error(each.error)
        return [each.offset for each in partitions]


class Java(Operations):
    def start_consumer(self, protocol, reset):
        self.ask = partial(java_client.Connection().ask, topic=self.name, partition=0)
        self.ask("new_consumer", config=self.consumer_config(protocol, reset))

    def start_admin(self):
        self.admin = java_client.Connection()
        self.admin.ask("new_admin", config={"bootstrap.servers": self.bootstrap})

    def assign(self):
        self.ask("assign")

    def subscribe(self):
        self.ask("subscribe")

    def read(self):
        while not (rows := self.ask("poll", timeout_ms=POLL_MS, max_records=1)):
            pass
        return rows[0][1]

    def seek(self, offset):
        self.ask("seek", offset=offset)

    def commit(self):
        self.ask("commit_positions")

    def committed(self):
        return self.ask("committed")

    def end_offset(self):
        return self.ask("end_offset")

    def offset_for_time(self, timestamp_ms):
        return self.ask("offset_for_time", timestamp_ms=timestamp_ms)

    def list_offsets(self, names_partition):
        named = {"topic": self.name, "partition": 0} if names_partition else {}
        return self.admin.ask("group_offsets", group=self.name, **named)


LIBRARIES = {
    "confluent": (Confluent, "confluent_kafka"),
    "aiokafka": (Aiokafka, "aiokafka"),
    "kafka-python": (KafkaPython, "kafka"),
    "Java": (Java, None),
    "minikafka": (Minikafka, "minikafka"),
}


async def serve(connection: socket.socket, operations: Operations) -> None:
    """Answer the requests of a cell."""
    requests, answers = await asyncio.open_connection(sock=connection)
    async for line in requests:
        name, *arguments = json.loads(line)
        try:
            answer = {"value": await result_of(getattr(operations, name)(*arguments))}
        except Exception as error:  # noqa: BLE001  # Any error of the client is a result.
            answer = {"error": repr(error)}
        answers.write(json.dumps(answer).encode() + b"\n")


def main(library_name: str) -> None:
    """Serve cells until the standard input ends."""
    logging.basicConfig(format="%(asctime)s %(threadName)s %(name)s %(message)s")
    kind, module_name = LIBRARIES[library_name]
    library(library_name, "")  # Import it once, and not in each fork.
    module = module_name and import_module(module_name)
    if kind is Java:
        java_client.Connection().close()  # The JVM starts while the topics are created.
    # A crash of librdkafka ends its process, so each of its cells gets one.
    mixin = socketserver.ForkingMixIn if kind is Confluent else socketserver.ThreadingMixIn

    class Server(mixin, socketserver.TCPServer):
        max_children = request_queue_size = 1000

        def finish_request(self, request, client_address):
            asyncio.run(serve(request, kind(library_name, module)))

    server = Server((HOST, 0), socketserver.BaseRequestHandler)
    print(server.server_address[1], flush=True)
    threading.Thread(target=end_with_input).start()
    server.serve_forever()


def end_with_input() -> None:
    """Leave no process behind if the test is killed."""
    os.read(sys.stdin.fileno(), 1)
    os.killpg(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main(sys.argv[1])
