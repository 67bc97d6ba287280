"""Keeps a transaction from skipping the input of an aborted one. PURE.

An abort does not move the consumer back, and a committed offset covers all earlier records. So a
program that catches the error and reads on would lose the input of the aborted transaction. Moving
the consumer back would not do: a program that repeats its transaction would then process the same
records twice.

Instead, each partition remembers the offsets that were sent to transactions. If one of these is
aborted, later offsets are refused until the program has shown what it wants:

    repeat or skip the records   it sends the same offset or its record again, or commits it itself
    read the records again       it seeks to that offset or before it, or loses the partition

A transaction that is aborted before it has got offsets leaves no trace. Nothing tells which records
it was for, or whether the next transaction repeats them.
"""

from collections.abc import Mapping, Sequence

from ...protocol.topic_partition import TopicPartition
from ..group.outcome import Outcome
from ..record import ConsumerRecord, OffsetAndMetadata
from .subscription import PartitionState, Subscription


def note_sent(
    subscription: Subscription,
    offsets: Mapping[TopicPartition, OffsetAndMetadata],
    records: Sequence[ConsumerRecord],
    outcome: Outcome,
) -> None:
    """Note offsets that a transaction gets; raises RuntimeError if they skip aborted input.

    `records` are those that the program has passed instead of offsets, if any.
    """
    skipped: dict[PartitionState, int] = {}
    for name, (offset, *_) in offsets.items():
        if (state := subscription.partitions.get(name)) is None:
            continue
        if aborted := _aborted_before(state, offset, outcome):
            aborted -= {each.offset + 1 for each in records if each[:2] == name}
        if aborted:
            skipped[state] = min(aborted)
        elif state.position is not None and offset <= state.position:  # Else it is read again.
            later = {end: each for end, each in state.sent_offsets.items() if end > offset}
            state.sent_offsets = later | {offset: outcome}
    if skipped:
        raise RuntimeError(_message(skipped))


def _aborted_before(state: PartitionState, offset: int, own: Outcome) -> set[int]:
    """Return the offsets of other, aborted transactions that a commit of `offset` would pass."""
    committed = 0 if state.last_commit is None else state.last_commit.offset
    return {
        end
        for end, outcome in state.sent_offsets.items()
        if committed < end < offset and outcome.has_failed and outcome is not own
    }


def _message(skipped: Mapping[PartitionState, int]) -> str:
    places = " and ".join(f"offset {end} of {state}" for state, end in skipped.items())
    return (
        f"these offsets would skip the input of a failed transaction, the records before {places}: "
        "after an abort, seek back to them or repeat the transaction; to skip them on purpose, "
        "send their offsets in a transaction of their own"
    )
