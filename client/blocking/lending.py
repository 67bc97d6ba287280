"""Lets a blocking consumer hand out most records without a call into the background loop.

    caller's thread:  getone ─┐            ┌─> record 0    record 1    record 2    ...
    background loop:          └─> decodes ─┴─> Loan ──────────┴───────────┘

The loop returns one record, and decodes some of the following ones into a `Loan`. These stay in
their partition: positions and commits cover only those that were taken, `getmany` gets the others,
and a seek or a rebalance drops them.

The caller gets an `Offer`, an iterator over the loan. It changes nothing but this iterator, so it
needs no lock, and Ctrl-C cannot leave anything half done. The loop withdraws the offer whenever the
consumer has something else to do first, such as a rebalance or an automatic commit.

Nothing is lent unless the deserializers are pure (`serializers.pure`), because they run early.
"""

import sys
from collections.abc import Iterable
from functools import cached_property
from typing import Final, NamedTuple

from ...protocol.topic_partition import TopicPartition
from ..consume.subscription import Loan, PartitionState
from ..consumer import Consumer
from ..errors import KafkaError
from ..record import ConsumerRecord
from ..serializers import is_pure
from ..work.real_time import monotonic_s

DECODE_S: Final = 0.002
"""How long to decode ahead. With a fixed count, a slow deserializer would block the loop."""
OFFER_S: Final = 0.01
"""How long a caller may go without the loop, which with gevent runs only while the caller waits."""
TURN_S: Final = 0.02
"""A loan spans batches only as far as the program reads in this time: other partitions wait."""


class Offer(NamedTuple):
    """Records that any thread may take, until a time of `monotonic_s`."""

    records: Iterable[ConsumerRecord]
    until_s: float


NO_OFFER: Final = Offer((), 0.0)


class LendingConsumer(Consumer):
    """A consumer that prepares its next records for other threads."""

    _last_loan: Loan | None = None
    _lent_at_s = 0.0

    async def getone_and_lend(self, timeout_ms: int | None) -> tuple[ConsumerRecord, Offer]:
        """Return the next record as `getone` does, and offer some that follow in its partition."""
        record = await self.getone(timeout_ms)
        try:
            return record, self._offer_after(record) if self._can_lend else NO_OFFER
        except BaseException:  # With gevent, Ctrl-C can arrive here.
            self._put_back([record])
            raise

    async def note_interrupted_read(self) -> None:
        """Note that the program has asked for a record, so it has processed the previous ones."""
        self._subscription.withdraw_offer()
        self._returned = None

    @cached_property
    def _can_lend(self) -> bool:
        settings = self._settings.fetcher
        # Without the GIL, two threads could take the same record from an iterator.
        has_gil: bool = getattr(sys, "_is_gil_enabled", lambda: True)()
        return (
            has_gil and is_pure(settings.key_deserializer) and is_pure(settings.value_deserializer)
        )

    async def _wait_for_records(self, deadline_ms: int | None) -> PartitionState | None:
        # From here on, `close` regards all records that were handed out as processed.
        self._subscription.withdraw_offer()
        return await super()._wait_for_records(deadline_ms)

    def _offer_after(self, record: ConsumerRecord) -> Offer:
        state = self._subscription.state(TopicPartition(record.topic, record.partition))
        if not isinstance(state.decoding, Loan):
            state.decoding = self._last_loan = self._decode_after(record, state)
            self._lent_at_s = monotonic_s()
        self._returned = state.decoding
        return Offer(self._subscription.offer(state.decoding), monotonic_s() + OFFER_S)

    def _decode_after(self, first: ConsumerRecord, state: PartitionState) -> Loan:
        """Decode the rest of the open batch, and further batches for a program that reads fast."""
        fetcher, wanted_count = self._require_running().fetcher, self._wanted_count(state)
        records, until_s = [first], monotonic_s() + DECODE_S
        try:
            while True:
                for record in state.decoding or ():
                    records.append(record)
                    if monotonic_s() >= until_s:
                        return Loan(state, records)
                # A batch that is opened too late to finish would need a short loan of its own.
                is_late = monotonic_s() >= until_s - DECODE_S / 4
                if is_late or len(records) >= wanted_count or not fetcher.open_next_batch(state):
                    return Loan(state, records)
        except KafkaError as error:
            return Loan(state, records, error)

    def _wanted_count(self, state: PartitionState) -> float:
        """Return how many records the program reads in TURN_S, judging by the last loan."""
        last = self._last_loan
        # Partitions take turns only between batches. So if the last loan ended within a batch,
        # this one must stop at the end of that batch.
        if last is None or last.decoder is state.decoding:
            return 0
        return last.taken_count * TURN_S / max(monotonic_s() - self._lent_at_s, 1e-6)
