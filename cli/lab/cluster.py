"""`minikafka lab cluster`: kills one of three nodes and adds a fourth; a picture shows each step.

    start ── topics and records ── kill one ── a fourth joins ── reassign ── read all records

A producer writes records with acks=all between the steps, and at the end a consumer reads all of
them. An acknowledged record that cannot be read is lost, and makes the exit status 1.
"""

import asyncio
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

import click

from ...client.admin import AdminClient, NewTopic
from ...client.cluster import Cluster
from ...client.consumer import Consumer
from ...client.producer import Producer
from ...protocol.topic_partition import TopicPartition
from ...testing.cluster import Cluster as BrokerCluster
from ...testing.ledger import Ledger
from ...tutorials.labs.cluster_picture import draw_cluster
from ...tutorials.labs.cluster_view import ClusterView, lines_of, look
from ..admin.topic_reassign import plan_reassignment
from ..command import reporting_interruption
from ..failure import DONE, FAILED
from ..node.cluster_watch import ClusterWatch
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from .results import (
    describe_machine,
    pictures_option,
    print_written,
    require_matplotlib,
    results_option,
    run_lab,
    scratch_directory,
    write_json,
)

TOPICS: Final = {"orders": 4, "payments": 2}
TOPIC_CONFIGS: Final = {"min.insync.replicas": "2", "segment.bytes": "60000"}
NODE_OPTIONS: Final = ("-c", "broker.session.timeout.ms=2000")
VOTERS: Final = 3
VALUE_BYTES: Final = 100
POLL_S: Final = 0.1


@click.command()
@click.option(
    "--records",
    metavar="N",
    type=click.IntRange(1, 1_000_000),
    default=2000,
    show_default=True,
    help="Write N records before a node is killed, N afterwards, and N while partitions move to "
    "the new node.",
)
@results_option
@pictures_option
@reporting_interruption()
def cluster(records: int, results: Path, draws: bool) -> int:
    """Show a cluster that loses a node and gets a new one.

    The exit status is 1 if an acknowledged record cannot be read at the end.

    \b
    Examples:
      minikafka lab cluster
      minikafka lab cluster --records 20000
    """
    require_matplotlib(draws)
    machine = describe_machine()
    with progress_reporter() as reporter, scratch_directory() as directory:
        report = run_lab(_run(directory, records, reporter))
    click.echo(f"\n{report.lesson}")
    steps = [asdict(view) for view in report.views]
    account = {"acknowledged": report.acknowledged, "read": report.read, "lost": report.lost}
    write_json(
        results / "cluster",
        {"machine": machine, "lesson": report.lesson, "account": account, "steps": steps},
    )
    if draws:
        print_written(draw_cluster(report.views, report.lesson, results / "cluster"))
    return FAILED if report.lost else DONE


@dataclass(slots=True)
class Report:
    """The cluster after each step, and the number of records."""

    views: list[ClusterView] = field(default_factory=list[ClusterView])
    acknowledged: int = 0
    read: int = 0
    lost: int = 0

    @property
    def lesson(self) -> str:
        """The result of the experiment in a sentence."""
        return (
            f"A broker was killed and another one joined; {self.acknowledged:,} records were "
            f"acknowledged, {self.read:,} read at the end, {self.lost:,} lost."
        )


async def _run(directory: Path, records: int, reporter: ProgressReporter) -> Report:
    nodes = BrokerCluster(*NODE_OPTIONS, nodes=VOTERS, data_dir=directory, environment=os.environ)
    try:
        await asyncio.to_thread(nodes.start)
        voters = nodes.bootstrap_servers
        async with (
            AdminClient(bootstrap_servers=voters) as admin,
            Producer(bootstrap_servers=voters) as producer,
            Cluster(bootstrap_servers=voters) as cluster,
        ):
            experiment = _Experiment(nodes, admin, producer, cluster, reporter, records)
            return await experiment.run()
    finally:
        await asyncio.to_thread(nodes.kill)


class _Experiment:
    """Runs the steps of the experiment, and stores the state of the cluster after each one."""

    def __init__(
        self,
        nodes: BrokerCluster,
        admin: AdminClient,
        producer: Producer,
        cluster: Cluster,
        reporter: ProgressReporter,
        records: int,
    ) -> None:
        self._nodes = nodes
        self._admin = admin
        self._producer = producer
        self._cluster = cluster
        self._watch = ClusterWatch(cluster, admin, TOPICS)
        self._reporter = reporter
        self._records = records
        self._ledger = Ledger(text=lambda number: b"." * VALUE_BYTES)
        self._report = Report()

    async def run(self) -> Report:
        """Run all steps, then read all records."""
        await self._wait_for_brokers()
        await self._show("1. Three brokers; one of them is the controller")
        await self._admin.create_topics(
            [NewTopic(name, count, 3, TOPIC_CONFIGS) for name, count in TOPICS.items()]
        )
        await self._write()
        await self._watch.until_in_sync()
        await self._show("2. Two topics with three replicas of each partition, in segments")
        victim = await self._kill_a_leader()
        await self._show(f"3. Broker {victim} was killed; the others lead its partitions")
        await asyncio.to_thread(self._nodes.join)
        await self._wait_for_brokers()
        await self._show("4. A fourth broker has joined, without partitions")
        await self._reassign()
        await self._show("5. The partitions of the killed broker were reassigned to the fourth")
        await self._read()
        return self._report

    async def _wait_for_brokers(self) -> None:
        await self._watch.until(f"{VOTERS} brokers", lambda: len(self._cluster.brokers) == VOTERS)

    async def _show(self, step: str) -> None:
        view = await look(self._cluster, step, list(self._nodes.brokers))
        self._report.views.append(view)
        self._reporter.say("\n".join(["", step, *lines_of(view)]))

    async def _write(self) -> None:
        """Write records, and wait until all are acknowledged."""
        topics, ledger = list(TOPICS), self._ledger
        numbers = [ledger.add() for _ in range(self._records)]
        deliveries = [
            await self._producer.send(topics[number % 2], ledger.value(number), key=b"%d" % number)
            for number in numbers
        ]
        for number, delivery in zip(numbers, deliveries, strict=True):
            await delivery
            ledger.acknowledge(number)

    async def _kill_a_leader(self) -> int:
        """Kill a leader that is not the controller, and write records in the meantime."""
        await self._cluster.refresh()
        controller = next((each.id for each in self._cluster.brokers if each.is_controller), None)
        leaders = {each.leader for each in self._watch.partitions} - {controller, None}
        victim = min(each for each in leaders if each is not None)
        await asyncio.to_thread(self._nodes.brokers[victim].kill)
        await self._write()
        await self._watch.until_led_without(victim)
        return victim

    async def _reassign(self) -> None:
        """Spread all partitions over the available brokers, and wait for the new replicas."""
        alive = [broker.id for broker in self._cluster.brokers]
        current = {
            TopicPartition(each.topic, each.index): each.replicas for each in self._watch.partitions
        }
        plan = plan_reassignment(current, alive)
        await self._admin.alter_partition_reassignments(plan)
        await self._write()
        while await self._admin.list_partition_reassignments():
            await asyncio.sleep(POLL_S)
        await self._watch.until_in_sync()

    async def _read(self) -> None:
        """Read all records, and count the lost ones."""
        ledger = self._ledger
        async with Consumer(
            bootstrap_servers=self._nodes.bootstrap_servers, auto_offset_reset="earliest"
        ) as consumer:
            partitions = [TopicPartition(each.topic, each.index) for each in self._watch.partitions]
            consumer.assign(partitions)
            async for record in consumer.until_end():
                ledger.read(TopicPartition(record.topic, record.partition), [record.value or b""])
        self._report.acknowledged = ledger.acknowledged_count
        self._report.read = ledger.read_count
        self._report.lost = sum(fault.kind == "lost" for fault in ledger.faults())
