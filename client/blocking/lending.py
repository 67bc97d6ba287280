"""Lets a blocking consumer hand out its records in the caller's thread.

    background loop:  lend ──> Loan of records with bytes ──┬────────────────┬──────── ...
    caller's thread:                           deserialize, take 0    deserialize, take 1

The loop puts the next records of one partition into a `Loan`. These stay in their partition:
positions and commits cover only those that were taken, `getmany` gets the others, and a seek or a
rebalance drops them.

The caller gets an `Offer`, an iterator over the loan. It deserializes a record first, and takes it
afterwards. It changes nothing but this iterator, so neither an error nor Ctrl-C can leave anything
half done. The loop withdraws the offer whenever the consumer has something else to do first, such
as a rebalance or an automatic commit.
"""

import os
from collections.abc import Iterable, Sized
from dataclasses import dataclass, replace
from typing import Any, Final

from ...protocol.topic_partition import TopicPartition
from ..consume.subscription import Loan, PartitionState
from ..consumer import Consumer
from ..errors import DeserializationError, KafkaError
from ..record import ConsumerRecord
from ..work.real_time import monotonic_s

LOAN_RECORDS: Final = 2000
"""The most records in a loan; the loop does nothing else while it unpacks them."""
OFFER_S: Final = 0.01
"""How long a caller may go without the loop, which with gevent runs only while the caller waits."""
TURN_S: Final = 0.02
"""A loan spans batches only as far as the program reads in this time: other partitions wait."""


@dataclass(frozen=True, slots=True)
class Offer:
    """Records that any thread of a process may take, until a time of `monotonic_s`."""

    loan: Loan
    records: Iterable[ConsumerRecord]
    is_open: Sized
    """Empty after the loop has withdrawn the offer."""
    until_s: float
    process_id: int


class LendingConsumer(Consumer):
    """A consumer that prepares records for other threads, and leaves the deserializers to them."""

    offer: Offer | None = None
    _lent_at_s = 0.0

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        """Take the options of `Consumer`."""
        super().__init__(*args, **kwargs)
        self.deserialize = self._settings.fetcher.deserialize
        self.timeout_ms = self._settings.timeout_ms
        fetcher = replace(self._settings.fetcher, deserialize=None)
        self._settings = replace(self._settings, fetcher=fetcher)

    async def lend(self, timeout_ms: int, waited_ms: int) -> None:
        """Set `offer` to one with records; waits and raises as `getone` does."""
        deadline_ms = self._require_running().network.now_ms() + timeout_ms - waited_ms
        while (state := await self._wait_for_records(deadline_ms)) is not None:
            loan = state.decoding if isinstance(state.decoding, Loan) else self._new_loan(state)
            if loan.next_record is None:
                loan.end()
                continue
            self._returned = loan
            records, is_open = self._subscription.offer(loan)
            self.offer = Offer(loan, records, is_open, monotonic_s() + OFFER_S, os.getpid())
            return
        raise self._timed_out(timeout_ms)

    async def note_interrupted_read(self) -> None:
        """Note that the program has asked for a record, so it has processed the previous ones."""
        self._subscription.withdraw_offer()
        self._returned = None

    async def stop_loan(self, loan: Loan, error: DeserializationError) -> None:
        """Stop a partition at its next record, unless another thread has moved its position."""
        await self.note_interrupted_read()
        state = self._subscription.partitions.get(TopicPartition(*error.record[:2]))
        if state is not None and state.decoding is loan and loan.next_record is error.record:
            state.stop_at(error.record.offset, error)

    async def stop_batches(self, errors: list[DeserializationError], has_records: bool) -> None:
        """Stop partitions at records of the last `getmany`, which returns the earlier ones."""
        self._subscription.withdraw_offer()
        for error in errors:
            state = self._subscription.partitions.get(TopicPartition(*error.record[:2]))
            if state is not None and (state.position or 0) > error.record.offset:
                state.stop_at(error.record.offset, error)
        if not has_records:
            self._returned = None

    def put_back(self, batches: dict[TopicPartition, list[ConsumerRecord]]) -> None:
        """Undo `getmany`."""
        self._put_back(records[0] for records in batches.values())

    async def close_after(self, error: BaseException | None) -> None:
        """Close; `error` is the exception that the calling thread handles."""
        await self._close(error)

    async def _wait_for_records(self, deadline_ms: int | None) -> PartitionState | None:
        # From here on, `close` regards all records that were handed out as processed.
        self._subscription.withdraw_offer()
        return await super()._wait_for_records(deadline_ms)

    def _new_loan(self, state: PartitionState) -> Loan:
        """Lend the rest of the open batch, and further batches to a program that reads fast."""
        fetcher, wanted_count = self._require_running().fetcher, self._wanted_count(state)
        start, failure = state.position or 0, None
        records: list[ConsumerRecord] = []
        try:
            try:
                while len(records) < LOAN_RECORDS:
                    if state.decoding is not None:
                        state.decoding.take(records, LOAN_RECORDS - len(records))
                    elif len(records) >= wanted_count or not fetcher.open_next_batch(state):
                        break
            except KafkaError as error:
                failure = error
            state.decoding = loan = Loan(state, start, records, failure)
        except BaseException:  # With gevent, Ctrl-C can arrive here.
            self._feed.seek(state.name, start, state.position_epoch)
            raise
        self._lent_at_s = monotonic_s()
        return loan

    def _wanted_count(self, state: PartitionState) -> float:
        """Return how many records the program reads in TURN_S, judging by the last loan."""
        last = self.offer and self.offer.loan
        # Partitions take turns only between batches. So if the last loan ended within a batch,
        # this one must stop at the end of that batch.
        if last is None or last.decoder is state.decoding:
            return 0
        count = last.taken_count * TURN_S / max(monotonic_s() - self._lent_at_s, 1e-6)
        # A batch that is opened too late to finish would need a short loan of its own.
        return min(count, LOAN_RECORDS / 2)
