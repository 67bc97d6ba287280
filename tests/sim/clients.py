"""The clients of a simulated cluster: producers, consumers, and members of a group.

Each is a real client in its own process, and can be killed like a node. All operations and their
results are added to the history.
"""

import asyncio
from collections.abc import Callable
from math import inf
from random import Random
from typing import Any

from minikafka.client.consume.session import RebalanceListener
from minikafka.client.consumer import Consumer
from minikafka.client.errors import KafkaError
from minikafka.client.produce.transaction import State
from minikafka.client.producer import Producer
from minikafka.client.record import ConsumerRecord
from minikafka.protocol.topic_partition import TopicPartition

from ..support.fatal_errors import FATAL_CODES
from .cluster_history import ClusterHistory, Commit, Owned, Poll, Send
from .loop import SimulatedLoop
from .machine import EPOCH_MS
from .process import Process
from .setup import Setup
from .watch import GROUP, Watch

TOPIC = "orders"
REQUEST_TIMEOUT_MS = 3000
DELIVERY_TIMEOUT_MS = 12_000
API_TIMEOUT_MS = 10_000
MAX_POLL_INTERVAL_MS = 20_000
"""A member waits 5 s longer than this for a JoinGroup response, even from a dead host."""
POLL_MS = 400
MAX_POLL_RECORDS = 50
RETRY_S = 0.3
SESSION_TIMEOUT_MS = 6000
VISIT_S = (2.0, 15.0)
MAX_ABSENCE_S = 8.0
MAX_PROCESSING_S = 0.3
STALL_AFTER_MS = 4000
"""The max.poll.interval.ms of members with the consumer protocol."""

type Batches = dict[TopicPartition, list[ConsumerRecord]]


class Client:
    """The base class of all clients: starts and kills the process, and retries after errors."""

    kind = "client"
    is_guest = False
    """Whether it runs on the host of another client, and shares its network faults."""

    def __init__(
        self,
        loop: SimulatedLoop,
        number: int,
        host: str,
        bootstrap: str,
        setup: Setup,
        history: ClusterHistory,
        watch: Watch,
        random: Random,
    ) -> None:
        self.number = number
        self.host = host
        self.lives = 0
        self.is_over = False
        """Whether the client should finish."""
        self.task: asyncio.Task[None] | None = None
        self.process: Process | None = None
        self.loop = loop
        self.setup = setup
        self.history = history
        self.watch = watch
        self.random = random
        self._bootstrap = bootstrap
        self._started: tuple[Any, tuple[int, int]] | None = None
        """The sender of its transactional producer, with the first id and epoch."""

    @property
    def name(self) -> str:
        """The name of the client with the number of its process."""
        return f"{self.kind}-{self.number}.{self.lives}"

    def start(self) -> None:
        """Start a new process."""
        self.lives += 1
        self.loop.trace.event(self.loop.now_s, self.name, "starts")
        self.process = self.loop.new_process(self.host, self.name)
        self.task = self.process.create_task(self._live())

    def kill(self) -> None:
        """Kill the process, like SIGKILL."""
        if self.process is not None and not self.process.is_dead:
            self.loop.trace.event(self.loop.now_s, self.name, "is killed")
            self.loop.kill(self.process)

    def pause(self) -> None:
        """Pause the process, like SIGSTOP."""
        if self.process is not None and not self.process.is_paused:
            self.loop.trace.event(self.loop.now_s, self.name, "is paused")
            self.process.pause()

    def resume(self) -> None:
        """Continue a paused process, like SIGCONT."""
        if self.process is not None and self.process.is_paused:
            self.loop.trace.event(self.loop.now_s, self.name, "goes on")
            self.process.resume()

    def options(self) -> dict[str, Any]:
        """Return the options that all clients have in common."""
        return {
            "bootstrap_servers": self._bootstrap,
            "client_id": self.name,
            "request_timeout_ms": REQUEST_TIMEOUT_MS,
            "metadata_max_age_ms": 2000,
            "random": Random(self.random.random()),
        }

    async def _live(self) -> None:
        while not self.is_over:
            self._started = None
            try:
                await self._work()
            except KafkaError as error:
                self._check_error(error)
                self.loop.trace.event(self.loop.now_s, self.name, f"{type(error).__name__}")
                await asyncio.sleep(RETRY_S)

    async def _work(self) -> None:
        """Use one client object until `is_over` is set, or until an error."""

    def note_start(self, producer: Producer) -> None:
        """Check the errors of a transactional producer that has just started."""
        sender = producer._running.sender
        self._started = sender, (sender._producer_id, sender._producer_epoch)

    def _check_error(self, error: KafkaError) -> None:
        if self._started is not None:
            sender, first = self._started
            transaction = sender.transaction
            is_stopped = transaction.state is State.STOPPED and transaction.error is error
            is_fatal = is_stopped or error.code in FATAL_CODES
            if is_fatal and self.history.id_owners.get(sender._id) == first:
                self.history.fatal_errors.append(
                    f"{self.name} at {self.loop.now_s:.1f} s: {error!r}"
                )

    def note_poll(self, client: str, batches: Batches, *, is_member: bool) -> None:
        """Add the records of a poll to the history."""
        if not batches:
            return
        for name, batch in batches.items():
            self.watch.check_visible(client, (name.topic, name.partition), batch[-1].offset)
        records = {
            name.partition: [(record.offset, record.value) for record in batch]
            for name, batch in batches.items()
        }
        self.history.polls.append(Poll(client, is_member, self.loop.now_s, records))

    def is_done(self) -> bool:
        """Whether the client has finished or was killed; raises the error that ended it."""
        if self.task is None or self.process is None or self.process.is_dead:
            return True
        if self.task.done():
            self.task.result()
            return True
        return False


class SendingClient(Client):
    """Sends records without waiting for their acknowledgements; uses acks=1 unless `is_safe`."""

    kind = "producer"
    is_safe = True
    _number = 0

    async def _work(self) -> None:
        setup, random = self.setup, self.random
        producer = Producer(
            acks="all" if self.is_safe else 1,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=API_TIMEOUT_MS,
            linger_ms=random.choice((0, 5)),
            wall_clock=lambda: EPOCH_MS / 1000 + self.loop.now_s,
            **self.options(),
        )
        async with producer:
            while not self.is_over:
                for _ in range(random.choice((1, 1, 1, 5))):
                    await self._send(producer, random.randrange(setup.partitions))
                await asyncio.sleep(setup.pace_s * 2 * random.random())

    async def _send(self, producer: Producer, partition: int) -> None:
        self._number += 1
        value = b"%s:%d:" % (self.name.encode(), self._number)
        value += b"v" * self.random.randrange(self.setup.value_bytes)
        send = Send(self.name, partition, value, self.is_safe, self.loop.now_s)
        self.history.sends.append(send)
        try:
            delivery = await producer.send(TOPIC, value, partition=partition)
        except KafkaError:
            send.ended_s, send.outcome = self.loop.now_s, "fail"  # The record was not queued.
            raise
        delivery.add_done_callback(self._ended(send))

    def _ended(self, send: Send) -> Callable[[Any], None]:
        def ended(delivery: Any) -> None:
            send.ended_s = self.loop.now_s
            if delivery.exception() is None:
                send.outcome, send.offset = "ok", delivery.result().offset
                if self.is_safe:
                    self.watch.check_visible(self.name, (TOPIC, send.partition), send.offset)
            elif delivery.exception().code in FATAL_CODES:
                self.history.fatal_errors.append(f"{self.name}: {delivery.exception()!r}")
            # After an error the outcome is unknown: an attempt may have succeeded.

        return ended


class UnsafeClient(SendingClient):
    """Sends with acks=1 and without idempotence."""

    kind = "unsafe"
    is_safe = False


class ReadingClient(Client):
    """Reads all partitions from the beginning, again with each new consumer."""

    kind = "reader"
    _consumers = 0

    async def _work(self) -> None:
        self._consumers += 1
        reader = f"{self.name}.{self._consumers}"
        consumer = Consumer(
            auto_offset_reset="earliest",
            isolation_level="read_uncommitted",
            default_api_timeout_ms=API_TIMEOUT_MS,
            fetch_max_wait_ms=self.random.choice((50, 500)),
            **self.options(),
        )
        consumer.assign([(TOPIC, index) for index in range(self.setup.partitions)])
        async with consumer:
            while not self.is_over:
                batches = await consumer.getmany(POLL_MS, MAX_POLL_RECORDS)
                self.note_poll(reader, batches, is_member=False)


class Visitor(Client):
    """A member that joins its group and leaves it, again and again."""

    is_guest = True
    is_settled = False
    """Whether it stays until the end."""
    _leaves_s = inf

    @property
    def stays(self) -> bool:
        """Whether the present visit continues."""
        return not self.is_over and (self.is_settled or self.loop.now_s < self._leaves_s)

    async def _work(self) -> None:
        if not self.is_settled:
            await asyncio.sleep(MAX_ABSENCE_S * self.random.random() ** 2)
        self._leaves_s = self.loop.now_s + self.random.uniform(*VISIT_S)
        await self._visit()

    async def _visit(self) -> None:
        """Use one client object while `stays` is true, or until an error."""


class Ownership(RebalanceListener):
    """Passes the partitions of a member to `Owners`; those of a classic one also to the history."""

    def __init__(self, client: Client, consumer: Consumer) -> None:
        self.member_id = ""
        self._client = client
        self._consumer = consumer

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        client, consumer = self._client, self._consumer
        running: Any = consumer._running
        member = running.group._driver.member
        self.member_id = member.member_id
        partitions = tuple(sorted(each.partition for each in consumer.assignment()))
        client.watch.owners.assign(self.member_id, partitions)
        if consumer.group_protocol == "classic":
            owned = Owned(client.name, member._assigned_generation, partitions, client.loop.now_s)
            client.history.owned.append(owned)

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        self._client.watch.owners.revoke(self.member_id, (each.partition for each in revoked))


class MemberClient(Client):
    """A classic member of the group, which commits after some of its polls."""

    kind = "member"

    @property
    def stays(self) -> bool:
        """Whether the member goes on reading."""
        return not self.is_over

    async def _work(self) -> None:
        await self._read(
            partition_assignment_strategy=self.setup.strategy,
            session_timeout_ms=SESSION_TIMEOUT_MS,
            max_poll_interval_ms=MAX_POLL_INTERVAL_MS,
        )

    async def _read(self, **options: Any) -> None:
        consumer = Consumer(
            group_id=GROUP,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_uncommitted",
            default_api_timeout_ms=API_TIMEOUT_MS,
            **options,
            **self.options(),
        )
        ownership = Ownership(self, consumer)
        consumer.subscribe([TOPIC], listener=ownership)
        async with consumer:
            while self.stays:
                batches = await consumer.getmany(POLL_MS, MAX_POLL_RECORDS)
                self.note_poll(self.name, batches, is_member=True)
                self.watch.owners.check_records(
                    ownership.member_id, (index for _, index in batches)
                )
                await self._process()
                if batches and (not self.stays or self.random.random() < 0.5):
                    await self._commit(consumer, batches)

    async def _process(self) -> None:
        """Take time between a poll and its commit."""
        await asyncio.sleep(MAX_PROCESSING_S * self.random.random())

    async def _commit(self, consumer: Consumer, batches: Batches) -> None:
        offsets = {name: records[-1].offset + 1 for name, records in batches.items()}
        by_index = {name.partition: offset for name, offset in offsets.items()}
        commit = Commit(self.name, by_index, self.loop.now_s)
        self.history.commits.append(commit)
        await consumer.commit(offsets)  # type: ignore[arg-type] # TopicPartition is a tuple
        commit.ended_s, commit.outcome = self.loop.now_s, "ok"


class ConsumerClient(Visitor, MemberClient):
    """A member with the consumer protocol (KIP-848); it may be static, and sometimes stalls.

    Beside classic members, its visits change the protocol of the group.
    """

    kind = "consumer"

    async def _visit(self) -> None:
        await self._read(
            group_protocol="consumer",
            group_remote_assignor=self.random.choice((None, "range")),
            group_instance_id=f"static {self.number}" if self.random.random() < 0.2 else None,
            max_poll_interval_ms=STALL_AFTER_MS,
        )

    async def _process(self) -> None:
        if not self.is_settled and self.random.random() < 0.02:
            await asyncio.sleep(2 * STALL_AFTER_MS / 1000 * self.random.random())
        await super()._process()
