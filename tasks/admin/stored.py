"""A whole task queue as one cluster stores it: reads all that is unfinished, or deletes it all.

A topic may still have jobs that are finished, or that have moved on to another step. Only the
queue's groups know which, and `StoredQueue.read` leaves them out.
"""

from collections import Counter
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, ClassVar, Final, cast

from ...client.administration import share_offsets
from ...client.administration.permissions import DENIED, denied_operations
from ...client.administration.remedy import Remedy
from ...client.administration.side_topics import look_up
from ...client.delay.steps import CHANNEL
from ...client.reading import Reader, read_last, read_range
from ...client.record import ConsumerRecord
from ...client.share.group_setup import writes_dead_letters
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...worker import ReadRecords, ResendLog, decode_finished
from ..formats.hook_log import Checkpoint, parse_checkpoint
from ..formats.instructions import Instructions
from ..formats.names import owned_by, queue_name
from ..progress import GroupKind, first_unmoved, group_kind, progress_of
from .admin import QueueAdmin, Topics
from .job_states import Entry, JobStates

READ_RECORDS: Final = 1000

type Records = Sequence[ConsumerRecord]
type _Filter = Callable[[Records], Records]


class StoredQueue(QueueAdmin):
    """An admin client that reads or deletes all that one task queue has stored.

    Its attributes describe the queue at the last call of `look` or `load`.
    """

    ROLES: ClassVar[tuple[str, ...]] = ("operator",)

    def __init__(self, topic: str, **options: Any) -> None:
        """Create an admin client that reads or deletes the stored data of one queue.

        `topic` is that of the jobs, and the options are those of a `QueueAdmin`.
        """
        super().__init__(**options)
        self.name = queue_name(topic)
        self.owned = owned_by(topic)
        self.topics: Topics = {}
        """The queue's topics that exist."""
        self.group: GroupKind | None = None
        self.offsets: dict[TopicPartition, range] = {}
        """For each partition, the offsets from the first unfinished record to the end.

        The partition for operators' instructions is left out.
        """
        self.finished_count = 0
        """The number of jobs within `offsets` that are finished already."""
        self.instructions = Instructions()
        self.resent = ResendLog(b"")
        self.checkpoint: Checkpoint | None = None
        self._filters: dict[TopicPartition, _Filter] = {}

    @property
    def remedy(self) -> Remedy:
        """The roles that this client needs, for the error of a missing permission."""
        return Remedy(self.connector, grant(*self.ROLES, queue=self.name))

    @property
    def worker_count(self) -> int:
        """The number of the queue's workers; a killed one counts until its session ends."""
        return 0 if self.group is None else self.group.member_count

    @property
    def has_share_groups(self) -> bool:
        """Whether the cluster can run a queue that has `share=True`."""
        return writes_dead_letters(self._require_running())

    @property
    def job_offsets(self) -> dict[TopicPartition, range]:
        """For each partition, the offsets of the queue's waiting, delayed and dead jobs."""
        names = self.owned.jobs, self.owned.delayed, self.owned.letters
        return {name: each for name, each in self.offsets.items() if name.topic in names}

    async def look(self) -> None:
        """Look up the queue's `topics` and `group`; raises KafkaError if a topic is denied."""
        found = await look_up(self._require_running(), self.owned, self._timeout_ms)
        codes = {name: found[name].error_code for name in self.owned}
        self._refuse(("describe", name) for name, code in codes.items() if code in DENIED)
        missing = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        names = [name for name, code in codes.items() if code != missing]
        self.topics = await self._by_name(names) if names else {}
        self.group = await group_kind(self, self.owned.jobs)

    async def require(self, needed: Mapping[str, Iterable[str]]) -> None:
        """Raise KafkaError unless this user has these operations on these topics."""
        denied = await denied_operations(self._require_running(), needed, self._timeout_ms)
        self._refuse((operation, name) for name, operation in denied)

    async def load(self) -> None:
        """Read the queue's state from the cluster; raises KafkaError.

        That is its topics, the offsets of the jobs still to run, its instructions, and
        its logs.
        """
        await self.look()
        await self.require(dict.fromkeys(self.topics, ("read",)))
        owned = self.owned
        self.offsets = dict(await self._kept(self.topics, self.topics))
        if len(self.offsets) < sum(len(each.partitions) for each in self.topics.values()):
            text = f"a partition of queue {self.name!r} has no leader: start all brokers"
            raise KafkaError.of(ErrorCode.LEADER_NOT_AVAILABLE, text)
        self.offsets.pop(TopicPartition(owned.delayed, CHANNEL), None)
        self._filters, self.finished_count = {}, 0
        if owned.jobs in self.topics:
            await self._skip_finished()
        if owned.delayed in self.topics:
            await self._skip_moved()
        if owned.letters in self.topics:
            self.resent = cast(ResendLog, await self.dead_letters(owned.letters).resent_offsets())
        self.instructions = await self._channel()
        if owned.hooks in self.topics:
            async with self._reader() as reader:
                log = TopicPartition(owned.hooks, 0)
                self.checkpoint = await read_last(reader, log, parse_checkpoint, self._timeout_ms)

    async def read(self, name: TopicPartition) -> AsyncGenerator[Records]:
        """Yield the unfinished records of a partition."""
        if offsets := self.offsets[name]:
            unfinished = self._filters.get(name, list)
            async with Reader(**self._options()) as reader:
                async for each in read_range(reader, name, offsets, self._timeout_ms, READ_RECORDS):
                    yield unfinished(each)

    def state_of(self, record: ConsumerRecord) -> str:
        """Return the state of the job in a record; "resent" for a dead letter that was resent."""
        states = JobStates(self.instructions.cancelled, resent={self.owned.letters: self.resent})
        return states.of(Entry.of(record)) or "resent"

    def count(self, records: Records) -> Counter[str]:
        """Return the number of jobs in each state, in records from `read` that hold any."""
        if records and records[0].topic == self.owned.receipts:
            return Counter(finished=sum((each.value or b"").count(b"\n") for each in records))
        return Counter(map(self.state_of, records))

    async def check_deletion(self) -> None:
        """Raise ValueError if the queue is missing or has workers, and KafkaError if denied."""
        await self.look()
        if not self.topics:
            raise ValueError(f"found no task queue {self.name!r}")
        if self.worker_count:
            raise ValueError(f"queue {self.name!r} has running workers: stop them first")
        await self.require(dict.fromkeys(self.topics, ("delete",)))

    async def delete(self) -> None:
        """Delete all that the queue owns; raises as `check_deletion` does."""
        await self.check_deletion()
        for group in self.owned.groups:  # First, because a broker refuses if a worker has joined.
            if await group_kind(self, group) is not None:
                await self.delete_groups([group])
        await self.delete_topics(list(self.topics))

    def _refuse(self, denied: Iterable[tuple[str, str]]) -> None:
        if missing := ", ".join(f"{operation} topic {name!r}" for operation, name in denied):
            text = f"this user may not {missing}{self.remedy}"
            raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)

    async def _skip_finished(self) -> None:
        """Make `read` skip finished jobs, including those beyond the group's position."""
        topic = self.topics[self.owned.jobs]
        is_share = self.group is not None and self.group.is_share
        for name, each in (await progress_of(self, topic.name, topic.name, is_share)).items():
            self.offsets[name] = range(each.start, each.end)
            self.finished_count += each.finished_count
            if each.finished_count:
                find = self._share_filter if is_share else self._commit_filter
                self._filters[name] = await find(name, topic.id)

    async def _commit_filter(self, name: TopicPartition, topic_id: bytes) -> _Filter:
        commit = (await self.list_group_offsets(name.topic, [name]))[name]
        known = ReadRecords(decode_finished(commit, name.topic, name.partition))
        return partial(known.read, topic_id=topic_id)

    async def _share_filter(self, name: TopicPartition, topic_id: bytes) -> _Filter:
        network, timeout_ms = self._require_running(), self._timeout_ms
        try:
            done = await share_offsets.finished_offsets(
                network, name.topic, name, topic_id, timeout_ms
            )
        except KafkaError as error:
            if error.code not in DENIED:
                raise
            remedy = Remedy(self.connector, grant("cluster", operation="cluster-action"))
            text = (
                f"queue {self.name!r} has finished jobs behind unfinished ones, and this user may "
                f"not ask which they are{remedy}"
            )
            raise KafkaError.of(error.code, text) from error
        return lambda records: [each for each in records if each.offset not in done]

    async def _skip_moved(self) -> None:
        """Make `read` skip the delayed jobs that were moved on."""
        for name, start in (await first_unmoved(self, self.owned.delayed)).items():
            if start <= (end := self.offsets[name].stop):
                self.offsets[name] = range(start, end)

    async def _channel(self) -> Instructions:
        if (found := await self.instructions_of(self.owned.jobs)) is None:
            text = f"cannot read the pauses and cancellations of queue {self.name!r}"
            raise KafkaError.of(ErrorCode.LEADER_NOT_AVAILABLE, text)
        return found
