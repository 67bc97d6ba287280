"""Finds where a consumer starts in each partition.

    wants_committed ──OffsetFetch──> choose_start ──an offset──> position
                                         ├─a time──> reset_to ──ListOffsets──> position
                                         └─None────> NoOffset, the user has to seek

Lookups run in the background whenever a partition has no position. They are repeated after
retriable errors, and when the consumer has raised that a permission is missing. The partitions keep
any other error until the user seeks.

A topic that is deleted and created again has another id. Its partitions are then `replaced`: none
is fetched until `restart`, which looks their positions up again.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Container, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final

from ...protocol.api.offset_for_leader_epoch import EpochEndOffset
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.primitives import NO_EPOCH, ZERO_UUID
from ...protocol.topic_partition import TopicPartition
from ..errors import KafkaTimeout, LogTruncation, NoOffset
from ..group.consumer_member import ConsumerMember
from ..group.coordinator import Coordinator
from ..group.offsets import CommittedOffsets, fetch_committed, fetch_topic_ids
from ..lifecycle.tasks import task_error
from ..network.metadata import MAX_BACKOFF_MS
from ..network.network import Network
from ..network.requests import EARLIEST, LATEST, OffsetAndTimestamp, list_offsets
from ..record import OffsetAndMetadata
from .first_assignment import FirstAssignment, LogEnd, Start
from .start import Facts, choose_start
from .subscription import PartitionState, Subscription, TopicSelection
from .unread import UnreadPartitions

log = logging.getLogger(__name__)

READ_UNCOMMITTED: Final = 0
READ_COMMITTED: Final = 1

LEADER_WAIT_MS: Final = 5000
"""How long the start of a consumer waits for missing leaders: an election takes less time."""
MAX_NAMED: Final = 5
"""The number of partitions that a warning names."""

_MUST_SEEK: Final = "auto_offset_reset is none: call seek()"

type _Asked = tuple[PartitionState, int]
"""A partition, and how often its position had been set when the lookup began."""


@dataclass(frozen=True, slots=True)
class PositionSettings:
    """The consumer's options for start positions."""

    reset_to: Callable[[], int] | None
    """The time, as in ListOffsets, that auto_offset_reset stands for (`arguments.reset_time`).

    None if a partition without a committed offset is an error.
    """
    isolation_level: int
    on_skipped: Callable[[int], None] | None = None
    """Gets the number of offsets that a partition has skipped, because they were deleted."""
    expects_deletions: bool = False
    """Whether deleted records are of no interest, so that skipping them is not reported."""


class Positions:
    """Finds the positions of one subscription."""

    def __init__(
        self,
        network: Network,
        subscription: Subscription,
        coordinator: Coordinator | None,
        settings: PositionSettings,
        on_update: Callable[[], None],
    ) -> None:
        """Use a started network; `coordinator` is None for a consumer without a group.

        `on_update` is called after positions or errors were set.
        """
        self.replaced: set[PartitionState] = set()
        """The partitions whose positions belong to an earlier topic with the same name."""
        self.first_assignment = FirstAssignment()
        self.unread = UnreadPartitions()
        self.wait_for_commits: Callable[[], Awaitable[None]] | None = None
        """Waits for this consumer's commits that a lookup must not overtake."""
        self._member: ConsumerMember | None = None
        self._on_found: Callable[[], None] = lambda: None
        self._worker_starts: dict[TopicPartition, tuple[bytes, OffsetAndMetadata]] = {}
        self._network = network
        self._subscription = subscription
        self._coordinator = coordinator
        self._settings = settings
        self._on_update = on_update
        self._in_progress: set[_Asked] = set()
        self._uncommitted: list[PartitionState] = []
        self._awaited: set[PartitionState] = set()
        """The partitions that were assigned before their topic existed, until they have a start."""

    @property
    def starts_at_end(self) -> bool:
        """Whether auto_offset_reset is "latest"."""
        return self._settings.reset_to is not None and self._settings.reset_to() == LATEST

    def join(self, member: ConsumerMember | None, on_found: Callable[[], None]) -> None:
        """Send the epoch of `member` with each lookup (KIP-848), and then call `on_found`."""
        self._member, self._on_found = member, on_found

    def unsubscribe(self) -> None:
        """Forget what was noted about the subscribed topics."""
        self.first_assignment = FirstAssignment()
        self.unread.keep_only(())

    def keep_start(self, state: PartitionState, start: OffsetAndMetadata) -> None:
        """Note a worker's start, for the next time that the partition is assigned."""
        self._worker_starts[state.name] = state.topic_id, start

    async def note_ends(self, selection: TopicSelection | None) -> None:
        """Look up the end offsets for the first assignment; without a selection, it is known."""
        first, metadata = self.first_assignment, self._network.metadata
        names = [
            name for name, each in self._subscription.partitions.items() if each.wants_committed
        ]
        try:
            await self.wait_for_topics(selection or TopicSelection(name.topic for name in names))
            self.check_topics()
            if selection is not None:
                names = selection.partitions(metadata.topics)
            names = [name for name in names if not metadata.is_missing(name.topic)]
            ids = {name: metadata.topic_id(name.topic) for name in names}
            times = dict.fromkeys(names, LATEST)
            found = await self._list_offsets(times, LEADER_WAIT_MS, timeout_ms=LEADER_WAIT_MS)
        except KafkaError, ValueError:
            # Most groups have committed offsets, so the warning waits until one is missing.
            first.note_ends({}, is_complete=False)
            return
        ends = {
            name: LogEnd(ids[name], end.offset, end.leader_epoch) for name, end in found.items()
        }
        first.note_ends(ends, is_complete=len(ends) == len(names))

    async def wait_for_topics(self, selection: TopicSelection, grace_ms: int = 0) -> None:
        """Wait until it is known which of the selected topics exist; raises KafkaTimeout.

        A missing topic gets `grace_ms` to appear, because it may have just been created.
        """
        network, metadata, began_ms = self._network, self._network.metadata, self._network.now_ms()
        if selection.pattern is not None:
            await network.refresh(LEADER_WAIT_MS)
        while missing := set(selection.topics).difference(metadata.topics):
            has_errors = missing <= metadata.errors.keys()
            if not await network.changed.wait(
                began_ms + (grace_ms if has_errors else LEADER_WAIT_MS)
            ):
                if has_errors:
                    return
                raise KafkaTimeout(f"no metadata within {LEADER_WAIT_MS} ms")

    def take_uncommitted(self) -> list[PartitionState]:
        """Return the partitions whose start is known and should be committed, each only once."""
        if not self._uncommitted:
            return []
        assigned = self._subscription.partitions
        states = [each for each in self._uncommitted if assigned.get(each.name) is each]
        self._uncommitted = [each for each in states if each.position is None]
        return [each for each in states if each.position is not None]

    def begin(self, new: Iterable[PartitionState], read_topics: Container[str] = ()) -> None:
        """Schedule the lookups for newly assigned partitions.

        `read_topics` are those that a consumer without a group was already reading.
        """
        self.check_topics()
        for state in new:
            if self._coordinator is not None:
                state.wants_committed = True
            else:
                facts, is_added = self._facts(state, Start()), state.name.topic in read_topics
                self._start(state, facts._replace(is_added_without_group=is_added))

    def check_topics(self) -> None:
        """Update `replaced`; call this after each change of the metadata."""
        self.replaced = set()
        self._awaited.intersection_update(self._subscription.partitions.values())
        for state in self._subscription.partitions.values():
            if state.topic_id == ZERO_UUID and self._is_missing(state):
                self._await_topic(state)
            topic_id = self._network.metadata.topic_id(state.name.topic)
            if topic_id in (state.topic_id, ZERO_UUID):
                continue
            if state.topic_id == ZERO_UUID:
                self._subscription.set_topic_id(state, topic_id)
            else:
                self.replaced.add(state)
                self._on_update()

    def _is_missing(self, state: PartitionState) -> bool:
        return self._network.metadata.is_missing(state.name.topic)

    def _await_topic(self, state: PartitionState) -> None:
        """All records of a topic that appears later are new, so "latest" must skip none."""
        if state.wants_committed:
            self._awaited.add(state)
        elif state.reset_to == LATEST:
            state.reset(EARLIEST)

    def restart(self, replaced: Iterable[PartitionState]) -> None:
        """Let these replaced partitions continue in the new topic."""
        states = [each for each in replaced if self._coordinator or not self._go_back(each)]
        for topic in sorted({state.name.topic for state in states}):
            log.warning(
                "topic %r was deleted and created again: its unfinished records are gone, and "
                "reading continues in the new topic",
                topic,
            )
        self.look_up_again(states)

    def _go_back(self, state: PartitionState) -> bool:
        """Continue at the former position if its topic is back, and return whether it is.

        A broker that is cut off still reports a deleted topic, which then seems to replace its
        successor. Without a group, no commit keeps the position until the next refresh.
        """
        former, position = state.former_position, state.returned_position
        state.former_position = (
            None if position is None else (state.topic_id, position.offset, position.leader_epoch)
        )
        if former is None or former[0] != self._network.metadata.topic_id(state.name.topic):
            return False
        state.clear()
        state.set_position(*former[1:])
        return True

    def look_up_again(self, states: list[PartitionState]) -> None:
        """Forget the positions and the fetched records, as if the partitions were just assigned."""
        for state in states:
            state.clear()
        self._subscription.interrupt()
        self.begin(states)
        self._on_update()

    def out_of_range(self, state: PartitionState) -> None:
        """Apply auto_offset_reset to a partition whose log lacks the position."""
        offset = state.fetch_offset
        self.reset(state)
        state.missing_offset = offset  # Only the new position shows whether records are skipped.

    def reset(self, state: PartitionState) -> None:
        """Apply auto_offset_reset to a partition."""
        if self._settings.reset_to is not None:
            state.reset(self._settings.reset_to())
            return
        offset = state.fetch_offset
        state.forget()
        state.decode_offset = None
        lacks = "no position" if offset < 0 else f"no offset {offset}"
        state.error = NoOffset(f"{state} has {lacks}, and {_MUST_SEEK}")

    def truncated(self, state: PartitionState, end: EpochEndOffset, leader_epoch: int) -> None:
        """Move the position to the first offset at which the new leader's log differs.

        `end` has offset and epoch -1 if the leader has no records of that epoch or an earlier one.
        """
        is_known = NO_EPOCH not in (end.leader_epoch, end.end_offset)
        where = f" at offset {end.end_offset}," if is_known else ""
        position = f"below this consumer's position {state.fetch_offset}"
        truncated = f"{state} was truncated{where} {position}"
        if self._settings.reset_to is None:
            error = LogTruncation(f"{truncated}, and {_MUST_SEEK}")
            error.offset = end.end_offset if is_known else None
            state.error = error
        elif is_known:
            log.warning("%s: continuing there", truncated)
            state.set_position(end.end_offset, end.leader_epoch, leader_epoch)
        else:
            log.warning("%s: resetting the position according to auto_offset_reset", truncated)
            self.reset(state)

    def find_in_background(self) -> None:
        """Start to look up the missing positions, unless that is in progress.

        Each leader has a lookup of its own, so that it delays only its own partitions.
        """
        now_ms = self._network.now_ms()
        lookups: dict[object, list[_Asked]] = {}
        for state in filter(_lacks_position, self._subscription.partitions.values()):
            each = (state, state.seeks)
            if state.retry_at_ms > now_ms or each in self._in_progress or state in self.replaced:
                continue
            if self._is_missing(state):
                continue
            if self._member is not None and self._member.owns_other(state.name, state.topic_id):
                # The coordinator may give the partition of the new topic to another member.
                state.retry_at_ms = now_ms + MAX_BACKOFF_MS
                self._network.request_refresh()
            else:
                lookups.setdefault(self._source(state), []).append(each)
        for source, asked in lookups.items():
            find = self._find_committed if source is self._coordinator else self._find_by_time
            self._in_progress.update(asked)
            self._network.start_task(
                partial(self._look_up, asked, find), partial(self._ended, asked)
            )

    def prepare_restart(self) -> None:
        """Let the next `start` find the committed offsets; without a group, keep the positions."""
        for state in self._subscription.partitions.values():
            state.is_in_flight, state.error = False, None
            if self._coordinator is not None:
                state.clear()
            elif state.position is not None:
                state.set_position(state.position, state.position_epoch, state.checked_epoch)

    async def find(self) -> None:
        """Find the positions of a consumer without a group; raises KafkaError or ValueError.

        If only some partitions have a leader, the positions of the others are found later, in the
        background.
        """
        states = self._subscription.partitions.values()
        lacking = [each for each in states if _lacks_position(each) and not self._is_missing(each)]
        await self._find_by_time([(state, state.seeks) for state in lacking], LEADER_WAIT_MS)
        for state in filter(_lacks_position, lacking):
            log.warning("%s has no leader: reading the other partitions until it has one", state)

    def _source(self, state: PartitionState) -> object:
        """Return the source of a position: the group, the leader, or the partition without one."""
        if state.wants_committed:
            return self._coordinator
        leader = self._network.metadata.leader(*state.name)
        return state.name if leader is None else leader

    async def _look_up(
        self, asked: list[_Asked], find: Callable[[list[_Asked]], Awaitable[None]]
    ) -> None:
        """Find positions that have the same source, and process an error."""
        states = [state for state, _ in asked]
        try:
            await find(asked)
            for state in states:
                state.last_error = None
        except ValueError as error:
            # The group's leader may have newer metadata, and assign topics that this client lacks.
            unknown = KafkaError.of(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, str(error))
            self._not_found(states, unknown, is_retried=self._coordinator is not None)
        except KafkaError as error:
            self._not_found(states, error, is_retried=error.retriable)

    async def _find_committed(self, asked: list[_Asked]) -> None:
        """Set positions to the offsets that the group has committed; reset the others."""
        if self._coordinator is None:
            return
        if self.wait_for_commits is not None:
            await self.wait_for_commits()
        names = [state.name for state, _ in asked]
        timeout_ms = self._network.settings.request_timeout_ms
        new_ids = {
            state.name.topic: state.topic_id
            for state, _ in asked
            if self._subscription.is_successor(state)
        }
        # A coordinator that has not learned of the deletion would return the old topic's offsets.
        known_ids = await fetch_topic_ids(self._coordinator, new_ids, timeout_ms)
        if not known_ids.items() <= new_ids.items():
            raise KafkaError.of(ErrorCode.UNKNOWN_TOPIC_ID)
        # Stable for both isolation levels: an open transaction may be about to commit a new one.
        ids = {state.name.topic: state.topic_id for state, _ in asked}
        found = await fetch_committed(
            self._coordinator,
            names,
            timeout_ms,
            require_stable=True,
            member=self._member,
            topic_ids=ids,
        )
        self._start_in_group([state for state, seeks in asked if state.seeks == seeks], found)

    def _start_in_group(self, states: list[PartitionState], found: CommittedOffsets) -> None:
        """Start partitions, and warn of those whose end offset at the start is unknown."""
        commits = ((each.name, found[each.name].offset) for each in states if found.get(each.name))
        if disputed := [each[0] for each in commits if self.first_assignment.contradicts(*each)]:
            # All partitions fail, because a read raises an error only if it has no records.
            self._fail(states, _seek_or_commit(disputed))
            return
        late: list[TopicPartition] = []
        for state in states:
            committed, first = found.get(state.name), self.first_assignment.take(state.name)
            facts = self._facts(state, first)
            if first.seek_time is None:  # Else it is the beginning, which may be beyond offset 0.
                facts = facts._replace(committed=committed)
            self._start(state, facts)
            state.may_be_new = committed is None or committed.offset == 0
            if committed is not None:
                state.committed = committed.offset
            elif facts.reset_to not in (None, EARLIEST):
                state.has_moving_start = first.seek_time is None
                self._uncommitted.append(state)
            if first.lacks_end and state.reset_to == LATEST:
                late.append(state.name)
        if late:
            log.warning(
                "the consumer could not look up the end of %s when it started, so it skips any "
                "records that were written since: to read them, reset the group to that time",
                listed(late),
            )

    def _facts(self, state: PartitionState, first: Start) -> Facts:
        topic_id, worker_start = self._worker_starts.pop(state.name, (None, None))
        new_since = self.unread.start_of(state.name, self._network.now_ms())
        if state in self._awaited:
            self._awaited.remove(state)
            new_since = EARLIEST
        return Facts(
            reset_to=self._settings.reset_to() if self._settings.reset_to else None,
            worker_start=worker_start if topic_id == state.topic_id else None,
            seek_time=first.seek_time,
            noted_end=first.end.start_in(state.topic_id) if first.end else None,
            new_since=new_since,
            is_recreated=self._subscription.is_successor(state),
        )

    def _start(self, state: PartitionState, facts: Facts) -> None:
        start = choose_start(facts)
        is_gone = facts.is_recreated and self._network.metadata.partition(*state.name) is None
        if is_gone and self._coordinator is None:
            # The new topic has fewer partitions, so there is no leader to ask.
            state.set_position(0)
        elif start is None:
            self.reset(state)
        elif isinstance(start, int):
            state.reset(start)
        elif start is facts.noted_end:
            # It is from the leader, so it needs no check for truncation.
            state.set_position(start.offset, start.leader_epoch, start.leader_epoch)
        else:
            state.set_position(start.offset, start.leader_epoch)
            state.start = start

    async def _find_by_time(self, asked: list[_Asked], leader_wait_ms: int | None = None) -> None:
        """Set positions to the offsets for the times in `reset_to`.

        After `leader_wait_ms`, leaves out partitions without a leader, as `query_leaders` does.
        """
        times = {state.name: state.reset_to or 0 for state, _ in asked}
        epochs = {name: self._network.metadata.leader_epoch(*name) for name in times}
        found = await self.offsets_at(times, leader_wait_ms)
        # With "latest", only a seek, or a topic that may have been hidden, starts at a time.
        dated = [name for name in found if 0 <= times[name] != self.first_assignment.seek_time]
        hidden = dated if self.starts_at_end else []
        oldest = await self._list_offsets(dict.fromkeys(hidden, EARLIEST), leader_wait_ms)
        for state, seeks in asked:
            if state.seeks == seeks and (each := found.get(state.name)):
                if (count := each.offset - oldest.get(state.name, each).offset) > 0:
                    log.warning(
                        "%s: up to %d records are skipped, because their timestamps are from "
                        'before the topic appeared; auto_offset_reset="earliest" would read them',
                        *(state, count),
                    )
                self._report_reset(state, each.offset)
                state.set_position(each.offset, each.leader_epoch, epochs[state.name])

    async def offsets_at(
        self, times: Mapping[TopicPartition, int], leader_wait_ms: int | None = None
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        """Return the first offset at or after each time, or the end if all records are older."""
        # Get the end offsets first: a lookup by time finds the records that arrive in between.
        dated = [name for name, time in times.items() if time >= 0]
        ends = await self._list_offsets(dict.fromkeys(dated, LATEST), leader_wait_ms)
        times = {name: time for name, time in times.items() if time < 0 or name in ends}
        found = await self._list_offsets(times, leader_wait_ms)
        return {name: each if each.offset >= 0 else ends[name] for name, each in found.items()}

    def _report_reset(self, state: PartitionState, position: int) -> None:
        """Warn if a partition gets this position because its log lacks the previous one."""
        if (missing := state.missing_offset) is None:
            return
        if position <= missing:
            text = "%s has no offset %d: continuing at %d, according to auto_offset_reset"
            log.warning(text, state, missing, position)
        elif not self._settings.expects_deletions:
            log.warning(
                "%s: up to %d records are skipped, because offset %d was deleted before it was "
                "read; unless it was purged, raise the topic's retention.ms or retention.bytes",
                *(state, position - missing, missing),
            )
            if self._settings.on_skipped is not None:
                self._settings.on_skipped(position - missing)
            if state.end_rule is not None:
                state.end_rule.note_deleted(range(missing, position))
                self._subscription.interrupt()

    async def _list_offsets(
        self, times: Mapping[TopicPartition, int], leader_wait_ms: int | None, timeout_ms: int = 0
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        return await list_offsets(
            self._network,
            times,
            timeout_ms or self._network.settings.request_timeout_ms,
            self._settings.isolation_level,
            leader_wait_ms=leader_wait_ms,
        )

    def _not_found(
        self, states: list[PartitionState], error: KafkaError, *, is_retried: bool
    ) -> None:
        """Schedule another lookup if the error `is_retried`; else set it for the partitions."""
        if not is_retried:
            self._fail(states, error)
            return
        self._network.retry_log.note("Position lookup", "the consumer", error)
        self._network.request_refresh()
        retry_at_ms = self._network.now_ms() + self._network.settings.retry_backoff_ms
        for state in filter(_lacks_position, states):
            state.last_error, state.retry_at_ms = error, retry_at_ms

    def _ended(self, asked: list[_Asked], task: asyncio.Task[None]) -> None:
        """Report an unexpected exception, which would otherwise leave the consumer waiting."""
        self._in_progress.difference_update(asked)
        if (error := task_error(task, "the consumer cannot look up offsets")) is not None:
            self._fail([state for state, _ in asked], error)
        self._on_found()
        self._on_update()

    def _fail(self, states: list[PartitionState], error: KafkaError) -> None:
        """Set this error for those of the partitions that still lack a position."""
        for state in filter(_lacks_position, states):
            state.error = error


def _seek_or_commit(names: list[TopicPartition]) -> NoOffset:
    """A program may mean such a seek for each run, or only for the group's first one."""
    return NoOffset(
        f"the program has called a seek before its first read, but the group has committed offsets "
        f"for {listed(names)}: to override them, seek in a listener's on_partitions_assigned, or "
        "read without a group_id; to continue at them, replace the seek with auto_offset_reset"
    )


def _lacks_position(state: PartitionState) -> bool:
    """Return whether to look up the position of a partition."""
    is_wanted = state.wants_committed or state.reset_to is not None
    return state.position is None and state.error is None and is_wanted


def listed(names: list[TopicPartition]) -> str:
    """Return the first few partitions, for a warning."""
    text = ", ".join(f"{topic}-{index}" for topic, index in sorted(names)[:MAX_NAMED])
    return f"{text} and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else text
