"""Resends each dead letter of a worker or a share group once.

    dead letter topic ──> claim a batch ──> write it to the original topics ──> store the result
                               └──────────────> TOPIC.resend-log <───────────────────┘

If a run crashes, its claim has no result (see resend_log). The next run waits CLAIM_S, in case the
other one still writes. Then it looks for the claimed letters in the original topics, up to the end
of their logs. A transaction would be simpler, but many clients also read aborted records by
default, and would get these letters twice.

Without transactions, two repeats remain: of records that retention or compaction has deleted before
this search, and of a batch whose process was suspended for CLAIM_S just before it wrote.

After its claim, a run reads the logs of its topic's twins again (see resent_letters), and gives way
to any new claim there. So at most one of two concurrent runs writes.

If a broker refuses a batch, the run writes what is left in halves, and at last a letter alone (see
copies). If that is still too large, it goes without the header, and its claim has a digest.
"""

import asyncio
import logging
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, Coroutine, Sequence
from contextlib import aclosing
from enum import Enum, auto
from random import SystemRandom
from typing import Final, cast

from ...client.admin import ConfigResource
from ...client.administration.remedy import Remedy, add_remedy
from ...client.administration.side_topics import KEEP_ALL, SideTopic
from ...client.copies import REFUSED, TOO_LARGE
from ...client.errors import KafkaTimeout
from ...client.lifecycle.tasks import shielded
from ...client.network.metadata import TopicInfo
from ...client.network.requests import LATEST
from ...client.produce.accumulator import record_bytes
from ...client.produce.delivery import Delivery
from ...client.produce.partitioner import murmur2
from ...client.producer import Producer
from ...client.record import ProducerRecord
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.primitives import NO_EPOCH
from ...protocol.topic_partition import TopicPartition
from .letter import (
    DeadLetter,
    place_of,
    resent_headers,
)
from .resend_log import BLOCK_OFFSETS, Batch, Claim
from .resent_letters import ResentLetters, contents_digest
from .session import TOPIC_REFUSES, Session

log = logging.getLogger("minikafka.client.work.dead_letters.resending")

WRITE_S: Final = 10.0
"""The time limit for writing a batch of dead letters, from announcing it in the resend log."""
CLAIM_S: Final = 2 * WRITE_S
"""After this time, a resend that announced a batch and stored no result is taken to have ended."""
MAX_BATCH_BYTES: Final = 1 << 20
POLL_MS: Final = 50
_NOT_WRITTEN: Final = REFUSED | {ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.POLICY_VIOLATION}

type Errors = Sequence[KafkaError | None]
"""For each letter of a batch, why it is certainly not written; None if it is."""


class _Way(Enum):
    """How dead letters are resent: as a batch, singly, or singly without the identifying header."""

    TOGETHER = auto()
    ALONE = auto()
    UNMARKED = auto()


class Resender:
    """One run that resends the letters of a dead letter topic."""

    def __init__(self, resent: ResentLetters, session: Session) -> None:
        """Resend from the topic that `resent` belongs to."""
        self.refusal: KafkaError | None = None
        """The error of the first dead letter that could not be resent, if any."""
        self._topic = resent.topic
        self._log_topic = resent.log_partition.topic
        self._resent = resent
        self._session = session
        self._closed_lanes: set[tuple[str] | tuple[str, bytes | None]] = set()
        """The topics, and the keys within a topic, for which no more letters are resent.

        One of their letters was refused, and later ones would fail too or overtake it.
        """
        self._has_log = False

    async def rehearse(self, letters: list[DeadLetter]) -> list[DeadLetter]:
        """Return the dead letters that `resend` would write, without writing any.

        Letters whose topic is missing or denied are left out, and the first such error is kept in
        `refusal`.
        """
        if any(map(self._is_pending, letters)):
            await self._resent.refresh()  # Another run may have resent some.
        for letter in filter(self._is_pending, letters):
            try:
                await self._destination(letter)
            except KafkaError as error:
                if error.code not in TOPIC_REFUSES:
                    raise
                self._leave_out(letter, error)
        return list(filter(self._is_pending, letters))

    async def resend(self, letters: list[DeadLetter]) -> list[DeadLetter]:
        """Resend those of the dead letters that were not resent before; return the ones written."""
        written, refused = await self._attempt(letters, _Way.TOGETHER)
        left = [letter for letter, _ in refused]
        if left and len(letters) > 1:  # An error may be that of another letter.
            half = len(left) // 2
            return written + await self.resend(left[:half]) + await self.resend(left[half:])
        for way, codes in (_Way.ALONE, REFUSED), (_Way.UNMARKED, TOO_LARGE):
            if refused and refused[0][1].code in codes:
                alone, refused = await self._attempt(left, way)
                written += alone
        if refused:
            self._leave_out(*refused[0])
        return written

    def _is_pending(self, letter: DeadLetter) -> bool:
        lanes = (letter.original_topic,), (letter.original_topic, letter.key)
        return letter not in self._resent and self._closed_lanes.isdisjoint(lanes)

    def _leave_out(self, letter: DeadLetter, reason: KafkaError) -> None:
        """Skip a dead letter that cannot be resent, and keep or log the error.

        Later letters with its key are skipped too, to keep their order. If the topic refuses all
        writes, all its letters are.
        """
        error = KafkaError.of(reason.code, f"cannot resend {place_of(letter)}: {reason}")
        needed = grant(operation=["read", "write"], topic=letter.original_topic)
        add_remedy(error, Remedy(self._session.clients.connector, needed))
        if self.refusal is None:
            self.refusal = error
        else:
            log.warning("%s", error)
        if reason.code in TOPIC_REFUSES:
            self._closed_lanes.add((letter.original_topic,))
        elif letter.key is not None:
            self._closed_lanes.add((letter.original_topic, letter.key))

    async def _attempt(
        self, letters: list[DeadLetter], way: _Way
    ) -> tuple[list[DeadLetter], list[tuple[DeadLetter, KafkaError]]]:
        """Try once to resend the pending letters, after any other resend has finished.

        Returns the written letters, and the refused ones with their errors.
        """
        while letters := await self.rehearse(letters):
            await self._prepare_log()
            topics = self._resent, *self._resent.twins()
            if (busy := next((each for each in topics if each.log.open_claim), None)) is not None:
                await self._end_claim(busy)
            elif (errors := await _to_the_end(self._claim_and_write(letters, way))) is not None:
                results = list(zip(letters, errors, strict=True))
                written = [each._replace(is_resent=True) for each, error in results if not error]
                return written, [(each, error) for each, error in results if error]
        return [], []

    async def _claim_and_write(self, letters: list[DeadLetter], way: _Way) -> Errors | None:
        """Announce a batch in the resend log, write it, and log the result.

        Returns the error of each letter, or None for the whole batch if a concurrent resend came
        first.
        """
        destinations = [await self._destination(each) for each in letters]
        found = await self._session.admin.list_offsets(dict.fromkeys(destinations, LATEST))
        ends = [(name.topic, name.partition, each.offset) for name, each in found.items()]
        batch = Batch(*_block_of(letters[0])).with_only(each.offset for each in letters)
        batch = batch._replace(leader_epoch=self._resent.epochs.get(batch.partition, NO_EPOCH))
        first, digest = _resent_record(letters[0], destinations[0], self._topic), ""
        if way is _Way.UNMARKED:
            first = first._replace(headers=list(first.headers or ())[:-1])
            digest = contents_digest(first)
        deadline_s = asyncio.get_running_loop().time() + WRITE_S
        offset = await self._resent.append(self._resent.log.claim(batch, ends, digest))
        claim = self._resent.log.open_claim
        if claim is None or claim.offset != offset:
            return None
        if await self._must_give_way(letters):
            await self._resent.append(self._resent.log.result(claim, batch.with_only(())))
            # The pause is random because the other run may do the same.
            await sleep(SystemRandom().uniform(0, 4 * POLL_MS / 1000))
            return None
        try:
            async with asyncio.timeout_at(deadline_s):
                await sleep(0)  # If the time is over already, the call ends here.
                if way is _Way.TOGETHER:
                    errors = await self._write_together(letters, destinations)
                else:
                    errors = [await self._write_alone(first)]
        except TimeoutError as error:
            raise KafkaTimeout(
                f"dead letters were not written within {WRITE_S:.0f} s: resend them again"
            ) from error
        results = zip(letters, errors, strict=True)
        written = batch.with_only(letter.offset for letter, error in results if error is None)
        await self._resent.append(self._resent.log.result(claim, written))
        self._resent.noted.add(written)  # This run selects no other letter for these records.
        return errors

    async def _must_give_way(self, letters: list[DeadLetter]) -> bool:
        """Return whether a resend from another dead letter topic may cover the same records."""
        await self._resent.refresh()
        is_claimed = any(twin.log.open_claim for twin in self._resent.twins())
        return is_claimed or any(each in self._resent for each in letters)

    async def _write_together(
        self, letters: list[DeadLetter], destinations: list[TopicPartition]
    ) -> Errors:
        errors = await _write(await self._session.gapless(), letters, destinations, self._topic)
        if any(errors):
            await self._session.drop_gapless()
        return errors

    async def _write_alone(self, record: ProducerRecord) -> KafkaError | None:
        try:
            await self._session.copier.write(record)
        except KafkaError as error:
            return _certain(error)
        return None

    async def _end_claim(self, busy: ResentLetters) -> None:
        """Wait until another resend has logged the result of the batch that it announced.

        After CLAIM_S, assume that it has crashed: find out what it wrote, and log the result for
        it.
        """
        claim, loop = cast(Claim, busy.log.open_claim), asyncio.get_running_loop()
        begin_s, has_warned = loop.time(), False
        while (waited_s := loop.time() - begin_s) < CLAIM_S:
            if waited_s >= 1 and not has_warned:
                has_warned = True
                log.warning("another resend has not finished: waiting up to %.0f s", CLAIM_S)
            await sleep(POLL_MS / 1000)
            await busy.read_log()
            if busy.log.open_claim != claim:
                return
        written = await busy.find_written(claim, self._session.admin.log_end_offset)
        await busy.append(busy.log.result(claim, written))

    async def _destination(self, letter: DeadLetter) -> TopicPartition:
        """Return the partition to which a dead letter is resent: its original one, if it exists.

        Otherwise the key chooses one, if there is a key. Raises KafkaError if the topic does not
        exist.
        """
        count = await self._session.partition_count(letter.original_topic)
        if not count:
            message = f"its topic {letter.original_topic!r} does not exist"
            raise KafkaError.of(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message)
        partition = letter.original_partition
        if letter.key is not None and not 0 <= partition < count:
            partition = murmur2(letter.key) & 0x7FFFFFFF
        return TopicPartition(letter.original_topic, partition % count)

    async def _prepare_log(self) -> None:
        """Create or check the topic that logs which dead letters were resent, once."""
        if self._has_log:
            return
        if await self._session.partition_count(self._log_topic):
            await self._check_log()
        else:
            await self._session.admin.ensure(SideTopic(self._log_topic, [self._topic.name], 1))
        self._has_log = True

    async def _check_log(self) -> None:
        resource = ConfigResource.topic(self._log_topic)
        configs = (await self._session.admin.describe_configs([resource]))[resource]
        for name, value in KEEP_ALL.items():
            if configs[name].value != value:
                raise ValueError(
                    f"topic {self._log_topic!r} would forget which letters were resent: change its "
                    f"config {name} from {configs[name].value} to {value}"
                )


async def in_batches(letters: AsyncGenerator[DeadLetter]) -> AsyncGenerator[list[DeadLetter]]:
    """Group dead letters into batches, of about MAX_BATCH_BYTES at most.

    The letters of a batch are in one partition, and in one block of BLOCK_OFFSETS offsets.
    """
    batch: list[DeadLetter] = []
    size_bytes = 0
    async with aclosing(letters):
        async for letter in letters:
            if batch and (size_bytes > MAX_BATCH_BYTES or _block_of(letter) != _block_of(batch[0])):
                yield batch
                batch, size_bytes = [], 0
            batch.append(letter)
            size_bytes += record_bytes(letter.key, letter.value, letter.headers)
    if batch:
        yield batch


async def _write(
    producer: Producer,
    letters: Sequence[DeadLetter],
    destinations: Sequence[TopicPartition],
    source: TopicInfo,
) -> Errors:
    """Resend the records of dead letters; return each one's error, or None if it was written.

    The producer must be gapless: it writes nothing after a failed record. An error that leaves open
    whether a record was written, such as a timeout, is raised.
    """
    deliveries: list[Delivery] = []
    unsent: list[KafkaError] = []
    try:
        for letter, destination in zip(letters, destinations, strict=True):
            deliveries.append(await producer.send(*_resent_record(letter, destination, source)))
    except KafkaError as error:
        unsent = [_certain(error)] * (len(letters) - len(deliveries))
    await asyncio.gather(*deliveries, return_exceptions=True)
    errors = (each.exception() for each in deliveries)
    return [error and _certain(error) for error in errors] + unsent


def _resent_record(letter: DeadLetter, to: TopicPartition, source: TopicInfo) -> ProducerRecord:
    headers = resent_headers(source.id, letter)
    return ProducerRecord(to.topic, letter.value, letter.key, headers, to.partition)


def _certain(error: BaseException) -> KafkaError:
    """Return why a record is certainly not written; raises any other error.

    A gapless producer that has stopped gives the refusal of an earlier record as the cause.
    """
    for each in (error, error.__cause__):
        if isinstance(each, KafkaError) and each.code in _NOT_WRITTEN:
            return each
    raise error


async def _to_the_end(work: Coroutine[None, None, Errors | None]) -> Errors | None:
    """Await `work`, and let it finish even if the caller is cancelled.

    So Ctrl-C does not leave a batch in the resend log without its result.
    """
    task = asyncio.create_task(work)
    try:
        return await shielded(task)
    finally:
        await asyncio.gather(task, return_exceptions=True)


def _block_of(letter: DeadLetter) -> tuple[int, int]:
    return letter.partition, letter.offset // BLOCK_OFFSETS
