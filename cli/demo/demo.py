"""`minikafka demo`: kills nodes under load, and counts the records lost.

    start    three nodes, and a topic with three replicas
    write    numbered records with acks=all                         ──┐
    kill     the leader of a partition, then the controller           │ the producer continues
    restart  each on the same data and port                         ──┘
    read     all records
    check    each acknowledged record is there once, in order, unchanged (testing/ledger.py),
             and the replicas are equal, byte for byte (testing/replica_files.py)

With --nodes 1 a single node is killed and restarted. scenes.py has the events, writer.py the
producer. The values are lines of the reference that Python includes for help(). Memory is limited
to two bytes per record and the records in flight.
"""

import asyncio
import logging
import os
import shutil
import tempfile
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from itertools import groupby
from pathlib import Path
from typing import Any, Final

import click

from ...client.consumer import Consumer
from ...protocol.topic_partition import TopicPartition
from ...testing.broker import SECURE
from ...testing.cluster import Cluster
from ...testing.ledger import FAULT_KINDS, Ledger
from ...testing.replica_files import differing_partitions
from .. import command
from ..failure import DONE, FAILED
from ..node.secure_option import secure_option
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from .scenes import PARTITIONS, SingleNode, ThreeNodes
from .users import OPERATIONS, add_user
from .writer import TOPIC, Writer

MIN_RECORDS: Final = 1000
READ_RECORDS: Final = 5000
"""Records that do not arrive within this time count as lost."""


@click.command()
@click.option(
    "--records",
    metavar="N",
    type=click.IntRange(min=MIN_RECORDS),
    default=1_000_000,
    show_default=True,
    help="Number of records to write.",
)
@click.option(
    "--nodes",
    type=click.Choice(["1", "3"]),
    default="3",
    show_default=True,
    help="Number of nodes.",
)
@click.option("--keep", is_flag=True, help="Keep the data directories, and print their location.")
@secure_option
@command.reporting_interruption()
def demo(records: int, nodes: str, keep: bool, secure: bool) -> int:
    """Kill nodes under load, and count the records lost.

    Three nodes keep three copies of each record. While a producer writes a million records, the
    command kills the leader of a partition and then the controller, and restarts both. The exit
    status is 1 if an acknowledged record is missing, duplicated, out of order or changed, or if two
    copies differ.

    \b
    Examples:
      minikafka demo
      minikafka demo --nodes 1 --records 20000 --keep
    """
    logging.getLogger("minikafka.client").setLevel(logging.ERROR)  # Lost connections are expected.
    directory = Path(tempfile.mkdtemp(prefix="minikafka-demo-"))
    try:
        with progress_reporter() as reporter:
            is_good = command.run_until_terminated(
                Demo(directory, int(nodes), records, reporter, is_secure=secure).run(),
                ends_by_signal=False,
            )
    finally:
        if keep:
            click.echo(f"The data directories are in {directory}.")
        else:
            shutil.rmtree(directory, ignore_errors=True)
    return DONE if is_good else FAILED


class Demo:
    """One run: the nodes, the writer, the events, and the check at the end."""

    def __init__(
        self,
        directory: Path,
        node_count: int,
        record_count: int,
        reporter: ProgressReporter,
        *,
        is_secure: bool = False,
    ) -> None:
        self._reporter = reporter
        self._is_secure = is_secure
        options = ("--flush", "fsync", *([SECURE] if is_secure else []))
        self._nodes = Cluster(
            *options, nodes=node_count, data_dir=directory, environment=os.environ
        )
        lines = read_text()
        self._ledger = Ledger(text=lambda number: lines[number % len(lines)])
        self._record_count = record_count
        self._writer = Writer(self._ledger, record_count, reporter)
        self._scenes: SingleNode | ThreeNodes

    async def run(self) -> bool:
        """Run all steps, and return whether the check succeeded; the nodes are always stopped."""
        async with AsyncExitStack() as stack:
            stack.push_async_callback(asyncio.to_thread, self._nodes.kill)
            await self._start()
            scenes = SingleNode if len(self._nodes.brokers) == 1 else ThreeNodes
            self._scenes = scenes(self._nodes, self._writer, self._reporter)
            stack.push_async_callback(self._scenes.close)
            await self._scenes.prepare()
            writer, reader = await self._options_of("writer"), await self._options_of("reader")
            await self._write(writer)
            await self._read(reader)
            await self._scenes.finish()
        return self._check()

    async def _start(self) -> None:
        await asyncio.to_thread(self._nodes.start)
        for node in self._nodes.brokers.values():
            self._reporter.say(
                f"Node {node.node_id} is ready at {node.bootstrap_servers} after "
                f"{node.ready_after_s * 1000:.0f} ms."
            )

    async def _options_of(self, user: str) -> dict[str, Any]:
        """Return the options of the writer or the reader; with --secure, add it as a user."""
        if not self._is_secure:
            return self._nodes.client_options
        self._reporter.say(
            f"The {user} uses TLS and SCRAM; an ACL lets it only {OPERATIONS[user]} {TOPIC}."
        )
        return await add_user(self._nodes, user)

    async def _write(self, options: dict[str, Any]) -> None:
        """Write all records while the events take place."""
        loop, count = asyncio.get_running_loop(), self._record_count
        condition = "it is on disk"
        if len(self._nodes.brokers) > 1:
            condition = "all in-sync replicas, at least two, have it on disk"
        self._reporter.say(
            f"Writing {count:,} records, each a numbered line of Python's reference; "
            f"a record is acknowledged when {condition}."
        )
        start_s = loop.time()
        tasks = [
            asyncio.create_task(self._scenes.play()),
            asyncio.create_task(self._writer.run(options)),
        ]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        self._say_rate("Wrote", self._ledger.acknowledged_count, loop.time() - start_s)

    async def _read(self, options: dict[str, Any]) -> None:
        """Read all records of the topic into the ledger."""
        loop, ledger = asyncio.get_running_loop(), self._ledger
        self._reporter.say("Reading all records.")
        start_s = loop.time()
        names = [TopicPartition(TOPIC, index) for index in range(PARTITIONS)]
        async with Consumer(TOPIC, **options, auto_offset_reset="earliest") as consumer:
            total = sum((await consumer.end_offsets(names)).values())
            async for batch in consumer.batches(READ_RECORDS, until_end=True):
                for partition, records in groupby(batch, lambda record: record.partition):
                    ledger.read(names[partition], (record.value or b"" for record in records))
                self._reporter.progress("records read", ledger.read_count, total)
        self._say_rate("Read", ledger.read_count, loop.time() - start_s)

    def _say_rate(self, what: str, count: int, seconds: float) -> None:
        rate = count / seconds
        self._reporter.say(f"{what} {count:,} records in {seconds:.1f} s: {rate:,.0f} per second.")

    def _check(self) -> bool:
        """Print the faults that the ledger found, and compare the replicas on disk."""
        faults = Counter(fault.kind for fault in self._ledger.faults())
        kinds = ", ".join(f"{faults[kind]:,} {kind}" for kind in FAULT_KINDS)
        self._reporter.say(f"Of {self._ledger.acknowledged_count:,} acknowledged records: {kinds}.")
        is_good = not faults and self._are_copies_equal()
        good = "Every acknowledged record is there exactly once, in the order of its partition."
        self._reporter.say(good if is_good else "The check failed.")
        return is_good

    def _are_copies_equal(self) -> bool:
        nodes = self._nodes.brokers.values()
        if len(nodes) == 1:
            return True
        different = differing_partitions((node.data_dir for node in nodes), TOPIC)
        if different:
            self._reporter.say(f"The copies differ: {', '.join(different)}.")
        else:
            self._reporter.say("The three copies of each partition are the same, byte for byte.")
        return not different


def read_text() -> Sequence[bytes]:
    """Return the lines of Python's language reference, as in help() (PSF licence)."""
    from pydoc_data.topics import topics  # Not at the top: the module has 700 KB.

    lines = (line.strip() for text in topics.values() for line in text.splitlines())
    return [line.encode() for line in lines if line]
