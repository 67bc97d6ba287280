"""Gaps in the sequence numbers of idempotent producers. PURE.

**A batch must not overtake an earlier one that the partition lacks, and its producer must get the
chance to send that one again.** A producer has five batches in flight. If the first is missing,
both obvious responses to the second mislead librdkafka:

    it is stored                    the first is reported as written too (KAFKA-15591)
    OUT_OF_ORDER_SEQUENCE_NUMBER    the transaction is aborted, or the batches of all partitions are
                                    renumbered, even those that another leader has stored

So a batch behind a gap is *deferred*: it gets a retriable error, whatever has caused the gap. The
producer then repeats its batches from the first unacknowledged one on. If more than MAX_DEFERRED
arrive without the missing batch, the producer will not send it, and the deferral ends.

The log shows the gaps of a producer that the partition knows (`producers.py`). An unknown producer
may begin at any sequence, so its gaps are known only from the batches that this replica has
rejected, failed to write, or truncated. Such a gap is *uncertain* if it is old or has outlasted a
truncation, because the producer may have had its response from another leader. When the deferral
of an uncertain gap ends, the producer may continue, as on Kafka.
"""

from typing import NamedTuple

from ...protocol.batch import MAX_SEQUENCE

MAX_DEFERRED = 8
"""Four batches can be in flight behind a missing one, on a connection and on its predecessor. This
is a count and not a time, because they may take any time on a slow link."""
MAX_GAPS = 10_000
"""Maximum number of gaps per partition; clients can invent producer ids."""
UNCERTAIN_AGE = 2
MAX_AGE = 60
"""Five minutes at the default interval: librdkafka never waits longer for a response."""


class Gap(NamedTuple):
    """The sequence number that a producer must store next."""

    epoch: int
    sequence: int
    deferrals: int = MAX_DEFERRED
    """How many more of the later batches are deferred."""
    age: int = 0
    """The number of checkpoints since the gap was last seen."""

    @property
    def is_certain(self) -> bool:
        """Whether later batches are refused even after the deferral."""
        return self.age < UNCERTAIN_AGE


class Gaps:
    """The first gap of each producer in one partition. A `producer` is (id, epoch)."""

    __slots__ = ("by_producer_id",)

    def __init__(self) -> None:
        self.by_producer_id: dict[int, Gap] = {}
        """The oldest entry is first. Any stored batch of a producer removes its entry."""

    def blocks(self, producer: tuple[int, int], sequence: int) -> bool:
        """Whether a batch with this first sequence would overtake a missing one."""
        gap = self._find_before(producer, sequence)
        return gap is not None and (gap.deferrals > 0 or gap.is_certain)

    def note_missing(self, producer: tuple[int, int], sequence: int, *, is_retried: bool) -> None:
        """Note a batch that has arrived, but is not stored; if `is_retried`, defer later ones."""
        self._add(producer[0], Gap(producer[1], sequence, MAX_DEFERRED if is_retried else 0))

    def note_expected(self, producer: tuple[int, int], sequence: int) -> None:
        """Note the sequence that must come next. Repeating this does not prolong the deferral."""
        gap, known = Gap(producer[1], sequence), self.by_producer_id.get(producer[0])
        if known is not None and (known.epoch, known.sequence) == (gap.epoch, sequence):
            gap = known._replace(age=0)
        self._add(producer[0], gap)

    def note_truncation(self) -> None:
        """Make all gaps uncertain: the follower may skip the batches that have closed them."""
        self.by_producer_id = {
            producer_id: gap._replace(age=max(gap.age, UNCERTAIN_AGE))
            for producer_id, gap in self.by_producer_id.items()
        }

    def defer(self, producer: tuple[int, int], sequence: int) -> bool:
        """Whether a batch that is out of order gets a retriable error; each such batch counts."""
        gap = self._find_before(producer, sequence)
        if gap is None or not gap.deferrals:
            return False
        if gap.is_certain:
            gap = gap._replace(deferrals=gap.deferrals - 1, age=0)
        elif gap.deferrals > 1:
            gap = gap._replace(deferrals=gap.deferrals - 1)
        else:  # The producer may continue, but its next batch must not overtake this one.
            gap = Gap(gap.epoch, sequence)
        self.by_producer_id[producer[0]] = gap
        return True

    def grow_older(self) -> None:
        """Count a checkpoint, and forget the gaps of producers that have not come back."""
        self.by_producer_id = {
            producer_id: gap._replace(age=gap.age + 1)
            for producer_id, gap in self.by_producer_id.items()
            if gap.age < MAX_AGE
        }

    def _add(self, producer_id: int, gap: Gap) -> None:
        """Record a gap, unless the producer has an earlier one or a newer epoch."""
        gaps = self.by_producer_id
        is_fenced = producer_id in gaps and gap.epoch < gaps[producer_id].epoch
        if is_fenced or self.blocks((producer_id, gap.epoch), gap.sequence):
            return
        gaps.pop(producer_id, None)
        gaps[producer_id] = gap
        if len(gaps) > MAX_GAPS:
            del gaps[next(iter(gaps))]

    def _find_before(self, producer: tuple[int, int], sequence: int) -> Gap | None:
        """Return the producer's gap if it precedes `sequence`; the numbers wrap around."""
        gap = self.by_producer_id.get(producer[0])
        if gap is None or gap.epoch != producer[1]:
            return None
        distance = (sequence - gap.sequence) & MAX_SEQUENCE
        return gap if 0 < distance <= MAX_SEQUENCE // 2 else None
