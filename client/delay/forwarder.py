"""Moves the delayed jobs of a worker's topics through their steps, and then to their topics.

    Forwarders   watches for the delay topics of the worker's topics, and runs for each one a
    Forwarder    a member of the delay topic's group, which shares the steps among all workers

For the rules see steps. A forwarder works in this order, so a crash can only repeat jobs:

    read ──> hold until the step ends ──> write ──> commit ──> delete from the step

A step with held records is paused, so memory does not depend on the number of waiting jobs. The
delay topic has no retention. Deleting frees the disk, and keeps the progress when committed offsets
expire: reading then starts at the first record that is left.

Until a delay topic exists, the only cost is a Metadata request every LOOK_EVERY_S. After a
temporary error, a new forwarder continues at the committed offsets. Other errors stop the worker.
"""

import asyncio
import contextlib
import logging
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Collection, Coroutine
from random import Random
from typing import Final

from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...transport.connector import Connector
from ..administration.topics import delete_records
from ..consume.session import RebalanceListener
from ..consumer import Consumer
from ..errors import named
from ..feed import Feed
from ..network.network import Network, NetworkSettings
from ..network.outcome import raise_first, topic_outcome
from ..options.config import parse_servers
from ..producer import Producer
from ..record import ConsumerRecord, OffsetAndMetadata, ProducerRecord
from ..work.clock import Clock
from . import steps as delay_steps
from . import topic as delay_topic

log = logging.getLogger(__name__)

CLIENT_ID: Final = "minikafka-forwarder"
LOOK_EVERY_S: Final = 0.5
LOOK_PER_TOPIC_S: Final = 0.005
"""A worker with very many topics looks less often."""
LOOK_AFTER_DENIAL_S: Final = 60.0
"""Kafka logs each request that it denies."""
DELETE_EVERY_S: Final = 1.0
RESTART_S: Final = 1.0
TURN_MS: Final = 100
"""The longest time until a forwarder notices that the clock has jumped."""
TIMEOUT_MS: Final = 30_000
CLOSE_S: Final = 2.0
"""The time for each step of closing: the last moves, and leaving the group."""
DELIVERY_TIMEOUT_MS: Final = 24 * 3600 * 1000
"""Long, because giving up on one job repeats the others that were moved together with it."""
MAX_JOB_BYTES: Final = 64 << 20

_REFUSED: Final = frozenset(
    {ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE, ErrorCode.INVALID_RECORD}
)
"""The errors that one job causes, and that would come again."""
_REBALANCED: Final = frozenset(
    {ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.REBALANCE_IN_PROGRESS}
)


class Forwarders:
    """Runs a forwarder for each topic of a consumer that has a delay topic."""

    def __init__(self, feed: Feed, clock: Clock) -> None:
        """Nothing runs before `poll`."""
        self._feed = feed
        self._clock = clock
        self._watcher: asyncio.Task[None] | None = None
        self._running: dict[str, tuple[Forwarder, asyncio.Task[None]]] = {}
        self._denied_until_s: dict[str, float] = {}
        self._failure: BaseException | None = None

    def poll(self) -> None:
        """Raise the error that has ended a forwarder; start whatever does not run."""
        failure, self._failure = self._failure, None
        if failure is not None:
            raise failure
        if self._watcher is None or self._watcher.done():
            self._watcher = self._start(self._watch(), "the worker's topics")

    async def close(self) -> None:
        """Let the forwarders finish the jobs that they are moving, for CLOSE_S at most."""
        running, watcher = list(self._running.values()), self._watcher
        self._running, self._watcher = {}, None
        tasks = [task for _, task in running]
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
            self._failure = None

    def _start(self, work: Coroutine[None, None, None], subject: str) -> "asyncio.Task[None]":
        def note_end(task: "asyncio.Task[None]") -> None:
            error = None if task.cancelled() else task.exception()
            if isinstance(error, KafkaError) and error.retriable:
                log.warning("delayed jobs of %s wait, trying again: %s", subject, named(error))
            elif error is not None:
                log.error("cannot forward the delayed jobs of %s: %r", subject, error)
                error.add_note(f"the worker cannot forward the delayed jobs of {subject}")
                self._failure = error

        task = asyncio.create_task(work)
        task.add_done_callback(note_end)
        return task

    async def _watch(self) -> None:
        """Look for delay topics for ever. The consumer reports outages, so this does not."""
        with self._clock.keep_sessions(self._feed.consumer.group_id):
            while True:
                try:
                    async with _connect(self._feed) as network:
                        while True:
                            await asyncio.sleep(await self._look(network))
                except KafkaError as error:
                    log.debug("cannot look for delay topics: %s", named(error))
                await asyncio.sleep(RESTART_S)

    async def _look(self, network: Network) -> float:
        """Start the forwarders that are missing; return the seconds until the next look."""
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
        }
        found = await delay_topic.look_up(network, wanted, TIMEOUT_MS) if wanted else {}
        for name, topic in wanted.items():
            error_code = found[name].error_code if name in found else None
            if error_code == int(ErrorCode.NONE):
                forwarder = Forwarder(
                    topic, feed.known_servers(), feed.consumer.connector, self._clock
                )
                self._running[topic] = forwarder, self._start(forwarder.run(), repr(topic))
            elif error_code == int(ErrorCode.TOPIC_AUTHORIZATION_FAILED):
                # Kafka also says so if the topic does not exist, so this is no error.
                if topic not in self._denied_until_s:
                    log.info("no permission for %r: delayed jobs, if any, are not forwarded", name)
                self._denied_until_s[topic] = now_s + LOOK_AFTER_DENIAL_S
        return max(LOOK_EVERY_S, len(wanted) * LOOK_PER_TOPIC_S)


class Forwarder(RebalanceListener):
    """Moves the jobs in those steps of one delay topic that the group assigns to it."""

    def __init__(
        self, topic: str, bootstrap_servers: list[str], connector: Connector, clock: Clock
    ) -> None:
        """`topic` is that of the jobs. A forwarder runs only once."""
        self._topic = topic
        self._name = delay_steps.delay_topic_of(topic)
        self._clock = clock
        self._consumer = Consumer(
            bootstrap_servers=bootstrap_servers,
            connector=connector,
            client_id=CLIENT_ID,
            group_id=self._name,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
            allow_auto_create_topics=False,
            fetch_max_wait_ms=200,  # A step that is resumed waits for the running fetch.
            max_partition_fetch_bytes=256 << 10,
        )
        self._feed = self._consumer._feed  # pyright: ignore[reportPrivateUsage]
        self._producer = Producer(
            bootstrap_servers=bootstrap_servers,
            connector=connector,
            client_id=CLIENT_ID,
            compression_type="gzip",  # A job may fit into its topic only if it is compressed.
            linger_ms=0,
            max_request_bytes=MAX_JOB_BYTES,
            buffer_memory_bytes=MAX_JOB_BYTES,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
        )
        self._held: dict[TopicPartition, deque[ConsumerRecord]] = {}
        self._moved: dict[TopicPartition, int] = {}
        """For each step, the offset below which all records are written to their next place."""
        self._deleted: dict[TopicPartition, int] = {}
        self._epochs: dict[TopicPartition, int] = {}
        """The leader epoch of each step at the last check."""
        self._topic_id = b""
        self._is_stopping = False

    async def run(self) -> None:
        """Forward jobs until `stop` is called or the delay topic is deleted; raises KafkaError."""
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(self._clock.keep_sessions(self._name))
            network = await stack.enter_async_context(_connect(self._feed))
            self._topic_id = await delay_topic.repair(network, self._name, TIMEOUT_MS)
            stack.push_async_callback(self._close_consumer)
            stack.push_async_callback(self._close_producer)
            self._consumer.subscribe([self._name], listener=self)
            await self._producer.start()
            await self._consumer.start()
            await _until_one_ends(self._keep_moving(network), self._keep_deleting(network))
            await self._delete_moved(network)

    def stop(self) -> None:
        """Let `run` return when the jobs that are being moved are committed and deleted."""
        self._is_stopping = True
        self._feed.interrupt()

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Drop the held records; the next owner of a step reads them from the committed offset."""
        for step in revoked:
            if held := self._held.pop(step, None):
                self._consumer.seek(step, held[0].offset)

    async def _close_producer(self) -> None:
        with contextlib.suppress(KafkaError):  # Jobs that were not written are still in their step.
            await self._producer.close(0)

    async def _close_consumer(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_S):
                await self._consumer.close()

    def _now_ms(self) -> int:
        return int((time.time() + self._clock.ahead_s) * 1000)

    async def _keep_moving(self, network: Network) -> None:
        while not self._is_stopping:
            await self._read()
            if 0 in self._waits_ms() and not await self._check_topic(network):
                return
            if leaving := self._take_leaving():
                await self._move(network, leaving)
            if self._ends().items() - self._moved.items():
                if not await self._check_topic(network):
                    return
                news = dict(self._ends().items() - self._moved.items())
                self._moved |= news
                await self._commit(news)

    async def _read(self) -> None:
        """Read the steps that hold no records; wait until a held record can leave, at most."""
        consumer = self._consumer
        steps = consumer.assignment()
        waiting = {step for step in steps if self._held.get(step) or not _is_step(step)}
        if waiting != (paused := consumer.paused() & steps):
            consumer.pause(*waiting)
            consumer.resume(*paused - waiting)
        for step, records in (await consumer.getmany(min([TURN_MS, *self._waits_ms()]))).items():
            if _is_step(step):
                self._held.setdefault(step, deque()).extend(records)

    def _waits_ms(self) -> list[int]:
        """Return the time until the first record leaves, for each step that holds any."""
        now_ms = self._now_ms()
        return [delay_steps.wait_ms(held[0], now_ms) for held in self._held.values() if held]

    def _take_leaving(self) -> list[ConsumerRecord]:
        now_ms = self._now_ms()
        leaving: list[ConsumerRecord] = []
        for held in self._held.values():
            while held and not delay_steps.wait_ms(held[0], now_ms):
                leaving.append(held.popleft())
        return leaving

    def _ends(self) -> dict[TopicPartition, int]:
        """Return the offset of the first record that stays, in each step."""
        return {
            step: held[0].offset if (held := self._held.get(step)) else position
            for step, position in self._consumer.positions().items()
            if _is_step(step)
        }

    async def _move(self, network: Network, records: Collection[ConsumerRecord]) -> None:
        """Write each record to its next place, and wait until the cluster has all of them."""
        jobs = [delay_steps.job_of(record, self._topic) for record in records]
        highest = max((job.partition for job in jobs if job is not None), default=0)
        count = await self._partition_count(network, highest)
        sent: list[tuple[ConsumerRecord, ProducerRecord, Awaitable[object]]] = []
        for record, job in zip(records, jobs, strict=True):
            if job is None:
                moved = _park(record, "send_later() did not write it")
            else:
                moved = delay_steps.next_record(job, self._now_ms())
                if moved.topic == self._topic and job.partition >= count:
                    moved = moved._replace(partition=None)  # The topic was created again.
            sent.append((record, moved, await self._producer.send(*moved)))
        results = await asyncio.gather(*(each for _, _, each in sent), return_exceptions=True)
        for (record, moved, _), result in zip(sent, results, strict=True):
            if isinstance(result, KafkaError) and result.code in _REFUSED:
                await self._move_alone(record, moved)
            elif isinstance(result, BaseException):
                raise result

    async def _move_alone(self, record: ConsumerRecord, moved: ProducerRecord) -> None:
        """Write a record whose batch was refused, perhaps because of another one; or park it."""
        try:
            await self._producer.send_and_wait(*moved)
        except KafkaError as error:
            if error.code not in _REFUSED:
                raise
            await self._producer.send_and_wait(*_park(record, named(error)))

    async def _partition_count(self, network: Network, highest: int) -> int:
        """Return the number of partitions of the jobs' topic; ask again if `highest` is missing."""
        count = len(await self._producer.partitions_for(self._topic))
        if highest < count:
            return count
        found = await delay_topic.look_up(network, [self._topic], TIMEOUT_MS)
        raise_first([topic_outcome(self._topic, found[self._topic].error_code, None)])
        return len(found[self._topic].partitions)

    async def _commit(self, offsets: dict[TopicPartition, int]) -> None:
        """Commit with leader epochs, so that the next owner notices a truncation (KIP-320)."""
        with_epochs = {
            step: OffsetAndMetadata(offset, leader_epoch=self._epochs[step])
            for step, offset in offsets.items()
        }
        try:
            await self._consumer.commit(with_epochs)
        except KafkaError as error:
            if error.code not in _REBALANCED:
                raise

    async def _keep_deleting(self, network: Network) -> None:
        """Delete apart from moving, because Kafka responds only when all replicas have done so."""
        while await self._delete_moved(network):
            await asyncio.sleep(DELETE_EVERY_S)

    async def _delete_moved(self, network: Network) -> bool:
        """Try to delete the records that were moved; return False if the delay topic is gone."""
        try:
            if not await self._check_topic(network):
                return False
            pending = self._moved.items() - self._deleted.items()
            offsets = {step: end for step, end in pending if end}
            await delete_records(network, offsets, TIMEOUT_MS)
            self._deleted |= offsets
        except KafkaError as error:
            # An offset is out of range if the step has lost records, until the consumer notices.
            if not error.retriable and error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                raise
            log.warning("cannot delete forwarded jobs, trying again: %s", named(error))
        return True

    async def _check_topic(self, network: Network) -> bool:
        """Return False if the delay topic was deleted; read steps with a new leader again.

        In both cases, the offsets of held and moved records may be those of other jobs, which must
        not be deleted. The consumer does not notice that a paused step was truncated. Jobs that
        were moved but not deleted yet are moved again.
        """
        found = (await delay_topic.look_up(network, [self._name], TIMEOUT_MS))[self._name]
        if found.error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            return False
        raise_first([topic_outcome(self._name, found.error_code, None)])
        epochs = {
            TopicPartition(self._name, each.partition_index): each.leader_epoch
            for each in found.partitions
        }
        changed = {step for step, _ in self._epochs.items() - epochs.items()}
        self._epochs = epochs
        for step in changed:
            for offsets in (self._held, self._moved, self._deleted):
                offsets.pop(step, None)
        for step in changed & self._consumer.assignment():
            self._consumer.seek(step, 0)  # Not seek_to_beginning: nothing may happen in between.
        return found.topic_id == self._topic_id


def _is_step(partition: TopicPartition) -> bool:
    return partition.partition < delay_steps.STEP_COUNT


def _park(record: ConsumerRecord, reason: str) -> ProducerRecord:
    log.error(
        "%s-%d at offset %d cannot be forwarded, and is parked in partition %d: %s",
        *(record.topic, record.partition, record.offset, delay_steps.PARKED, reason),
    )
    return delay_steps.parked(record)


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
