"""Runs a whole cluster in one thread: nodes, clients and faults, with all checks.

    start      all nodes start, and a topic is created
    safety     clients work while faults occur
    liveness   after the last fault, all operations end, all replicas get in sync, and consumers
               reach the end
    result     all records and the logs on all disks are read, and the history is checked

A seed always has the same result, to the byte (see `trace`). This requires constant hashes of
strings, for which `python -m tests.sim` sets PYTHONHASHSEED.
"""

import asyncio
import gc
import traceback
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any

from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.administration.configs import ConfigResource
from minikafka.client.consumer import Consumer
from minikafka.client.errors import KafkaError
from minikafka.client.record import ConsumerRecord
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate, iterate_batches

from ..support.parts import parts_of
from .as_events import report_on
from .clients import (
    API_TIMEOUT_MS,
    REQUEST_TIMEOUT_MS,
    SESSION_TIMEOUT_MS,
    TOPIC,
    Client,
    ConsumerClient,
    MemberClient,
    ReadingClient,
    SendingClient,
    UnsafeClient,
    Visitor,
)
from .cluster import CLIENT_PORT, CONTROL_PORT, SimulatedCluster, node_host, node_name, voters
from .cluster_check import check_history
from .cluster_history import ClusterHistory, Replica
from .compacted import COMPACTED_CONFIGS, KeyClient, keys_of
from .counting import COUNTERS, COUNTS, COUNTS_PARTITIONS, CountingClient, CountsReader
from .fencing import noting_owners
from .leases import Leases
from .machine import Machine
from .nemesis import Nemesis
from .operator import OperatorClient
from .pipelining import PipeliningClient
from .process import Process
from .restoring import Restores
from .setup import Setup
from .share_history import check_shares
from .sharing import (
    DEAD_LETTERS,
    JOBS,
    WORKERS,
    JobClient,
    WorkingClient,
    group_configs,
    noting_deliveries,
    origin_of,
)
from .watch import COMPACTED, GROUP, READ_BYTES, Watch

START_S = 60.0
LIVENESS_S = 60.0
"""Simulated time after the last fault until the cluster must be healthy again."""
CHECK_EVERY_S = 0.25
MAX_TURNS = 5_000_000


class LivenessError(Exception):
    """The cluster did not reach an expected state in time."""


@dataclass
class Result:
    """The violations and statistics of a run."""

    setup: Setup
    violations: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    """Reasons why a run without violations is not meaningful."""
    trace_hash: str = ""
    recent: list[str] = field(default_factory=list)
    operations: int = 0
    acknowledged: int = 0
    faults: Counter[str] = field(default_factory=Counter[str])
    operated: Counter[str] = field(default_factory=Counter[str])
    groups: Counter[str] = field(default_factory=Counter[str])
    """What has happened in the group and in the share group."""
    leases: Counter[str] = field(default_factory=Counter[str])
    leader_changes: int = 0
    turns: int = 0
    virtual_s: float = 0.0


class World(SimulatedCluster):
    """A simulated cluster with its clients."""

    check_every_s = CHECK_EVERY_S

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        super().__init__(self._random_for("loop"))
        self.history = ClusterHistory()
        self.history.shares.delivery_limit = setup.shares.delivery_limit
        self.violations: list[str] = []
        self.loop.max_turns = MAX_TURNS
        network = self.loop.network
        network.delay_s, network.jitter_s = setup.delay_s, setup.jitter_s
        network.split = setup.split
        for node_id in range(1, setup.nodes + 1):
            self._add_node(node_id)
        self.watch = Watch(self.machines)
        self.leases = Leases(self.machines)
        self.clients = self._make_clients()
        dice = self._random_for("nemesis")
        self.nemesis = Nemesis(self.loop, setup, self.machines, self.clients, dice, self.watch)
        self._by_host = {each.host: each for each in self.machines}
        self.loop.after_turn = self._check_invariants
        self.loop.set_exception_handler(self._failed)

    def run(self) -> Result:
        """Run all phases and return the result."""
        gc.collect()
        gc.disable()  # Its timing is not deterministic, and it may close unreferenced coroutines.
        try:
            asyncio.set_event_loop(self.loop)
            with noting_deliveries(self.history.shares), noting_owners(self.history.id_owners):
                self.loop.run_until_complete(self._main())
        except Exception as error:  # noqa: BLE001 - any error is a violation
            self.violations.append(f"{type(error).__name__}: {error}")
            if not isinstance(error, LivenessError):
                self.violations.append(traceback.format_exc())
        finally:
            asyncio.set_event_loop(None)
            result = self._result()
            self.loop.end()
            gc.enable()
        return result

    def _result(self) -> Result:
        history, loop = self.history, self.loop
        return Result(
            self.setup,
            [
                *self.watch.violations,
                *self.watch.owners.violations,
                *sorted(self.leases.violations),
                *self.violations,
            ],
            self._doubts(),
            loop.trace.hash,
            list(loop.trace.recent),
            history.operations,
            sum(send.outcome == "ok" for send in history.sends),
            self.nemesis.fired,
            history.operated,
            self.watch.owners.counts + history.shares.counts(),
            self.leases.counts,
            self.watch.leader_changes,
            loop.turns,
            loop.now_s,
        )

    def _doubts(self) -> list[str]:
        """Return the reasons why the run is not meaningful.

        The cluster must have worked before the first fault, and all enabled faults must have
        occurred.
        """
        doubts: list[str] = []
        early = [
            each
            for each in (*self.history.sends, *self.history.commits)
            if each.began_s < self.nemesis.first_s
        ]
        if sum(each.outcome == "ok" for each in early) < max(len(early) / 2, 1):
            doubts.append("fewer than half of the first operations were acknowledged")
        if self.setup.nodes > 1 and not (self.watch.moves or self.leases.counts["extended"]):
            doubts.append("no leader changed")
        if self.setup.shares.members and not self.history.shares.counts()["accept"]:
            doubts.append("no acceptance was confirmed")
        missing = [each for each in self.setup.faults if not self.nemesis.fired[each]]
        if missing:
            doubts.append(f"faults that did not occur: {' '.join(missing)}")
        return doubts

    # Setup

    def _random_for(self, purpose: str) -> Random:
        return Random(f"{purpose} {self.setup.seed}")

    def _add_node(self, node_id: int) -> None:
        setup = self.setup
        options: dict[str, Any] = {
            "flush": setup.flush,
            "log_segment_bytes": setup.segment_bytes,
            "metadata_log_segment_bytes": 4 * setup.segment_bytes,
            "metadata_log_max_record_bytes_between_snapshots": setup.segment_bytes,
            "log_cleaner_enable": "away" in setup.faults,
            "log_cleaner_backoff_ms": 200,
            "log_cleaner_replica_wait_ms": setup.replica_wait_ms,
            "auto_create_topics_enable": False,
            "offsets_topic_num_partitions": 2,
            "offsets_retention_check_interval_ms": 10 if setup.operations else 1000,
            "transaction_state_log_num_partitions": 2,
            "share_coordinator_state_topic_num_partitions": 2,
            "group_share_min_record_lock_duration_ms": 1000,
        }
        if options["log_cleaner_enable"]:
            # A jump of the clock would close the segments of the internal topics. The cleaner
            # would then rewrite batches that `Watch` compares byte for byte.
            options["log_roll_ms"] = 2**62
        if "damage" in setup.faults:
            options["log_verify_interval_ms"] = 2000
        if "hung-disk" in setup.faults:
            options["replica_lag_time_max_ms"] = 3000
        if "wrong-day" in setup.faults:  # No record is older than the default retention time.
            options["log_retention_check_interval_ms"] = 500
        for kind in ("group_consumer", "group_share"):
            for name in (kind, f"{kind}_min"):
                options[f"{name}_session_timeout_ms"] = SESSION_TIMEOUT_MS
                options[f"{name}_heartbeat_interval_ms"] = SESSION_TIMEOUT_MS // 3
        host_of = node_host
        if "wrong-name" in setup.faults:
            host_of = node_name
            options["advertise"] = f"{node_name(node_id)}:{CLIENT_PORT}"
            self.loop.names.addresses[node_name(node_id)] = [node_host(node_id)]
        if setup.nodes > 1:
            count = setup.nodes - setup.observers
            if node_id <= count:
                options["voters"] = voters(count, host_of)
            else:
                hosts = map(host_of, range(1, count + 1))
                options["join"] = ",".join(f"{host}:{CONTROL_PORT}" for host in hosts)
        self.add_machine(self._random_for(f"node {node_id}"), **options).on_end = self._node_ended

    def _client_kinds(self) -> list[type[Client]]:
        setup = self.setup
        return [
            *[SendingClient] * setup.producers,
            *[UnsafeClient] * setup.unsafe_producers,
            *[ReadingClient] * setup.readers,
            *[MemberClient] * setup.members,
            *[OperatorClient] * bool(setup.operations),
            *[CountingClient] * setup.counters,
            *[CountsReader] * bool(setup.counters),
            *[PipeliningClient] * ("first-batch" in setup.faults),
            *[KeyClient] * ("away" in setup.faults),
            *[ConsumerClient] * setup.consumers,
            *[JobClient] * bool(setup.shares.members),
            *[WorkingClient] * setup.shares.members,
        ]

    def _make_clients(self) -> list[Client]:
        setup, kinds = self.setup, self._client_kinds()
        hosts = sum(not kind.is_guest for kind in kinds)
        return [
            kind(
                self.loop,
                number,
                f"127.0.2.{(number - 1) % hosts + 1}",
                self.bootstrap,
                setup,
                self.history,
                self.watch,
                self._random_for(f"client {number}"),
            )
            for number, kind in enumerate(kinds, 1)
        ]

    # Checks during the run

    def _check_invariants(self, processes: list[Process]) -> None:
        for process in processes:
            machine = self._by_host.get(process.host)
            if machine is not None and machine.process is process:
                self.watch.check(machine)
                self.leases.check(machine, self.watch.newest_image())

    def _node_ended(self, machine: Machine, reason: str) -> None:
        self.violations.append(f"{machine.name} has ended: {reason}")

    def _failed(self, loop: Any, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if isinstance(error, KafkaError):
            return  # A failed record, which is in the history.
        self.violations.append(f"{context['message']}: {error!r}")
        loop.trace.event(loop.now_s, "loop", f"{context['message']}: {error!r}")

    # Phases

    async def _main(self) -> None:
        for machine in self.machines:
            machine.start()
        await self._until(lambda: all(each.is_ready for each in self.machines), "start", START_S)
        if self.setup.shares.members:  # First, so that each node with the topic has the configs.
            await self._as_client(self._prepare(self._configure_share_group))
        await self._create_topics()
        for client in self.clients:
            client.start()
        await asyncio.sleep(2)
        await self._inject_faults()
        self.nemesis.heal()
        await self._settle()
        await self._as_client(self._read_all())
        if self.setup.counters:
            await self._as_client(self._read_counts())
        if self.setup.shares.members:
            await self._as_client(self._read_jobs())
        self._read_disks()
        self.violations += check_history(self.history) + check_shares(self.history.shares)
        report = report_on(self.history)
        if not report.is_valid:
            self.violations.append(report.text())
        if "restore" in self.setup.faults:
            self.nemesis.fired["restore"] += 1
            random = self._random_for("restore")
            await self._as_client(Restores(self, random, is_marked=random.random() < 0.7).run())

    async def _create_topics(self) -> None:
        for topic in self._topics():
            await self._as_client(self._prepare(partial(_create_topic, topic)))

    async def _inject_faults(self) -> None:
        await self.nemesis.run(self.setup.safety_s)

    async def _as_client(self, work: Any) -> None:
        await self.loop.new_process("127.0.2.254", "admin").create_task(work)

    def _topics(self) -> Iterator[NewTopic]:
        setup = self.setup
        configs = {"min.insync.replicas": str(setup.min_insync_replicas)}
        yield NewTopic(TOPIC, setup.partitions, setup.replication_factor, configs)
        if setup.counters:
            yield NewTopic(COUNTS, COUNTS_PARTITIONS, setup.replication_factor, configs)
        if "away" in setup.faults:
            yield NewTopic(COMPACTED, 1, 3, COMPACTED_CONFIGS)
        if setup.shares.members:
            yield NewTopic(JOBS, setup.shares.partitions, setup.replication_factor, configs)
        if setup.shares.has_dead_letters:
            enabled = configs | {"errors.deadletterqueue.group.enable": "true"}
            yield NewTopic(DEAD_LETTERS, 1, setup.replication_factor, enabled)

    async def _configure_share_group(self, admin: AdminClient) -> None:
        await admin.alter_configs({ConfigResource.group(WORKERS): group_configs(self.setup.shares)})

    async def _prepare(self, step: Callable[[AdminClient], Awaitable[None]]) -> None:
        """Repeat a step until the new cluster has carried it out."""
        give_up_s = self.loop.now_s + START_S
        while True:
            try:
                async with AdminClient(**self._client_options("admin")) as admin:
                    await step(admin)
                return
            except KafkaError as error:
                if error.code == ErrorCode.TOPIC_ALREADY_EXISTS:
                    return
                if self.loop.now_s > give_up_s:
                    raise LivenessError(f"the cluster is not prepared: {error}") from error
            await asyncio.sleep(0.5)

    def _client_options(self, client_id: str) -> dict[str, Any]:
        return {
            "bootstrap_servers": self.bootstrap,
            "client_id": client_id,
            "request_timeout_ms": REQUEST_TIMEOUT_MS,
            "random": self._random_for(client_id),
        }

    async def _settle(self) -> None:
        """Wait until all operations have ended and the cluster is healthy."""
        for machine in self.machines:
            if not machine.is_on:
                machine.start()
        await asyncio.sleep(CHECK_EVERY_S)
        for client in self.clients:
            client.is_over = not isinstance(client, MemberClient | CountingClient | Visitor)
            if isinstance(client, Visitor):
                client.is_settled = True
        await self._until(self._are_clients_done, "clients finish")
        await self._until(lambda: self.watch.damage is None, "the damaged node is repaired")
        await self._until(self._is_healthy, "replicas are in sync")
        await self._until(lambda: all(map(self.watch.has_recovered, self.machines)), "voters vote")
        await self._until(self._is_group_at_the_end, "the group reaches the end")
        if self.setup.counters:
            await self._as_client(self._count_to_the_end())
        if self.setup.shares.members:
            await self._as_client(self._work_to_the_end())
        for client in self.clients:
            client.is_over = True
        await self._until(self._are_clients_done, "members leave")
        await self._until(self._are_transactions_over, "all transactions end")

    async def _count_to_the_end(self) -> None:
        """Wait until the counting clients have committed the offsets of the last records.

        They take their time: LIVENESS_S is the limit for each step.
        """
        give_up_s, known = self.loop.now_s + LIVENESS_S, {}
        ends = {(TOPIC, index): end for index, end in self._ends().items() if end}
        async with AdminClient(**self._client_options("admin")) as admin:
            while True:
                committed = await admin.list_group_offsets(COUNTERS)
                if {name: each.offset for name, each in committed.items()} == ends:
                    return
                if committed != known:
                    give_up_s, known = self.loop.now_s + LIVENESS_S, committed
                if self.loop.now_s > give_up_s:
                    raise LivenessError(f"the counters have committed {committed}, not {ends}")
                await asyncio.sleep(CHECK_EVERY_S)

    async def _work_to_the_end(self) -> None:
        """Wait until the share group has finished all jobs; LIVENESS_S limits each step."""
        give_up_s, known = self.loop.now_s + LIVENESS_S, {}
        async with AdminClient(**self._client_options("admin")) as admin:
            while True:
                offsets = await admin.list_share_group_offsets(WORKERS)
                starts = {name.partition: each.start_offset for name, each in offsets.items()}
                if starts == self._ends(JOBS):
                    return
                if offsets != known:
                    give_up_s, known = self.loop.now_s + LIVENESS_S, offsets
                if self.loop.now_s > give_up_s:
                    raise LivenessError(f"the share group stays at {offsets}; {self._state()}")
                await asyncio.sleep(CHECK_EVERY_S)

    def _are_transactions_over(self) -> bool:
        """Whether no transaction holds back the readers of any partition."""
        return all(
            partition.last_stable_offset == partition.log.log_end_offset
            for machine in self.machines
            if machine.node is not None
            for partition in parts_of(machine.node).replicas.partitions.values()
        )

    async def _until(self, condition: Any, what: str, seconds: float = LIVENESS_S) -> None:
        give_up_s = self.loop.now_s + seconds
        while not condition():
            if self.loop.now_s > give_up_s:
                raise LivenessError(f"timeout after {seconds:.0f} s: {what}; {self._state()}")
            for machine in self.machines:
                if not machine.is_on:
                    machine.start()
            await asyncio.sleep(CHECK_EVERY_S)

    def _are_clients_done(self) -> bool:
        return all(client.is_done() for client in self.clients if client.is_over)

    def _is_healthy(self) -> bool:
        """Whether all nodes report all replicas in sync, and all records are committed."""
        for machine in self.machines:
            if not machine.is_ready or machine.node is None:
                return False
            for topic in parts_of(machine.node).controller.image.topics.values():
                for image in topic.partitions.values():
                    if sorted(image.isr) != sorted(image.replicas) or image.leader < 0:
                        return False
            for partition in parts_of(machine.node).replicas.partitions.values():
                if partition.high_watermark != partition.log.log_end_offset:
                    return False
        return True

    def _is_group_at_the_end(self) -> bool:
        """Whether the members of the group, if it has any, are stable and have read everything."""
        if not self.setup.members + self.setup.consumers:
            return True
        if not self.watch.owners.is_stable(self.setup.partitions):
            return False
        seen: dict[int, int] = {}
        for poll in self.history.polls:
            if poll.is_member:
                for partition, records in poll.records.items():
                    seen[partition] = max(seen.get(partition, 0), records[-1][0] + 1)
        return all(seen.get(index, 0) >= end for index, end in self._ends().items())

    def _ends(self, topic: str = TOPIC) -> dict[int, int]:
        """Return the end of each partition of a topic."""
        return {
            name[1]: partition.log.log_end_offset
            for machine in self.machines
            if machine.node is not None
            for name, partition in parts_of(machine.node).replicas.partitions.items()
            if name[0] == topic
        }

    def _state(self) -> str:
        """Return the state of clients and logs, for error messages."""
        waiting = [each.name for each in self.clients if each.is_over and not each.is_done()]
        logs = {
            machine.name: {
                f"{name[0]}-{name[1]}": (partition.high_watermark, partition.log.log_end_offset)
                for name, partition in parts_of(machine.node).replicas.partitions.items()
            }
            for machine in self.machines
            if machine.is_ready and machine.node is not None
        }
        return f"unfinished clients: {waiting}; high watermarks and log ends: {logs}"

    # Final state

    async def _read_all(self) -> None:
        """Read all records and the committed offsets of the group."""
        give_up_s = self.loop.now_s + LIVENESS_S
        consumer = Consumer(
            group_id=GROUP,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            default_api_timeout_ms=API_TIMEOUT_MS,
            **self._client_options("last-reader"),
        )
        names = [(TOPIC, index) for index in range(self.setup.partitions)]
        consumer.assign(names)
        final = self.history.final = {index: [] for _, index in names}
        async with consumer:
            await consumer.seek_to_beginning()
            ends = await consumer.end_offsets(names)
            while any(_end_of(final[name.partition]) < end for name, end in ends.items()):
                for name, records in (await consumer.getmany(500)).items():
                    final[name.partition] += [(each.offset, each.value) for each in records]
                if self.loop.now_s > give_up_s:
                    raise LivenessError("the last consumer does not reach the end")
            for name in names:
                offset = await consumer.committed(name)
                if offset is not None:
                    self.history.committed[name[1]] = offset

    async def _read_counts(self) -> None:
        """Read the counts of all committed transactions."""
        self.history.counts = {index: [] for index in range(COUNTS_PARTITIONS)}
        for each in await self._read_topic(COUNTS, COUNTS_PARTITIONS, "read_committed"):
            self.history.counts[each.partition].append((each.offset, each.value))

    async def _read_jobs(self) -> None:
        """Read the jobs as the share group sees them, and their dead letters."""
        shares, history = self.setup.shares, self.history.shares
        jobs = await self._read_topic(JOBS, shares.partitions, shares.isolation_level)
        history.final = {(each.partition, each.offset): each.value for each in jobs}
        if shares.has_dead_letters:
            letters = await self._read_topic(DEAD_LETTERS, 1, "read_uncommitted")
            history.letters = [(origin_of(each), each.value) for each in letters]

    async def _read_topic(self, topic: str, partitions: int, level: Any) -> list[ConsumerRecord]:
        give_up_s = self.loop.now_s + LIVENESS_S
        options = self._client_options(f"last-{topic}-reader")
        consumer = Consumer(auto_offset_reset="earliest", isolation_level=level, **options)
        names = [(topic, index) for index in range(partitions)]
        consumer.assign(names)
        found: list[ConsumerRecord] = []
        async with consumer:
            ends = await consumer.end_offsets(names)
            while any([await consumer.position(name) < end for name, end in ends.items()]):
                for records in (await consumer.getmany(500)).values():
                    found += records
                if self.loop.now_s > give_up_s:
                    raise LivenessError(f"the last reader of {topic} does not reach the end")
        return found

    def _read_disks(self) -> None:
        for machine in self.machines:
            assert machine.node is not None
            for (topic, index), partition in parts_of(machine.node).replicas.partitions.items():
                if topic == TOPIC:
                    records = read_log(partition.log, partition.log.log_end_offset)
                    self.history.replicas.append(
                        Replica(machine.config.node_id, index, partition.high_watermark, records)
                    )
                elif topic == COMPACTED:
                    self.history.replica_keys[machine.config.node_id] = keys_of(partition)


async def _create_topic(topic: NewTopic, admin: AdminClient) -> None:
    await admin.create_topics([topic])


def _end_of(records: list[tuple[int, bytes]]) -> int:
    return records[-1][0] + 1 if records else 0


def read_log(log: Any, end_offset: int) -> list[tuple[int, bytes]]:
    """Return (offset, value) of all records below `end_offset`."""
    found: list[tuple[int, bytes]] = []
    offset = log.log_start_offset
    while offset < end_offset:
        piece = log.read(offset, READ_BYTES, end_offset)
        if piece is None:
            return found
        for batch in iterate_batches(piece.read()):
            found += [(record.offset, record.value or b"") for record in iterate(batch)]
        offset = found[-1][0] + 1
    return found


def run_seed(setup: Setup) -> Result:
    """Run the simulation of one setup."""
    return World(setup).run()
