"""Writes the records that a worker has given up to its dead-letter topic.

A letter's *forms* are its versions from the largest to the smallest: a copy of the record or only
its offset, each with and without the traceback.

A letter takes the first of its forms that the topic accepts (see letter). If none can be written,
the record stays unfinished, and waits in line with the other such records. The first of the line
tries again after each backoff, so letters keep their order. Handlers go on meanwhile.

With `exactly_once`, a letter is instead part of the transaction that commits its record (see
partitions/transactions).
"""

import asyncio
import logging
import os
import platform
from asyncio.tasks import sleep
from collections.abc import Callable
from typing import Final, cast

from ...client.administration.side_topics import (
    SideTopic,
    brokers_topic,
    lift_inherited_limits,
    look_up,
)
from ...client.copies import Copier, CopyProducer, ensure_for, has_serializers, is_refusal
from ...client.feed import Feed
from ...client.producer import CompressionName, Producer
from ...client.record import ConsumerRecord, ProducerRecord, RecordMetadata
from ...client.share.acquired import UnreadableRecord
from ...hosting.failure_report import FailureReport
from ...protocol.errors import KafkaError
from ...protocol.records import RecordHeader
from ..in_flight import Work
from ..policy import Policy
from ..supervisor import SideTask, Supervisor
from .letter import DeadLetter, Failure, copies_of, is_pointer, parse_letter, pointers_to

log = logging.getLogger("minikafka.client.worker")

DEFAULT_CLIENT_ID: Final = "minikafka"


class LetterWriter:
    """Writes records that could not be processed to a topic."""

    def __init__(
        self,
        topic: str,
        feed: Feed,
        producer: Producer | None,
        supervisor: Supervisor,
        policy: Policy,
        *,
        may_point: bool,
    ) -> None:
        """Prepare to write a worker's failed records to the dead letter topic `topic`.

        Write with `producer`; with None, create one for the consumer's cluster. With `may_point`, a
        record that cannot be copied gets a letter that only names its offset. Without it, the
        record stays unfinished until a copy can be written.
        """
        self.task = _task(topic)
        self.supervisor = supervisor
        self.brokers_topic: str | None = None
        """In a share group, the topic to which brokers write dead letters; it may be ours."""
        self._policy = policy
        self._may_point = may_point
        self._topic = topic
        self._feed = feed
        self._copier = Copier(self._new_producer, producer)
        self._serializes = producer is not None and has_serializers(producer)
        self._line = asyncio.Lock()

    async def keep_letters(self) -> None:
        """At a worker's start, lift the inherited limits of existing topics, or log why not."""
        network = self._feed.network
        timeout_ms = network.settings.request_timeout_ms
        for name in filter(None, dict.fromkeys([self._topic, self.brokers_topic])):
            try:
                exists = (await look_up(network, [name], timeout_ms))[name].partitions
                if not exists or await lift_inherited_limits(
                    network, SideTopic(name, ()), timeout_ms
                ):
                    continue
                cause = "allow this worker DescribeConfigs and AlterConfigs on it"
            except KafkaError as error:
                cause = str(error)
            log.warning("cannot check that retention deletes no letters in %r: %s", name, cause)

    async def close(self) -> None:
        """Close the producers, but not the user's, without waiting for unwritten dead letters."""
        self._line = asyncio.Lock()  # The next start may be in another event loop.
        await self._copier.close()

    def forms_of(self, work: Work, report: FailureReport) -> list[ProducerRecord]:
        """Return the versions of a record's dead letter to try, from the largest down."""
        record = work.as_fetched()
        if self._serializes:  # The handler may have changed the objects of `work.record`.
            record = self._feed.deserialized(record)
        failure = Failure(report.error, work.failures + 1, self._worker_name(), report.traceback)
        is_read = not isinstance(record, UnreadableRecord)
        copies = copies_of(self._topic, record, failure) if is_read else []
        if not self._may_point:
            return copies
        return copies + pointers_to(self._topic, record, failure)

    async def send(
        self,
        work: Work,
        report: FailureReport,
        set_aside: Callable[[], object],
        take_up: Callable[[], bool],
    ) -> None:
        """Write the dead letter of a record, and try again until that succeeds.

        Calls `set_aside` before each wait, and `take_up` after it. If `take_up` returns False, the
        worker has given the record back, and this returns without a letter.
        """
        forms = self.forms_of(work, report)
        if not self._line.locked() and await self._try(work, forms):
            return
        set_aside()
        async with self._line:
            while True:
                await sleep(self.supervisor.backoff_s(self.task))
                if not take_up() or await self._try(work, forms):
                    return
                set_aside()

    async def ensure_topic(self, producer: Producer) -> None:
        """Create the topic, or lift its inherited limits; raises KafkaError."""
        kind = brokers_topic if self._topic == self.brokers_topic else SideTopic
        await ensure_for(producer, kind(self._topic, self._feed.topics()))

    def note_pointer(self, work: Work, refusal: Exception) -> None:
        """Log that a dead letter names only its record's offset, because a copy was refused."""
        result = "its letter only points to it: resend it before retention deletes it"
        self.supervisor.refused(f"{work} cannot be copied to {self._topic!r}", refusal, result)

    async def _try(self, work: Work, forms: list[ProducerRecord]) -> bool:
        return await self.supervisor.run(self.task, self._write(work, forms))

    async def _write(self, work: Work, forms: list[ProducerRecord]) -> None:
        producer = await self._copier.producer()
        if (name := self.brokers_topic) not in (None, self._topic):
            # The brokers need it if this worker dies now, in the last delivery of the record.
            topic = brokers_topic(name, self._feed.topics())
            await self.supervisor.run(_task(name), ensure_for(producer, topic))
        await self.ensure_topic(producer)
        refusal: Exception | None = None
        for form in forms:
            try:
                place = await self._copier.write(form)
            except Exception as error:
                if form is forms[-1] or not is_refusal(error):
                    raise
                refusal = refusal or error
            else:
                if refusal is not None and is_pointer(form):
                    self.note_pointer(work, refusal)
                await self._policy.after_letter(_as_letter(form, place))
                return

    def _worker_name(self) -> str:
        """Return the consumer's client id if it has one of its own, or else host and process."""
        if (name := self._feed.client_id()) in (None, DEFAULT_CLIENT_ID):
            return f"{platform.node()}-{os.getpid()}"
        return self._policy.worker_name(name)

    def _new_producer(self, codec: CompressionName) -> CopyProducer:
        servers, connector = self._feed.known_servers(), self._feed.consumer.connector
        return CopyProducer(codec, bootstrap_servers=servers, connector=connector)


def _as_letter(form: ProducerRecord, place: RecordMetadata) -> DeadLetter:
    headers = cast("tuple[RecordHeader, ...]", form.headers)
    record = ConsumerRecord(*place[:4], 0, form.key, form.value, headers, 0)
    return cast(DeadLetter, parse_letter(record))


def _task(topic: str) -> SideTask:
    return SideTask(f"write dead letters to {topic!r}")
