"""Which dead letters were resent: the entries of a resend log, and their meaning. PURE.

The log is a topic with one partition that never expires. Committed offsets would expire, and could
not leave out letters. Each batch of letters has two entries, in JSON:

    Claim    "I am about to write these letters; their partitions end at these offsets"
    Result   "of that claim, these letters were written"

A claim names the offset that its writer expects it to get, and counts only if it got this offset.
So its writer knew all earlier entries, and of two runs at the same time, one wins. While a claim
has no result, no run writes another one.

Entries name the id of the dead letter topic: a topic that is created again has new letters at the
same offsets. A topic that has lost its last letters also uses their offsets again, but in a later
leader epoch. So an entry that names an epoch counts only below the end of that epoch (KIP-320).
"""

import json
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from ...client.record import ConsumerRecord
from ...protocol.primitives import NO_EPOCH

LOG_SUFFIX: Final = ".resend-log"
BLOCK_OFFSETS: Final = 1024
"""The resend log groups dead letters in blocks of this many offsets, with one bit for each."""


class Batch(NamedTuple):
    """A set of dead letters in one partition, as a bitmap over a block of BLOCK_OFFSETS offsets."""

    partition: int
    block: int
    bits: int = 0
    leader_epoch: int = NO_EPOCH
    """The partition's epoch when the letters were read; old entries lack it."""

    def with_only(self, offsets: Iterable[int]) -> Batch:
        """Return a set of just the dead letters at these offsets, which are in this block."""
        return self._replace(bits=sum(1 << each % BLOCK_OFFSETS for each in set(offsets)))

    @property
    def offsets(self) -> list[int]:
        """The offsets of the letters, in ascending order."""
        first = self.block * BLOCK_OFFSETS
        return [first + bit for bit in range(self.bits.bit_length()) if self.bits >> bit & 1]


class Claim(NamedTuple):
    """An entry of the resend log, which announces that a batch of dead letters is being resent."""

    offset: int
    batch: Batch
    ends: list[tuple[str, int, int]]
    """Topic, partition and end offset of the destinations, before the batch was written."""
    digest: str = ""
    """The hash of the batch's only record, if that is too large for the identifying header."""


class ResendLog:
    """The resent letters of one dead letter topic: `(partition, offset) in log`."""

    def __init__(self, topic_id: bytes) -> None:
        self._topic_id = topic_id.hex()
        self._blocks: dict[tuple[int, int], int] = {}
        self.next_offset = 0
        self.open_claim: Claim | None = None
        self.destinations: set[str] = set()
        """The original topics to which dead letters were resent, or were about to be."""
        self.epoch_ends: dict[tuple[int, int], int] = {}
        """By partition and past leader epoch, its end offset; -1 if the leader does not know it."""

    def __contains__(self, place: Any) -> bool:
        """Return whether the dead letter at `place`, a (partition, offset), was resent."""
        partition, offset = place
        block, bit = divmod(offset, BLOCK_OFFSETS)
        return bool(self._blocks.get((partition, block), 0) >> bit & 1)

    def add(self, batch: Batch) -> None:
        """Note in memory that the dead letters of this batch were resent, except lost ones."""
        if (end := self.epoch_ends.get((batch.partition, batch.leader_epoch), -1)) >= 0:
            batch = batch.with_only(each for each in batch.offsets if each < end)
        key = batch.partition, batch.block
        self._blocks[key] = self._blocks.get(key, 0) | batch.bits

    def beyond(self, other: ResendLog) -> list[Batch]:
        """Return the dead letters that are resent according to this log, but not to `other`."""
        new = {key: bits & ~other._blocks.get(key, 0) for key, bits in self._blocks.items()}
        return [Batch(*key, bits) for key, bits in new.items() if bits]

    def claim(self, batch: Batch, ends: list[tuple[str, int, int]], digest: str = "") -> bytes:
        """Return the log entry that announces the resend of a batch.

        It is valid only if it is written at `next_offset`. `ends` has the end offsets of the
        partitions to which the batch goes.
        """
        more = {"digest": digest} if digest else {}
        return self._encode(batch, claim=self.next_offset, ends=ends, **more)

    def result(self, claim: Claim, written: Batch) -> bytes:
        """Return the log entry that closes `claim`, and says which of its letters were resent."""
        return self._encode(written, result_of=claim.offset)

    def entries_for(self, places: Iterable[tuple[int, int]]) -> list[bytes]:
        """Return the entries that mark these dead letters as resent, each a (partition, offset)."""
        marked = ResendLog(b"")
        for partition, offset in places:
            marked.add(Batch(partition, offset // BLOCK_OFFSETS).with_only([offset]))
        return [self._encode(each, result_of=-1) for each in marked.beyond(ResendLog(b""))]

    def apply(self, record: ConsumerRecord) -> None:
        """Apply the next record of the resend log; raises ValueError if it is not a valid entry."""
        try:
            fields = json.loads(record.value)
            if fields["topic_id"] == self._topic_id:
                self._apply(fields, record)
        except (ValueError, TypeError, KeyError, RecursionError) as error:
            raise ValueError(
                f"offset {record.offset} of topic {record.topic!r} is not about resent dead "
                "letters: no other program may write to this topic"
            ) from error
        self.next_offset = record.offset + 1

    def _apply(self, fields: dict[str, Any], record: ConsumerRecord) -> None:
        epoch = int(fields.get("leader_epoch", NO_EPOCH))
        batch = Batch(fields["partition"], fields["block"], int(fields["bits"], 16), epoch)
        if "result_of" in fields:
            self.add(batch)
            if self.open_claim is not None and self.open_claim.offset == fields["result_of"]:
                self.open_claim = None
        elif fields["claim"] == record.offset:
            ends = [(topic, partition, end) for topic, partition, end in fields["ends"]]
            self.open_claim = Claim(record.offset, batch, ends, fields.get("digest", ""))
            self.destinations.update(topic for topic, _, _ in ends)

    def _encode(self, batch: Batch, **more: object) -> bytes:
        fields = {"topic_id": self._topic_id, **batch._asdict(), "bits": f"{batch.bits:x}"}
        if batch.leader_epoch == NO_EPOCH:
            del fields["leader_epoch"]
        return json.dumps(fields | more).encode()
