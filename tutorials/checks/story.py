"""Finds the first record that a reader's broker loses or duplicates, and tells how it happened.

A `Story` notes the failures that a check injects, and the offset that the broker has given to each
record. Two rules must hold: a record has one offset, and an offset has one record.
"""

import contextlib
from collections.abc import Generator, Sequence
from typing import Any, Final

from ...protocol.api.init_producer_id import InitProducerIdRequest
from .missing import Missing
from .programs import (
    FOREVER_MS,
    WAIT_HINT,
    Connection,
    ReaderBroker,
    expect_success,
)
from .records import ACKS_ALL, batch_of, create, fetch, produce_request, produced

IN_FLIGHT: Final = 5
"""The batches that a producer sends before it needs a response."""
MAX_EVENTS: Final = 12
CRASH: Final = "The broker is killed, and starts again."
POWER_FAILURE: Final = "The power fails. What was only in the page cache is gone."


class Story:
    """What happens to the records of one topic. Each record has another value."""

    def __init__(self, broker: ReaderBroker, topic: str, hint: str) -> None:
        """Create the topic. The hint is for a record that is lost or duplicated."""
        create(broker, topic)
        self.topic = topic
        self._hint = hint
        self._events: list[tuple[str | None, str]] = []
        self._values: dict[int, str] = {}
        """The records that have to stay in the log, by their offsets."""

    def note(self, event: str, value: str | None = None) -> None:
        """Add a sentence about one record, or about a failure."""
        self._events.append((value, event))

    def note_stored(self, value: str, offset: int, event: str) -> None:
        """Add a sentence in which the broker gives an offset to a record; raises Missing."""
        self.note(event, value)
        other = self._values.setdefault(offset, value)
        if other != value:
            # Without a failure in between, the broker has taken the second record for the first.
            subjects = [each for each, _ in self._events]
            has_failed = None in subjects[subjects.index(other) :]
            raise self._missing(f"{other if has_failed else value!r} is lost.", other, value)
        if [*self._values.values()].count(value) > 1:
            raise self._missing(f"{value!r} is stored twice.", value)

    def expect_no_gaps(self) -> None:
        """Raise Missing unless the offsets are 0, 1, 2 and so on. All records must have one."""
        for offset, (found, value) in enumerate(sorted(self._values.items())):
            if found != offset:
                self.note(f"No acknowledged record has offset {offset}.")
                raise self._missing(f"The record at offset {offset} is stored twice.", value)

    def expect_all(self, broker: ReaderBroker) -> None:
        """Raise Missing unless a consumer reads each record once, at its offset."""
        log = fetch(broker, self.topic)
        for offset, value in sorted(self._values.items()):
            if log.get(offset) != value:
                found = repr(log[offset]) if offset in log else "nothing"
                self.note(f"A consumer finds {found} at offset {offset}.", value)
                raise self._missing(f"{value!r} is lost.", value)
        for offset, value in log.items():
            self.note_stored(value, offset, f"A consumer reads {value!r} at offset {offset}.")

    def _missing(self, problem: str, *values: str) -> Missing:
        """Return the problem with the events of some records, and the failures that they met."""
        events = [event for value, event in self._events if value is None or value in values]
        return Missing(problem, self._hint, events[-MAX_EVENTS:])


class Producer:
    """An idempotent producer that writes to a story's topic, one record in each batch."""

    def __init__(self, broker: ReaderBroker, story: Story) -> None:
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1000)
        self._id: int = broker.ask(request).producer_id
        self._story = story
        self._epoch = self._sequence = 0
        self._unacknowledged: dict[str, bytes] = {}

    def next_epoch(self) -> None:
        """Number the records from 0 again, as a client does after some errors."""
        self._epoch, self._sequence = self._epoch + 1, 0

    def write(
        self, broker: ReaderBroker, value: str, acks: int = ACKS_ALL, hint: str = WAIT_HINT
    ) -> None:
        """Send a record, and wait for its acknowledgement; the hint is for a missing one."""
        self.note_response(value, broker.ask(self.request(value, acks), hint), acks)

    def write_and_lose_response(self, broker: ReaderBroker, value: str) -> None:
        """Send a record, and act as if its response did not arrive."""
        result = produced(broker.ask(self.request(value)))
        expect_success(result.error_code, "Produce")
        event = f"The broker stores {value!r} at offset {result.base_offset}. Its response is lost."
        self._story.note_stored(value, result.base_offset, event)

    def retry(self, broker: ReaderBroker) -> None:
        """Send all records again that are not acknowledged."""
        for value in [*self._unacknowledged]:
            self._story.note(f"The producer sends {value!r} again.", value)
            self.write(broker, value)

    def request(self, value: str, acks: int = ACKS_ALL, timeout_ms: int = FOREVER_MS) -> Any:
        """Return the request for a record; for a retry, it has the same batch."""
        if value not in self._unacknowledged:
            self._unacknowledged[value] = batch_of(
                value, producer_id=self._id, epoch=self._epoch, sequence=self._sequence
            )
            self._sequence += 1
        return produce_request(self._story.topic, self._unacknowledged[value], acks, timeout_ms)

    def note_response(self, value: str, response: Any, acks: int = ACKS_ALL) -> None:
        """Note the acknowledgement of a record. With acks=1 the broker may still lose it."""
        result = produced(response)
        expect_success(result.error_code, f"Produce for {value!r}")
        del self._unacknowledged[value]
        level = "all" if acks == ACKS_ALL else acks
        event = f"{value!r} is acknowledged at offset {result.base_offset}, with acks={level}."
        if acks == ACKS_ALL:
            self._story.note_stored(value, result.base_offset, event)
        else:
            self._story.note(event, value)


@contextlib.contextmanager
def under_load(broker: ReaderBroker, producers: Sequence[Producer], name: str) -> Generator[None]:
    """Let producers write. Inside, some of their records are acknowledged and others on the way."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(Connection(broker)) for _ in producers]
        values = [
            [f"{name} {number * IN_FLIGHT + each}" for each in range(IN_FLIGHT)]
            for number in range(len(producers))
        ]
        senders = [*zip(producers, connections, values, strict=True)]
        for producer, connection, own in senders:
            for value in own:
                connection.send(producer.request(value))
        for producer, connection, own in senders:
            producer.note_response(own[0], connection.receive())
        yield
