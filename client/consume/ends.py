"""Where a read up to the end stops, and whether it has got there.

The end of a partition is its high watermark when the read first sees the partition. The fetcher
drops the batches beyond it. Offsets decide, not records, so markers, aborted transactions and the
gaps that compaction and retention leave need no rules of their own.

With `read_committed`, the first open transaction hides all later records, also those of other
producers. A read that stopped there would report a part of the topic as the whole. So it waits for
the transaction, and then raises.

A member's assignment may be incomplete: with KIP-429 and KIP-848, partitions arrive only when their
owners have given them up, or have timed out. So unless the member has all partitions, it asks the
coordinator. In a stable group, each member has responded since the last one joined.
"""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Final

from ...protocol.topic_partition import TopicPartition
from ..errors import KafkaError, KafkaTimeout, OpenTransaction, last_error
from ..network.network import Network
from ..network.requests import LATEST, list_offsets, query_topics
from .positions import READ_COMMITTED, READ_UNCOMMITTED, listed
from .session import ConsumerSession
from .subscription import PartitionState, TopicSelection

CHECK_MS: Final = 200
"""The interval at which a waiting read checks what no fetch reports, such as the group's state."""
TRANSACTION_WAIT_MS: Final = 5000
NAMING_MS: Final = 5000
"""The time limit of each request for the name of a transaction."""


class Ends:
    """The ends of one read."""

    def __init__(self, time_ms: int | None = None, transaction_wait_ms: int | None = None) -> None:
        """With `time_ms`, a partition ends at its first record with that or a later timestamp."""
        self.offsets: dict[TopicPartition, int] = {}
        self._time_ms = time_ms
        self._transaction_wait_ms = transaction_wait_ms
        self._topic_ids: dict[TopicPartition, bytes] = {}
        self._stable: dict[TopicPartition, int] = {}
        """The offset of the first open transaction, as last seen; without one, at least the end."""
        self._partition_counts: dict[str, int] | None = None
        self._epoch = -1
        self._fetched: dict[TopicPartition, int] = {}
        self._progress_ms = 0

    def begin_wait(self, now_ms: int) -> None:
        """Start the time limit; the program's time with its records does not count."""
        self._progress_ms = now_ms

    async def update(self, running: ConsumerSession) -> bool:
        """Give each assigned partition its end; return False if nothing has changed."""
        subscription = running.subscription
        if self._epoch == subscription.epoch:
            return False
        while new := {
            name: state.topic_id
            for name, state in subscription.partitions.items()
            if self._topic_ids.get(name) != state.topic_id
        }:
            await self._look_up(running, new)
        subscription.end_at(self.offsets)
        running.fetcher.wake()
        self._epoch = subscription.epoch
        return True

    async def are_reached(self, running: ConsumerSession, is_settled: bool) -> bool:
        """Return whether the read is complete; call it when no records are ready.

        `is_settled` is False during a rebalance. Raises OpenTransaction or KafkaTimeout.
        """
        subscription, network = running.subscription, running.network
        if running.selection is None and not subscription.partitions:
            raise ValueError("this consumer has no topics to read: call subscribe() or assign()")
        unread = [each for each in subscription.partitions.values() if not self._is_read(each)]
        for state in unread:
            if state.fetch_offset > self._fetched.get(state.name, -2):
                self._fetched[state.name], self._progress_ms = state.fetch_offset, network.now_ms()
        if not is_settled:
            obstacle = "its group is rebalancing"
        elif unread:
            await self._check_transactions(running, unread)
            obstacle = _why_unread(running, unread)
        else:
            obstacle = await self._why_incomplete(running)
            if not obstacle:
                return self._epoch == subscription.epoch
        if network.now_ms() - self._progress_ms >= running.settings.timeout_ms:
            raise KafkaTimeout(
                f"the consumer has not reached the end, and has made no progress for "
                f"{running.settings.timeout_ms} ms (default_api_timeout_ms): {obstacle}"
            )
        return False

    async def _look_up(self, running: ConsumerSession, ids: Mapping[TopicPartition, bytes]) -> None:
        network, settings = running.network, running.settings
        ends = stable = await offsets_at(network, ids, settings.timeout_ms)
        if settings.fetcher.positions.isolation_level == READ_COMMITTED:
            stable = await offsets_at(network, ids, settings.timeout_ms, READ_COMMITTED)
        if self._time_ms is not None:
            found = await offsets_at(network, ids, settings.timeout_ms, time=self._time_ms)
            ends = ends | {name: offset for name, offset in found.items() if offset >= 0}
        self.offsets = ends | {n: end for n, end in self.offsets.items() if self._keeps(n, ids)}
        self._stable |= stable
        self._topic_ids |= ids

    def _keeps(self, name: TopicPartition, new: Collection[TopicPartition]) -> bool:
        """Return whether a known end stays; that of a topic that was created again does not."""
        return name not in new or name not in self._topic_ids

    def _is_read(self, state: PartitionState) -> bool:
        end = self.offsets.get(state.name)
        if end is None or state.position is None:
            return False
        if self._time_ms is not None and state.position >= end:  # perhaps in the middle of a batch
            return True
        return state.position == end or (state.is_drained and state.is_fetched_to_end)

    async def _check_transactions(
        self, running: ConsumerSession, unread: list[PartitionState]
    ) -> None:
        """Raise OpenTransaction if only hidden records are left, and the wait for them is over."""

        def are_hidden() -> bool:
            return all(
                each.position is not None
                and each.is_drained
                and each.name in self._stable
                and each.fetch_offset >= self._stable[each.name]
                for each in unread
            )

        network, timeout_ms = running.network, running.settings.timeout_ms
        wait_ms = self._transaction_wait_ms
        wait_ms = min(TRANSACTION_WAIT_MS if wait_ms is None else wait_ms, timeout_ms)
        if network.now_ms() - self._progress_ms < wait_ms or not are_hidden():
            return
        names = sorted(each.name for each in unread)
        self._stable |= await offsets_at(network, names, timeout_ms, READ_COMMITTED)
        # A fetch may have reached the end meanwhile.
        if are_hidden() and not any(each.fetch_offset >= each.end for each in unread):
            raise await open_transaction(network, names[0], self._stable[names[0]])

    async def _why_incomplete(self, running: ConsumerSession) -> str:
        """Return why the consumer may still get partitions; empty if it has all that it gets."""
        selection, metadata = running.selection, running.network.metadata
        if selection is None:
            return ""
        if self._partition_counts is None:
            self._partition_counts = await _count_partitions(running, selection)
        for name in selection.topics:
            known = metadata.topics.get(name)
            if known is None or len(known.partitions) < self._partition_counts.get(name, 0):
                running.network.request_refresh()
                return f"topic {name!r} does not exist, or some of its partitions are unknown"
        wanted = set(selection.partitions(metadata.topics))
        if wanted <= running.subscription.partitions.keys():
            return ""
        return await _why_unstable(running, wanted)


async def _count_partitions(running: ConsumerSession, selection: TopicSelection) -> dict[str, int]:
    """Ask the cluster, since the metadata may be minutes old; a refresh would have to wait."""
    network, timeout_ms = running.network, running.settings.timeout_ms
    if selection.pattern is not None:
        await network.refresh(timeout_ms)
        return {}
    topics = await query_topics(network, selection.topics, timeout_ms)
    return {each.name or "": len(each.partitions) for each in topics}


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


async def offsets_at(
    network: Network,
    names: Iterable[TopicPartition],
    timeout_ms: int,
    isolation_level: int = READ_UNCOMMITTED,
    time: int = LATEST,
) -> dict[TopicPartition, int]:
    """Return the offsets for a time as in ListOffsets; by default, the high watermarks."""
    found = await list_offsets(network, dict.fromkeys(names, time), timeout_ms, isolation_level)
    return {name: each.offset for name, each in found.items()}


async def open_transaction(network: Network, name: TopicPartition, offset: int) -> OpenTransaction:
    """Return the error for the transaction at an offset, with its name if the permissions allow."""
    # Imported on use, for a fast start.
    from ...protocol.api.list_transactions import ListTransactionsRequest
    from ..administration.brokers import describe_producers
    from ..administration.transactions import list_transactions

    subject = "a transaction"
    with suppress(KafkaError):
        for producer in (await describe_producers(network, [name], NAMING_MS))[name]:
            if producer.transaction_start_offset == offset:
                subject = f"the transaction of producer {producer.producer_id}"
                request = ListTransactionsRequest(producer_id_filters=[producer.producer_id])
                node_ids = sorted(network.metadata.brokers)
                for each in await list_transactions(network, node_ids, request, NAMING_MS):
                    subject = f"transaction {each.transactional_id!r}"
    return OpenTransaction(
        f"{subject} is still open, and hides the records of {name.topic}-{name.partition} from "
        f"offset {offset} on"
    )
