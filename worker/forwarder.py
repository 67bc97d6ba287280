"""Moves delayed jobs through the delay topic, and into their own topic when they are due.

A *step* is a partition of the delay topic in which each record waits for the same time. A long
delay passes through several steps. A *forwarder* is a consumer that moves the records on.

    Forwarders   watches for the delay topics of the worker's topics, and runs for each one a
    Forwarder    a member of the delay topic's group, which shares the steps among all workers

For the rules see steps. A forwarder works in this order, so a crash can only repeat jobs:

    read ──> hold until the step ends ──> write ──> commit ──> delete from the step

A step with held records is paused, so memory does not depend on the number of waiting jobs. The
delay topic has no retention. Deleting frees the disk, and keeps the progress when committed offsets
expire: reading then starts at the first record that is left.

A delay topic may be deleted and created again at any moment, with new jobs at the old offsets. So a
commit has the topic's id as metadata, and deleting has checks of its own (see deleting).

Until a delay topic exists, the only cost is a Metadata request every LOOK_EVERY_S. After an error,
the forwarder leaves its steps to the other workers. A new one continues at the committed offsets,
after a backoff (see worker/supervisor), and skips the records that this worker has moved already.
"""

import asyncio
import contextlib
import logging
from asyncio.tasks import sleep
from collections import deque
from collections.abc import AsyncGenerator, Collection, Coroutine
from random import Random
from typing import Any, Final, NamedTuple

from ..client.administration.durability import may_expire
from ..client.administration.permissions import denied_operations
from ..client.administration.side_topics import look_up
from ..client.consume.session import RebalanceListener
from ..client.consumer import Consumer
from ..client.copies import Copier, CopyProducer, is_refusal
from ..client.delay import steps as delay_steps
from ..client.delay import topic as delay_topic
from ..client.delay.steps import DelayedRecord
from ..client.feed import Feed
from ..client.lifecycle.tasks import all_of
from ..client.network.channel import NetworkSettings
from ..client.network.network import Network
from ..client.network.outcome import raise_first, topic_outcome
from ..client.network.requests import EARLIEST, list_offsets
from ..client.options.config import parse_servers
from ..client.producer import CompressionName
from ..client.record import ConsumerRecord, OffsetAndMetadata
from ..hosting.clock import REAL_CLOCK, Clock, time_s
from ..hosting.real_time import monotonic_s
from ..protocol.errors import ErrorCode, KafkaError, UnknownTopicOrPartition
from ..protocol.topic_partition import TopicPartition
from .deleting import SeenTopic, see_topic
from .dispatcher import Dispatcher
from .quiet import QUIET_TURN_MS, Quiet
from .supervisor import SideTask

log = logging.getLogger("minikafka.client.delay.forwarder")

CLIENT_ID: Final = "minikafka-forwarder"
MEMBER_CLIENT_ID: Final = f"{CLIENT_ID}-prompt"
"""With this client id, the group drops a killed worker without waiting for its session timeout.

The other workers then move its delayed jobs. See protocol/prompt_members.
"""
LOOK_EVERY_S: Final = 0.75
LOOK_PER_TOPIC_S: Final = 0.005
"""The time per topic between two checks for delay topics, so that many topics slow them down."""
LOOK_AFTER_DENIAL_S: Final = 60.0
"""The wait before asking again for a delay topic that was denied, since Kafka logs each denial."""
DELETE_EVERY_S: Final = 1.0
RESTART_S: Final = 1.0
TURN_MS: Final = 100
"""The longest time until a forwarder notices that the clock has jumped."""
QUIET_FETCH_MS: Final = 5000
QUIET_HEARTBEAT_MS: Final = 800
"""The heartbeat interval of an idle forwarder.

It is shorter than the time for which the group keeps this member after a lost connection.
"""
LONE_HEARTBEAT_MS: Final = 3000
"""The heartbeat interval of an idle forwarder that has all steps, and so has none to take over."""
QUIET_CHECK_S: Final = 10.0
TIMEOUT_MS: Final = 30_000
PURGE_CHECK_MS: Final = 1000
"""The time limit for checking whether delayed records were deleted before they are moved.

It is short, so that a partition whose leader is down does not hold up the others.
"""
CLOSE_S: Final = 2.0
"""The time for each step of closing: the last moves, and leaving the group."""
DELIVERY_TIMEOUT_MS: Final = 24 * 3600 * 1000
"""The delivery timeout for moving a job.

It is long, because a write that timed out may have succeeded, and another would repeat the job.
"""
MAX_REMEMBERED: Final = 100_000
"""How many moved records a worker remembers for each topic, if it cannot delete them."""

_LOOKING: Final = SideTask("look for delayed jobs")
_REBALANCED: Final = frozenset(
    {ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.REBALANCE_IN_PROGRESS}
)


class Moved(NamedTuple):
    """Identifies a delayed record that was forwarded, but is not deleted from the delay topic yet.

    The offset alone is not enough: after a truncation, another record may have it.
    """

    topic_id: bytes
    step: int
    offset: int
    leader_epoch: int
    timestamp: int


class Forwarders:
    """Runs a `Forwarder`, which delivers delayed jobs when due, for each topic of a worker.

    Topics without a delay topic get none.
    """

    def __init__(self, feed: Feed, clock: Clock, dispatcher: Dispatcher[Any]) -> None:
        """Prepare to deliver the delayed jobs of a worker's topics when they are due.

        `feed` is the worker's interface to its consumer. Nothing runs before `poll`.
        """
        self._dispatcher = dispatcher
        self._feed = feed
        self._clock = clock
        self._supervisor = dispatcher.supervisor
        self._watcher: asyncio.Task[None] | None = None
        self._running: dict[str, tuple[Forwarder, asyncio.Task[bool]]] = {}
        self._moved: dict[str, set[Moved]] = {}
        self._denied_until_s: dict[str, float] = {}

    def poll(self) -> None:
        """Start the background task that watches for delay topics, unless it is running."""
        if self._watcher is None or self._watcher.done():
            self._watcher = asyncio.create_task(self._watch())

    async def close(self) -> None:
        """Let the forwarders finish the jobs that they are moving, for CLOSE_S at most."""
        running, watcher = list(self._running.values()), self._watcher
        self._running, self._watcher = {}, None
        tasks: list[asyncio.Task[object]] = [task for _, task in running]
        try:
            if watcher is not None:
                watcher.cancel()
                tasks.append(watcher)
            for forwarder, _ in running:
                forwarder.stop()
            if tasks:
                await asyncio.wait(tasks, timeout=CLOSE_S)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _watch(self) -> None:
        with self._clock.keep_sessions(self._feed.consumer.group_id):
            while True:
                await self._supervisor.run(_LOOKING, self._keep_looking())
                await sleep(RESTART_S)

    async def _keep_looking(self) -> None:
        await self._dispatcher.policy.wait_for_delay_topic()
        try:
            async with _connect(self._feed) as network:
                while True:
                    await sleep(await self._look(network))
        except KafkaError as error:
            if not error.retriable:  # The consumer reports an outage, and there may be no jobs.
                raise

    async def _look(self, network: Network) -> float:
        """Start a forwarder for each topic whose delay topic exists and that has none yet.

        Returns the seconds until the next check.
        """
        feed, now_s = self._feed, network.loop.time()
        topics = feed.topics()
        for topic, (forwarder, task) in list(self._running.items()):
            if task.done():
                del self._running[topic]
            elif topic not in topics:
                forwarder.stop()
        wanted = {
            delay_steps.delay_topic_of(topic): topic
            for topic in topics - self._running.keys()
            if self._denied_until_s.get(topic, 0.0) <= now_s
            and not self._supervisor.backoff_s(_moving(topic))
        }
        found = await look_up(network, wanted, TIMEOUT_MS) if wanted else {}
        for name, topic in wanted.items():
            error_code = found[name].error_code if name in found else None
            if error_code == int(ErrorCode.NONE):
                moved = self._moved.setdefault(topic, set())
                forwarder = Forwarder(topic, feed, self._clock, self._dispatcher, moved)
                run = self._supervisor.run(_moving(topic), forwarder.run())
                self._running[topic] = forwarder, asyncio.create_task(run)
            elif error_code == int(ErrorCode.TOPIC_AUTHORIZATION_FAILED):
                # Kafka also says so if the topic does not exist, so this is not an error.
                if topic not in self._denied_until_s:
                    text = "no permission for %r: delayed jobs, if any, are not forwarded%s"
                    log.info(text, name, self._supervisor.remedy())
                self._denied_until_s[topic] = now_s + LOOK_AFTER_DENIAL_S
        return max(LOOK_EVERY_S, len(wanted) * LOOK_PER_TOPIC_S)


class Forwarder(RebalanceListener):
    """Moves delayed jobs out of those partitions of a delay topic that its group assigns to it.

    Each partition, called a step, delays its records for a fixed time. A job then goes to another
    step, or to its own topic if it is due.
    """

    def __init__(
        self, topic: str, feed: Feed, clock: Clock, dispatcher: Dispatcher[Any], moved: set[Moved]
    ) -> None:
        """Create a consumer that moves delayed jobs from a delay topic towards `topic`.

        `topic` is where due jobs go, and `feed` is the worker's interface to its consumer. `moved`
        has the records that earlier forwarders have moved but not deleted. A forwarder runs only
        once.
        """
        self._topic = topic
        self._name = delay_steps.delay_topic_of(topic)
        self._clock = clock
        self._supervisor = dispatcher.supervisor
        self._moves = dispatcher.moves
        self._remembered = moved
        self._consumer = Consumer(
            bootstrap_servers=feed.known_servers(),
            connector=feed.consumer.connector,
            client_id=MEMBER_CLIENT_ID,
            group_id=self._name,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
            fetch_max_wait_ms=200,  # A step that is resumed waits for the running fetch.
            max_partition_fetch_bytes=256 << 10,
        )
        self._feed = self._consumer._feed  # pyright: ignore[reportPrivateUsage]
        self._copier = Copier(self._new_producer)
        self._policy = dispatcher.policy
        self._policy.on_news(self._feed.interrupt)
        self._held: dict[TopicPartition, deque[ConsumerRecord]] = {}
        self._moved: dict[TopicPartition, int] = {}
        """For each partition of the delay topic, the offset below which all are forwarded."""
        self._deleted: dict[TopicPartition, int] = {}
        self._seen: SeenTopic
        """The delay topic at the last check."""
        self._topic_id = b""
        self._is_stopping = False
        self._quiet = Quiet()
        self._ready_s: float | None = None
        """Since when records have been ready to move, while the worker reads new instructions."""

    async def run(self) -> None:
        """Forward jobs until `stop` is called or the delay topic is deleted; raises KafkaError."""
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(self._clock.keep_sessions(self._name))
            network = await stack.enter_async_context(_connect(self._feed))
            await self._check_permissions(network)
            # If a rebalance refuses a commit, the moved jobs are deleted all the same. So the next
            # forwarder may miss records at the committed offset, although no job is lost.
            self._feed.expects_deletions = not await may_expire(network, self._name, TIMEOUT_MS)
            self._topic_id = await delay_topic.repair(network, self._name, TIMEOUT_MS)
            self._seen = await see_topic(network, self._name)
            stack.push_async_callback(self._close_consumer)
            stack.push_async_callback(self._copier.close)
            self._consumer.subscribe([self._name], listener=self)
            await self._consumer.start()
            await _until_one_ends(self._keep_moving(network), self._keep_deleting(network))
            await self._delete_moved(network)

    def stop(self) -> None:
        """Let `run` return when the jobs that are being moved are committed and deleted."""
        self._is_stopping = True
        self._feed.interrupt()

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Drop the buffered records of these partitions; their next owner reads them again."""
        for step in revoked:
            if held := self._held.pop(step, None):
                self._consumer.seek(step, held[0].offset)

    async def _check_permissions(self, network: Network) -> None:
        """Raise KafkaError if this client lacks a permission that forwarding needs.

        This is checked before joining the group, where it would block partitions that other workers
        could serve.
        """
        needed = {self._topic: ["write"], self._name: ["read", "write", "delete"]}
        denied = await denied_operations(network, needed, TIMEOUT_MS)
        missing = [f"{operation} on topic {name!r}" for name, operation in denied]
        if missing:
            message = f"it lacks the permissions {', '.join(missing)}"
            raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED, message)

    def _new_producer(self, codec: CompressionName) -> CopyProducer:
        return CopyProducer(
            codec,
            bootstrap_servers=self._feed.known_servers(),
            connector=self._consumer.connector,
            client_id=CLIENT_ID,
            linger_ms=0,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
        )

    async def _close_consumer(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_S):
                await self._consumer.close()

    def _now_ms(self) -> int:
        return int(time_s(self._clock) * 1000)

    async def _keep_moving(self, network: Network) -> None:
        while not self._is_stopping:
            await self._read()
            may_move = self._may_move()
            if may_move and not await self._check_topic(network):
                return
            with self._moves.moving(leaving := self._take_leaving() if may_move else []):
                if leaving:
                    await self._move(network, leaving)
                if self._ends().items() - self._moved.items():
                    if not await self._check_topic(network):
                        return
                    news = dict(self._ends().items() - self._moved.items())
                    self._moved |= news
                    await self._commit(news)

    def _may_move(self) -> bool:
        """Return whether a delayed record is ready to move, and may be moved now.

        The worker must first have read the operators' recent instructions. Otherwise a retry could
        move to another partition, where an instruction to run it now would miss it.
        """
        if 0 not in self._waits_ms():
            self._ready_s = None
            return False
        ready_s = monotonic_s() if self._ready_s is None else self._ready_s
        is_informed = self._policy.is_informed(ready_s)
        self._ready_s = None if is_informed else ready_s
        return is_informed

    async def _read(self) -> None:
        """Fetch from the partitions that have no buffered records, and pause the others.

        Returns at the latest when a buffered record is ready to move.
        """
        consumer = self._consumer
        steps = consumer.assignment()
        waiting = {step for step in steps if self._held.get(step) or not _is_step(step)}
        if waiting != (paused := consumer.paused() & steps):
            consumer.pause(*waiting)
            consumer.resume(*paused - waiting)
        turn_ms = QUIET_TURN_MS if self._quiet.is_quiet else TURN_MS
        waits_ms = self._waits_ms() if self._ready_s is None else [TURN_MS]
        batches = await consumer.getmany(min([turn_ms, *waits_ms]))
        self._set_pace(has_news=bool(batches) or steps != consumer.assignment())
        for step, records in batches.items():
            if _is_step(step) and not self._rewinds(step):
                self._held.setdefault(step, deque()).extend(records)

    def _set_pace(self, *, has_news: bool) -> None:
        """Fetch and send heartbeats less often while idle, except with a test's clock."""
        leaves_soon = any(each <= QUIET_FETCH_MS + QUIET_TURN_MS for each in self._waits_ms())
        is_busy = has_news or leaves_soon or self._clock is not REAL_CLOCK
        if self._quiet.note(asyncio.get_running_loop().time(), is_busy=is_busy):
            is_alone = sum(map(_is_step, self._consumer.assignment())) == delay_steps.STEP_COUNT
            self._feed.set_pace(
                QUIET_FETCH_MS, LONE_HEARTBEAT_MS if is_alone else QUIET_HEARTBEAT_MS
            )
        else:
            self._feed.set_pace()

    def _rewinds(self, step: TopicPartition) -> bool:
        """Seek to a partition's start and return True, if its commit is from a deleted topic.

        That topic had the same name, so its committed offset would skip jobs of the new one.
        """
        commit = self._feed.start_of(step)
        if commit is None or commit.metadata in ("", self._topic_id.hex()):
            return False
        self._feed.rewind(step)
        return True

    def _waits_ms(self) -> list[int]:
        """Return the ms until the first buffered record moves on, for each partition with any."""
        now_ms = self._now_ms()
        return [self._wait_ms(held[0], now_ms) for held in self._held.values() if held]

    def _wait_ms(self, record: ConsumerRecord, now_ms: int) -> int:
        return 0 if self._policy.leaves_early(record) else delay_steps.wait_ms(record, now_ms)

    def _take_leaving(self) -> list[ConsumerRecord]:
        now_ms = self._now_ms()
        leaving: list[ConsumerRecord] = []
        for held in self._held.values():
            while held and not self._wait_ms(held[0], now_ms):
                leaving.append(held.popleft())
        return leaving

    def _ends(self) -> dict[TopicPartition, int]:
        """Return the offset to commit for each partition: that of its first record not moved.

        An unchecked position is left out. If the log was truncated, new jobs may be below it.
        """
        return {
            step: held[0].offset if (held := self._held.get(step)) else position
            for step, position in self._consumer.positions().items()
            if _is_step(step) and not self._rewinds(step) and not self._feed.is_unchecked(step)
        }

    async def _move(self, network: Network, records: Collection[ConsumerRecord]) -> None:
        """Write each delayed record to its next delay partition or, if it is due, to its topic.

        Returns when the cluster has acknowledged all of them.
        """
        records = [each for each in records if self._identity(each) not in self._remembered]
        records = await self._not_purged(network, records)
        jobs = [delay_steps.delayed_record_of(record, self._topic) for record in records]
        highest = max((job.partition for job in jobs if job is not None), default=0)
        count = await self._partition_count(network, highest)
        if len(self._remembered) > MAX_REMEMBERED:
            self._remembered.clear()
        await all_of(self._move_one(*each, count) for each in zip(records, jobs, strict=True))

    async def _not_purged(
        self, network: Network, records: list[ConsumerRecord]
    ) -> list[ConsumerRecord]:
        """Return the records, without those that were deleted from the log since they were read.

        If the start of the log cannot be found out, return all of them.
        """
        steps = {TopicPartition(self._name, each.partition): EARLIEST for each in records}
        try:
            found = await list_offsets(network, steps, PURGE_CHECK_MS, leader_wait_ms=0)
        except KafkaError:
            return records
        starts = {step.partition: each.offset for step, each in found.items()}
        return [each for each in records if each.offset >= starts.get(each.partition, 0)]

    async def _move_one(
        self, record: ConsumerRecord, job: DelayedRecord | None, count: int
    ) -> None:
        """Write a record to its next delay partition or, if it is due, to its topic.

        That topic has `count` partitions. A record that is invalid or refused is parked: it goes to
        a partition of the delay topic that is not forwarded.
        """
        if job is None:
            await self._park(record, "send_later() did not write it")
        else:
            now_ms = self._now_ms()
            job = await self._policy.route(record, job, now_ms)
            longest = delay_steps.longest_next_step(record, now_ms)
            moved = delay_steps.next_record(job, now_ms, longest)
            if moved.topic == self._topic and job.partition >= count:
                moved = moved._replace(partition=None)  # The topic was created again.
            try:
                await self._copier.write(moved)
            except KafkaError as error:
                if not is_refusal(error):
                    raise
                await self._park(record, error)
        self._remembered.add(self._identity(record))

    async def _park(self, record: ConsumerRecord, reason: Exception | str) -> None:
        await self._copier.write(delay_steps.parked(record))
        what = f"{record.topic}-{record.partition} offset {record.offset} cannot be forwarded"
        result = f"it is parked in partition {delay_steps.PARKED}, until you delete it"
        self._supervisor.refused(what, reason, result)

    def _identity(self, record: ConsumerRecord) -> Moved:
        step, offset = record.partition, record.offset
        return Moved(self._topic_id, step, offset, record.leader_epoch, record.timestamp)

    async def _partition_count(self, network: Network, highest: int) -> int:
        """Return the number of partitions of the topic to which due jobs go.

        The cached number is refreshed if it lacks the partition `highest`.
        """
        count = len(await (await self._copier.producer()).partitions_for(self._topic))
        if highest < count:
            return count
        found = await look_up(network, [self._topic], TIMEOUT_MS)
        raise_first([topic_outcome(self._topic, found[self._topic].error_code, None)])
        return len(found[self._topic].partitions)

    async def _commit(self, offsets: dict[TopicPartition, int]) -> None:
        """Commit with leader epochs, so that the next owner notices a truncation (KIP-320)."""
        with_epochs = {
            step: OffsetAndMetadata(offset, self._topic_id.hex(), self._seen.epochs[step])
            for step, offset in offsets.items()
        }
        try:
            await self._consumer.commit(with_epochs)
        except KafkaError as error:
            if error.code not in _REBALANCED:
                raise

    async def _keep_deleting(self, network: Network) -> None:
        """Delete the forwarded records from the delay topic periodically, until it is gone.

        This runs in a task of its own, because DeleteRecords waits for all replicas.
        """
        while await self._delete_moved(network):
            check_s = network.loop.time() + QUIET_CHECK_S
            await sleep(DELETE_EVERY_S)
            while self._quiet.is_quiet and network.loop.time() < check_s:
                await sleep(DELETE_EVERY_S)

    async def _delete_moved(self, network: Network) -> bool:
        """Delete the forwarded records from the delay topic; return False if that is gone."""
        try:
            if not await self._check_topic(network):
                return False
            ends = {step: end for step, end in self._moved.items() - self._deleted.items() if end}
            deleted = await self._seen.delete_below(ends)
            self._deleted |= deleted
            below = {step.partition: end for step, end in deleted.items()}
            self._remembered -= {e for e in self._remembered if e.offset < below.get(e.step, 0)}
        except KafkaError as error:
            if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            # An offset is out of range if the step has lost records, until the consumer notices.
            task = SideTask(f"delete the moved jobs from {self._name!r}")
            self._supervisor.failed(task, error)
        return True

    async def _check_topic(self, network: Network) -> bool:
        """Return False if the delay topic was deleted; reread partitions with a new leader.

        In both cases, the offsets of held and moved records may be those of other jobs, which must
        not be deleted. The consumer does not notice that a paused step was truncated. Of the
        records that are read again, `_move` skips those that this worker has moved.
        """
        try:
            now = await see_topic(network, self._name)
        except UnknownTopicOrPartition:
            return False
        changed, self._seen = self._seen.epochs.keys() - self._seen.unchanged_in(now), now
        for step in changed:
            for offsets in (self._held, self._moved, self._deleted):
                offsets.pop(step, None)
        for step in changed & self._consumer.assignment():
            self._feed.rewind(step)
        return now.topic_id == self._topic_id


def _is_step(partition: TopicPartition) -> bool:
    return partition.partition < delay_steps.STEP_COUNT


def _moving(topic: str) -> SideTask:
    return SideTask(f"move the delayed jobs of {topic!r}")


@contextlib.asynccontextmanager
async def _connect(feed: Feed) -> AsyncGenerator[Network]:
    settings = NetworkSettings(
        bootstrap_servers=parse_servers(feed.known_servers()),
        connector=feed.consumer.connector,
        client_id=CLIENT_ID,
        allow_auto_create_topics=False,
    )
    network = Network(settings, Random())
    await network.start()
    try:
        yield network
    finally:
        await network.close()


async def _until_one_ends(*works: Coroutine[None, None, None]) -> None:
    """Run coroutines until the first one returns or raises; cancel the others."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()
