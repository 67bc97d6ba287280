"""Ordinary programs with each blocking client, which has its defaults except for acks=all.

A record has a key and about 100 bytes of JSON, and the serializers are the lambdas that most
programs use. The time of a consumer includes joining its group and the first fetch, because
libraries decode records before the program asks for them.

Typed values are pydantic models. minikafka converts them with `json_serializer_for`, which also
checks that each one would arrive equal, and `json_deserializer_for`. The other libraries use the
model's own methods.
"""

import json
import os
import uuid
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager, suppress
from itertools import cycle, islice
from multiprocessing.connection import Connection
from typing import Any, Final, NamedTuple

from ..process import DEADLINE_S, Meter, memory_bytes

type Figures = dict[str, float]
type Convert = Callable[[Any], Any] | None

TO_JSON: Final[Callable[[object], bytes]] = lambda value: json.dumps(value).encode()  # noqa: E731
FROM_JSON: Final[Callable[[bytes], Any]] = lambda data: json.loads(data.decode())  # noqa: E731


class Job(NamedTuple):
    """A client, its topics, and the size of the work."""

    library: str
    bootstrap: str
    source: str
    sink: str
    records: int


def key_of(number: int) -> bytes:
    """Return the key of a record."""
    return b"customer-%d" % (number % 1000)


def order_of(number: int) -> dict[str, Any]:
    """Return the value of a record."""
    return {"id": number, "customer": f"customer-{number % 1000}", "amount": 12.5, "note": "x" * 30}


class Library(ABC):
    """The calls that the programs need. A subclass imports its library only when it is used."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.producer: Any = None
        self.writing: dict[str, Any] = {"bootstrap_servers": job.bootstrap, "acks": "all"}
        self.reading: dict[str, Any] = {
            "bootstrap_servers": job.bootstrap,
            "group_id": f"of-{os.getpid()}",
            "auto_offset_reset": "earliest",
        }

    @abstractmethod
    def open_producer(self, serializer: Convert) -> None: ...

    @abstractmethod
    def new_consumer(self, deserializer: Convert) -> Any: ...

    @abstractmethod
    def wait(self, sent: Any) -> None: ...

    def read(self, consumer: Any) -> Iterator[tuple[bytes, Any]]:
        for record in consumer:
            yield record.key, record.value

    def send(self, key: bytes, value: object) -> Any:
        return self.producer.send(self.job.sink, value, key)

    def serializer_for(self, model: Any) -> Convert:
        return lambda value: value.model_dump_json().encode()

    def deserializer_for(self, model: Any) -> Convert:
        return model.model_validate_json


class KafkaPython(Library):
    """kafka-python."""

    def open_producer(self, serializer: Convert) -> None:
        from kafka import KafkaProducer

        self.producer = KafkaProducer(value_serializer=serializer, **self.writing)

    def new_consumer(self, deserializer: Convert) -> Any:
        from kafka import KafkaConsumer

        return KafkaConsumer(self.job.source, value_deserializer=deserializer, **self.reading)

    def wait(self, sent: Any) -> None:
        sent.get()


class Minikafka(Library):
    """minikafka's blocking client."""

    def open_producer(self, serializer: Convert) -> None:
        from minikafka.sync import Producer

        self.producer = Producer(value_serializer=serializer, **self.writing).start()

    def new_consumer(self, deserializer: Convert) -> Any:
        from minikafka.sync import Consumer

        return Consumer(self.job.source, value_deserializer=deserializer, **self.reading)

    def read(self, consumer: Any) -> Iterator[tuple[bytes, Any]]:
        acknowledge = getattr(consumer, "acknowledge", id)  # The baseline may lack it.
        for record in consumer.start():
            acknowledge(record)
            yield record.key, record.value

    def wait(self, sent: Any) -> None:
        sent.result()

    def serializer_for(self, model: Any) -> Convert:
        from minikafka.serializers import json_serializer_for

        return json_serializer_for(model)

    def deserializer_for(self, model: Any) -> Convert:
        from minikafka.serializers import json_deserializer_for

        return json_deserializer_for(model)


class Confluent(Library):
    """confluent-kafka, whose programs call their serializers themselves."""

    _serializer: Convert = None
    _deserializer: Convert = None

    def open_producer(self, serializer: Convert) -> None:
        from confluent_kafka import Producer

        self.producer, self._serializer = Producer(_dotted(self.writing)), serializer

    def new_consumer(self, deserializer: Convert) -> Any:
        from confluent_kafka import Consumer

        self._deserializer = deserializer
        return Consumer(_dotted(self.reading))

    def read(self, consumer: Any) -> Iterator[tuple[bytes, Any]]:
        consumer.subscribe([self.job.source])
        while (message := consumer.poll(DEADLINE_S)) is not None and not message.error():
            value = message.value()
            yield message.key(), self._deserializer(value) if self._deserializer else value
        raise TimeoutError("records are missing")

    def send(self, key: bytes, value: object) -> Any:
        data = self._serializer(value) if self._serializer else value
        self.producer.produce(self.job.sink, data, key)
        self.producer.poll(0)

    def wait(self, sent: Any) -> None:
        self.producer.flush()


def _dotted(options: dict[str, Any]) -> dict[str, Any]:
    return {name.replace("_", "."): value for name, value in options.items()}


LIBRARIES: Final[dict[str, type[Library]]] = {
    "minikafka.sync": Minikafka,
    "kafka-python": KafkaPython,
    "confluent-kafka": Confluent,
}
type Program = Callable[[Library, int], Figures]


def run(pipe: Connection, program: Program, job: Job) -> Figures:
    """Run one of the programs below, after a short run that loads the library's code."""
    warnings.simplefilter("ignore", DeprecationWarning)  # kafka-python prefers serializer classes.
    library = LIBRARIES[job.library](job)
    program(library, 1)
    library.reading["group_id"] += "-measured"
    return program(library, job.records)


def read(library: Library, records: int, deserializer: Convert = FROM_JSON) -> Figures:
    """Read records with a deserializer, in a `for` loop."""
    with _consuming(library, deserializer) as consumer, Meter([os.getpid()]) as meter:
        for _ in islice(library.read(consumer), records):
            pass
    return _cpu(meter, records)


def read_typed(library: Library, records: int) -> Figures:
    """Read the same records as models."""
    from .orders import Order

    return read(library, records, library.deserializer_for(Order))


def send(library: Library, records: int) -> Figures:
    """Send records with a serializer, and wait for the acknowledgements at the end."""
    with _producing(library, TO_JSON, order_of(0)), Meter([os.getpid()]) as meter:
        for number in range(records):
            library.send(key_of(number), order_of(number))
        library.producer.flush()
    return _cpu(meter, records)


def send_with_uuids(library: Library, records: int) -> Figures:
    """Send records like `send`, each with a key of its own, which the client has to hash."""
    keys = [str(uuid.uuid4()).encode() for _ in range(records)]
    with _producing(library, TO_JSON, order_of(0)), Meter([os.getpid()]) as meter:
        for number, key in enumerate(keys):
            library.send(key, order_of(number))
        library.producer.flush()
    return _cpu(meter, records)


def send_typed(library: Library, records: int) -> Figures:
    """Send models like `send`; they are created before the measurement."""
    from .orders import Order

    orders = [Order(**order_of(number)) for number in range(1000)]
    serializer = library.serializer_for(Order)
    with _producing(library, serializer, orders[0]), Meter([os.getpid()]) as meter:
        for number, order in enumerate(islice(cycle(orders), records)):
            library.send(key_of(number), order)
        library.producer.flush()
    return _cpu(meter, records)


def transform(library: Library, records: int) -> Figures:
    """Read records with a deserializer, change them, and send them with a serializer."""
    with (
        _producing(library, TO_JSON, order_of(0)),
        _consuming(library, FROM_JSON) as consumer,
        Meter([os.getpid()]) as meter,
    ):
        for key, order in islice(library.read(consumer), records):
            library.send(key, order | {"tax": order["amount"] * 0.2})
        library.producer.flush()
    return _cpu(meter, records)


def send_and_wait(library: Library, records: int) -> Figures:
    """Wait for the acknowledgement of each record before the next one is sent."""
    value = TO_JSON(order_of(0))
    with _producing(library, None, b""), Meter([]) as meter:
        for number in range(records):
            library.wait(library.send(key_of(number), value))
    return {"time, µs per record": meter.seconds * 1e6 / records}


def fill_buffer(pipe: Connection, bootstrap: str, topic: str, buffer_bytes: int) -> Figures:
    """Send records of 100 bytes until minikafka's buffer is full; the parent pauses the broker."""
    from minikafka import KafkaError
    from minikafka.sync import Producer

    producer = Producer(
        bootstrap_servers=bootstrap, buffer_memory_bytes=buffer_bytes, max_block_ms=3_000
    ).start()
    producer.send_and_wait(topic, b"")
    pipe.send("ready")
    pipe.recv()
    records, before_bytes = 0, memory_bytes(os.getpid())
    with suppress(KafkaError):
        while True:
            producer.send(topic, bytes(100))
            records += 1
    growth_mib = (memory_bytes(os.getpid()) - before_bytes) / (1 << 20)
    return {"growth of memory, MiB": growth_mib, "records": records}


def _producing(library: Library, serializer: Convert, first_value: object) -> closing[Any]:
    """Open the library's producer for a `with` block, and connect it with a first record."""
    library.open_producer(serializer)
    library.wait(library.send(key_of(0), first_value))
    return closing(library.producer)


@contextmanager
def _consuming(library: Library, deserializer: Convert) -> Generator[Any]:
    """Open the library's consumer for a `with` block, and commit at its end."""
    with closing(library.new_consumer(deserializer)) as consumer:
        yield consumer
        consumer.commit()


def _cpu(meter: Meter, records: int) -> Figures:
    return {"CPU, µs per record": meter.cpu_us(records)}
