"""Commits where a group starts in a partition, so that "at least once" holds from the first record.

"latest" and "by_duration" stand for a later offset each time they are applied. Until a partition
has a committed offset, its next owner therefore skips the records that this one has not processed.

    with automatic commits    commit the start before any record is returned
    otherwise                 never commit, but warn when such a partition is given up

A member also commits the beginning of each new partition (see `unread`), whoever will own it.
The owner may have joined later, and then cannot tell that partition from an old one. Kafka has no
conditional commit, so a delayed one can replace the owner's first commits. The owner therefore
commits a partition that may be new once more before it gives it up.

Programs recognize their first run by a missing offset, and then seek. So a start is provisional
until a regular commit is due: `Consumer.committed` hides it, and a seek replaces it.

These commits run in the background. One that fails is logged, and reading continues without it.
"""

import asyncio
import logging
from asyncio.tasks import sleep
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..group.coordinator import Coordinator
from ..group.offsets import CommittedOffsets, fetch_committed
from ..network.metadata import TopicInfo
from ..network.network import Network
from ..network.requests import EARLIEST
from ..record import OffsetAndMetadata
from .commits import Commits
from .fetcher import Fetcher
from .positions import listed
from .subscription import PartitionState, Subscription

log = logging.getLogger(__name__)

START_COMMIT_MS: Final = 5000
"""The longest time for which the commit of a start delays records."""
LOOKUP_MS: Final = 2000
"""The longest time for which a lookup of offsets delays giving up a partition."""

_REBALANCING: Final = (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION)


class StartCommits:
    """Looks after one consumer's partitions until they have a committed offset."""

    def __init__(
        self,
        network: Network,
        coordinator: Coordinator,
        subscription: Subscription,
        fetcher: Fetcher,
        commits: Commits | None,
        timeout_ms: int,
    ) -> None:
        """`commits` is None if the program commits. `timeout_ms` limits the consumer's calls."""
        self._network = network
        self._coordinator = coordinator
        self._subscription = subscription
        self._fetcher = fetcher
        self._commits = commits
        # A call for records must have time left for them after a commit that hangs.
        self._timeout_ms = min(START_COMMIT_MS, timeout_ms // 2)
        self._of_owned: set[asyncio.Task[None]] = set()
        self._of_added: dict[asyncio.Task[None], list[TopicPartition]] = {}
        self._has_warned = False

    @property
    def delays_records(self) -> bool:
        """Whether the start of an assigned partition is being committed."""
        return bool(self._of_owned)

    def commit_found(self, moved: Iterable[TopicPartition] = ()) -> None:
        """Begin to commit the starts that were found since the last call, or `moved` by a seek."""
        states = self._fetcher.positions.take_uncommitted() + self._states(moved)
        if states and self._commits is not None:
            attempt = partial(self._commit_owned, self._commits, states)
            self._of_owned.add(self._begin(attempt, [state.name for state in states]))

    def commit_added(
        self, times: Mapping[TopicPartition, int], on_done: Callable[[], None]
    ) -> None:
        """Begin to commit the beginnings of new partitions, which start at these times."""
        if self._commits is not None and self._fetcher.positions.starts_at_end:
            names = list(times)
            task = self._begin(partial(self._commit_added, self._commits, times), names)
            self._of_added[task] = names
            task.add_done_callback(lambda _: task.cancelled() or on_done())

    def assignable_topics(self) -> Mapping[str, TopicInfo]:
        """Return the metadata without the added partitions whose commit is still running.

        The leader of a classic group assigns only these, so that each owner finds that commit.
        """
        topics = dict(self._network.metadata.topics)
        for names in self._of_added.values():
            for name, index in names:
                if name in topics:
                    topics[name] = replace(topics[name], partitions=topics[name].partitions[:index])
        return {name: topic for name, topic in topics.items() if topic.partitions}

    async def wait_for_starts(self, names: Collection[TopicPartition]) -> None:
        """Wait briefly for the positions of partitions, so that their last commit includes them."""
        if self._commits is None or not self._fetcher.positions.starts_at_end:
            return
        deadline_ms = self._network.now_ms() + LOOKUP_MS
        while any(each.position is None and each.error is None for each in self._states(names)):
            if not await self._fetcher.updated.wait(deadline_ms):
                return

    def may_be_set_back(self, names: Collection[TopicPartition]) -> list[PartitionState]:
        """Return the partitions in which another member's late commit may have undone progress."""
        if self._commits is None or not self._fetcher.positions.starts_at_end:
            return []
        return [each for each in self._states(names) if each.may_be_new and each.was_read]

    async def warn_of_uncommitted(self, names: Collection[TopicPartition]) -> None:
        """Warn, once, if the program gives up partitions for which it has never committed."""
        if self._commits is not None or self._has_warned or self._coordinator.is_unreachable:
            return
        lacking = [state.name for state in self._states(names) if state.needs_commit]
        try:
            # Only the coordinator knows about the offsets that transactions have committed.
            lacking = await self._without_commit(lacking, LOOKUP_MS)
        except KafkaError:
            return
        if lacking:
            self._has_warned = True
            log.warning(
                "%s has no committed offset for %s, which this consumer gives up, so the next "
                'owner may skip records: set auto_offset_reset="earliest", or commit the '
                "position() of each partition in a listener's on_partitions_assigned",
                *(self._coordinator.subject, listed(lacking)),
            )

    def close(self) -> None:
        """Cancel the running commits, and begin no others."""
        self._commits = None
        for task in (*self._of_owned, *self._of_added):
            task.cancel()

    def _states(self, names: Iterable[TopicPartition]) -> list[PartitionState]:
        assigned = self._subscription.partitions
        return [assigned[name] for name in names if name in assigned]

    def _begin(
        self, attempt: Callable[[], Awaitable[None]], names: list[TopicPartition]
    ) -> asyncio.Task[None]:
        task = self._network.loop.create_task(self._commit_quietly(attempt, names))
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._of_owned.discard(task)
        self._of_added.pop(task, None)
        self._fetcher.updated.fire()

    async def _commit_quietly(
        self, attempt: Callable[[], Awaitable[None]], names: list[TopicPartition]
    ) -> None:
        try:
            async with asyncio.timeout(self._timeout_ms / 1000):
                await self._repeat_during_rebalance(attempt)
        except (KafkaError, TimeoutError, ValueError) as error:
            log.warning(
                "%s could not commit its start in %s, and may skip records there until it has a "
                "committed offset: %s",
                *(self._coordinator.subject, listed(names)),
                str(error) or f"timed out after {self._timeout_ms} ms",
            )

    async def _repeat_during_rebalance(self, attempt: Callable[[], Awaitable[None]]) -> None:
        while True:
            try:
                return await attempt()
            except KafkaError as error:
                if error.code not in _REBALANCING:
                    raise
            await sleep(self._network.settings.retry_backoff_ms / 1000)

    async def _commit_owned(self, commits: Commits, states: list[PartitionState]) -> None:
        def starts() -> CommittedOffsets:
            assigned, positions = self._subscription.partitions, commits.positions()
            lacking = [
                each.name
                for each in states
                if assigned.get(each.name) is each and each.position not in (None, each.committed)
                if each.committed in (None, *commits.provisional.get(each.name, ()))
            ]
            return _provisionally(commits, {name: positions[name] for name in lacking})

        await commits.try_once(starts, self._timeout_ms)

    async def _commit_added(self, commits: Commits, times: Mapping[TopicPartition, int]) -> None:
        offsets_at, metadata = self._fetcher.positions.offsets_at, self._network.metadata
        first = await offsets_at(dict.fromkeys(times, EARLIEST))
        found = first | await offsets_at({name: time for name, time in times.items() if time >= 0})
        # A start that leaves records out is up to the owner: it warns, or its program seeks.
        names = [name for name in times if found[name].offset == first[name].offset]
        # Each attempt asks again, because a late commit would set the owner's offset back.
        lacking = await self._without_commit(names, self._timeout_ms)

        def starts() -> CommittedOffsets:
            others = [name for name in lacking if name not in self._subscription.partitions]
            offsets = {name: OffsetAndMetadata(first[name].offset) for name in others}
            return _provisionally(commits, offsets)

        await commits.try_once(starts, self._timeout_ms, lambda name, _: metadata.topic_id(name[0]))

    async def _without_commit(
        self, names: list[TopicPartition], timeout_ms: int
    ) -> list[TopicPartition]:
        found = await fetch_committed(self._coordinator, names, timeout_ms, require_stable=True)
        return [name for name in names if name not in found]


def _provisionally(commits: Commits, starts: CommittedOffsets) -> CommittedOffsets:
    for name, start in starts.items():
        commits.provisional.setdefault(name, set()).add(start.offset)
    return starts
