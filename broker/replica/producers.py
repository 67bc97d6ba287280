"""The producers of a partition: their last batches, and their open transactions. PURE.

**Duplicate detection** needs the last five batches of each idempotent producer.

A producer numbers its records per partition; the first and the last sequence identify a batch.

    the batch                                               the result
    equals one of the last five, with the same epoch        a duplicate: the original offset
    has an older epoch                                      INVALID_PRODUCER_EPOCH
    has a newer epoch and starts at sequence 0              accepted, earlier batches are forgotten
    follows the last sequence (0 follows 2^31 - 1)          accepted
    comes from an unknown producer, starts at sequence 0    accepted
    comes from an unknown producer, starts elsewhere        accepted only if its state may be lost,
                                                            and no earlier batch is missing
    is ordinary, but the producer has an open transaction   INVALID_TXN_STATE
    anything else                                           OUT_OF_ORDER_SEQUENCE_NUMBER

A batch that skips a sequence first gets a retriable error, because the missing batch usually comes
again: see `gaps.py`.

Five batches are enough, because a producer has at most five in flight per partition (KIP-98). A
retry may come after a restart, so `snapshot` and `replay` restore this table from disk.

Idle producers expire by the broker's clock. Kafka uses the timestamps of records, and so forgets a
producer of old records at once (KAFKA-9144). If there are too many producers, those that have been
idle for longest are forgotten too: clients can invent producer ids, and memory must stay limited
(Kafka has no limit here). `rollback` undoes the changes of a failed write; entries are immutable,
so the previous ones can be restored.

**Transactions** (KIP-98) begin with their first batch and end with a marker. The leader accepts
them only after `admit`: their coordinator has confirmed that it will write a marker to this
partition (KIP-890). Consumers of committed records read up to the *last stable offset*: the high
watermark, or the first offset of the earliest transaction that is still open or whose marker is not
below the high watermark yet.

    offset       0   1   2   3   4   5   6   7        high watermark 8
    producer 1   a       a       X                    aborted
    producer 2       b               b                open: the last stable offset is 1

A producer with an open transaction is never forgotten.

A marker is refused if its coordinator or its producer epoch is fenced. The epoch alone tells late
markers from the current one only in version 2 of the protocol:

    version    epoch of the marker       accepted with
    0, 1       that of the records       the producer's epoch or a newer one
    2          one more (KIP-890)        a newer epoch, or if no transaction is open: it is a retry
"""

from collections import OrderedDict, deque
from collections.abc import Iterable, Mapping, Set
from typing import NamedTuple

from ...protocol.batch import MAX_SEQUENCE, TRANSACTIONAL_BIT, BatchHeader
from ...protocol.errors import ErrorCode
from ...protocol.markers import EPOCH_PER_TRANSACTION, Marker
from ..log.aborted import AbortedTransaction
from .gaps import Gaps

WINDOW = 5
MAX_PRODUCERS = 10_000
"""Maximum number of idempotent producers per partition, which take about 4 MiB."""
NO_SEQUENCE = -1
NO_COORDINATOR = -1
NO_TRANSACTION = -1
OPEN = 2**63 - 1
"""A placeholder for the offset of a transaction's marker, while the transaction is still open."""


class SentBatch(NamedTuple):
    """One batch of a producer in the log: its sequence numbers and offsets."""

    first_sequence: int
    last_sequence: int
    base_offset: int
    last_offset: int
    seen_ms: int


class TransactionState(NamedTuple):
    """The state of a transactional producer."""

    first_offset: int = NO_TRANSACTION
    """The first offset of the producer's open transaction; NO_TRANSACTION if none is open."""
    coordinator_epoch: int = NO_COORDINATOR
    """The epoch of the coordinator that wrote its last marker."""
    marked_ms: int = 0
    """When the producer's last commit or abort marker was appended (wall clock time)."""


class Producer(NamedTuple):
    """The state of one producer in a partition: its epoch, last batches and transaction.

    `batches` has up to five, oldest first. It is empty after a marker that has raised the epoch.
    """

    epoch: int
    batches: tuple[SentBatch, ...]
    transaction: TransactionState | None = None

    @property
    def seen_ms(self) -> int:
        """When this producer's last batch or transaction marker arrived in the partition."""
        batch_ms = self.batches[-1].seen_ms if self.batches else 0
        return batch_ms if self.transaction is None else max(batch_ms, self.transaction.marked_ms)


class Producers:
    """The idempotent and transactional producers of one partition, by producer id."""

    def __init__(self) -> None:
        self._producers: dict[int, Producer] = {}
        self._staged: list[tuple[int, int, Producer | None]] = []
        """The changes since the last `commit`: offset, producer id, and the previous entry."""
        self._admitted: dict[int, int] = {}
        """The epoch, by producer id, of each producer that may append transactional batches: its
        coordinator has confirmed that this partition is part of its transaction (KIP-890)."""
        self.gaps = Gaps()
        self.has_forgotten = False
        """Whether the state of some producer may have been dropped, for example because it expired.
        An unknown producer is then not necessarily new."""
        self.unstable: OrderedDict[int, int] = OrderedDict()
        """The transactions that hold back the last stable offset: first offset -> marker offset.

        They are still open (the value is OPEN), or their marker is not below the high watermark
        yet. The order is by first offset. This is an OrderedDict because a plain dict gets slow at
        finding its first entry after many removals.
        """
        self._open: OrderedDict[int, None] = OrderedDict()
        """The first offsets of the transactions that have no marker yet, in ascending order."""
        self._ended: deque[int] = deque()
        """The first offsets of the transactions that have a marker, but not yet below the high
        watermark. They are in the order of their markers."""

    def find(self, producer_id: int) -> Producer | None:
        """Return the state of a producer; each of its batches and markers creates a new object."""
        return self._producers.get(producer_id)

    def is_admitted(self, header: BatchHeader) -> bool:
        """Whether the coordinator has confirmed that this partition is in the batch's transaction.

        A transactional batch may be appended only then (KIP-890); see `admit`.
        """
        return self._admitted.get(header.producer_id) == header.producer_epoch

    def admit(
        self, producer: tuple[int, int], known: Producer | None, *, has_own_epoch: bool = False
    ) -> None:
        """Allow a producer, given as (id, epoch), to append transactional batches until a marker.

        Call this when its coordinator has confirmed that the partition is part of its transaction
        (KIP-890). `known` is what `find` returned before the request to the coordinator. If the
        producer's state has changed since, the response may be about an earlier transaction, and is
        ignored.

        With `has_own_epoch`, each transaction has a new epoch (version 2 of the protocol). That
        comparison is then needless, because `check` refuses the batches of earlier epochs.
        """
        producer_id, epoch = producer
        if has_own_epoch or self._producers.get(producer_id) is known:
            self._admitted[producer_id] = epoch

    def note_rejected(self, header: BatchHeader, error: ErrorCode) -> None:
        """Remember a rejected batch, so that later ones of its producer are not stored before it.

        This is also done for a known producer, whose state may expire before its next batch
        arrives.
        """
        if header.producer_id >= 0 and self.check(header) is ErrorCode.NONE:
            producer = header.producer_id, header.producer_epoch
            self.gaps.note_missing(producer, header.base_sequence, is_retried=error.retriable)

    def note_truncated(self, before: Producers, offset: int) -> None:
        """Take over from the table before a truncation; batches from `offset` on may be lost.

        Later batches may still be on their way, and arrive when this node leads again.
        """
        self.gaps = before.gaps
        self.has_forgotten |= before.has_forgotten  # A snapshot does not show that.
        for producer_id, (epoch, batches, _) in before.items():
            if lost := [each for each in batches if each.last_offset >= offset]:
                producer = producer_id, epoch
                self.gaps.note_missing(producer, lost[0].first_sequence, is_retried=True)
        self.gaps.note_truncation()

    def defer(self, header: BatchHeader, *, is_new: bool = False) -> bool:
        """Whether a batch that `check` finds out of order gets a retriable error instead."""
        producer = header.producer_id, header.producer_epoch
        known = self._producers.get(header.producer_id)
        if known is not None or is_new:
            self.gaps.note_expected(producer, _next_sequence(known, header.producer_epoch))
        return self.gaps.defer(producer, header.base_sequence)

    def check(self, header: BatchHeader, *, is_new: bool = False) -> SentBatch | ErrorCode:
        """Return the earlier batch that this one repeats, NONE if it is new, or an error.

        `is_new` says that the producer, if it is unknown, has never written to the partition.
        """
        known = self._producers.get(header.producer_id)
        epoch = header.producer_epoch
        if known is None:
            sequence, producer = header.base_sequence, (header.producer_id, epoch)
            # Without an entry, there is no sequence to compare with. If the entry may have been
            # lost, for example with the producer's last records, the producer must be able to go
            # on. But a batch must not overtake an earlier one that is known to be missing.
            is_early = sequence > 0 if is_new else self.gaps.blocks(producer, sequence)
            return ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER if is_early else ErrorCode.NONE
        # A newer instance has replaced this producer. If the old one could still write, both would
        # store the same work (fencing, KIP-98; chapter 12).
        if epoch < known.epoch:
            return ErrorCode.INVALID_PRODUCER_EPOCH
        if _open_transaction(known) != NO_TRANSACTION and not header.is_transactional:
            return ErrorCode.INVALID_TXN_STATE
        if epoch == known.epoch:
            return _check_sequence(known, header)
        # Sequences restart in each epoch. Any other start means that the first batch is missing.
        if header.base_sequence == 0:
            return ErrorCode.NONE
        return ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER

    def check_epoch(self, header: BatchHeader) -> ErrorCode:
        """Return an error if a newer producer with the same id has fenced that of the batch."""
        known = self._producers.get(header.producer_id)
        is_fenced = known is not None and header.producer_epoch < known.epoch
        return ErrorCode.INVALID_PRODUCER_EPOCH if is_fenced else ErrorCode.NONE

    def append(self, header: BatchHeader, base_offset: int, now_ms: int) -> None:
        """Add a checked batch that is being written; `rollback` can remove it."""
        producer_id = header.producer_id
        self._staged.append((base_offset, producer_id, self._producers.get(producer_id)))
        self._remember(header, base_offset, now_ms)

    def check_marker(
        self, producer_id: int, producer_epoch: int, marker: Marker, version: int
    ) -> ErrorCode:
        """Return an error if a newer producer or coordinator has fenced that of the marker.

        `version` is that of the protocol with which the transaction ends.
        """
        known = self._producers.get(producer_id)
        if known is None:
            return ErrorCode.NONE
        is_late = producer_epoch < known.epoch
        if producer_epoch == known.epoch and version >= EPOCH_PER_TRANSACTION:
            is_late = _open_transaction(known) != NO_TRANSACTION
        if is_late:
            return ErrorCode.INVALID_PRODUCER_EPOCH
        # A former coordinator may still send the marker of an old transaction, which would end the
        # producer's current one with the wrong outcome.
        state = known.transaction
        if state is not None and marker.coordinator_epoch < state.coordinator_epoch:
            return ErrorCode.TRANSACTION_COORDINATOR_FENCED
        return ErrorCode.NONE

    def end_transaction(
        self, header: BatchHeader, marker: Marker, now_ms: int
    ) -> AbortedTransaction | None:
        """Add a marker that is being written, and return the transaction if it is aborted.

        Returns None for an empty transaction, which no reader needs to know.
        """
        producer_id = header.producer_id
        self._staged.append((header.base_offset, producer_id, self._producers.get(producer_id)))
        return self._end_transaction(header, marker, now_ms)

    def commit(self, high_watermark: int = 0) -> None:
        """Keep the batches appended since the last call, which are now in the log.

        Transactions that end below the high watermark are stable from now on.
        """
        self._staged.clear()
        if self.unstable:
            self._forget_stable(high_watermark)
        self._forget_most_idle()

    def rollback(self) -> None:
        """Remove the batches appended since the last `commit`, which are not in the log."""
        for offset, producer_id, before in reversed(self._staged):
            epoch, batches, _ = self._producers[producer_id]
            if batches and batches[-1].base_offset == offset:  # Otherwise it is a marker.
                sequence = batches[-1].first_sequence
                self.gaps.note_missing((producer_id, epoch), sequence, is_retried=True)
            _restore(self._producers, producer_id, before)
            self.unstable.pop(offset, None)
            first_offset = _open_transaction(before)
            if first_offset != NO_TRANSACTION:
                self.unstable[first_offset] = OPEN
        self._staged.clear()
        self._index_unstable()

    def replay(self, header: BatchHeader, now_ms: int) -> None:
        """Add a batch that is already in the log, without checking it."""
        self._remember(header, header.base_offset, now_ms)
        self._forget_most_idle()

    def replay_marker(
        self, header: BatchHeader, marker: Marker, now_ms: int, high_watermark: int
    ) -> AbortedTransaction | None:
        """Add a marker from the log, and return the transaction if it was aborted."""
        aborted = self._end_transaction(header, marker, now_ms)
        if header.last_offset < high_watermark and self.unstable:
            self._forget_stable(high_watermark)
        return aborted

    def first_unstable_offset(self, high_watermark: int) -> int | None:
        """Return the start of the first transaction that has no marker below the high watermark."""
        self._forget_stable(high_watermark)
        return next(iter(self.unstable), None)

    def expire(self, before_ms: int) -> None:
        """Remove the producers that were last active before `before_ms`.

        Those with an open transaction, or with a batch that is being written, stay.
        """
        if not self._producers and not self.gaps.by_producer_id:
            return
        active = {each for each, producer in self.items() if producer.seen_ms >= before_ms}
        self.keep_only(active | {producer_id for _, producer_id, _ in self._staged})
        self.gaps.grow_older()

    def keep_only(self, producer_ids: Set[int]) -> None:
        """Remove all other producers, except those with an open transaction."""
        for producer_id in self._producers.keys() - producer_ids:
            if _open_transaction(self._producers[producer_id]) == NO_TRANSACTION:
                del self._producers[producer_id]
                self.has_forgotten = True

    def last_offsets(self) -> dict[int, int]:
        """Return the last offset of each producer's last batch, which compaction must keep."""
        return {
            producer_id: producer.batches[-1].last_offset
            for producer_id, producer in self._producers.items()
            if producer.batches
        }

    def snapshot(self, end_offset: int) -> dict[int, Producer]:
        """Return the state that the producers had when the log ended at `end_offset`, by id.

        Batches from that offset on are left out. This works only for batches that were added since
        the last `commit`.
        """
        found = dict(self._producers)
        for offset, producer_id, before in reversed(self._staged):
            if offset >= end_offset:
                _restore(found, producer_id, before)
        return dict(sorted(found.items()))

    def load(self, producers: Mapping[int, Producer]) -> None:
        """Replace the state of the partition's producers with that from a snapshot."""
        self._producers = dict(producers)
        first_offsets = sorted(map(_open_transaction, producers.values()))
        unstable = {each: OPEN for each in first_offsets if each != NO_TRANSACTION}
        self.unstable = OrderedDict(unstable)
        self._index_unstable()

    def items(self) -> Iterable[tuple[int, Producer]]:
        """Return all producers with their ids."""
        return self._producers.items()

    def __len__(self) -> int:
        return len(self._producers)

    def _remember(self, header: BatchHeader, base_offset: int, now_ms: int) -> None:
        producer_id, epoch = header.producer_id, header.producer_epoch
        batches: tuple[SentBatch, ...] = (
            SentBatch(
                header.base_sequence,
                header.last_sequence,
                base_offset,
                base_offset + header.last_offset_delta,
                now_ms,
            ),
        )
        if gaps := self.gaps.by_producer_id:
            gaps.pop(producer_id, None)
        transaction = None
        known = self._producers.pop(producer_id, None)  # An active producer moves to the end.
        if known is not None:
            transaction = known.transaction
            if known.epoch == epoch:
                batches = known.batches[1 - WINDOW :] + batches
        if header.attributes & TRANSACTIONAL_BIT:
            transaction = self._continue_transaction(transaction, base_offset)
        self._producers[producer_id] = Producer(epoch, batches, transaction)

    def _end_transaction(
        self, header: BatchHeader, marker: Marker, now_ms: int
    ) -> AbortedTransaction | None:
        producer_id, epoch, last_offset = (
            header.producer_id,
            header.producer_epoch,
            header.last_offset,
        )
        self._admitted.pop(producer_id, None)
        known = self._producers.pop(producer_id, None)
        batches = known.batches if known is not None and known.epoch == epoch else ()
        state = TransactionState(NO_TRANSACTION, marker.coordinator_epoch, now_ms)
        self._producers[producer_id] = Producer(epoch, batches, state)
        first_offset = _open_transaction(known)
        if first_offset == NO_TRANSACTION:
            return None
        self.unstable[first_offset] = last_offset
        del self._open[first_offset]
        self._ended.append(first_offset)
        if marker.is_commit:
            return None
        last_stable_offset = next(iter(self._open), last_offset + 1)
        return AbortedTransaction(producer_id, first_offset, last_offset, last_stable_offset)

    def _continue_transaction(
        self, state: TransactionState | None, base_offset: int
    ) -> TransactionState:
        """Return the state after a transactional batch; begin a transaction if none is open."""
        state = state or TransactionState()
        if state.first_offset != NO_TRANSACTION:
            return state
        self.unstable[base_offset] = OPEN
        self._open[base_offset] = None
        return state._replace(first_offset=base_offset)

    def _forget_stable(self, high_watermark: int) -> None:
        """Remove the transactions that end below the high watermark."""
        while self._ended and self.unstable[self._ended[0]] < high_watermark:
            del self.unstable[self._ended.popleft()]

    def _index_unstable(self) -> None:
        """Sort the transactions in `unstable` into `_open` (no marker yet) and `_ended`."""
        unstable = self.unstable
        self._open = OrderedDict.fromkeys(each for each in unstable if unstable[each] == OPEN)
        self._ended = deque(sorted(unstable.keys() - self._open.keys(), key=unstable.__getitem__))

    def _forget_most_idle(self) -> None:
        """Remove the producers that have been idle longest, if there are more than MAX_PRODUCERS.

        Producers with an open transaction are never removed. If there are many of them, the limit
        rises, so that half of MAX_PRODUCERS is left for the others.
        """
        producers = self._producers
        if len(producers) <= MAX_PRODUCERS:
            return
        while len(producers) > max(MAX_PRODUCERS, len(self._open) + MAX_PRODUCERS // 2):
            producer_id = next(iter(producers))
            producer = producers.pop(producer_id)
            if _open_transaction(producer) == NO_TRANSACTION:
                self.has_forgotten = True
            else:
                producers[producer_id] = producer  # At the end, the next call need not pass it.


def _open_transaction(producer: Producer | None) -> int:
    """Return the first offset of the producer's open transaction, or NO_TRANSACTION."""
    if producer is None or producer.transaction is None:
        return NO_TRANSACTION
    return producer.transaction.first_offset


def _restore(producers: dict[int, Producer], producer_id: int, before: Producer | None) -> None:
    """Undo a change of a producer's entry."""
    if before is None:
        del producers[producer_id]
    else:
        producers[producer_id] = before


def _next_sequence(known: Producer | None, epoch: int) -> int:
    """Return the sequence that follows the producer's last batch in this epoch, or else 0."""
    if known is None or known.epoch != epoch or not known.batches:
        return 0
    return (known.batches[-1].last_sequence + 1) & MAX_SEQUENCE


def _check_sequence(known: Producer, header: BatchHeader) -> SentBatch | ErrorCode:
    first, last = header.base_sequence, header.last_sequence
    # The producer may have five batches in flight, so a retry can repeat any of the last five.
    for batch in known.batches:
        if batch.first_sequence == first and batch.last_sequence == last:
            return batch
    # A gap means that an earlier batch was lost on its way, and will be sent again. Storing this
    # one first would change the order of the records (KIP-98; chapter 5).
    if first == _next_sequence(known, known.epoch):
        return ErrorCode.NONE
    return ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
