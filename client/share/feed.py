"""What a worker needs of a `ShareConsumer` beyond its documented methods (see client/feed).

A worker takes records as bytes and deserializes them itself, because a dead letter has the bytes.
"""

from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple, cast

from ...protocol.api.share_acknowledge import ACCEPT, RELEASE
from ...protocol.api.share_fetch import RECORD_LIMIT
from ..consume.deserializing import Deserializer, error_of
from ..errors import ClientNotRunning, DeserializationError
from ..feed import Feed, Reader
from ..group.driver import MembershipDriver
from ..network.network import Network
from ..record import ShareRecord
from .fetcher import FetcherSettings, ShareFetcher
from .holders import Holders
from .member import ShareMember
from .session import OnResult


class ShareParts(NamedTuple):
    """What a share consumer has between `start` and `close`."""

    network: Network
    driver: MembershipDriver[ShareMember]
    fetcher: ShareFetcher
    holders: Holders


class ShareFeed(Feed):
    """Hands out the fetched records: deserialized, or to a worker as bytes."""

    def __init__(
        self,
        consumer: Reader,
        deserializers: tuple[Deserializer | None, Deserializer | None],
        running: Callable[[], ShareParts | None],
        require_running: Callable[[], ShareParts],
    ) -> None:
        """`require_running` raises ClientNotRunning where `running` returns None."""
        super().__init__(consumer, running)
        self._deserializers = deserializers
        self._require_running = require_running
        self.lends_bytes = False
        """Whether the caller deserializes the records, in its own thread."""
        self._changes: dict[str, object] = {}
        self.prepared: object = None
        """The `lifetime` for which a worker has configured the group; None without a worker."""
        self.configures_group = True
        """The consumer's option `configure_group`."""
        self.before_join: Callable[[Network], Awaitable[None]] | None = None
        """The part of a worker's set-up that the consumer runs before it joins the group."""

    def hand_over(self) -> None:
        """Return exactly the records that are asked for, as bytes, and track none as open.

        Raises ValueError after `start`.
        """
        self._hand_over()
        self._changes |= {"acquire_mode": RECORD_LIMIT, "is_raw": True}

    def read_everywhere(self, max_bytes: int) -> None:
        """Also fetch the partitions of other members, with about `max_bytes` in each fetch."""
        self._changes |= {
            "reads_everywhere": True,
            "fetch_max_bytes": max_bytes,
            "max_decoded_bytes": 4 * max_bytes,
        }

    def adapt(self, settings: FetcherSettings) -> FetcherSettings:
        """Return the settings with which the consumer starts."""
        return replace(settings, **self._changes)

    def lifetime(self) -> object:
        """Return a value that changes whenever group or topics may have been made anew."""
        network, driver, _, _ = self._require_running()
        topic_ids = set(map(network.metadata.topic_id, self.consumer.subscription()))
        return network.outage_count, driver.member.loss_count, topic_ids

    def may_fetch(self) -> bool:
        """Return False while the worker's configs of the group may be missing."""
        return self.prepared is None or self.prepared == self.lifetime()

    def needs_preparing(self) -> bool:
        """Return whether to configure the group again; not while the cluster is out of reach."""
        running = self._running()
        return running is not None and running.network.is_connected and not self.may_fetch()

    def has_lost_leader(self, record: ShareRecord) -> bool:
        """Return whether a lock has ended early, because its leader has gone or changed."""
        is_running = self._running() is not None
        return is_running and self._require_running().fetcher.has_lost_leader(record)

    def accept(self, record: ShareRecord, on_result: OnResult) -> None:
        """Accept a record without the cost of a future; `on_result` may be called at once."""
        self._require_running().fetcher.acknowledge(record, ACCEPT, on_result)

    def claim(self, record: ShareRecord) -> None:
        """After `read_everywhere`: try to get the lock of this record back, as a new delivery."""
        self._require_running().fetcher.claim(record)

    def retire(self, is_retiring: bool) -> None:
        """Let the group assign this member's partitions to others, or end that; locks stay."""
        network, driver, _, _ = self._require_running()
        topics = () if is_retiring else tuple(self.consumer.subscription())
        driver.perform(driver.member.subscribe(topics, network.now_ms()))

    @property
    def is_fetching(self) -> bool:
        """Whether `take_fetched` could return records."""
        network, _, fetcher, _ = self._require_running()
        return bool(fetcher.buffer) or fetcher.fetching_until_ms() > network.now_ms()

    @property
    def accepts_while_waiting(self) -> bool:
        """Whether a long fetch delays no acceptance, and ends with `interrupt`."""
        is_running = self._running() is not None
        return is_running and self._require_running().fetcher.accepts_while_waiting

    async def wait_for_fetch(self) -> None:
        """Wait until the fetch in flight ends, if there is one, or the cluster changes."""
        with suppress(ClientNotRunning):
            fetcher = self._require_running().fetcher
            await fetcher.updated.wait(fetcher.fetching_until_ms())

    async def take_fetched(self) -> list[ShareRecord]:
        """Return all records that are fetched or under way, for a worker that pauses or stops."""
        network, _, fetcher, _ = self._require_running()
        fetcher.end_wait()
        if self.may_fetch():
            fetcher.send_claims()
        while (until_ms := fetcher.fetching_until_ms()) > network.now_ms():
            await fetcher.updated.wait(until_ms)
        return self.from_buffer(fetcher, len(fetcher.buffer))

    def from_buffer(self, fetcher: ShareFetcher, count: int) -> list[ShareRecord]:
        """Take records that are still locked; release those that a deserializer rejects."""
        records: list[ShareRecord] = []
        is_raw = self.is_handed_over or self.lends_bytes or not self.has_deserializers
        while fetcher.buffer and len(records) < count:
            record = fetcher.buffer.popleft()
            if not fetcher.holds(record):
                continue
            try:
                records.append(record if is_raw else self.decoded(record))
            except DeserializationError as error:
                self.release_undecodable([error])
        return records

    def release(self, records: Iterable[ShareRecord]) -> None:
        """Release records that the program does not get."""
        _, _, fetcher, holders = self._require_running()
        for record in records:
            holders.discard(record)
            if fetcher.holds(record):
                fetcher.acknowledge(record, RELEASE, None)

    def release_undecodable(
        self, errors: list[DeserializationError], raised: DeserializationError | None = None
    ) -> None:
        """Release the records of these errors. The next calls raise each error, except `raised`."""
        self.release(cast(ShareRecord, error.record) for error in errors)
        self._require_running().fetcher.errors += (each for each in errors if each is not raised)

    @property
    def has_deserializers(self) -> bool:
        """Whether `deserialized` changes records."""
        return any(self._deserializers)

    def decoded(self, record: ShareRecord) -> ShareRecord:
        """Apply the deserializers to a record; raises DeserializationError."""
        try:
            return self.deserialized(record)
        except Exception as cause:  # A program's function may raise anything.
            raise error_of(record, cause) from cause

    def deserialized(self, record: ShareRecord) -> ShareRecord:
        """Apply the deserializers to a record; raises their own errors, for a dead letter."""
        if not any(self._deserializers):
            return record
        key, value = (
            data if data is None or deserialize is None else deserialize(data)
            for deserialize, data in zip(
                self._deserializers, (record.key, record.value), strict=True
            )
        )
        fields = record._replace(key=key, value=value)
        return ShareRecord.of(fields, record.delivery_count, record.topic_id)
