"""Decides which records a count of jobs reads, and counts them by their state.

A count reads whole partitions, the shortest first, while they fit into its limit. Of the others it
reads the first jobs, and in a delay topic also the newest, among which most retries are. Each
offset that was not read counts as a job, which makes the count an upper bound.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ...client.record import ConsumerRecord
from ...protocol.topic_partition import TopicPartition
from .job_states import WAITING_OR_FINISHED, Entry, GroupProgress, JobStates
from .state import JobSummary, Part, summarize

MAX_JOBS: Final = 5000
"""How many waiting jobs of a task queue are read for a count, and how many delayed ones."""
MAX_JOBS_IF_CANCELLED: Final = 50_000
"""The same while the queue has cancellations; also how many dead letters are read then."""
MAX_RECORDS: Final = 1000
"""The same for any other group. There may be many, and they may always lag."""
FIRST_OFFSETS: Final = 200
"""How many offsets are read for a partition's first job, or for due times in a delay topic."""
NEWEST_OFFSETS: Final = 5000
BLOCK_OFFSETS: Final = 500


class Read(NamedTuple):
    """A request to read the jobs in a range of offsets; also the key of a cache."""

    name: TopicPartition
    offsets: range
    summary_count: int = 0
    """How many of the first jobs are summarized."""
    limit: int = BLOCK_OFFSETS
    """The read ends early after this many jobs."""


class Block:
    """The jobs that a `Read` has found so far."""

    def __init__(self, read: Read, *, is_delayed: bool) -> None:
        self.read = read
        self.end = read.offsets.start
        """The first offset that was not read."""
        self.entries: list[Entry] = []
        self.summaries: dict[int, JobSummary] = {}
        """By offset: the first jobs, and the retries among delayed jobs."""
        self._is_delayed = is_delayed

    @property
    def is_complete(self) -> bool:
        """Whether another try would read no more."""
        return self.end >= self.read.offsets.stop or len(self.entries) >= self.read.limit

    def add(self, records: Sequence[ConsumerRecord]) -> None:
        """Add the next records, up to the limit of the read."""
        for record in records[: self.read.limit - len(self.entries)]:
            entry = Entry.of(record)
            if len(self.entries) < self.read.summary_count or (entry.is_retry and self._is_delayed):
                self.summaries[record.offset] = summarize(record)
            self.entries.append(entry)
            self.end = record.offset + 1


def max_jobs(*, is_task_queue: bool, has_cancellations: bool) -> int:
    """Return how many jobs of one kind a count reads in whole partitions."""
    if has_cancellations:
        return MAX_JOBS_IF_CANCELLED
    return MAX_JOBS if is_task_queue else MAX_RECORDS


def plan_reads(
    partitions: Mapping[TopicPartition, range], room: int, summary_count: int, newest: int = 0
) -> dict[TopicPartition, list[Read]]:
    """Return what to read in each partition with offsets.

    Of a partition that does not fit into `room`, that is the first `summary_count` jobs and the
    `newest` offsets.
    """
    reads: dict[TopicPartition, list[Read]] = {}
    for name, offsets in sorted(partitions.items(), key=lambda each: len(each[1])):
        if not offsets:
            continue
        first, rest = Read(name, offsets[:FIRST_OFFSETS], summary_count), offsets[FIRST_OFFSETS:]
        if len(offsets) <= room:
            room -= len(offsets)
        else:
            first, rest = first._replace(limit=summary_count), rest[max(len(rest) - newest, 0) :]
        reads[name] = [first, *(Read(name, each) for each in _blocks(rest))]
    return reads


def part_of(progress: GroupProgress, blocks: Sequence[Block], states: JobStates) -> Part:
    """Count the jobs in a partition, from the blocks that could be read of it."""
    counts = Counter[str]()
    first: list[JobSummary] = []
    retries: list[JobSummary] = []
    since_ms, unread = None, len(progress.offsets)
    for block in blocks:
        unread -= block.end - block.read.offsets.start
        for entry in block.entries:
            if (state := states.of(entry)) in (None, "cancelled"):
                continue
            counts[state] += 1
            if since_ms is None and entry.timestamp >= 0:
                since_ms = entry.timestamp
            if (summary := block.summaries.get(entry.offset)) is not None:
                if block.read.summary_count:
                    first.append(summary)
                if entry.is_retry:
                    retries.append(summary)
    size, is_bound = counts.total(), bool(unread or counts[WAITING_OR_FINISHED])
    if is_bound:
        # The lag counts offsets, so it counts jobs only if each offset has one.
        is_bound = not (progress.has_exact_lag and size == len(progress.offsets))
        size = min(size + unread, progress.max_unfinished)
    return Part(size, first, retries, since_ms, is_bound and size > 0, unread > 0)


def _blocks(offsets: range) -> list[range]:
    """Split a range at multiples of BLOCK_OFFSETS, so that later calls find most parts cached."""
    starts = range(offsets.start - offsets.start % BLOCK_OFFSETS, offsets.stop, BLOCK_OFFSETS)
    blocks = (range(max(e, offsets.start), min(e + BLOCK_OFFSETS, offsets.stop)) for e in starts)
    return [*filter(None, blocks)]
