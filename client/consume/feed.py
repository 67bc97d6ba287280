"""What a worker needs of a `Consumer` beyond its documented methods (see client/feed)."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace

from ...protocol.primitives import NO_EPOCH
from ...protocol.topic_partition import TopicPartition
from ..feed import Feed, Reader
from ..network.requests import EARLIEST
from ..record import ConsumerRecord, OffsetAndMetadata
from .deserializing import Originals, RecordDeserializer
from .session import ConsumerSession, RebalanceListener, SessionSettings
from .subscription import Subscription


class PartitionFeed(Feed):
    """Lets a worker commit, limit the records of each partition, and put off a revocation."""

    def __init__(
        self,
        consumer: Reader,
        subscription: Subscription,
        running: Callable[[], ConsumerSession | None],
        require_running: Callable[[], ConsumerSession],
    ) -> None:
        """`require_running` raises ClientNotRunning where `running` returns None."""
        super().__init__(consumer, running)
        self.committer: RebalanceListener | None = None
        self.own_topics: set[str] = set()
        """The topics of the worker's dead letters, which no pattern selects."""
        self.restarts_replaced = True
        """False if the worker calls `restart` itself, after it has dropped the old records."""
        self.commits_starts = False
        """Whether the consumer still commits a new group's start after `hand_over`."""
        self.on_expired: Callable[[int], None] | None = None
        """Gets the number of records that were deleted before they were read."""
        self.expects_deletions = False
        """Whether such records are of no interest, so that the consumer does not warn of them."""
        self._subscription = subscription
        self._require_running = require_running
        self._holds_partitions = False
        self._hold_ms = 0
        self._deserialize: RecordDeserializer | None = None
        self._originals: Originals = {}

    def hand_over(
        self, committer: RebalanceListener, *, holds_partitions: bool, hold_ms: int
    ) -> None:
        """Let `committer` commit the offsets; rebalances call it before the user's listener.

        Turns off auto-commit; raises ValueError after `start`. With `holds_partitions`, a member
        that is not eager gives up partitions only after `release`, which may take `hold_ms`.
        """
        self._hand_over()
        self._subscription.open.turn_off()
        self.committer, self._holds_partitions, self._hold_ms = committer, holds_partitions, hold_ms

    def adapt(self, settings: SessionSettings) -> SessionSettings:
        """Return the settings with which the consumer starts."""
        positions = replace(
            settings.fetcher.positions,
            on_skipped=self.on_expired,
            expects_deletions=self.expects_deletions,
        )
        settings = replace(settings, fetcher=replace(settings.fetcher, positions=positions))
        if not self.is_handed_over:
            return settings
        member = replace(
            settings.group.member, holds_partitions=self._holds_partitions, hold_ms=self._hold_ms
        )
        group = replace(
            settings.group,
            member=member,
            auto_commit_interval_ms=None,
            warns_of_idle_members=False,
            commits_starts=self.commits_starts,
        )
        fetcher = settings.fetcher
        self._deserialize = fetcher.deserialize
        if self.has_deserializers:
            fetcher = replace(fetcher, deserialize=self._keep_and_deserialize)
        return replace(settings, group=group, fetcher=fetcher)

    @property
    def has_deserializers(self) -> bool:
        """Whether `deserialized` changes records."""
        return self._deserialize is not None

    def deserialized(self, record: ConsumerRecord) -> ConsumerRecord:
        """Apply the deserializers to a record; raises DeserializationError."""
        return record if self._deserialize is None else self._deserialize(record)

    def _keep_and_deserialize(self, raw: ConsumerRecord) -> ConsumerRecord:
        self._originals[raw[:3]] = raw
        return self.deserialized(raw)

    def take_originals(self) -> Originals:
        """Return, as bytes, the records that were deserialized since the last call."""
        originals, self._originals = self._originals, {}
        return originals

    def limit(self, counts: Mapping[TopicPartition, int]) -> None:
        """Let `getmany` return only so many records of each partition."""
        self._subscription.limit(counts)
        self._wake()  # A waiting `getmany` may have records now.

    def set_pace(self, fetch_wait_ms: int | None = None, heartbeat_ms: int | None = None) -> None:
        """Send fewer requests while no records are expected; without arguments, end that."""
        running = self._require_running()
        running.fetcher.quiet_wait_ms = fetch_wait_ms
        if running.group is not None:
            running.group.set_heartbeat_interval(heartbeat_ms)

    def leaving(self) -> set[TopicPartition]:
        """Return the partitions that the group wants back."""
        group = self._require_running().group
        return set() if group is None else group.leaving()

    def release(self, partitions: Iterable[TopicPartition]) -> None:
        """Give up these of the leaving partitions; without effect during a rebalance."""
        group = self._require_running().group
        if group is None:
            raise ValueError("only a member of a group can release partitions: set group_id")
        group.release(partitions)

    def retire(self, busy: Collection[TopicPartition] | None) -> bool:
        """Keep only these partitions, or end that with None; return False if the member cannot."""
        group = self._require_running().group
        return group is not None and group.retire(busy)

    async def poll_group(self) -> None:
        """Go on with changes of the assignment, without waiting for them or taking records."""
        running = self._require_running()
        if running.group is not None:
            try:
                await running.group.poll(running.network.now_ms())
            finally:
                running.group.begin_processing()

    def replaced(self) -> set[TopicPartition]:
        """Return the partitions whose topic was deleted and created again; see `restart`."""
        states = self._require_running().fetcher.positions.replaced
        assigned = self._subscription.partitions
        return {state.name for state in states if assigned.get(state.name) is state}

    def request_refresh(self) -> None:
        """Refresh the metadata: a consumer that does not fetch would not notice a new topic id."""
        self._require_running().network.request_refresh()

    def restart(self, partitions: Iterable[TopicPartition]) -> None:
        """Let these replaced partitions continue in the new topic."""
        positions = self._require_running().fetcher.positions
        positions.restart(map(self._subscription.state, partitions))

    def on_outage(self, call: Callable[[], None]) -> None:
        """Until the consumer closes, call a function whenever it loses its last connection."""
        self._require_running().network.on_outage.append(call)

    def read_again(self) -> None:
        """Let all partitions continue at the offsets that the group has committed."""
        states = list(self._subscription.partitions.values())
        self._require_running().fetcher.positions.look_up_again(states)

    def rewind(self, partition: TopicPartition) -> None:
        """Drop the position now, and continue at the partition's first record.

        `seek_to_beginning` keeps the old position while it waits for the broker.
        """
        self._subscription.state(partition).reset(EARLIEST)
        self._subscription.interrupt()
        self._require_running().fetcher.wake()

    def seek(self, partition: TopicPartition, offset: int, epoch: int) -> None:
        """Continue at an offset that was read in this leader epoch, after a check for truncation.

        `Consumer.seek` would continue there even if the log has other records now (KIP-320).
        """
        self._subscription.seek(partition, offset, epoch)
        if self._running() is not None:
            self._require_running().fetcher.wake()

    def epoch_at(self, partition: TopicPartition) -> int:
        """Return the leader epoch of the position; NO_EPOCH if it is unknown."""
        return self._subscription.state(partition).position_epoch

    def topic_id_at(self, partition: TopicPartition) -> bytes:
        """Return the id of the topic to which the position belongs; zeros if it is unknown."""
        return self._subscription.state(partition).topic_id

    def keep_start(self, partition: TopicPartition, start: OffsetAndMetadata) -> None:
        """Start at this offset if the partition returns while the group has none for it."""
        if (state := self._subscription.partitions.get(partition)) is not None:
            self._require_running().fetcher.positions.keep_start(state, start)

    def start_of(self, partition: TopicPartition) -> OffsetAndMetadata | None:
        """Return the commit at which reading has started; None after a seek."""
        return self._subscription.state(partition).start

    def needs_commit(self, partition: TopicPartition) -> bool:
        """Return whether the partition started without a commit, and would start later again."""
        return self._subscription.state(partition).needs_commit

    def is_unchecked(self, partition: TopicPartition) -> bool:
        """Return whether the position still awaits its first check for truncation (KIP-320)."""
        state = self._subscription.state(partition)
        return state.position_epoch != NO_EPOCH and state.checked_epoch is None

    def topic_id(self, topic: str) -> bytes:
        """Return the id of a topic that the consumer reads; 16 zero bytes if it is unknown."""
        return self._require_running().network.metadata.topic_id(topic)
