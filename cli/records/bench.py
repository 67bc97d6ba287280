"""`minikafka bench`: measures the throughput and latency of a Kafka cluster with our client.

    produce   sends records as fast as the cluster acknowledges them
    consume   reads the records of a topic as fast as they arrive
    latency   sends one record at a time, and waits until it is acknowledged and received

The output has the format of Kafka's ProducerPerformance, where a MB is 2**20 bytes:

    5012 records sent, 1002.4 records/sec (0.96 MB/sec), 1.2 ms avg latency, 14.0 ms max latency.

Without --topic the commands create a topic and delete it at the end; `consume` fills it first. The
client is written in Python and uses more time than the broker: to find a broker's limits, or to
compare brokers, use benchmarks/.
"""

import json
from array import array
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from time import perf_counter
from typing import Any, Final

import click

from ...client.admin import NewTopic
from ...client.consume.ends import Ends
from ...client.consumer import Consumer
from ...client.finite_consumer import FiniteConsumer
from ...client.produce.in_flight import InFlight
from ...client.producer import Acks, CompressionName, Producer
from ...hosting.shell_command import shell_command
from ...protocol.errors import ErrorCode, error_class
from .. import command
from ..command import Bootstrap, acks_option, compression_option
from ..failure import Failure
from ..permissions import BENCH_TOPIC
from ..terminal.table import counted

NO_OUTPUT: Final = "none"
MAX_IN_FLIGHT: Final = 100_000
BATCH_RECORDS: Final = 1000
TIMEOUT_MS: Final = 5000
DEFAULT_RECORD_BYTES: Final = 100
MAX_SAMPLES: Final = 100_000
"""`bench produce` measures at most this many latencies, because each one slows the producer."""
WINDOW_S: Final = 5.0
MEBIBYTE: Final = 1 << 20
PERCENTILES: Final = (50, 95, 99, 99.9)
TopicAlreadyExists: Final = error_class(ErrorCode.TOPIC_ALREADY_EXISTS)
topic_option: Final = click.option(
    "--topic",
    metavar="NAME",
    default=BENCH_TOPIC,
    show_default=True,
    help="Topic to use. The default topic is deleted at the end, others are kept.",
)
size_option: Final = click.option(
    "--record-bytes",
    metavar="N",
    type=click.IntRange(min=1, max=1_000_000),
    default=DEFAULT_RECORD_BYTES,
    show_default=True,
    help="Size of the value of each record.",
)


def records_option[Command: Callable[..., Any]](default: int) -> Callable[[Command], Command]:
    """Return a decorator that adds the option --records with this default to a command."""
    return click.option(
        "--records",
        metavar="N",
        type=click.IntRange(min=1),
        default=default,
        show_default=True,
        help="Number of records.",
    )


@dataclass(frozen=True, slots=True)
class Load:
    """The records to send, and the options of the producer."""

    topic: str
    record_count: int
    record_bytes: int = DEFAULT_RECORD_BYTES
    acks: Acks = "all"
    compression: CompressionName = "none"
    partitions: int = 1

    def value(self) -> bytes:
        """Return the value of every record: random bytes, which are the same in each run."""
        return Random(0).randbytes(self.record_bytes)


@click.group()
def bench() -> None:
    """Measure the throughput and latency of a cluster.

    \b
    Example:
      minikafka bench produce --records 1000000 --record-bytes 100
    """


@bench.command()
@topic_option
@click.option(
    "--partitions",
    metavar="N",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Number of partitions if the topic does not exist yet.",
)
@records_option(500_000)
@size_option
@acks_option
@compression_option
@command.output_option
@command.cluster_options
def produce(
    topic: str, partitions: int, records: int, output: str, bootstrap: Bootstrap, **options: Any
) -> None:
    """Measure how fast the cluster acknowledges records.

    \b
    Example:
      minikafka bench produce --records 1000000 --acks 1
    """
    load = Load(
        topic,
        records,
        options["record_bytes"],
        options["acks"],
        options["compression"],
        partitions,
    )
    command.run(_produce(bootstrap, load, output))


@bench.command()
@topic_option
@records_option(500_000)
@command.output_option
@command.cluster_options
def consume(topic: str, records: int, output: str, bootstrap: Bootstrap) -> None:
    """Measure how fast records are read from the beginning of a topic.

    \b
    Example:
      minikafka bench consume --records 100000
    """
    command.run(_consume(bootstrap, topic, records, output))


@bench.command()
@topic_option
@records_option(5000)
@size_option
@acks_option
@command.output_option
@command.cluster_options
def latency(
    topic: str, records: int, record_bytes: int, acks: Acks, output: str, bootstrap: Bootstrap
) -> None:
    """Measure the latency of single records.

    The command measures the time until a record is acknowledged, and until a consumer receives it.

    \b
    Example:
      minikafka bench latency --records 10000 -o json
    """
    load = Load(topic, records, record_bytes, acks)
    command.run(_latency(bootstrap, load, output))


class Measurement:
    """The throughput and latencies of one run; `verb` is "sent", "received" or "acknowledged"."""

    def __init__(self, verb: str, began_s: float) -> None:
        self.verb = verb
        self.record_count = 0
        self.byte_count = 0
        self._began_s = began_s
        self._window = (began_s, 0, 0)
        self._latencies_ms = array("d")
        self._window_index = 0

    def add(self, record_count: int, byte_count: int) -> None:
        """Count records and their bytes."""
        self.record_count += record_count
        self.byte_count += byte_count

    def add_latency(self, latency_ms: float) -> None:
        """Add the latency of one record."""
        self._latencies_ms.append(latency_ms)

    def window_line(self, now_s: float) -> str | None:
        """Return a line about the last WINDOW_S seconds, or None if they are not over yet."""
        began_s, record_count, byte_count = self._window
        if now_s - began_s < WINDOW_S:
            return None
        latencies_ms = self._latencies_ms[self._window_index :]
        self._window = (now_s, self.record_count, self.byte_count)
        self._window_index = len(self._latencies_ms)
        counts = (self.record_count - record_count, self.byte_count - byte_count)
        return _line(self.verb, *counts, now_s - began_s, latencies_ms, ".1f") + "."

    def summary(self, now_s: float) -> dict[str, Any]:
        """Return all figures of the run by name, in the units of the names."""
        elapsed_s = now_s - self._began_s
        figures: dict[str, Any] = {
            "records": self.record_count,
            "bytes": self.byte_count,
            "elapsed_s": round(elapsed_s, 3),
            "records_per_s": round(self.record_count / elapsed_s, 1),
            "mb_per_s": round(self.byte_count / elapsed_s / MEBIBYTE, 2),
        }
        if self._latencies_ms:
            figures["avg_latency_ms"] = round(_average(self._latencies_ms), 3)
            figures["max_latency_ms"] = round(max(self._latencies_ms), 3)
            for share, latency_ms in self._percentiles():
                figures[f"p{share}_ms"] = round(latency_ms, 3)
        return figures

    def last_line(self, now_s: float) -> str:
        """Return the line about the whole run."""
        counts = (self.record_count, self.byte_count)
        line = _line(self.verb, *counts, now_s - self._began_s, self._latencies_ms, ".2f")
        percentiles = [f"{ms:.2f} ms {share}th" for share, ms in self._percentiles()]
        return ", ".join([line, *percentiles]) + "."

    def _percentiles(self) -> list[tuple[float, float]]:
        """Return pairs of percentile and latency in ms; an empty list if none was measured."""
        ordered = sorted(self._latencies_ms)
        if not ordered:
            return []
        return [(share, ordered[_rank(share, len(ordered))]) for share in PERCENTILES]


def _line(
    verb: str,
    record_count: int,
    byte_count: int,
    seconds: float,
    latencies_ms: array[float],
    decimals: str,
) -> str:
    rate, mb_rate = record_count / seconds, byte_count / seconds / MEBIBYTE
    line = f"{record_count} records {verb}, {rate:.1f} records/sec ({mb_rate:.2f} MB/sec)"
    if not latencies_ms:
        return line
    average, longest = format(_average(latencies_ms), decimals), format(max(latencies_ms), decimals)
    return f"{line}, {average} ms avg latency, {longest} ms max latency"


def _average(latencies_ms: array[float]) -> float:
    return sum(latencies_ms) / len(latencies_ms)


def _rank(share: float, count: int) -> int:
    """Return the index of a percentile in `count` ordered values (nearest-rank method)."""
    return max(-(-int(share * 10) * count // 1000) - 1, 0)


async def _produce(bootstrap: Bootstrap, load: Load, output: str) -> None:
    async with _topic(bootstrap, load):
        measurement = await _send(bootstrap, load, output)
        _print_result(measurement, perf_counter(), output)


async def _send(bootstrap: Bootstrap, load: Load, output: str) -> Measurement:
    """Send all records; with the output "table", print a line every WINDOW_S seconds."""
    producer = Producer(**bootstrap.options, acks=load.acks, compression_type=load.compression)
    async with await command.connect(producer):
        measurement = Measurement("sent", perf_counter())
        in_flight, value = InFlight(), load.value()
        sample_every = -(-load.record_count // MAX_SAMPLES)

        def on_response(sent_s: float, _future: object) -> None:
            measurement.add_latency((perf_counter() - sent_s) * 1000)

        for index in range(load.record_count):
            sent_s = perf_counter()
            future = await producer.send(load.topic, value)
            in_flight.add(future)
            if index % sample_every == 0:
                future.add_done_callback(partial(on_response, sent_s))
            if index % BATCH_RECORDS == BATCH_RECORDS - 1:
                await in_flight.settle(MAX_IN_FLIGHT)
                if in_flight.failed_count:
                    break  # The rates would include records that were not written.
                measurement.add(BATCH_RECORDS, BATCH_RECORDS * len(value))
                _print_window(measurement, perf_counter(), output)
        await in_flight.settle(0)
        rest = load.record_count - measurement.record_count
        measurement.add(rest, rest * len(value))
        if in_flight.first_error is not None:
            failed = counted(in_flight.failed_count, "record")
            raise Failure(f"{failed} failed: {in_flight.first_error}") from in_flight.first_error
        return measurement


async def _consume(bootstrap: Bootstrap, topic: str, record_count: int, output: str) -> None:
    if topic != BENCH_TOPIC:
        await _read(bootstrap, topic, record_count, output)
        return
    load = Load(topic, record_count)
    async with _topic(bootstrap, load):
        await _send(bootstrap, load, NO_OUTPUT)
        await _read(bootstrap, topic, record_count, output)


async def _read(bootstrap: Bootstrap, topic: str, record_count: int, output: str) -> None:
    consumer = FiniteConsumer(
        topic,
        **bootstrap.options,
        auto_offset_reset="earliest",
        isolation_level="read_uncommitted",  # An open transaction must not end the measurement.
        default_api_timeout_ms=TIMEOUT_MS,
    )
    async with await command.connect(consumer):
        ends, last_s = Ends(), perf_counter()
        measurement = Measurement("received", last_s)
        while (room := min(BATCH_RECORDS, record_count - measurement.record_count)) and (
            batches := await consumer.getmany_before(ends, room)
        ):
            for records in batches.values():
                size_bytes = sum(len(each.key or b"") + len(each.value or b"") for each in records)
                measurement.add(len(records), size_bytes)
            last_s = perf_counter()
            _print_window(measurement, last_s, output)
        if not measurement.record_count:
            fill = shell_command("minikafka bench produce", options=("--topic", topic))
            remedy = f"fill it with `{fill}`"
            raise Failure(f"topic {topic} is empty: {remedy}")
        _print_result(measurement, last_s, output)


async def _latency(bootstrap: Bootstrap, load: Load, output: str) -> None:
    async with _topic(bootstrap, load):
        await _measure_latency(bootstrap, load, output)


async def _measure_latency(bootstrap: Bootstrap, load: Load, output: str) -> None:
    producer = Producer(**bootstrap.options, acks=load.acks, linger_ms=0)
    consumer = Consumer(
        load.topic,
        **bootstrap.options,
        auto_offset_reset="latest",
        isolation_level="read_uncommitted",
    )
    async with await command.connect(producer), await command.connect(consumer):
        value = load.value()
        acknowledged = Measurement("acknowledged", perf_counter())
        received = Measurement("received", perf_counter())
        for _ in range(load.record_count):
            sent_s = perf_counter()
            await producer.send_and_wait(load.topic, value)
            acknowledged.add(1, len(value))
            acknowledged.add_latency((perf_counter() - sent_s) * 1000)
            await consumer.getone(TIMEOUT_MS)
            received.add(1, len(value))
            received.add_latency((perf_counter() - sent_s) * 1000)
        for measurement in (acknowledged, received):
            _print_result(measurement, perf_counter(), output)


@asynccontextmanager
async def _topic(bootstrap: Bootstrap, load: Load) -> AsyncGenerator[None]:
    """Create the topic if it does not exist; delete the default topic at the end."""
    async with await command.connect_admin(bootstrap) as admin:
        with suppress(TopicAlreadyExists):
            await admin.create_topics([NewTopic(load.topic, num_partitions=load.partitions)])
        try:
            yield
        finally:
            if load.topic == BENCH_TOPIC:
                await admin.delete_topics([BENCH_TOPIC])


def _print_window(measurement: Measurement, now_s: float, output: str) -> None:
    line = measurement.window_line(now_s)
    if line is not None and output == "table":
        click.echo(line)


def _print_result(measurement: Measurement, now_s: float, output: str) -> None:
    if output == "json":
        click.echo(json.dumps({"what": measurement.verb} | measurement.summary(now_s)))
    else:
        click.echo(measurement.last_line(now_s))
