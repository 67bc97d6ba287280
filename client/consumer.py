"""The consumer: reads records of partitions in order, starting at a position in each.

    broker ──> fetcher ──> buffer ──> async for, until_end, batches, getone, getmany

    Consumer("orders", group_id="billing")   shares the partitions with the other group members
    Consumer("orders")                       reads all partitions, including those added later
    assign([("orders", 0)])                  reads exactly these partitions

Reading starts at the group's committed offset, or where `auto_offset_reset` says if there is none.
`seek` changes the position.

    async for record in consumer     waits for records without a time limit
    until_end()                      stops at the present ends of the partitions (consume/ends)
    batches(size, timeout_ms)        yields lists of records
    getmany(timeout_ms)              returns the records that arrive in time, perhaps none
    getone(timeout_ms)               returns a record, or raises KafkaTimeout

A program that asks for records is done with the previous ones. Only then does the consumer give up
partitions, call rebalance listeners and commit positions (see consume/session). The last records
are unconfirmed until then, or until `commit`. Python does not tell a loop that is finished from one
that a caught exception has ended, so `close`, `unsubscribe` and `assign` never commit them. Nor
does `commit()` during an exception, and a second reader is refused (see consume/readers).

Invariants: records of a partition come in ascending order of offset. `position` is the offset after
the last returned record. Every wait has a time limit, except those of `async for` and `batches`.
"""

import asyncio
import inspect
import logging
import sys
import time
from asyncio.tasks import sleep
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Callable,
    Coroutine,
    Generator,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import chain
from random import Random, SystemRandom
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Generic, Literal, Self, SupportsIndex, Unpack

from ..protocol.assignors import ASSIGNORS, Assignor
from ..protocol.offset_reset import duration_ms
from ..protocol.topic_partition import TopicPartition
from .client import Client
from .consume.deserializing import Deserializer, record_deserializer
from .consume.ends import CHECK_MS, Ends
from .consume.feed import PartitionFeed
from .consume.fetcher import FetcherSettings
from .consume.positions import READ_COMMITTED, READ_UNCOMMITTED, PositionSettings
from .consume.readers import (
    AsyncLoop,
    Call,
    Loop,
    Reader,
    SoleReader,
    current_reader,
    going_on,
    may_have_failed,
)
from .consume.session import (
    ConsumerSession,
    GroupProtocol,
    GroupSession,
    GroupSettings,
    Listeners,
    RebalanceListener,
    SessionSettings,
)
from .consume.subscription import Loan, PartitionState, Subscription, TopicSelection
from .errors import ClientNotRunning, KafkaError, KafkaTimeout, last_error
from .foreign_methods import ForeignMethod
from .group.coordinator import Coordinator
from .group.member import MemberSettings
from .group.offsets import CommittedOffsets, GroupMetadata, Offsets, committable, fetch_committed
from .network.requests import EARLIEST, LATEST, OffsetAndTimestamp, list_offsets
from .options.config import Default, options_of, suggest_keywords, value_of
from .options.security_options import SecurityOptions
from .record import ConsumerRecord, Key, OffsetAndMetadata, Value

log = logging.getLogger(__name__)

Partition = TopicPartition | tuple[str, int]

FETCH_MAX_BYTES: Final = 50 << 20
MAX_PARTITION_FETCH_BYTES: Final = 1 << 20
RECORDS_BETWEEN_YIELDS: Final = 500
"""After this many records without a wait, other tasks get a turn, so that fetches continue."""

AssignorName = Literal["range", "roundrobin", "sticky", "cooperative-sticky"]
IsolationLevel = Literal["read_uncommitted", "read_committed"]
OffsetReset = Literal["earliest", "latest", "none"] | timedelta
RemoteAssignorName = Literal["uniform", "range"]

STRATEGIES: Final[tuple[AssignorName, ...]] = ("range", "roundrobin")
"""The default assignors; members with other client libraries support them as well."""
GROUP_PROTOCOLS: Final[dict[str, GroupProtocol]] = {"classic": "classic", "consumer": "consumer"}

SESSION_TIMEOUT_MS: Final = Default(10_000)
HEARTBEAT_INTERVAL_MS: Final = Default(300)


class Consumer(Client[ConsumerSession], Generic[Key, Value]):
    """Reads records.

    With automatic commits, it has one reader at a time: a second task or thread that loops over it,
    or waits for records, gets RuntimeError. To process records concurrently, use a `Worker`.

    Without a `group_id`, it reads all partitions of its topics, also those added later, and commits
    nothing.

    If a record cannot be deserialized, each attempt to read it raises DeserializationError, until
    `seek(*error.seek_to)` continues after it. `error.record` has its bytes. Other partitions can
    still be read.
    """

    _is_unfinished = False
    """Whether the consumer closes after an exception, which may have undone earlier work too."""
    _is_in_transactions = False
    """Whether transactions commit its offsets; this consumer does not learn how they end."""
    _repeated_count = 0
    """The unconfirmed records of partitions that are being given up, so far without a warning."""
    _ends: Ends | None = None
    """The ends of the last call for records."""
    _postponed: tuple[dict[TopicPartition, OffsetAndMetadata], Reader] | None = None
    """The offsets of a `commit()` during an exception, and its caller."""
    _error_at_read: BaseException | None = None
    """The exception that the program was handling when it last asked for records."""
    _timeout: KafkaTimeout | None = None
    """The last error of this kind that `getone` raised; the program may have caught it."""

    if not TYPE_CHECKING:
        last_poll_timestamp = ForeignMethod("note the time after getmany() yourself")
        last_stable_offset = ForeignMethod('use end_offsets(), which follows "read_committed"')
        poll = ForeignMethod("use getmany(timeout_ms)")
        seek_to_committed = ForeignMethod("use seek(partition, await committed(partition))")
        topics = ForeignMethod("use AdminClient.list_topics()")

    @suggest_keywords
    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        group_id: str | None = None,
        group_instance_id: str | None = None,
        group_protocol: GroupProtocol = "classic",
        group_remote_assignor: RemoteAssignorName | None = None,
        partition_assignment_strategy: AssignorName | Sequence[AssignorName] = STRATEGIES,
        session_timeout_ms: int = SESSION_TIMEOUT_MS,
        heartbeat_interval_ms: int = HEARTBEAT_INTERVAL_MS,
        max_poll_interval_ms: int = 300_000,
        enable_auto_commit: bool = True,
        auto_commit_interval_ms: int = 5000,
        isolation_level: IsolationLevel = "read_committed",
        auto_offset_reset: OffsetReset = "earliest",
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = FETCH_MAX_BYTES,
        fetch_max_wait_ms: int = 500,
        max_partition_fetch_bytes: int = MAX_PARTITION_FETCH_BYTES,
        max_decompressed_bytes: int | None = None,
        max_poll_records: int = 500,
        check_crcs: bool = True,
        key_deserializer: Deserializer[Key] | None = None,
        value_deserializer: Deserializer[Value] | None = None,
        allow_auto_create_topics: bool = True,
        default_api_timeout_ms: int = 60_000,
        request_timeout_ms: int = 30_000,
        retry_backoff_ms: int = 100,
        metadata_max_age_ms: int = 300_000,
        random: Random | None = None,
        wall_clock: Callable[[], float] = time.time,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        Args:
            group_id: The consumer group.
            group_instance_id: Makes the consumer a static member, which keeps its partitions if it
                restarts within the session timeout.
            group_protocol: "classic", or "consumer", with which the coordinator assigns the
                partitions (KIP-848).
            group_remote_assignor: With the consumer protocol, "uniform" or "range". By default the
                coordinator chooses.
            partition_assignment_strategy: Assignors in order of preference. The group uses one that
                all members support; see docs/groups.md#assignment-strategies.
            session_timeout_ms: The time without a heartbeat after which a member loses its
                partitions. A blocked event loop stops the heartbeats, and so does a thread that
                holds the GIL; the consumer then logs for how long.
            heartbeat_interval_ms: The interval between heartbeats, which are sent in the
                background.
            max_poll_interval_ms: The longest time between two calls for records. After it, a member
                loses its partitions in spite of its heartbeats.
            enable_auto_commit: Commit a record after the program has asked for more.
            auto_commit_interval_ms: The interval between automatic commits.
            isolation_level: "read_committed" skips aborted transactions, and waits for open ones.
                "read_uncommitted" returns the records of both.
            auto_offset_reset: Where to start without a committed offset, or if the record there was
                deleted; see docs/consumer-reference.md#start-position.
            fetch_min_bytes: The size of a response for which the broker waits.
            fetch_max_wait_ms: The longest wait of the broker for `fetch_min_bytes`.
            fetch_max_bytes: The maximum size of a response. `Consumer` asks for more than 8 MB
                only if `fetch_min_bytes` or `max_partition_fetch_bytes` is larger.
            max_partition_fetch_bytes: The maximum size of one partition's records in a response.
            max_decompressed_bytes: The maximum size of a decompressed batch. By default 64 MiB, or
                `max_partition_fetch_bytes` if that is more.
            max_poll_records: The maximum number of records that `getmany` returns.
            check_crcs: Verify the checksum of each batch.
            key_deserializer, value_deserializer: A function from bytes to an object.
            allow_auto_create_topics: Create missing topics, if the broker allows it.
            default_api_timeout_ms: The time limit of calls that have no timeout of their own.
            wall_clock: Returns seconds since 1970, for starts at a time in tests.
        """
        reset_to = reset_time(auto_offset_reset, wall_clock)
        isolation = value_of(ISOLATION, "isolation_level", isolation_level)
        self._isolation = isolation
        self._selection = TopicSelection(topics) if topics else None
        self._listener: RebalanceListener | None = None
        super().__init__(
            "consumer",
            bootstrap_servers=bootstrap_servers,
            client_id=client_id,
            request_timeout_ms=request_timeout_ms,
            retry_backoff_ms=retry_backoff_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            allow_auto_create_topics=allow_auto_create_topics,
            random=random,
            security=security,
        )
        fetcher_settings = FetcherSettings(
            fetch_min_bytes=fetch_min_bytes,
            fetch_max_bytes=fetch_max_bytes,
            fetch_max_wait_ms=fetch_max_wait_ms,
            # With 0, each response has one batch, as in Java; its buffer needs room for that.
            max_partition_fetch_bytes=max(max_partition_fetch_bytes, 1),
            max_decompressed_bytes=max_decompressed_bytes,
            check_crcs=check_crcs,
            positions=PositionSettings(reset_to, isolation),
            deserialize=record_deserializer(key_deserializer, value_deserializer),
        )
        protocol = value_of(GROUP_PROTOCOLS, "group_protocol", group_protocol)
        _check_protocol_options(
            protocol,
            group_remote_assignor=group_remote_assignor is not None,
            partition_assignment_strategy=partition_assignment_strategy is not STRATEGIES,
            session_timeout_ms=not isinstance(session_timeout_ms, Default),
            heartbeat_interval_ms=not isinstance(heartbeat_interval_ms, Default),
        )
        member = MemberSettings(
            group_id=group_id,
            instance_id=group_instance_id,
            session_timeout_ms=session_timeout_ms,
            heartbeat_interval_ms=heartbeat_interval_ms,
            max_poll_interval_ms=max_poll_interval_ms,
            retry_backoff_ms=retry_backoff_ms,
        )
        commit_ms = auto_commit_interval_ms if enable_auto_commit else None
        assignors = _assignors(partition_assignment_strategy)
        group = GroupSettings(
            member,
            assignors,
            commit_ms,
            protocol,
            group_remote_assignor,
            random or SystemRandom(),
            commits_starts=enable_auto_commit,
        )
        self._settings = SessionSettings(
            fetcher_settings, group, default_api_timeout_ms, wall_clock
        )
        self._max_poll_records = max_poll_records
        self._subscription = Subscription()
        self._feed = PartitionFeed(
            self, self._subscription, lambda: self._running, self._require_running
        )
        self._sole_reader = SoleReader() if enable_auto_commit and group_id is not None else None
        self._since_yield = 0
        self._returned: ConsumerRecord | Loan | dict[TopicPartition, int] | None = {}
        """What the program got last; see `_unconfirmed`. None while it waits, or after an error."""
        self._earlier_error = sys.exception()
        """An exception that the program handled before it had records; it shows no failure."""

    @classmethod
    def from_config(cls, config: Mapping[str, object], *topics: str) -> Self:
        """Create a consumer of `topics` from options with the names of Java or librdkafka.

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(*topics, **options_of(cls, config))

    @property
    def group_id(self) -> str | None:
        """The group for which this consumer commits offsets, or None."""
        return self._settings.group.member.group_id

    @property
    def group_protocol(self) -> GroupProtocol:
        """Return the option `group_protocol`."""
        return self._settings.group.protocol

    @property
    def isolation_level(self) -> IsolationLevel:
        """Return the option `isolation_level`."""
        return "read_committed" if self._isolation else "read_uncommitted"

    async def start(self) -> Self:
        """Find the cluster and the topics; without a group, also the position in each partition.

        If partitions have no leader for 5 seconds, this logs a warning and returns. The consumer
        reads the others, and applies `auto_offset_reset` to these when they have a leader.

        After `close`, a group continues at its committed offsets, and a consumer without a group at
        its positions, unless it has subscribed to a pattern.

        Raises CannotConnect or KafkaTimeout, and UnknownTopicOrPartition for a missing topic. The
        consumer joins its group in the background, and gets partitions during later polls. With
        "latest", a new group still gets the records that are written between the start and then.
        """
        return await super().start()

    async def _start(self) -> None:
        if self._running is not None:
            return
        network = self._new_network()
        await network.start()
        settings = self._feed.adapt(self._settings)
        self._running = ConsumerSession(network, self._subscription, settings)
        try:
            await self._running.start(self._selection, self._listeners())
        except BaseException:
            self._returned = {}
            await self._stop(has_failed=True)
            raise

    async def close(self) -> None:
        """Commit the processed records (with auto-commit), leave the group and disconnect.

        A record counts as processed when the program has asked for more, or has called `commit`.
        The group gets the others again, and the consumer warns of them. During an exception, as in
        `finally`, this commits nothing, unless the exception came from a call for records other
        than `until_end`.
        """
        await self._close(sys.exception())

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Close; after an error, commit only if it came from a call for records."""
        await self._stop(has_failed=error not in (None, self._timeout))

    def assign(self, partitions: Sequence[Partition]) -> None:
        """Read exactly these partitions; those that were already read keep their position."""
        if self._selection is not None:
            raise ValueError("this consumer has subscribed to topics: unsubscribe, then assign")
        names = [TopicPartition(*each) for each in partitions]
        if self._running is not None:
            with self._giving_up(self.assignment().difference(names)):
                self._running.assign(names, busy=self._unconfirmed())
        else:
            self._subscription.assign(names)

    def subscribe(
        self,
        topics: Iterable[str] = (),
        *,
        pattern: str | None = None,
        listener: RebalanceListener | None = None,
    ) -> None:
        """Read these topics, or all whose names match the pattern, instead of the previous ones.

        In a group, the consumer gets some of the partitions, and the listener is called for each
        rebalance. Without a group, the consumer reads all partitions. The assignment changes at the
        next poll. Topics can be created later. If the consumer may not read a topic, or its name is
        invalid, the calls for records raise the error.

        `pattern` is a regular expression in Python's syntax, and has to match the whole name.
        """
        selection = TopicSelection(topics, pattern, self._feed.own_topics)
        if not selection.topics and selection.pattern is None:
            raise ValueError(
                "subscribe() needs topics or a pattern; to stop reading, call unsubscribe()"
            )
        if self._selection is None and self._subscription.partitions:
            raise ValueError("this consumer uses assign(): call assign([]), then subscribe")
        self._selection = selection
        self._listener = listener
        if self._running is not None:
            self._running.select(selection, self._listeners())

    async def unsubscribe(self) -> None:
        """Commit the processed records as `close` does, leave the group and read no partitions."""
        self._selection = self._listener = None
        if self._running is not None:
            with self._giving_up(self.assignment()):
                await self._running.leave_group()

    def subscription(self) -> set[str]:
        """Return the subscribed topics; for a pattern, the known topics that match."""
        if self._selection is None:
            return set()
        known = self._running.network.metadata.topics if self._running is not None else {}
        return set(self._selection.select(known))

    def assignment(self) -> set[TopicPartition]:
        """Return the partitions that this consumer reads."""
        return set(self._subscription.partitions)

    async def getone(self, timeout_ms: int | None = None) -> ConsumerRecord[Key, Value]:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        timeout_ms = self._settings.timeout_ms if timeout_ms is None else timeout_ms
        deadline_ms = self._require_running().network.now_ms() + timeout_ms
        call = Call(current_reader(), sys.exception())
        while True:
            state = await self._wait_for_records(deadline_ms, call)
            if state is None:
                raise self._timed_out(timeout_ms)
            for record in state.decoding or ():
                self._returned = record
                return record

    async def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord[Key, Value]]]:
        """Return the available records by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records. The dict is empty if no records
        arrive.
        """
        return await self._getmany(Call(current_reader(), sys.exception()), timeout_ms, max_records)

    async def _getmany(
        self, call: Call, timeout_ms: int, max_records: int | None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        room = self._max_poll_records if max_records is None else max_records
        running = self._require_running()
        batches: dict[TopicPartition, list[ConsumerRecord]] = {}
        try:
            deadline_ms = running.network.now_ms() + timeout_ms
            state = await self._wait_for_records(deadline_ms, call)
            while state is not None and state.decoding is not None and room > 0:
                records = batches.setdefault(state.name, [])
                count = len(records)
                # In place, so that an error in a record does not lose the records before it.
                state.decoding.take(records, room)
                room -= len(records) - count
                self._since_yield += len(records) - count
                state = running.fetcher.next_partition()
                if state is None and not any(batches.values()):
                    # The last call had taken all records of the batch.
                    state = await self._wait_for_records(deadline_ms, call)
        except KafkaError:
            # If there are records, return them; the partition raises its error at the next call.
            if not any(batches.values()):
                raise
        except BaseException:
            if batches:
                self._put_back(records[0] for records in batches.values() if records)
            raise
        batches = {name: records for name, records in batches.items() if records}
        self._returned = {name: records[0].offset for name, records in batches.items()}
        return batches

    def __aiter__(self) -> AsyncIterator[ConsumerRecord[Key, Value]]:
        """Yield records without end, as `async for record in consumer`."""
        return AsyncLoop(partial(self._records, None))

    def until_end(self) -> AsyncIterator[ConsumerRecord[Key, Value]]:
        """Yield the records up to the ends that the partitions have when this loop gets them.

        A member of a group waits for its assignment, follows rebalances, and reads only its own
        partitions. The end of the loop confirms the last record, and `close` commits it.

        Raises OpenTransaction if a transaction hides records for 5 seconds, and KafkaTimeout after
        `default_api_timeout_ms` without progress.
        """
        return AsyncLoop(partial(self._records, Ends()))

    def batches(
        self, size: int = 100, timeout_ms: int = 1000, *, until_end: bool = False
    ) -> AsyncIterator[list[ConsumerRecord[Key, Value]]]:
        """Yield lists of `size` records, or of those that arrive within `timeout_ms` of the first.

        A list is never empty, and is processed when the program asks for the next. No commit covers
        the records of a list that is still being filled. With `until_end`, the loop ends as that of
        `until_end()` does.
        """
        check_batch_options(size, timeout_ms)
        return AsyncLoop(partial(self._batches, size, timeout_ms, Ends() if until_end else None))

    async def _records(self, ends: Ends | None, loop: Loop) -> AsyncGenerator[ConsumerRecord]:
        subscription = self._subscription
        with going_on(loop):
            while True:
                call = Call(current_reader(), sys.exception(), loop, ends)
                state = await self._wait_for_records(None, call)
                if state is None and ends is not None:
                    return
                epoch = subscription.epoch
                for record in (state and state.decoding) or ():
                    self._returned = record
                    yield record
                    if self._returned is not record:
                        break  # Another call may have stopped this partition at a bad record.
                    self._returned = None
                    self._since_yield += 1
                    if subscription.epoch != epoch or self._since_yield >= RECORDS_BETWEEN_YIELDS:
                        break

    async def _batches(
        self, size: int, timeout_ms: int, ends: Ends | None, loop: Loop
    ) -> AsyncGenerator[list[ConsumerRecord]]:
        with going_on(loop):
            while batch := await self._collect(
                Call(current_reader(), sys.exception(), loop, ends), size, timeout_ms
            ):
                yield list(chain.from_iterable(batch.values()))

    async def position(self, partition: Partition) -> int:
        """Return the offset of the next record to return; wait until it is known."""
        running = self._require_running()
        state = self._subscription.state(TopicPartition(*partition))
        deadline_ms = running.network.now_ms() + self._settings.timeout_ms
        while (position := state.returned_position) is None:
            running.fetcher.raise_error(state)
            if not await running.fetcher.updated.wait(deadline_ms):
                name = f"{state.name.topic}-{state.name.partition}"
                raise KafkaTimeout(
                    f"could not determine the position in {name} within "
                    f"{self._settings.timeout_ms} ms{self._last_error()}"
                )
        return position.offset

    def positions(self) -> dict[TopicPartition, int]:
        """Return the offset of the next record to return, for each partition where it is known."""
        states = self._subscription.partitions.values()
        return {each.name: at.offset for each in states if (at := each.returned_position)}

    @inspect.markcoroutinefunction  # for mocks and schedulers, which expect an `async def`
    def commit(self, offsets: Offsets | ConsumerRecord | None = None) -> Coroutine[Any, Any, None]:
        """Commit offsets for the group; return when the coordinator has stored them.

        `None` commits the position of each partition. A record commits itself and all records
        before it in its partition. A mapping commits these offsets, which are those of the next
        records to read. Raises IllegalGeneration, UnknownMemberId or FencedInstanceId if the
        consumer is no longer a member. Offsets of a topic that was deleted and created again since
        they were read are left out, with a warning.

        During an exception, as in `finally`, `commit()` postpones the last records, which may have
        failed. The next call for records commits them, and so does a `close` without an exception,
        unless the caller's task has failed or its thread has ended. A thread of a pool does not
        end, so let its exception reach the `with` block of the consumer.

        If a rebalance has only moved a partition to another member, a late commit succeeds, and can
        set the offset back. So commit records before asking for more, or in
        `on_partitions_revoked`.
        """
        # Not `async def`: `shield` or `wait_for` would run that in a task without the exception.
        return self._commit(offsets, sys.exception(), current_reader())

    async def _commit(
        self, offsets: Offsets | ConsumerRecord | None, error: BaseException | None, caller: Reader
    ) -> None:
        group, _ = self._require_group()
        if offsets is not None:
            return await self._commit_offsets(committable(offsets))
        self._warn_of_unconfirmed()  # The caller may be a listener, which does not know of `close`.
        if self._is_unfinished:
            return None
        unconfirmed, wanted = self._unconfirmed(), group.commits.positions()
        postponed: dict[TopicPartition, OffsetAndMetadata] = {}
        if error is not None and error is not self._error_at_read:
            for name, first in unconfirmed.items():
                if name in wanted and first < wanted[name].offset:
                    postponed[name] = wanted[name]
                    wanted[name] = wanted[name]._replace(offset=first)
        try:
            return await self._commit_offsets(wanted)
        finally:
            if postponed:
                self._postponed = postponed, caller
                self._subscription.interrupt()  # The next record must not come from the open batch.

    async def _commit_offsets(self, wanted: CommittedOffsets) -> None:
        group, _ = self._require_group()
        unconfirmed = self._unconfirmed()
        for name in unconfirmed.keys() & wanted.keys():
            unconfirmed[name] = max(unconfirmed[name], wanted[name].offset)
        self._drop_postponed(wanted)  # These offsets are newer.
        await group.commits.commit(wanted, self._settings.timeout_ms)

    async def _commit_postponed(self) -> None:
        """Commit the postponed offsets, since the program has got over its exception."""
        postponed, self._postponed = self._postponed, None
        if postponed is not None and not may_have_failed(postponed[1]):
            try:
                await self._commit_offsets(postponed[0])
            except KafkaError as error:
                log.warning("a postponed commit failed: %s", error)

    def _drop_postponed(self, names: Iterable[TopicPartition]) -> None:
        if self._postponed is not None:
            for name in names:
                self._postponed[0].pop(name, None)
            self._postponed = self._postponed if self._postponed[0] else None

    async def committed(self, partition: Partition) -> int | None:
        """Return the group's committed offset of any partition, or None.

        First waits until open transactions that commit offsets of this partition have ended. This
        consumer's automatic commit of its start counts only once a regular commit is due, so None
        still shows a group's first run.
        """
        group, coordinator = self._require_group()
        name = TopicPartition(*partition)
        timeout_ms = self._settings.timeout_ms
        found = await fetch_committed(coordinator, [name], timeout_ms, require_stable=True)
        offset = found[name].offset if name in found else None
        return None if offset in group.provisional_starts(name) else offset

    def group_metadata(self) -> GroupMetadata:
        """Return the group and this membership, for `Producer.send_offsets_to_transaction`.

        Raises IllegalGeneration if the consumer is not a member at present.
        """
        group, _ = self._require_group()
        return replace(group.identity(), topic_id_of=self._note_transactional_offset)

    def seek(self, partition: Partition, offset: int) -> None:
        """Continue at `offset`; the next fetch checks whether it exists.

        Raises ValueError if the partition is not assigned. A member of a group has no partitions
        before its first read, so seek in `RebalanceListener.on_partitions_assigned`.
        """
        name = TopicPartition(*partition)
        if isinstance(offset, datetime):
            raise TypeError("seek() takes an offset: for a datetime, call seek_to_time()")
        if self._running is not None and self._running.awaits_first_assignment:
            raise ValueError(
                f"partition {name.topic}-{name.partition} is not assigned to this consumer yet, "
                "because a member of a group gets its partitions when it reads: seek in a "
                "listener's on_partitions_assigned, or use assign() instead of subscribing"
            )
        self._subscription.seek(name, offset)
        postponed = self._postponed and self._postponed[0].get(name)
        if postponed and offset < postponed.offset:
            self._drop_postponed([name])  # The program tries these records again.
        if self._running is not None and self._running.group is not None:
            self._running.group.note_seek(name)
        self._wake()

    async def seek_to_beginning(self, *partitions: Partition) -> None:
        """Continue at the first record of these partitions, or of all.

        Before the first read in a group, "all" means the partitions of the first assignment that
        have no committed offset. The consumer logs a warning for the others.
        """
        await self._seek_to(EARLIEST, partitions)

    async def seek_to_end(self, *partitions: Partition) -> None:
        """Continue after the last record of these partitions, or of all.

        For "all" in a group, see `seek_to_beginning`.
        """
        await self._seek_to(LATEST, partitions)

    async def seek_to_time(self, time: datetime | int, *partitions: Partition) -> None:
        """Continue at the first record from this time on, in these partitions or in all.

        `time` is a datetime with a time zone, or ms since 1970. A partition whose records are all
        older continues at its end. For "all" in a group, see `seek_to_beginning`.
        """
        await self._seek_to(_timestamp_ms(time), partitions)

    def pause(self, *partitions: Partition) -> None:
        """Stop fetching and returning records of these partitions, until `resume`.

        A partition stays paused after a rebalance that assigns it to this consumer again.
        """
        self._subscription.pause(TopicPartition(*each) for each in partitions)
        self._wake()  # The paused records no longer count towards the limit of the buffer.

    def resume(self, *partitions: Partition) -> None:
        """Return records of these partitions again.

        To resume all, pass `*consumer.paused()`: during a rebalance, `assignment()` may be empty.
        """
        self._subscription.resume(TopicPartition(*each) for each in partitions)
        self._wake()

    def paused(self) -> set[TopicPartition]:
        """Return the paused partitions."""
        return self._subscription.paused()

    def highwater(self, partition: Partition) -> int | None:
        """Return the high watermark of the last fetch: the offset after the last record."""
        return self._subscription.state(TopicPartition(*partition)).high_watermark

    def lag(self, partition: Partition) -> int | None:
        """Return the number of records after the position at the last fetch, or None.

        With `read_committed`, records from the first open transaction on do not count.
        """
        state = self._subscription.state(TopicPartition(*partition))
        end = state.last_stable_offset if self._isolation else state.high_watermark
        if end is None or state.position is None:
            return None
        return max(end - state.position, 0)

    async def beginning_offsets(self, partitions: Sequence[Partition]) -> dict[TopicPartition, int]:
        """Return the first offset of each partition."""
        return await self._offsets_at(EARLIEST, partitions)

    async def end_offsets(self, partitions: Sequence[Partition]) -> dict[TopicPartition, int]:
        """Return the offset after the last record of each partition."""
        return await self._offsets_at(LATEST, partitions)

    async def offsets_for_times(
        self, times_ms: Mapping[TopicPartition, datetime | int]
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]:
        """Return the first record at or after each time; None if there is none.

        A time is a datetime with a time zone, or ms since 1970.
        """
        network = self._require_running().network
        times = {TopicPartition(*name): _timestamp_ms(time) for name, time in times_ms.items()}
        found = await list_offsets(network, times, self._settings.timeout_ms, self._isolation)
        return {name: each if each.offset >= 0 else None for name, each in found.items()}

    async def partitions_for_topic(self, topic: str) -> set[int]:
        """Return the partition numbers of a topic, whether or not this consumer reads it."""
        network = self._require_running().network
        return set(range(len((await network.topic(topic, self._settings.timeout_ms)).partitions)))

    async def _collect(
        self, call: Call, size: int, timeout_ms: int
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """Return the records of one batch by partition; none if the call has reached its ends."""
        running = self._require_running()
        if running.collecting.locked():
            await self._admit(call)
        states: dict[PartitionState, None] = {}
        async with running.collecting:
            try:
                await self._fill(states, call, size, timeout_ms)
            except BaseException as error:
                # These errors recur at the next call, so the records before them come first.
                recurs = isinstance(error, KafkaTimeout) and call.ends is not None
                recurs |= any(
                    error is each.error for each in self._subscription.partitions.values()
                )
                if running.is_changing or not (recurs and any(each.collected for each in states)):
                    for state in states:
                        state.put_back_collected()
                    self._wake()
                    raise
            batch = {each.name: records for each in states if (records := each.take_collected())}
        self._returned = {name: records[0].offset for name, records in batch.items()}
        return batch

    async def _fill(
        self, states: dict[PartitionState, None], call: Call, size: int, timeout_ms: int
    ) -> None:
        """Collect records in their partitions, and add these to `states`."""
        running, deadline_ms, count = self._require_running(), None, 0
        network = running.network
        while count < size:
            state = await self._wait_for_records(deadline_ms, call)
            count = sum(len(each.collected) for each in states)  # A rebalance may drop some.
            if state is None and running.is_changing:
                # The change commits the returned records, and may revoke their partitions.
                deadline_ms = network.now_ms() + CHECK_MS
            elif state is None and (count or deadline_ms is None):
                return
            if not count:
                deadline_ms = None
            if state is not None:
                states[state], before = None, len(state.collected)
                state.collect(size - count)
                count += len(state.collected) - before
                self._since_yield += len(state.collected) - before
            if count and deadline_ms is None:
                deadline_ms = network.now_ms() + timeout_ms

    async def _admit(self, call: Call) -> None:
        """Raise RuntimeError unless this caller may read; that changes nothing."""
        if self._running is not None and self._running.group is not None:
            self._running.group.refuse_listener()
        if self._sole_reader is not None and not self._feed.is_handed_over:
            await self._sole_reader.admit(call, bool(self._returned))

    async def _wait_for_records(self, deadline_ms: int | None, call: Call) -> PartitionState | None:
        """Return a partition with ready records; None after the deadline, or at the ends."""
        await self._admit(call)
        self._subscription.withdraw_offer()
        # From here on, `close` regards all records that were handed out as processed.
        self._returned, self._error_at_read = None, call.error
        self._feed.is_interrupted = False
        if self._sole_reader is not None:
            self._sole_reader.waiting = asyncio.current_task()
        try:
            if self._postponed is not None:
                await self._commit_postponed()
            if self._since_yield >= RECORDS_BETWEEN_YIELDS:
                self._since_yield = 0
                await sleep(0)
            return await self._poll(deadline_ms, call.ends)
        finally:
            # This runs after a timeout, an error or a cancellation as well.
            if self._sole_reader is not None:
                self._sole_reader.waiting = None
            if self._running is not None and self._running.group is not None:
                self._running.group.begin_processing()

    async def _poll(self, deadline_ms: int | None, ends: Ends | None) -> PartitionState | None:
        if ends is not None:
            ends.begin_wait(self._require_running().network.now_ms())
        while not self._feed.is_interrupted:
            running = self._require_running()
            if running.is_ending:
                raise ClientNotRunning("this consumer is being closed")
            until_ms = deadline_ms
            if ends is not None:
                until_ms = min(running.network.now_ms() + CHECK_MS, deadline_ms or sys.maxsize)
            is_settled = running.group is None or await running.group.poll(until_ms)
            if running.fetcher.positions.replaced:
                self._restart_replaced()
            if ends is not self._ends:
                self._ends = ends
                self._subscription.end_at({})
                self._wake()
            if ends is not None and is_settled and await ends.update(running):
                continue
            state = running.fetcher.next_partition() if is_settled else None
            if state is not None:
                self._since_yield += 1
                return state
            if is_settled:
                running.raise_refusal()
            if ends is not None and await ends.are_reached(running, is_settled):
                return None
            if until_ms is None:
                until_ms = running.network.now_ms() + self._settings.timeout_ms
            self._since_yield = 0
            if not await running.fetcher.updated.wait(until_ms) and until_ms == deadline_ms:
                break
        return None

    def _restart_replaced(self) -> None:
        """Follow topics that were created again; the program is done with their old records."""
        if self._feed.restarts_replaced:
            self._feed.restart(self._feed.replaced())

    def _put_back(self, records: Iterable[ConsumerRecord]) -> None:
        """Read these records and all after them again, because the program never got them."""
        for record in records:
            state = self._subscription.partitions.get(
                TopicPartition(record.topic, record.partition)
            )
            if state is not None and state.position is not None and state.position > record.offset:
                self.seek(state.name, record.offset)
        self._returned = None

    def _timed_out(self, timeout_ms: int) -> KafkaTimeout:
        """Return the error of a call that got no record."""
        self._returned = {}
        self._timeout = KafkaTimeout(self._timeout_message(timeout_ms))
        return self._timeout

    def _timeout_message(self, timeout_ms: int) -> str:
        """Return the message for a timeout: which topics had no records, or why there are none."""
        names = ", ".join(sorted({name.topic for name in self.assignment()}))
        if names:
            return f"no records from {names} within {timeout_ms} ms{self._last_error()}"
        reason = self._require_running().why_unassigned()
        why = f" ({reason})" if reason else ""
        return f"no records within {timeout_ms} ms: no partitions assigned{why}{self._last_error()}"

    def _last_error(self) -> str:
        """Return the last retried error, as the end of a timeout message."""
        return last_error(self._require_running().fetcher.last_error())

    async def _offsets_at(
        self, time: int, partitions: Sequence[Partition]
    ) -> dict[TopicPartition, int]:
        network = self._require_running().network
        times = {TopicPartition(*each): time for each in partitions}
        found = await list_offsets(network, times, self._settings.timeout_ms, self._isolation)
        return {name: each.offset for name, each in found.items()}

    async def _seek_to(self, time: int, partitions: Sequence[Partition]) -> None:
        if not partitions and not self.assignment():
            await self._require_running().prepare_seek(time)
        names = [TopicPartition(*each) for each in partitions] or list(self.assignment())
        ends = await self._offsets_at(LATEST, names) if time >= 0 else {}
        offsets = await self._offsets_at(time, names)  # after the ends, so that none is skipped
        self._restart_replaced()  # These offsets are from the new topics.
        for name, offset in offsets.items():
            self.seek(name, offset if offset >= 0 else ends[name])

    def _note_transactional_offset(self, name: TopicPartition, offset: int) -> bytes:
        """Return the topic id of an offset that a producer sends to a transaction."""
        self._is_in_transactions = True
        return self._subscription.topic_id_of(name, offset)

    def _listeners(self) -> RebalanceListener | None:
        both = [each for each in (self._feed.committer, self._listener) if each is not None]
        return Listeners(*both) if both else None

    def _wake(self) -> None:
        if self._running is not None:
            self._running.fetcher.wake()

    async def _close(self, error: BaseException | None) -> None:
        """Close for a caller that handles this exception, or passes it on."""
        await self._stop(has_failed=error not in (None, self._timeout, self._earlier_error))

    async def _end(self) -> None:
        """Close for a program that has not; it is unknown how the program has ended."""
        await self._stop(has_failed=True)

    async def _stop(self, *, has_failed: bool) -> None:
        running = self._running
        if running is None or running.is_ending:
            return
        self._lifetime.check_loop()
        running.is_ending = True
        self._unconfirmed()  # The program may have taken nothing from a loan.
        # A program may collect the records of `until_end`, and process them after the loop.
        self._is_unfinished = has_failed and (self._returned is not None or self._ends is not None)
        try:
            if not has_failed:
                await self._commit_postponed()
            # This consumer must still run, because the rebalance listener may commit offsets.
            with self._giving_up(self.assignment()):
                await running.leave(commits=not self._is_unfinished)
        finally:
            self._running, self._is_unfinished, self._earlier_error = None, False, None
            self._postponed = self._error_at_read = None
            self._lifetime.closed()
            await running.close()

    def _unconfirmed(self) -> dict[TopicPartition, int]:
        """Return the offsets from which on the program may still be processing its records."""
        self._subscription.withdraw_offer()
        last = self._returned.last_taken if isinstance(self._returned, Loan) else self._returned
        if isinstance(last, ConsumerRecord):
            last = {TopicPartition(last.topic, last.partition): last.offset}
        self._returned = last
        return {} if last is None else last

    @contextmanager
    def _giving_up(self, names: set[TopicPartition]) -> Generator[None]:
        """Move the positions back to the unconfirmed records, so that no commit covers these."""
        if self.group_id is not None and not self._feed.is_handed_over:
            self._subscription.interrupt()  # Another task may be in the middle of `async for`.
            unconfirmed = self._unconfirmed()
            for state in map(self._subscription.state, names):
                self._rewind(state, unconfirmed.pop(state.name, None))
            if self._settings.group.auto_commit_interval_ms is not None or self._postponed:
                self._warn_of_unconfirmed()
            self._drop_postponed(names)
        try:
            yield
        finally:
            self._repeated_count = 0

    def _rewind(self, state: PartitionState, first: int | None) -> None:
        """Go back to the first unconfirmed record, and count the records that will come again."""
        position = start = at.offset if (at := state.returned_position) else 0
        if first is not None and first < position:
            state.set_position(first, state.position_epoch, state.checked_epoch)
            state.last_commit = None  # Repeating it could undo a transaction's commit.
            if self._is_in_transactions:
                state.committed = first  # So could an automatic commit.
                return
            start = first
        if self._is_unfinished and state.read_from is not None:
            start = min(start, state.read_from if state.committed is None else state.committed)
        self._repeated_count += position - start

    def _warn_of_unconfirmed(self) -> None:
        count, self._repeated_count = self._repeated_count, 0
        if count:
            log.warning(
                "group %r will get %s again, because the program has not confirmed them: read "
                "with until_end(), or call commit(record) after processing",
                self.group_id,
                # Markers and compaction leave offsets without a record.
                "1 record" if count == 1 else f"up to {count} records",
            )

    def _require_group(self) -> tuple[GroupSession, Coordinator]:
        running = self._require_running()
        if running.group is None or running.coordinator is None:
            raise ValueError("committed offsets belong to a group: set group_id")
        return running.group, running.coordinator


_RESET_TIMES: Final = {"earliest": EARLIEST, "latest": LATEST}
ISOLATION: Final = {"read_uncommitted": READ_UNCOMMITTED, "read_committed": READ_COMMITTED}


_PROTOCOL_OPTIONS: Final = {
    "group_remote_assignor": ("consumer", "set partition_assignment_strategy"),
    "partition_assignment_strategy": ("classic", "set group_remote_assignor"),
    "session_timeout_ms": ("classic", "set the group config consumer.session.timeout.ms"),
    "heartbeat_interval_ms": ("classic", "set the group config consumer.heartbeat.interval.ms"),
}
"""The options of only one group protocol: that protocol, and what to do with the other one."""


def _check_protocol_options(protocol: GroupProtocol, **is_set: bool) -> None:
    """Raise ValueError, which names all options that are set and belong to the other protocol."""
    problems = [
        f"{name} (remove it, or {remedy} instead)"
        for name, (owner, remedy) in _PROTOCOL_OPTIONS.items()
        if is_set[name] and owner != protocol
    ]
    if problems:
        raise ValueError(f'group_protocol="{protocol}" has no option {", and no ".join(problems)}')


def check_batch_options(size: object, timeout_ms: object) -> None:
    """Raise TypeError or ValueError unless these are valid arguments of `batches`."""
    if not isinstance(size, int) or isinstance(size, bool):
        raise TypeError(f"size must be an int, not {size!r}")
    if not isinstance(timeout_ms, int | float):
        raise TypeError(f"timeout_ms must be a number, not {timeout_ms!r}")
    if size < 1:
        raise ValueError(f"size must be 1 or more, not {size}")
    if not 0 <= timeout_ms < sys.maxsize:
        raise ValueError(f"timeout_ms must be 0 or more, and finite, not {timeout_ms}")


def reset_time(
    option: str | timedelta, wall_clock: Callable[[], float]
) -> Callable[[], int] | None:
    """Return a function that gives the time for `auto_offset_reset`; None for "none".

    The time is as in ListOffsets: ms since 1970, EARLIEST or LATEST. A timedelta of one hour, or
    Java's "by_duration:PT1H", gives the time one hour before the reset (KIP-1106). Raises
    ValueError.
    """
    if option == "none":
        return None
    if isinstance(option, str) and option in _RESET_TIMES:
        return lambda: _RESET_TIMES[option]
    is_timedelta = isinstance(option, timedelta)
    age_ms = option // timedelta(milliseconds=1) if is_timedelta else duration_ms(str(option))
    if age_ms is None or age_ms < 0:
        raise ValueError(
            "auto_offset_reset must be earliest, latest, none, a timedelta of 0 or more, or "
            f"by_duration:DURATION (such as by_duration:PT1H for the last hour), not {option!r}"
        )
    return lambda: max(int(wall_clock() * 1000) - age_ms, 0)


def _timestamp_ms(time: object) -> int:
    """Return a time of the program in ms since 1970; raises TypeError or ValueError."""
    time_ms = time
    if isinstance(time, datetime):
        if time.utcoffset() is None:
            raise ValueError(f"{time} has no time zone: add one, as in datetime.now(UTC)")
        time_ms = (time - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)
    if not isinstance(time_ms, SupportsIndex):
        raise TypeError(f"a time must be a datetime, or an int of ms since 1970, not {time!r}")
    if int(time_ms) < 0:
        raise ValueError(f"times are in ms since 1970 and must not be negative, but this is {time}")
    return int(time_ms)


def _assignors(names: AssignorName | Sequence[AssignorName]) -> tuple[Assignor, ...]:
    """Return the assignors of partition_assignment_strategy, in order; raises ValueError."""
    names = [names] if isinstance(names, str) else names
    if not names:
        raise ValueError("partition_assignment_strategy is empty: name at least one strategy")
    option = "partition_assignment_strategy"
    return tuple(value_of(ASSIGNORS, option, name) for name in dict.fromkeys(names))
