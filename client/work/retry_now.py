"""Makes the retries in a delay topic due now, and leaves the planned jobs as they are.

A single record cannot be deleted from a step, so a copy that a command wrote would run now, and the
original again at its old time. Instead, the command asks the forwarders. Its request is a record in
the partition REQUESTS, with one offset for each step:

    retry-now 0 0 0 17 0 ...

The records below these offsets leave their steps at once, in the usual way. A retry goes to its
topic, and any other job enters a step again with the same due time. A job that fails once more is
beyond the offsets, so a request costs each job one attempt at most. Only the last request counts.

The forwarders of version 0.4.0 ignore requests: the retries in their steps keep their times.
"""

import asyncio
import contextlib
import re
from collections.abc import Mapping
from typing import Final

from ...protocol.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ..delay.steps import REQUESTS, STEP_COUNT
from ..queues.attempts import attempt_of, is_retry
from ..reading import Reader, Scan, read_last
from ..record import ConsumerRecord, ProducerRecord

READ_EVERY_S: Final = 0.5
TIMEOUT_MS: Final = 1000
"""Short, because a leader that is down must not hold up the steps."""

_REQUEST: Final = re.compile(rb"retry-now( \d{1,19}){%d}" % STEP_COUNT)


def request_for(delay_topic: str, ends: Mapping[int, int]) -> ProducerRecord:
    """Return the request for the retries below these offsets, which are by step."""
    offsets = b"".join(b" %d" % ends.get(step, 0) for step in range(STEP_COUNT))
    return ProducerRecord(delay_topic, b"retry-now" + offsets, partition=REQUESTS)


class Retries:
    """The retries that a command has found, and the offsets for its request."""

    def __init__(self) -> None:
        self.ends: dict[int, int] = {}
        self._known: set[int] = set()

    @property
    def count(self) -> int:
        """The number of retries."""
        return len(self._known)

    async def find_in(self, scan: Scan) -> bool:
        """Read on in the steps; return whether that calls for a new request.

        The first call takes all retries. A later one takes only those of them that have moved to
        another step before their forwarder knew of the request.
        """
        before = dict(self.ends)
        async for records in scan.new_records():
            for record in filter(is_retry, records):
                identity = hash((record.value, attempt_of(record)))
                if not before or identity in self._known:
                    self._known.add(identity)
                    self.ends[record.partition] = record.offset + 1
        return self.ends != before


class LastRequest:
    """The last request in a delay topic, as far as one forwarder knows it."""

    def __init__(self, delay_topic: str, reader: Reader) -> None:
        """The first `refresh` starts the reader."""
        self._partition = TopicPartition(delay_topic, REQUESTS)
        self._reader = reader
        self._ends: list[int] | None = None
        self._read_until = 0
        self._read_again_s = 0.0

    @property
    def is_stale(self) -> bool:
        """Whether it is time for `refresh`, even if no job moves."""
        return asyncio.get_running_loop().time() >= self._read_again_s

    def covers(self, record: ConsumerRecord) -> bool:
        """Return whether a record of a step has to leave it now."""
        return self._ends is not None and record.offset < self._ends[record.partition]

    async def refresh(self) -> None:
        """Read a new request, if there is one; after a failure, the next call finds it."""
        reader, name = self._reader, self._partition
        with contextlib.suppress(KafkaError, TimeoutError):
            async with asyncio.timeout(TIMEOUT_MS / 1000):
                await reader.start()
                if (end := (await reader.end_offsets([name]))[name]) != self._read_until:
                    self._ends = await read_last(reader, name, _ends_in, TIMEOUT_MS, end)
                    self._read_until = end
        reader.assign([])
        self._read_again_s = asyncio.get_running_loop().time() + READ_EVERY_S

    async def close(self) -> None:
        """Close the reader."""
        await self._reader.close()


def _ends_in(value: bytes) -> list[int] | None:
    return [*map(int, value.split()[1:])] if _REQUEST.fullmatch(value) else None
