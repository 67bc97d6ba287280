"""The share consumer: a member of a share group, which hands out single records (KIP-932).

    leader ──fetch, lock──> getone, getmany, async for ──acknowledge──> leader

Any number of members read the same partition. The leader locks each record for the member that has
fetched it. The member then

    accepts it    it is processed
    releases it   some member gets it again, until the group's delivery limit
    rejects it    no member gets it again
    renews it     its lock starts again

If the lock expires, or the member closes or fails, the record is released.

Invariants: a record is accepted only by `acknowledge`, or after the program has processed it (see
share/implicit_acks). Records are fetched only while a call waits for them (see share/pace). A
record is not handed out after its lock has ended. Every wait has a time limit, except that of
`async for`.
"""

import asyncio
import logging
import sys
from asyncio.tasks import sleep
from collections.abc import AsyncIterator, Coroutine, Iterable, Mapping
from functools import partial
from itertools import groupby
from operator import itemgetter
from random import Random, SystemRandom
from types import TracebackType
from typing import Any, Final, Generic, Literal, Self, Unpack

from ..protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE, RENEW
from ..protocol.api.share_fetch import BATCH_OPTIMIZED, RECORD_LIMIT
from ..protocol.compression import MAX_DECOMPRESSED_BYTES
from ..protocol.errors import KafkaError
from ..protocol.topic_partition import TopicPartition
from .client import Client
from .consume.deserializing import Deserializer
from .consume.readers import current_reader, has_ended, may_have_failed
from .consume.subscription import TopicSelection
from .errors import ClientNotRunning, KafkaTimeout, UnsupportedByCluster, last_error
from .group.coordinator import Coordinator
from .group.driver import MembershipDriver
from .group.member import MemberSettings
from .network.reactions import METADATA
from .options.config import options_of, suggest_keywords, value_of
from .options.security_options import SecurityOptions
from .record import Key, ShareRecord, Value
from .share.feed import ShareFeed, ShareParts
from .share.fetcher import FetcherSettings, ShareFetcher
from .share.implicit_acks import ImplicitAcks
from .share.member import ShareMember
from .share.session import ShareSession

log = logging.getLogger(__name__)

AcknowledgementMode = Literal["implicit", "explicit"]
AcquireMode = Literal["record_limit", "batch_optimized"]
AcknowledgeType = Literal["accept", "release", "reject", "renew"]

YIELD_EVERY_MS: Final = 20
"""While a program takes buffered records, the loop gets a turn this often, to acknowledge them."""
HEARTBEAT_MS: Final = 10_000
"""The time limit of a heartbeat; then the coordinator is looked up again."""
FOR_EVER_MS: Final = 10**12

_IS_IMPLICIT: Final = {"implicit": True, "explicit": False}
_ACQUIRE_MODES: Final = {"record_limit": RECORD_LIMIT, "batch_optimized": BATCH_OPTIMIZED}
_TYPES: Final = {"accept": ACCEPT, "release": RELEASE, "reject": REJECT, "renew": RENEW}


class ShareConsumer(Client[ShareParts], Generic[Key, Value]):
    """Reads records as a member of a share group; several tasks may use it.

    A new group starts at the latest offset, unless its config `share.auto.offset.reset` says
    otherwise. Records come in no guaranteed order.

    The consumer fetches only while a call waits for records. `getone` and `async for` fetch as many
    as the program processes in 0.1 seconds, at least one. Records that cannot be decoded are
    released, so they end at the delivery limit: one call raises DeserializationError, and the next
    one goes on.
    """

    _yield_at_ms = 0
    _has_warned = False

    @suggest_keywords
    def __init__(
        self,
        *topics: str,
        group_id: str,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        acknowledgement_mode: AcknowledgementMode = "implicit",
        acquire_mode: AcquireMode = "record_limit",
        max_poll_records: int = 500,
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = 50 << 20,
        fetch_max_wait_ms: int = 500,
        max_decompressed_bytes: int | None = None,
        check_crcs: bool = True,
        key_deserializer: Deserializer[Key] | None = None,
        value_deserializer: Deserializer[Value] | None = None,
        allow_auto_create_topics: bool = True,
        default_api_timeout_ms: int = 60_000,
        request_timeout_ms: int = 30_000,
        retry_backoff_ms: int = 100,
        metadata_max_age_ms: int = 300_000,
        random: Random | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        Args:
            group_id: The share group.
            acknowledgement_mode: "implicit" or "explicit"; see
                docs/consumer-reference.md#implicit-and-explicit-acknowledgement.
            acquire_mode: "record_limit" or "batch_optimized". The latter is Java's default and the
                only mode of Kafka 4.1. It locks whole batches, even with more records than a call
                asks for.
        """
        if not group_id:
            raise ValueError("group_id is empty: give the share group a name")
        if not max_poll_records:
            raise ValueError("max_poll_records must be 1 or more")
        super().__init__(
            "share consumer",
            bootstrap_servers=bootstrap_servers,
            client_id=client_id,
            request_timeout_ms=request_timeout_ms,
            retry_backoff_ms=retry_backoff_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            allow_auto_create_topics=allow_auto_create_topics,
            random=random,
            security=security,
        )
        self._group_id = group_id
        self._id_source = random or SystemRandom()
        """Children that inherit this consumer in a fork need different member ids."""
        self._topics = TopicSelection(topics).topics
        self._is_implicit = value_of(_IS_IMPLICIT, "acknowledgement_mode", acknowledgement_mode)
        self._settings = FetcherSettings(
            acquire_mode=value_of(_ACQUIRE_MODES, "acquire_mode", acquire_mode),
            fetch_min_bytes=fetch_min_bytes,
            fetch_max_bytes=fetch_max_bytes,
            fetch_max_wait_ms=fetch_max_wait_ms,
            max_decompressed_bytes=max_decompressed_bytes or MAX_DECOMPRESSED_BYTES,
            check_crcs=check_crcs,
        )
        self._max_poll_records = max_poll_records
        deserializers = key_deserializer, value_deserializer
        self._feed = ShareFeed(self, deserializers, lambda: self._running, self._require_running)
        self._timeout_ms = default_api_timeout_ms

    @classmethod
    def from_config(cls, config: Mapping[str, object], *topics: str) -> Self:
        """Create a share consumer of `topics` from options with the names of Java or librdkafka.

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(*topics, **options_of(cls, config))

    @property
    def group_id(self) -> str:
        """The share group."""
        return self._group_id

    @property
    def lock_timeout_ms(self) -> int | None:
        """How long the group locks a record; None before the first fetch."""
        return None if self._running is None else self._running.fetcher.lock_timeout_ms

    async def start(self) -> Self:
        """Find the cluster and the topics; the consumer joins its group in the background.

        Raises CannotConnect or KafkaTimeout, UnknownTopicOrPartition for a missing topic, and
        UnsupportedByCluster if the cluster has no share groups.
        """
        return await super().start()

    async def _start(self) -> None:
        if self._running is not None:
            return
        network = self._new_network()
        await network.start()
        try:
            if network.feature_level("share.version") == 0:
                raise UnsupportedByCluster(ShareMember.UNSUPPORTED)
            for name in self._topics:
                await network.topic(name, self._timeout_ms)
        except BaseException:
            await network.close()
            raise
        backoff_ms = network.settings.retry_backoff_ms
        settings = MemberSettings(self._group_id, None, HEARTBEAT_MS, 0, FOR_EVER_MS, backoff_ms)
        member = ShareMember(settings, self._id_source.randbytes(16))
        fetcher = ShareFetcher(
            network,
            self._feed.adapt(self._settings),
            lambda: ShareSession(self._group_id, member.member_id),
        )

        def follow_assignment() -> None:
            while member.begin_change() is not None:
                driver.perform(member.end_change(network.now_ms()))
            fetcher.updated.fire()

        coordinator = Coordinator(network, self._group_id)
        driver = MembershipDriver(network, coordinator, member, follow_assignment, lambda: None)
        self._running = ShareParts(network, driver, fetcher, ImplicitAcks(self._has_ended))
        driver.start()
        self._subscribe()

    async def close(self) -> None:
        """Send the acknowledgements, release all other records, leave the group and disconnect.

        In implicit mode, a record is accepted when the program asks for more, or calls `commit`.
        So this releases the last ones, and warns of them. It first waits for a fetch in progress,
        for up to `fetch_max_wait_ms`.
        """
        await self._stop(has_failed=sys.exception() is not None)

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Close; after an error, release the records that `commit` has postponed."""
        await self._stop(has_failed=error is not None)

    async def _end(self) -> None:
        """Close for a program that has not; it is unknown how the program has ended."""
        await self._stop(has_failed=True)

    async def _stop(self, *, has_failed: bool) -> None:
        if self._running is None:
            return
        self._lifetime.check_loop()
        (network, driver, fetcher, implicit_acks), self._running = self._running, None
        self._lifetime.closed()
        try:
            self._settle(
                fetcher, implicit_acks.close(lambda each: has_failed or self._may_have_failed(each))
            )
            await fetcher.close()
            await driver.close()
        finally:
            await network.close()

    def subscribe(self, topics: Iterable[str]) -> None:
        """Read these topics instead of the previous ones; they can be created later."""
        self._topics = TopicSelection(topics).topics
        if self._running is not None:
            self._subscribe()

    def subscription(self) -> set[str]:
        """Return the subscribed topics."""
        return set(self._topics)

    def assignment(self) -> set[TopicPartition]:
        """Return the partitions from which this member gets records; others may get some too."""
        return set() if self._running is None else set(self._running.driver.member.owned)

    def getone(self, timeout_ms: int | None = None) -> Coroutine[Any, Any, ShareRecord[Key, Value]]:
        """Return the next record; raises KafkaTimeout after `default_api_timeout_ms` by default."""
        # Not `async def`: `wait_for` or `gather` may run that in a task that only returns records.
        return self._getone(current_reader(), sys.exception(), timeout_ms)

    def getmany(
        self, timeout_ms: int = 0, max_records: int | None = None
    ) -> Coroutine[Any, Any, dict[TopicPartition, list[ShareRecord[Key, Value]]]]:
        """Fetch records and return them by partition; wait up to `timeout_ms` for the first one.

        Returns at most `max_records`, by default max_poll_records; their locks all run from now on.
        So ask for no more than the program can process before they expire. The dict is empty if no
        records arrive.
        """
        return self._getmany(current_reader(), sys.exception(), timeout_ms, max_records)

    async def __aiter__(self) -> AsyncIterator[ShareRecord[Key, Value]]:
        """Yield records without end, as `async for record in consumer`.

        If `break` or an exception ends the loop, its last record is not accepted implicitly.
        """
        loop = object()
        while True:
            yield await self._getone(asyncio.current_task(), sys.exception(), FOR_EVER_MS, loop)

    def acknowledge(
        self, record: ShareRecord, kind: AcknowledgeType = "accept"
    ) -> asyncio.Future[None]:
        """Accept, release or reject a record, or renew its lock; this is sent in the background.

        You may await the result. It raises InvalidRecordState if the lock has ended, and other
        KafkaErrors if the broker has not confirmed it. Then the record may be delivered again.

        `kind` is "accept" (processed), "release" (deliver it again), "reject" (do not) or "renew".
        Records can be acknowledged at any time and in any order. Nothing renews a lock by itself.
        An acknowledgement fails if the record's topic was deleted and created again.
        """
        code = value_of(_TYPES, "kind", kind)
        if not isinstance(record, ShareRecord):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"acknowledge() takes a ShareRecord, not {type(record).__name__}")
        network, _, fetcher, implicit_acks = self._require_running()
        self._lifetime.check_loop()
        if code != RENEW:
            implicit_acks.discard(record)
        result: asyncio.Future[None] = network.loop.create_future()
        fetcher.acknowledge(record, code, partial(_resolve, result))
        return result

    def holds(self, record: ShareRecord) -> bool:
        """Return whether the record is still locked for this member, and not acknowledged."""
        return self._running is not None and self._running.fetcher.holds(record)

    async def commit(self) -> dict[TopicPartition, KafkaError]:
        """Wait for all acknowledgements; in implicit mode, first accept the caller's records.

        Returns an error for each partition in which one has failed since the last commit.
        During an exception, as in `finally`, it postpones the records, which may have failed: the
        caller's next call for records accepts them, and so does a `close` without an exception.
        """
        return await self._commit(asyncio.current_task(), sys.exception())

    async def _getone(
        self,
        caller: object,
        handled: BaseException | None,
        timeout_ms: int | None,
        loop: object = None,
    ) -> ShareRecord:
        timeout_ms = self._timeout_ms if timeout_ms is None else timeout_ms
        for record in await self._take(caller, handled, timeout_ms, None, loop):
            return record
        _, driver, fetcher, _ = self._require_running()
        why = "" if driver.member.owned else ": no partitions assigned"
        error = driver.member.problem or fetcher.last_error
        raise KafkaTimeout(f"no records within {timeout_ms} ms{why}{last_error(error)}")

    async def _getmany(
        self,
        caller: object,
        handled: BaseException | None,
        timeout_ms: int,
        max_records: int | None,
    ) -> dict[TopicPartition, list[ShareRecord]]:
        count = self._max_poll_records if max_records is None else max_records
        batches: dict[TopicPartition, list[ShareRecord]] = {}
        taken = await self._take(caller, handled, timeout_ms, count)
        for name, records in groupby(taken, itemgetter(0, 1)):
            batches.setdefault(TopicPartition(*name), []).extend(records)
        return batches

    async def _take(
        self,
        caller: object,
        handled: BaseException | None,
        timeout_ms: int,
        count: int | None,
        loop: object = None,
    ) -> list[ShareRecord]:
        """Return up to `count` records; with None one, although a fetch may get more.

        `handled` is the exception that the caller is handling.
        """
        network, driver, fetcher, implicit_acks = running = self._require_running()
        self._lifetime.check_loop()
        self._feed.is_interrupted = False
        self._settle(fetcher, implicit_acks.finish(caller, loop))
        deadline_ms = network.now_ms() + timeout_ms
        # The calls of one `gather` must all get here before the first one takes its records.
        if _is_other_task(caller) or network.now_ms() >= self._yield_at_ms:
            self._yield_at_ms = network.now_ms() + YIELD_EVERY_MS
            await sleep(0)
        may_fetch, overdue_ms = True, 0
        while self._running is running:
            if fetcher.errors:
                raise fetcher.errors.popleft()
            if records := self._feed.from_buffer(fetcher, 1 if count is None else count):
                if self._is_implicit and not self._feed.is_handed_over:
                    implicit_acks.take(caller, records, loop, handled)
                return records
            if fetcher.errors:
                continue
            if self._feed.is_interrupted or (count is not None and count <= 0):
                fetcher.end_wait()
                return []
            self._raise_refusal(running)
            now_ms = network.now_ms()
            if (may_fetch or now_ms < deadline_ms) and self._feed.may_fetch():
                wanted = count or min(fetcher.pace.count(now_ms), self._max_poll_records)
                overdue_ms = fetcher.fetch(driver.member.owned, wanted, deadline_ms) or overdue_ms
            may_fetch = False
            # Wait for a fetch even after the deadline: its records would be locked for nothing.
            until_ms = max(deadline_ms, min(overdue_ms, fetcher.fetching_until_ms()))
            fetching_ms = fetcher.fetching_until_ms() - now_ms  # Its response ends the wait.
            pause_ms = max(network.settings.retry_backoff_ms, fetching_ms, 1)
            has_update = await fetcher.updated.wait(min(until_ms, now_ms + pause_ms))
            if (
                not (has_update or fetcher.buffer or fetcher.errors)
                and network.now_ms() >= until_ms
            ):
                return []
        raise ClientNotRunning("this share consumer was closed during this call")

    def _raise_refusal(self, running: ShareParts) -> None:
        """Raise the error if the cluster refuses the member or a topic; then ask again."""
        network, driver, _, _ = running
        if driver.member.error is not None:
            driver.perform(driver.member.poll(network.now_ms()))
            driver.member.raise_error()
        for name, code in network.metadata.errors.items():
            if name in self._topics and not METADATA[code].asks_again:
                del network.metadata.errors[name]
                network.request_refresh()
                raise KafkaError.of(code, f"topic {name!r}: {code.message}")

    def _subscribe(self) -> None:
        network, driver, _, _ = self._require_running()
        network.track(self._topics)
        driver.perform(driver.member.subscribe(self._topics, network.now_ms()))

    async def _commit(
        self, caller: object, handled: BaseException | None
    ) -> dict[TopicPartition, KafkaError]:
        _, _, fetcher, implicit_acks = self._require_running()
        self._lifetime.check_loop()
        self._settle(fetcher, implicit_acks.commit(caller, handled))
        await fetcher.flush()
        failed, fetcher.failed = fetcher.failed, {}
        return failed

    def _has_ended(self, caller: Any) -> bool:
        """Return whether a task or thread that has taken records has ended."""
        return has_ended(caller)

    def _may_have_failed(self, caller: Any) -> bool:
        return may_have_failed(caller)

    def _settle(self, fetcher: ShareFetcher, records: Iterable[tuple[ShareRecord, int]]) -> None:
        """Send implicit acknowledgements."""
        for record, kind in records:
            if kind == ACCEPT or fetcher.holds(record):
                fetcher.acknowledge(record, kind, None)
            if kind == RELEASE and not self._has_warned:
                self._has_warned = True
                log.warning(
                    "share group %r will get records again, because the program has not confirmed "
                    "them: call commit() after processing",
                    self._group_id,
                )


def _is_other_task(caller: object) -> bool:
    return isinstance(caller, asyncio.Task) and caller is not asyncio.current_task()


def _resolve(result: asyncio.Future[None], error: KafkaError | None) -> None:
    if result.cancelled():
        return
    if error is None:
        result.set_result(None)
    else:
        result.set_exception(error)
        result.exception()  # The fetcher logs it, so asyncio need not.
