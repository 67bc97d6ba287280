"""Where a read up to the end stops, and whether it has got there.

A read is whole, or it raises:

    during the read                            the read                     see
    the cleaner runs, a transaction commits    goes on beyond its end       partition_end
    records are deleted before it gets them    raises                       partition_end
    a topic is deleted, or created again       raises                       read_topics
    a transaction stays open                   waits, and then raises       open_transactions
    the program is too slow for its group      raises, since the same records would come for ever

The end of a partition is its high watermark when the read first sees the partition. The fetcher
drops the batches beyond it. Offsets decide, not records, so markers and aborted transactions do not
hide the end.

A member's assignment may be incomplete: with KIP-429 and KIP-848, partitions arrive only when their
owners have given them up, or have timed out. So unless the member has all partitions, it asks the
coordinator. In a stable group, each member has responded since the last one joined.
"""

from typing import Final

from ...protocol.errors import ErrorCode
from ...protocol.topic_partition import TopicPartition
from ..errors import KafkaError, KafkaTimeout, last_error
from .open_transactions import held_back, offsets_at, open_transaction
from .partition_end import MAX_PASSES, PartitionEnd
from .positions import READ_COMMITTED, listed
from .read_topics import ReadTopics
from .session import ConsumerSession, Overruns
from .subscription import PartitionState

CHECK_MS: Final = 200
"""The interval at which a waiting read checks what no fetch reports, such as the group's state."""
TRANSACTION_WAIT_MS: Final = 5000


class Ends:
    """The ends of one read."""

    def __init__(self, time_ms: int | None = None, transaction_wait_ms: int | None = None) -> None:
        """With `time_ms`, a partition ends at its first record with that or a later timestamp.

        Such an end never moves.
        """
        self.offsets: dict[TopicPartition, int] = {}
        """The ends before any has moved."""
        self._time_ms = time_ms
        self._transaction_wait_ms = transaction_wait_ms
        self._topics: ReadTopics | None = None
        self._ends: dict[TopicPartition, PartitionEnd] = {}
        self._absent: set[TopicPartition] = set()
        """The assigned partitions that their topic lacks, as after it was created again."""
        self._hidden_from: dict[TopicPartition, int] = {}
        """The offset of the first open transaction before the end, as last seen."""
        self._overruns: Overruns | None = None
        self._epoch = -1
        self._fetched: dict[TopicPartition, int] = {}
        self._progress_ms = 0

    @staticmethod
    def recurs(error: BaseException) -> bool:
        """Return whether the next call raises this error again, unless its cause has ended."""
        is_hole = isinstance(error, KafkaError) and error.code is ErrorCode.OFFSET_OUT_OF_RANGE
        return is_hole or isinstance(error, KafkaTimeout)

    def begin_wait(self, running: ConsumerSession) -> None:
        """Start the time limit; raises KafkaTimeout if the program was too slow for its group."""
        self._progress_ms = running.network.now_ms()
        if (group := running.group) is not None:
            self._overruns = self._overruns or group.overruns
            group.refuse_overruns(self._overruns)

    async def update(self, running: ConsumerSession) -> bool:
        """Give each assigned partition its end; return False if nothing has changed.

        Raises KafkaError if the read can no longer be whole.
        """
        subscription = running.subscription
        if self._topics is None or self._topics.selection is not running.selection:
            self._topics, self._epoch = ReadTopics(running), -1
        if self._epoch == subscription.epoch:
            return False
        if await self._topics.update(running):
            return True  # The consumer first follows the topics that were created again.
        self._refuse_incomplete()
        while new := [name for name in subscription.partitions if name not in self._ends]:
            await self._look_up(running, new)
        subscription.end_at(self._ends)
        running.fetcher.wake()
        self._epoch = subscription.epoch
        return True

    async def are_reached(self, running: ConsumerSession, is_settled: bool) -> bool:
        """Return whether the read is complete; call it when no records are ready.

        `is_settled` is False during a rebalance. Raises OpenTransaction, KafkaTimeout, and as
        `update` does.
        """
        subscription, network, topics = running.subscription, running.network, self._topics
        if running.selection is None and not subscription.partitions:
            raise ValueError("this consumer has no topics to read: call subscribe() or assign()")
        if is_settled and topics is not None:
            await topics.update(running)
        self._refuse_incomplete()
        unread = [each for each in subscription.partitions.values() if not self._is_read(each)]
        for state in unread:
            if state.fetch_offset > self._fetched.get(state.name, -2):
                self._fetched[state.name], self._progress_ms = state.fetch_offset, network.now_ms()
        if not is_settled or topics is None:
            obstacle = "its group is rebalancing"
        elif unread:
            await self._check_transactions(running, unread)
            obstacle = _why_unread(running, unread)
        elif not (obstacle := await _why_incomplete(running, topics)):
            await topics.confirm(running)
            return self._epoch == subscription.epoch
        if network.now_ms() - self._progress_ms >= running.settings.timeout_ms:
            raise KafkaTimeout(
                f"the consumer has not reached the end, and has made no progress for "
                f"{running.settings.timeout_ms} ms (default_api_timeout_ms): {obstacle}"
            )
        return False

    def _refuse_incomplete(self) -> None:
        for (topic, index), end in self._ends.items():
            if end.hole is not None:
                raise KafkaError.of(
                    ErrorCode.OFFSET_OUT_OF_RANGE,
                    f"{topic}-{index}: offset {end.hole.start} was deleted during the read, which "
                    f"therefore lacks up to {len(end.hole)} records: read again, or raise the "
                    "topic's retention.ms or retention.bytes",
                )
            if end.is_outrun:
                raise KafkaTimeout(
                    f"{topic}-{index}: the cleaner has overtaken this read {MAX_PASSES} times, so "
                    "keys may be missing: read faster, or raise the topic's min.compaction.lag.ms"
                )

    async def _look_up(self, running: ConsumerSession, new: list[TopicPartition]) -> None:
        network, timeout_ms = running.network, running.settings.timeout_ms
        is_committed = running.settings.fetcher.positions.isolation_level == READ_COMMITTED
        # A partition that the program has assigned itself must exist.
        absent = {e for e in new if running.selection and network.metadata.partition(*e) is None}
        ends = await offsets_at(network, [e for e in new if e not in absent], timeout_ms)
        if is_committed:
            self._hidden_from |= await held_back(network, ends, timeout_ms)
        if self._time_ms is not None:
            found = await offsets_at(network, ends, timeout_ms, time=self._time_ms)
            ends |= {name: offset for name, offset in found.items() if offset >= 0}
        self.offsets = ends | dict.fromkeys(absent, 0) | self.offsets
        self._absent |= absent
        for name in new:
            self._ends[name] = PartitionEnd(
                self.offsets[name], is_fixed=self._time_ms is not None, is_committed=is_committed
            )

    def _is_read(self, state: PartitionState) -> bool:
        end = self._ends.get(state.name)
        if end is None or state.position is None or state.name in self._absent:
            return state.name in self._absent
        if self._time_ms is not None and state.position >= end.offset:  # perhaps within a batch
            return True
        return state.position == end.offset or (state.is_drained and state.is_fetched_to_end)

    async def _check_transactions(
        self, running: ConsumerSession, unread: list[PartitionState]
    ) -> None:
        """Raise OpenTransaction if only hidden records are left, and the wait for them is over."""

        def is_hidden(state: PartitionState) -> bool:
            is_waiting = state.position is not None and state.is_drained
            # Only a fetch shows a transaction that has begun since, before an end that has moved.
            stable = self._hidden_from.get(state.name, state.last_stable_offset)
            return is_waiting and stable is not None and stable <= state.fetch_offset < state.end

        network, settings = running.network, running.settings
        wait_ms = self._transaction_wait_ms
        wait_ms = min(TRANSACTION_WAIT_MS if wait_ms is None else wait_ms, settings.timeout_ms)
        is_committed = settings.fetcher.positions.isolation_level == READ_COMMITTED
        is_due = is_committed and network.now_ms() - self._progress_ms >= wait_ms
        if not is_due or not all(map(is_hidden, unread)):
            return
        ends = {each.name: each.end for each in unread}
        self._hidden_from = await held_back(network, ends, settings.timeout_ms)
        # A fetch may have reached the end meanwhile.
        if len(self._hidden_from) == len(unread) and all(map(is_hidden, unread)):
            raise await open_transaction(network, *min(self._hidden_from.items()))


async def _why_incomplete(running: ConsumerSession, topics: ReadTopics) -> str:
    """Return why the consumer may still get partitions; empty if it has all that it gets."""
    selection, metadata = running.selection, running.network.metadata
    if selection is None:
        return ""
    for name in selection.topics:
        known = metadata.topics.get(name)
        if known is None or len(known.partitions) < topics.partition_count(name):
            running.network.request_refresh()
            return f"topic {name!r} does not exist, or some of its partitions are unknown"
    wanted = set(selection.partitions(metadata.topics))
    if wanted <= running.subscription.partitions.keys():
        return ""
    return await _why_unstable(running, wanted)


async def _why_unstable(running: ConsumerSession, wanted: set[TopicPartition]) -> str:
    """Return why the group may still move these partitions; empty if each has a live owner."""
    from ..administration.groups import describe_group  # Imported on use, for a fast start.

    if running.group is None:
        return "some partitions are not assigned yet"
    try:
        me = running.group.identity()
    except KafkaError:
        return running.why_unassigned()
    group, outcome = await describe_group(running.network, me.group_id, running.settings.timeout_ms)
    if group is None:
        return f"group {me.group_id!r} cannot be described: {KafkaError.of(outcome.error_code)}"
    mine = [set(each.assignment) for each in group.members if each.member_id == me.member_id]
    if group.state != "Stable" or mine != [set(running.subscription.partitions)]:
        return f"group {me.group_id!r} is rebalancing, and may be waiting for another member"
    if ownerless := wanted.difference(*(each.assignment for each in group.members)):
        return f"group {me.group_id!r} has assigned {listed(list(ownerless))} to no member"
    return ""


def _why_unread(running: ConsumerSession, unread: list[PartitionState]) -> str:
    if paused := [each.name for each in unread if each.is_paused]:
        return f"the program has paused {listed(paused)}"
    names = listed([each.name for each in unread])
    return f"no records arrive from {names}{last_error(running.fetcher.last_error())}"
