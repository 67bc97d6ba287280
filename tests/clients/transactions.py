"""Transactions with each client library, by the same operations.

    start(producer, transactional_id)           create a producer
    begin(producer)                             begin a transaction
    send(producer, topic, *values, partition)   write values, and wait for them
    copy(producer, source, target, group)       copy the next record as a member of the group, and
                                                commit its offset in the transaction
    commit(producer), abort(producer)           end the transaction
    read(topic)                                 return the committed values before the value "end"

A producer has a name here, so that two of them can have the same transactional id. `copy` and
`read` use partition 0.
"""

import asyncio
import warnings
from collections.abc import Iterable, Iterator
from contextlib import closing
from importlib import import_module
from pathlib import Path
from typing import Any, ClassVar

import minikafka
from minikafka.protocol.errors import KafkaError

from ..kafka import apache_kafka
from ..kafka.json_program import JsonProgram, ProgramError
from ..waiting import DEADLINE_MS, DEADLINE_S
from .installed import NODE_MODULES, node_command

with warnings.catch_warnings():
    warnings.simplefilter("ignore")  # kafka-python reads its schemas by a deprecated function.
    kafka: Any = import_module("kafka")
aiokafka: Any = import_module("aiokafka")
confluent: Any = import_module("confluent_kafka")

HERE = Path(__file__).parent
END = "end"


class TransactionalClient:
    """Base class: the producers by their names, and the options of a consumer."""

    name: ClassVar[str]
    error: ClassVar[type[Exception]]
    """The class of the exceptions for errors of the broker."""

    def __init__(self, bootstrap: str) -> None:
        self.bootstrap = bootstrap
        self.producers: dict[str, Any] = {}

    def stop(self, producer: str) -> None:
        """Close a producer; its transaction may stay open."""

    def close(self) -> None:
        """Close everything."""
        for producer in list(self.producers):
            self.stop(producer)

    def _consumer_options(self, topic: str, group: str | None) -> dict[str, Any]:
        return {
            "bootstrap_servers": self.bootstrap,
            "group_id": group or f"readers of {topic}",
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
            "isolation_level": "read_committed",
        }


def before_the_end(values: Iterable[bytes]) -> Iterator[str]:
    """Yield the values before the last one."""
    for value in values:
        if value.decode() == END:
            return
        yield value.decode()


class ConfluentTransactions(TransactionalClient):
    """confluent-kafka, which is librdkafka in Python."""

    name = "confluent"
    error = confluent.KafkaException

    def start(self, producer, transactional_id):
        self.producers[producer] = confluent.Producer(
            {
                "bootstrap.servers": self.bootstrap,
                "transactional.id": transactional_id,
                "log_level": 0,
            }
        )
        self.producers[producer].init_transactions(DEADLINE_S)

    def begin(self, producer):
        self.producers[producer].begin_transaction()

    def send(self, producer, topic, *values, partition=0):
        for value in values:
            self.producers[producer].produce(topic, value, partition=partition)
        assert self.producers[producer].flush(DEADLINE_S) == 0

    def copy(self, producer, source, target, group):
        with self._consumer(source, group) as consumer:
            (message,) = consumer.consume(1, DEADLINE_S)
            self.send(producer, target, message.value())
            next_offset = confluent.TopicPartition(source, 0, message.offset() + 1)
            self.producers[producer].send_offsets_to_transaction(
                [next_offset], consumer.consumer_group_metadata(), DEADLINE_S
            )

    def commit(self, producer):
        self.producers[producer].commit_transaction(DEADLINE_S)

    def abort(self, producer):
        self.producers[producer].abort_transaction(DEADLINE_S)

    def read(self, topic):
        with self._consumer(topic) as consumer:
            messages = (each for _ in iter(int, 1) for each in consumer.consume(1, DEADLINE_S))
            return list(before_the_end(each.value() for each in messages))

    def stop(self, producer):
        del self.producers[producer]

    def _consumer(self, topic: str, group: str | None = None) -> Any:
        options = self._consumer_options(topic, group)
        consumer = confluent.Consumer(
            {name.replace("_", "."): value for name, value in options.items()}
        )
        consumer.subscribe([topic])
        return closing(consumer)


class KafkaPythonTransactions(TransactionalClient):
    """kafka-python."""

    name = "kafka-python"
    error = kafka.errors.KafkaError

    def start(self, producer, transactional_id):
        self.producers[producer] = kafka.KafkaProducer(
            bootstrap_servers=self.bootstrap, transactional_id=transactional_id
        )
        self.producers[producer].init_transactions()

    def begin(self, producer):
        self.producers[producer].begin_transaction()

    def send(self, producer, topic, *values, partition=0):
        for value in values:
            self.producers[producer].send(topic, value, partition=partition).get(DEADLINE_S)

    def copy(self, producer, source, target, group):
        with self._consumer(source, group) as consumer:
            record = next(consumer)
            self.send(producer, target, record.value)
            next_offset = kafka.structs.OffsetAndMetadata(record.offset + 1, "", -1)
            self.producers[producer].send_offsets_to_transaction(
                {kafka.TopicPartition(source, 0): next_offset}, consumer.group_metadata()
            )

    def commit(self, producer):
        self.producers[producer].commit_transaction()

    def abort(self, producer):
        self.producers[producer].abort_transaction()

    def read(self, topic):
        with self._consumer(topic) as consumer:
            return list(before_the_end(record.value for record in consumer))

    def stop(self, producer):
        self.producers.pop(producer).close(timeout=0)

    def _consumer(self, topic: str, group: str | None = None) -> Any:
        options = self._consumer_options(topic, group)
        return closing(kafka.KafkaConsumer(topic, **options, consumer_timeout_ms=DEADLINE_MS))


class AsyncioTransactions(TransactionalClient):
    """aiokafka and minikafka have the same methods; the event loop runs during an operation."""

    producer_class: ClassVar[Any]
    consumer_class: ClassVar[Any]
    partition_class: ClassVar[Any]

    def __init__(self, bootstrap: str) -> None:
        super().__init__(bootstrap)
        self._runner = asyncio.Runner()

    def start(self, producer, transactional_id):
        async def start() -> None:
            self.producers[producer] = self.producer_class(
                bootstrap_servers=self.bootstrap, transactional_id=transactional_id
            )
            await self.producers[producer].start()

        self._runner.run(start())

    def begin(self, producer):
        self._runner.run(self.producers[producer].begin_transaction())

    def send(self, producer, topic, *values, partition=0):
        async def send() -> None:
            for value in values:
                await self.producers[producer].send_and_wait(topic, value, partition=partition)

        self._runner.run(send())

    def copy(self, producer, source, target, group):
        async def copy() -> None:
            async with self._consumer(source, group) as consumer:
                record = await consumer.getone()
                await self.producers[producer].send_and_wait(target, record.value)
                await self.producers[producer].send_offsets_to_transaction(
                    {self.partition_class(source, 0): record.offset + 1},
                    self.group_of(consumer, group),
                )

        self._runner.run(asyncio.wait_for(copy(), DEADLINE_S))

    def commit(self, producer):
        self._runner.run(self.producers[producer].commit_transaction())

    def abort(self, producer):
        self._runner.run(self.producers[producer].abort_transaction())

    def read(self, topic):
        async def read() -> list[str]:
            values: list[str] = []
            async with self._consumer(topic) as consumer:
                while (value := (await consumer.getone()).value.decode()) != END:
                    values.append(value)
            return values

        return self._runner.run(asyncio.wait_for(read(), DEADLINE_S))

    def stop(self, producer):
        self._runner.run(self.producers.pop(producer).__aexit__(None, None, None))

    def close(self):
        super().close()
        self._runner.close()

    def group_of(self, consumer: Any, group: str) -> Any:
        """Return what `send_offsets_to_transaction` needs of a group."""

    def _consumer(self, topic: str, group: str | None = None) -> Any:
        return self.consumer_class(topic, **self._consumer_options(topic, group))


class AiokafkaTransactions(AsyncioTransactions):
    """aiokafka."""

    name = "aiokafka"
    error = aiokafka.errors.KafkaError
    producer_class = aiokafka.AIOKafkaProducer
    consumer_class = aiokafka.AIOKafkaConsumer
    partition_class = aiokafka.TopicPartition

    def group_of(self, consumer, group):
        return group


class MinikafkaTransactions(AsyncioTransactions):
    """Our own client."""

    name = "minikafka"
    error = KafkaError
    producer_class = minikafka.Producer
    consumer_class = minikafka.Consumer
    partition_class = minikafka.TopicPartition

    def group_of(self, consumer, group):
        return consumer.group_metadata()


class ProgramTransactions:
    """A client of another language; its program gets each operation as a line of JSON."""

    name: ClassVar[str]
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

    def close(self):
        self._program.close()

    def _ask(self, operation: str, **arguments: Any) -> list[str]:
        return self._program.ask(operation=operation, **arguments)["values"]


class JavaTransactions(ProgramTransactions):
    """The Java client."""

    name = "Java"

    def __init__(self, bootstrap: str) -> None:
        super().__init__(*apache_kafka.JAVA, str(HERE / "TransactionalClient.java"), bootstrap)


class KafkajsTransactions(ProgramTransactions):
    """kafkajs."""

    name = "kafkajs"

    def __init__(self, bootstrap: str) -> None:
        super().__init__(*node_command(HERE / "transactional_client.js"), bootstrap)


CLIENTS = (
    ConfluentTransactions,
    KafkaPythonTransactions,
    AiokafkaTransactions,
    MinikafkaTransactions,
    JavaTransactions,
    KafkajsTransactions,
)


def missing(client: type) -> str | None:
    """Return why a client cannot run here; None if it can."""
    if client is JavaTransactions:
        return apache_kafka.missing()
    if client is KafkajsTransactions and not (NODE_MODULES / "kafkajs").exists():
        return "kafkajs is not installed: install Node.js and npm, then run `make kafkajs`"
    return None
